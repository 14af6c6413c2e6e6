//! Sequences of faults, for situations that random faults almost never produce.
//!
//! Each sequence was added because a planted bug was not found without it (see `sim/bugs`).

use yakt_cluster::node::NodeId;

use crate::faults::{Cut, Fault, Loss, Target};
use crate::record::steps::StepKind;

/// Duration of a fault that lasts until its sequence ends, in milliseconds. No sequence takes an
/// hour.
const TO_THE_END: u64 = 3_600_000;

/// Number of writes that a leader receives just before a fault.
const LAST_WRITES: u64 = 16;

/// The node that a sequence affects.
const CHOSEN: Target = Target::Chosen(0);

/// Longest disk latency of the node in `killed_on_return`, in milliseconds.
const RETURN_DISK_MILLIS: u64 = 60;

/// Time until all pending join requests of a killed node have expired, in milliseconds.
const FORGET_MILLIS: u64 = 1_500;

/// Time for a node to catch up with its leader's snapshot, in milliseconds.
const CATCH_UP_MILLIS: u64 = 2_500;

/// In `overtaken_snapshot`, the slow disk speeds up by this factor before the leader's snapshot
/// arrives.
const OVERTAKING: u64 = 8;

/// Time for a removed leader to be elected and to complete its own removal, in milliseconds.
const REMOVAL_MILLIS: u64 = 300;

/// How long the original node in `copy` has no file descriptors, in milliseconds. This covers the
/// longest time that its copy can run.
const SILENT_MILLIS: u64 = 5_000;

/// How long the leader in `copy` stays down, in milliseconds. By the time the copied node retries
/// its request, another node leads.
const LEADER_DOWN_MILLIS: u64 = 1_000;

/// Time in which clients and brokers get a leader's answer, in milliseconds.
const ANSWER_MILLIS: u64 = 30;

/// A heartbeat has at most this many bytes, and the first append of a new leader has more.
const HEARTBEAT_BYTES: u64 = 100;

fn sequence(of: Target, steps: impl IntoIterator<Item = Fault>) -> Fault {
    Fault::Sequence { of, steps: steps.into_iter().collect() }
}

fn meanwhile(fault: Fault) -> Fault {
    Fault::Meanwhile(Box::new(fault))
}

const fn wait(millis: u64) -> Fault {
    Fault::Wait(millis)
}

const fn elected() -> Fault {
    Fault::UntilStep { of: None, step: StepKind::Elected }
}

fn cut(target: Target, cut: Cut) -> Fault {
    meanwhile(Fault::Cut { target, cut, length: TO_THE_END })
}

const fn write(target: Target, count: u64) -> Fault {
    Fault::Write { target, count, gap: 0, reader: None }
}

/// Takes a snapshot on each node except the chosen one. The nodes then purge their logs.
fn snapshots(nodes: NodeId) -> impl Iterator<Item = Fault> {
    (1..nodes).map(|behind| Fault::Snapshot { target: Target::Chosen(behind) })
}

/// The leader is isolated, and another node is elected. After a delay of `first` milliseconds, the
/// new leader is isolated too, and a third leader is elected. After a further delay of `second`
/// milliseconds, all links heal. The logs of the first two leaders end in entries that no other
/// node has (Raft §5.4.2, figure 8).
///
/// The third leader searches for the index at which its log and the first leader's diverge.
/// Usually, the search begins at an index for which the first leader has no entry. With `purged`,
/// the third leader has purged so many entries that the search begins after the point of
/// divergence.
pub(super) fn contest(
    (nodes, heartbeat): (NodeId, u64),
    (first, second): (u64, u64),
    writes: u64,
    purged: bool,
) -> Fault {
    let mut steps = vec![
        cut(CHOSEN, Cut::Alone),
        meanwhile(write(CHOSEN, writes)),
        elected(),
        wait(first),
        // The second leader gets only half as many writes, so that the first leader's log extends
        // beyond the purged entries.
        meanwhile(write(Target::Leader, writes / 2)),
        wait(2 * heartbeat),
    ];
    if purged {
        steps.extend(snapshots(nodes));
    }
    steps.extend([cut(Target::Leader, Cut::Alone), elected(), wait(second)]);
    sequence(Target::Leader, steps)
}

/// The followers' answers reach the leader late, while clients send writes to it. Then the other
/// nodes stop receiving its messages, and elect another leader. A client writes at the new leader,
/// and reads at the first one, where late answers still arrive. These answers were sent before the
/// read began, so the old leader must not take them as proof that it still leads.
pub(super) fn late_answers(latency: u64, writes: u64, gap: u64) -> Fault {
    let delay = Fault::DelayInbound { target: CHOSEN, latency, length: TO_THE_END };
    let asking = Fault::Write { target: CHOSEN, count: writes, gap, reader: None };
    let write_and_read =
        Fault::Write { target: Target::Leader, count: 1, gap: 0, reader: Some(CHOSEN) };
    sequence(
        Target::Leader,
        [
            meanwhile(delay),
            meanwhile(asking),
            wait(writes * gap),
            cut(CHOSEN, Cut::Mute),
            elected(),
            meanwhile(write_and_read),
            wait(latency),
        ],
    )
}

/// The leader dies during the removal of a follower. Only this follower reaches all other nodes, so
/// it is elected. It completes its own removal, leads for another moment, as Raft allows, and is
/// killed. No other node can be elected then. When the removed node restarts, its log still
/// contains the vote that made it the leader. This old vote must not make it the leader again.
pub(super) fn removed_leader(behind: NodeId, gap: u64, after: u64) -> Fault {
    let removed = Target::Chosen(behind);
    let until = |step| Fault::UntilStep { of: Some(removed), step };
    let count = (after + REMOVAL_MILLIS) / gap.max(1);
    sequence(
        Target::Leader,
        [
            meanwhile(Fault::AskRemoval { target: removed, at: CHOSEN }),
            until(StepKind::JointMembership),
            cut(removed, Cut::Hub),
            meanwhile(Fault::Kill { target: CHOSEN, down: TO_THE_END }),
            elected(),
            meanwhile(Fault::Write { target: removed, count, gap, reader: None }),
            until(StepKind::Membership),
            wait(after),
            Fault::Kill { target: removed, down: 0 },
            Fault::Read { target: Some(removed), count: 8 },
        ],
    )
}

/// A node is the only voter for a while, and takes a snapshot with this membership. After the
/// others have returned, this node loses its disk. The new node under the same id receives the
/// snapshot, and must not act as the former voter.
pub(super) fn only_voter(nodes: NodeId, target: Target, grown: u64, down: u64) -> Fault {
    let remove = |behind| {
        // The last follower is not killed, because its own removal needs its vote.
        let wiped = behind + 1 < nodes;
        let target = Target::Chosen(behind);
        // The pause determines the order in which the operator removes the nodes.
        [meanwhile(Fault::Remove { target, away: TO_THE_END, wiped }), wait(1)]
    };
    let snapshot = Fault::Snapshot { target: CHOSEN };
    let alone = sequence(CHOSEN, (1..nodes).flat_map(remove).chain([snapshot]));
    sequence(target, [alone, wait(grown), Fault::Lose { target: CHOSEN, down }])
}

/// A node is isolated until the others have purged the entries that it lacks. It can then catch up
/// only from a snapshot. The node begins its own snapshot on a slow disk. After `back`
/// milliseconds, the links heal, the disk gets faster, and the leader's newer snapshot arrives. The
/// node may store the newer snapshot before its own. Then the node is killed.
pub(super) fn overtaken_snapshot(
    nodes: NodeId,
    target: Target,
    (away, back): (u64, u64),
    disk: u64,
) -> Fault {
    let mut steps = vec![cut(CHOSEN, Cut::Alone), wait(away), write(Target::Leader, LAST_WRITES)];
    steps.extend(snapshots(nodes));
    // A leader keeps the entries that it is still sending to the isolated node. Transferring
    // leadership twice installs a different leader, which has purged them.
    let handovers = (1..nodes).take(2).map(|behind| Fault::Transfer { to: Target::Chosen(behind) });
    steps.extend(handovers);
    let slow = |latency| meanwhile(Fault::SlowDisk { target: CHOSEN, latency, length: TO_THE_END });
    steps.extend([slow(disk), meanwhile(Fault::Snapshot { target: CHOSEN }), wait(back)]);
    // Until the node has stored the leader's snapshot, its commit index is above its applied index.
    // Its metrics must show that.
    let metrics = Fault::ReadMetrics { target: CHOSEN, length: CATCH_UP_MILLIS };
    sequence(
        target,
        [
            sequence(CHOSEN, steps),
            // The end of the inner sequence resets the disk's latency. This must happen before the
            // next step.
            wait(1),
            slow((disk / OVERTAKING).max(1)),
            meanwhile(metrics),
            wait(CATCH_UP_MILLIS),
            Fault::Kill { target: CHOSEN, down: 0 },
        ],
    )
}

/// A node takes a snapshot, purges its log, and loses power during the `writes`-th disk write after
/// the snapshot. The node may record the purge in the same segment that contains the purged
/// entries.
pub(super) fn crash_in_purge(target: Target, writes: u64, loss: Loss, down: u64) -> Fault {
    sequence(
        target,
        [
            // Some entries of these writes are purged, and some are appended during the purge.
            meanwhile(write(Target::Leader, LAST_WRITES)),
            meanwhile(Fault::Snapshot { target: CHOSEN }),
            Fault::UntilStep { of: Some(CHOSEN), step: StepKind::SnapshotStored },
            Fault::CrashInWrite { target: CHOSEN, writes, loss, down },
        ],
    )
}

/// The leader dies just after a removal, while the removed node asks to join. The next leader
/// answers this request before it has applied its whole log.
pub(super) fn join_at_election(target: Target, wiped: bool, down: u64) -> Fault {
    let crash = Fault::Crash { target: Target::Leader, loss: Loss::Unsynced, down: TO_THE_END };
    sequence(
        target,
        [
            Fault::Remove { target: CHOSEN, away: 0, wiped },
            meanwhile(write(Target::Leader, LAST_WRITES)),
            meanwhile(crash),
            elected(),
            wait(down),
        ],
    )
}

/// The leader dies. As soon as the next one is elected, many clients read the last acknowledged
/// writes. Half of them ask the new leader.
pub(super) fn readers_at_election(heartbeat: u64, readers: u64, down: u64) -> Fault {
    let read = |target| meanwhile(Fault::Read { target, count: readers / 2 });
    sequence(
        Target::Leader,
        [
            meanwhile(write(CHOSEN, LAST_WRITES)),
            wait(heartbeat),
            meanwhile(Fault::Kill { target: CHOSEN, down: TO_THE_END }),
            elected(),
            read(Some(Target::Leader)),
            read(None),
            wait(down),
        ],
    )
}

/// A node is removed and returns. Then it is killed once for each value of `up`, after that many
/// milliseconds. Its disk is slow, so it receives entries long before it has written them.
///
/// With `unheard`, the node is killed as soon as the leader has made it a learner, before it
/// receives that membership.
pub(super) fn killed_on_return(
    target: Target,
    (away, wiped): (u64, bool),
    up: Vec<u64>,
    unheard: bool,
) -> Fault {
    let disk = Fault::SlowDisk { target: CHOSEN, latency: RETURN_DISK_MILLIS, length: TO_THE_END };
    let kill = |up| {
        if !unheard {
            return vec![wait(up), Fault::Kill { target: CHOSEN, down: 0 }];
        }
        let kill = Fault::Kill { target: CHOSEN, down: FORGET_MILLIS };
        let joined = Fault::UntilStep { of: Some(Target::Leader), step: StepKind::Membership };
        vec![joined, sequence(CHOSEN, [cut(CHOSEN, Cut::Deaf), kill])]
    };
    let steps = [Fault::Remove { target: CHOSEN, away, wiped }, meanwhile(disk)];
    sequence(target, steps.into_iter().chain(up.into_iter().flat_map(kill)))
}

/// A second process starts on a copy of a node's directory. With `headless`, the leader is killed
/// at the same time. With `silent`, the original node has no free file descriptor, so it accepts no
/// connection.
pub(super) fn copy(target: Target, unseen: bool, headless: bool, silent: bool) -> Fault {
    if !headless && !silent {
        return Fault::Copy { target, unseen };
    }
    let mut steps = Vec::new();
    if silent {
        let descriptors = Fault::Descriptors { target: CHOSEN, length: SILENT_MILLIS };
        steps.extend([meanwhile(descriptors), wait(1)]);
    }
    if headless {
        steps.push(meanwhile(Fault::Kill { target: Target::Leader, down: LEADER_DOWN_MILLIS }));
    }
    steps.push(Fault::Copy { target: CHOSEN, unseen });
    // The original must not be killed: a checker expects the copy to find it.
    let target = if headless && target == Target::Leader { Target::Follower(1) } else { target };
    sequence(target, steps)
}

/// The leader commits a write, but no follower learns of that. Its successor leads for a while before
/// its first commit, so its state lacks what clients have seen. Either all disks are slow, or only its
/// heartbeats arrive.
pub(super) fn late_first_commit(nodes: NodeId, latency: u64, has_slow_disks: bool) -> Fault {
    let length = 2 * latency;
    let slow = if has_slow_disks {
        Fault::SlowStorage { first: 1, count: nodes, latency, length, kill: None }
    } else {
        Fault::BlackHole { target: Target::Leader, bytes: HEARTBEAT_BYTES, length }
    };
    sequence(
        Target::Leader,
        [
            meanwhile(write(CHOSEN, 1)),
            Fault::UntilStep { of: Some(CHOSEN), step: StepKind::Committed },
            cut(CHOSEN, Cut::Mute),
            wait(ANSWER_MILLIS),
            meanwhile(Fault::Kill { target: CHOSEN, down: TO_THE_END }),
            elected(),
            meanwhile(slow),
            meanwhile(Fault::Read { target: None, count: nodes }),
            meanwhile(write(Target::Leader, 1)),
            wait(length),
        ],
    )
}

/// An isolated leader appends `tail` entries, and its successor `others`. The links heal while the
/// clients of the first leader still wait. `next` strikes when that leader drops its entries.
pub(super) fn short_tail((tail, others): (u64, u64), away: u64, next: Option<Fault>) -> Fault {
    let apart = [
        cut(CHOSEN, Cut::Alone),
        meanwhile(write(CHOSEN, tail)),
        elected(),
        meanwhile(write(Target::Leader, others)),
        wait(away),
    ];
    let dropped = Fault::UntilStep { of: Some(CHOSEN), step: StepKind::Truncated };
    sequence(Target::Leader, [sequence(CHOSEN, apart), dropped].into_iter().chain(next))
}

/// One follower acknowledges `tail` entries that never commit, and later drops them. Then their leader
/// leads again, without a restart, so it still remembers its first term.
pub(super) fn second_term(tail: u64) -> Fault {
    let apart = [
        cut(CHOSEN, Cut::Pair),
        meanwhile(write(CHOSEN, tail)),
        elected(),
        write(Target::Leader, 1),
    ];
    let back = Fault::Transfer { to: CHOSEN };
    sequence(Target::Leader, [sequence(CHOSEN, apart), wait(CATCH_UP_MILLIS), back])
}

/// Followers apply commands before their leader, while a client reads at both. In production, a large
/// command or a busy processor does that. It goes on for `length` milliseconds.
pub(super) fn late_leader(length: u64) -> Fault {
    let point = "on demand: a leader applies late".to_owned();
    let late = meanwhile(Fault::Force { point, length: TO_THE_END });
    sequence(Target::Leader, [late, Fault::ReadPending { target: Target::Chosen(1) }, wait(length)])
}

/// All followers are down for `length` milliseconds. The leader keeps its term, but can neither read nor
/// write meanwhile.
pub(super) fn lonely_leader(nodes: NodeId, length: u64) -> Fault {
    let kill = |behind| meanwhile(Fault::Kill { target: Target::Chosen(behind), down: TO_THE_END });
    let last = [meanwhile(write(CHOSEN, LAST_WRITES)), wait(ANSWER_MILLIS)];
    sequence(Target::Leader, last.into_iter().chain((1..nodes).map(kill)).chain([wait(length)]))
}

/// A node has a snapshot, and loses power during the `writes`-th disk write of the next one.
pub(super) fn crash_in_snapshot(writes: u64, loss: Loss, down: u64) -> Fault {
    let snapshot = || Fault::Snapshot { target: CHOSEN };
    sequence(
        Target::Follower(1),
        [
            snapshot(),
            write(Target::Leader, LAST_WRITES),
            meanwhile(snapshot()),
            Fault::UntilStep { of: Some(CHOSEN), step: StepKind::SnapshotBegun },
            Fault::CrashInWrite { target: CHOSEN, writes, loss, down },
        ],
    )
}

/// The follower `asked` passes a removal on, and is paused before it sees the result. It continues
/// after a new node has taken the id of the removed one, and must not remove that node too.
pub(super) fn repeated_removal(removed: Target, asked: Target, after: u64) -> Fault {
    let until = |step| Fault::UntilStep { of: Some(CHOSEN), step };
    sequence(
        Target::Leader,
        [
            meanwhile(Fault::AskRemoval { target: removed, at: asked }),
            until(StepKind::JointMembership),
            meanwhile(Fault::Pause { target: asked, length: TO_THE_END }),
            until(StepKind::Membership),
            meanwhile(Fault::Remove { target: removed, away: 0, wiped: true }),
            until(StepKind::Membership),
            wait(after),
        ],
    )
}
