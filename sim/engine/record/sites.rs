//! The rare events that [`coverage`](super::coverage) counts.

use yakt_cluster::node::NodeId;

macro_rules! sites {
    ($(
        $(#[$doc:meta])* $name:ident = $text:literal, within $seeds:literal, nodes $nodes:literal;
    )*) => {
        /// A rare event.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Site { $($(#[$doc])* $name),* }

        impl Site {
            /// All sites.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The name of the site in tables.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => $text),* }
            }

            /// The number of seeds of `swarm` within which the site should fire at least once.
            #[must_use]
            pub const fn seeds(self) -> u64 {
                match self { $(Self::$name => $seeds),* }
            }

            /// The smallest cluster in which the site should fire, in nodes.
            #[must_use]
            pub const fn nodes_min(self) -> NodeId {
                match self { $(Self::$name => $nodes),* }
            }
        }
    };
}

sites! {
    /// Reached: a node starts. Fires: it finds a log.
    Recovery = "a node recovered a log from its disk", within 10, nodes 1;
    /// Reached: the power fails. Fires: some of the writes that waited for their sync are on the
    /// disk, but not all.
    TornWrite = "a power loss tore or reordered unsynced writes", within 500, nodes 1;
    /// Fires: a node starts on the result of such a power loss.
    TornRecovery = "a torn write was read back at recovery", within 500, nodes 1;
    /// Reached: a power loss is scheduled for a future disk write. Fires: the node gets as far as
    /// that write.
    PowerLossInCommit = "the power failed in the middle of a commit", within 60, nodes 1;
    /// Reached: a vote is requested. Fires: a snapshot is being installed at that time.
    VoteWhileInstalling = "a vote was requested while a snapshot was installing",
        within 2000, nodes 2;
    /// Reached: a vote is requested. Fires: a snapshot is being taken at that time.
    VoteWhileSnapshotting = "a vote was requested while a snapshot was being taken",
        within 500, nodes 2;
    /// Reached: a leader is paused. Fires: another node leads before it resumes.
    LeaseExpiredInPause = "a leader was paused beyond its lease, and another took over",
        within 60, nodes 3;
    /// Reached: a client writes at one node and reads at another. Fires: the second node has been
    /// deposed, but still believes that it is the leader.
    ReadAtDeposed = "a deposed leader was read from while it received late answers",
        within 60, nodes 3;
    /// Reached: a leader is killed. Fires: it had completed its own removal.
    RemovedLeader = "a leader completed its own removal and was killed", within 120, nodes 4;
    /// Reached: a leader dies while names do not resolve. Fires: another node is elected.
    NamelessElection = "a leader was elected while names did not resolve", within 500, nodes 3;
    /// Reached: a write succeeds while a leader's large packets are dropped. Fires: another node
    /// leads.
    BlackHole = "a leader whose large packets were dropped was replaced", within 500, nodes 3;
    /// Reached: a node's connections to its leader are refused. Fires: it follows that leader
    /// nevertheless.
    RefusedOneWay = "a node followed a leader that refused its connections", within 120, nodes 2;
    /// Fires: a follower removes uncommitted entries.
    Truncation = "a follower truncated its log", within 120, nodes 3;
    /// Reached: a snapshot is installed. Fires: it comes from a leader, not from the node itself.
    SnapshotInstall = "a node caught up by a leader's snapshot", within 60, nodes 2;
    /// Reached: a membership is applied. Fires: it is joint.
    MembershipChange = "a joint membership was applied", within 10, nodes 2;
    /// Reached: the operator removes a node. Fires: the node is no longer a member.
    Removal = "a node was removed from the cluster", within 60, nodes 2;
    /// Fires: an operator has removed a voter whose disk was lost, and starts another node in its
    /// place.
    Replacement = "a voter with a lost disk was replaced", within 60, nodes 3;
    /// Reached: the operator requests a transfer. Fires: the target leads.
    Transfer = "leadership was transferred", within 60, nodes 1;
    /// Reached: a node stops by itself, for an allowed reason. Fires: the reason was a disk fault.
    DiskFaultStop = "a node stopped because its disk failed", within 60, nodes 1;
    /// Reached: bits of older data flip. Fires: the node refuses to start on the damaged data.
    BitRotRefused = "a node refused to start on rotten data", within 60, nodes 3;
    /// Reached: a disk is full for some time. Fires: its node has stopped by the end of that time.
    DiskFull = "a disk was full", within 60, nodes 1;
    /// Reached: a node has no free file descriptor for some time. Fires: the node failed to open a
    /// file, and still runs at the end of that time.
    DescriptorsUsedUp = "a node could not open a file, and continued to run", within 120, nodes 1;
    /// Fires: a connection is reset with data in flight.
    ResetMidFrame = "a connection was reset with data in flight", within 120, nodes 2;
    /// Reached: a client's connections to a node are reset. Fires: a request or an answer was in
    /// flight.
    ClientReset = "a client's connection was reset with data in flight", within 240, nodes 1;
    /// Fires: a sender waits because its receiver does not read.
    Backpressure = "a sender waited for a slow reader", within 120, nodes 1;
    /// Reached: after a lost answer, a write with the same key is answered. Fires: it succeeds.
    KeyedRetry = "a keyed retry after a lost answer succeeded", within 60, nodes 1;
    /// Fires: a request without an answer took effect.
    UnknownTookEffect = "a write of unknown outcome took effect", within 120, nodes 1;
    /// Reached: the leader changes. Fires: the new leader's clock is behind the old leader's.
    ClockBehind = "a leader took over with a clock behind its predecessor's", within 60, nodes 2;
    /// Reached: a poll. Fires: its offset is older than ten minutes.
    CompletePoll = "a poller's offset was older than ten minutes", within 60, nodes 1;
    /// Reached: a member returns at another port. Fires: the leader has its new address.
    Moved = "a member returned at another address and was found", within 60, nodes 3;
    /// Reached: two members return with exchanged addresses. Fires: the leader has both new
    /// addresses.
    Swapped = "two members returned with exchanged addresses and were found", within 120, nodes 5;
    /// Reached: a member temporarily advertises a wrong address. Fires: it is still running when
    /// the address is corrected.
    Misplaced = "a member ran with an address that leads to another host", within 120, nodes 3;
    /// Reached: a copy of a member's directory was started. Fires: the copy stopped because it
    /// found the original member running.
    CopyEnded = "a copied directory was refused while its original ran", within 60, nodes 1;
    /// Fires: data directories are rolled back to an earlier state.
    Restored = "directories returned to an earlier state", within 120, nodes 3;
    /// Fires: the last record of one of a log's files was damaged.
    TailDamaged = "the last record of a log file was damaged", within 120, nodes 3;
    /// Fires: a node stops because it lost entries that it had acknowledged, or found that its
    /// history has diverged.
    BreachStop = "a node stopped because its directory had lost entries", within 500, nodes 3;
    /// Reached: a client sends a key that is more than ten minutes old. Fires: the cluster treats
    /// it as new.
    KeyRevived = "a forgotten key was used for another request", within 500, nodes 1;
    /// Fires: a client decoded a compressed answer.
    Compressed = "a compressed answer was read", within 10, nodes 1;
    /// Reached: a client creates topics in bulk. Fires: their names have 900,000 bytes in total,
    /// and chunks and files have their production sizes.
    LargeState = "the state grew to a megabyte", within 300, nodes 1;
    /// Fires: a follower of a healthy cluster returns after an absence.
    FollowerBack = "a follower returned to a healthy cluster", within 60, nodes 3;
    /// Fires: clients ask the nodes that were left without a majority.
    Darkness = "clients asked a minority while the majority had no power", within 60, nodes 2;
    /// Reached: the power fails soon after a node took a snapshot. Fires: it fails during a write
    /// of the purge, or just after it.
    PowerLossInPurge = "the power failed while a log was purged", within 120, nodes 1;
    /// Reached: a sequence of faults waits for an election. Fires: a node that is not a voter runs
    /// at that time.
    JoinAtElection = "a node asked to join while a leader was elected", within 240, nodes 4;
    /// Reached: a sequence of faults starts readers. Fires: they start just after the election of a
    /// leader.
    ReadersAtElection = "clients read just after a leader was elected", within 120, nodes 3;
    /// Fires: bits flip on the disk of a running node.
    RotWhileRunning = "bits rotted while a node ran", within 60, nodes 3;
    /// Reached: a run ends. Fires: it was unrecoverable.
    Unrecoverable = "a majority lost their disks", within 2000, nodes 1;
    /// Reached: the leader dies while several disks are slow. Fires: another node is elected.
    SlowElection = "a leader was elected while most disks were slow", within 120, nodes 3;
    /// Fires: an otherwise healthy cluster on slow disks has replaced its leader in time.
    SlowSuccession = "a healthy cluster on slow disks replaced its leader", within 60, nodes 3;
    /// Reached: the operator asks for the promotion of a non-voter. Fires: it succeeds.
    Promotion = "a non-voter was promoted", within 120, nodes 3;
    /// Reached: a run ends with a healthy cluster. Fires: its routes allow a drill of members.
    Drill = "an operator followed a procedure for members", within 60, nodes 1;
    /// Reached: a run is unrecoverable. Fires: a directory is left, from which a new cluster forms.
    Rescue = "a cluster was recovered from a survivor", within 500, nodes 3;
}

impl Site {
    /// Whether only the scenario with all faults, `swarm`, must reach the site.
    #[must_use]
    pub const fn needs_all_faults(self) -> bool {
        matches!(
            self,
            Self::SlowElection
                | Self::SlowSuccession
                | Self::Promotion
                | Self::Drill
                | Self::Rescue
        )
    }

    /// Whether the site needs clients that use features of the metadata service: keys, polls,
    /// compression, large requests and large states.
    #[must_use]
    pub const fn needs_metadata(self) -> bool {
        matches!(
            self,
            Self::KeyedRetry
                | Self::CompletePoll
                | Self::KeyRevived
                | Self::Compressed
                | Self::LargeState
                | Self::Backpressure
                | Self::BlackHole
                | Self::UnknownTookEffect
        )
    }
}
