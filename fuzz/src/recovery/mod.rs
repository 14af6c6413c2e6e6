//! Writes to a data directory, simulates power losses and bit rot, and opens the directory again.
//!
//! The input is a sequence of steps of [`STEP_BYTES`] bytes: see [`Step`]. These claims must hold:
//!
//! - On a disk that loses power but does not rot, every directory opens. It contains all
//!   acknowledged writes. It may also contain a prefix of the writes that were in progress.
//! - On a disk whose bits flip, YAKt does not panic. If a damaged directory opens, it still
//!   contains the acknowledged writes. Only the last write may be missing, because a damaged last
//!   write looks like a torn one.
//! - No truncation removes an entry that the node knows to be committed.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::path::Path;
use std::sync::{Arc, Once};

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::type_config::TypeConfigExt;
use openraft::{Membership as RaftMembership, RaftLogReader};
use yakt::machine::{Proposal, Timestamp};
use yakt::metadata::Uuid;
use yakt::node::OpenError;
use yakt_cluster::raft::storage::{FILE_NAME, Identity, LogStore, OpenFiles, SnapshotStore, Store};
use yakt_cluster::raft::{
    Ballot, EntryId, LogEntry, Membership, Payload, Peer, SharedProposal, SnapshotMeta, TypeConfig,
};
use yakt_metadata::{Command, CreateTopic, State};

use self::disk::{Disk, Survivors};
use self::env::DiskEnv;

pub mod disk;
pub mod env;

/// Size of a step: one byte for the kind, and seven arguments.
pub const STEP_BYTES: usize = 8;

/// Size of a log file in bytes. It is small, so that there are several files.
const LOG_FILE_BYTES: u64 = 4 << 10;

/// Approximate size of a row of a snapshot, in bytes. It is small, so that most snapshots have
/// several rows.
const SNAPSHOT_PAGE_BYTES: usize = 256;

/// Largest number of steps. Longer inputs take more time and find no other bugs.
const STEPS_MAX: usize = 64;

/// The kind of a step. Its number is the first byte of the step.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
pub enum Step {
    /// Appends `1 + a % 16` entries, with names of `b` bytes. If `c` is odd, each entry is a
    /// separate write, and the log may combine several writes into one record. If `c & 2`, the
    /// entries belong to the next term.
    Append,
    /// Votes for node `a` in a later term. The vote is committed if `b` is odd.
    Vote,
    /// Truncates the last `a` entries, or all entries if fewer are left. The log refuses this if
    /// any of them is known to be committed.
    Truncate,
    /// Purges the log up to the `a`-th entry, or, if `b` is odd, up to `a` entries after the end.
    Purge,
    /// Saves a snapshot up to the `a`-th entry. It has `b + 256 * c` bytes, or 32 times as many if
    /// `d` is odd.
    Snapshot,
    /// Records that the log is committed up to the `a`-th entry.
    Committed,
    /// Stops the node cleanly and starts it again.
    Reopen,
    /// Kills the process. All its writes stay in the cache.
    Kill,
    /// Loses power now. `a` to `d` select the [`Survivors`].
    Crash,
    /// Loses power after the next `a + 256 * b` changes and syncs. This may happen while the
    /// directory is being opened. The other arguments select the [`Survivors`].
    Fuse,
    /// Flips bit `d` of byte `a + 256 * b + 65536 * c` in the database. If `e & 2`, flips the bit
    /// in a log file instead. The byte offset skips all-zero sectors.
    Flip,
}

/// The number of kinds of [`Step`].
const STEPS: u8 = Step::Flip as u8 + 1;

/// The content of the log files.
#[derive(Clone, Debug, Default, PartialEq)]
struct Log {
    vote: Option<Ballot>,
    purged: Option<EntryId>,
    entries: Vec<LogEntry>,
}

/// The content of the database.
type Saved = Option<(SnapshotMeta, Vec<u8>)>;

impl Log {
    fn last(&self) -> Option<EntryId> {
        self.entries.last().map(|entry| entry.log_id).or(self.purged)
    }

    fn forget(&mut self, upto: EntryId) {
        self.purged = self.purged.max(Some(upto));
        self.entries.retain(|entry| entry.log_id.index() > upto.index());
    }

    fn pick(&self, which: u8) -> Option<EntryId> {
        let entries = self.entries.get(usize::from(which) % self.entries.len().max(1));
        entries.map(|entry| entry.log_id)
    }
}

/// An open directory.
struct Open {
    log: LogStore<DiskEnv>,
    snapshots: SnapshotStore<DiskEnv>,
    /// The last field, so that the runtime is dropped after the parts that use it.
    runtime: tokio::runtime::Runtime,
}

struct Run {
    disk: Disk,
    survivors: Survivors,
    /// Whether bits were flipped.
    rotten: bool,
    /// Whether the node has claimed the directory. Later starts must find its identity.
    claimed: bool,
    log: History<Log>,
    saved: History<Saved>,
    /// All commit points that were passed to the log.
    committed: BTreeSet<Option<EntryId>>,
    /// The last commit point that the open log knows.
    known: Option<EntryId>,
    /// Counts the entries and snapshots, so that their contents differ.
    fresh: u64,
    term: u64,
}

/// The possible contents of the log or of the database.
struct History<T> {
    /// The possible contents, oldest first.
    states: Vec<T>,
    /// The index of the oldest state that recovery may find after bit rot. Recovery may drop the
    /// last acknowledged write, because a damaged last write looks like a torn one.
    floor: usize,
    /// The index of the last acknowledged state. Later states have writes that may be lost.
    sure: usize,
}

impl<T: Clone + Debug + Default + PartialEq> History<T> {
    fn new() -> Self {
        Self { states: vec![T::default()], floor: 0, sure: 0 }
    }

    fn latest(&self) -> &T {
        self.states.last().expect("never empty")
    }

    fn acknowledge(&mut self) {
        if self.sure + 1 < self.states.len() {
            self.floor = self.sure;
            self.sure = self.states.len() - 1;
        }
    }

    /// Checks that `found` is an allowed state, and discards all later states. Returns whether an
    /// acknowledged write is missing.
    fn recognise(&mut self, found: &T, rotten: bool) -> bool {
        let lowest = if rotten { self.floor } else { self.sure };
        let position = self.states.iter().rposition(|state| state == found);
        let position = position.filter(|position| *position >= lowest).unwrap_or_else(|| {
            panic!("found {found:#?}\nexpected one of {:#?}", &self.states[lowest..])
        });
        let fell_back = position < self.sure;
        self.states.truncate(position + 1);
        self.states.drain(..self.floor.min(position));
        (self.floor, self.sure) = (0, self.states.len() - 1);
        fell_back
    }
}

/// The reason for which an operation failed.
enum End {
    /// The power failed during the operation.
    PowerLoss,
    /// The damaged disk was refused, which ends the run.
    Refused,
}

/// Runs the target.
///
/// # Panics
///
/// When a claim does not hold.
pub fn run(data: &[u8]) {
    let_redb_panic();
    let mut run = Run {
        disk: Disk::default(),
        survivors: Survivors::All,
        rotten: false,
        claimed: false,
        log: History::new(),
        saved: History::new(),
        committed: BTreeSet::from([None]),
        known: None,
        fresh: 0,
        term: 1,
    };
    let mut open = None;
    for step in data.as_chunks::<STEP_BYTES>().0.iter().take(STEPS_MAX) {
        let done = run.step(&mut open, step);
        if run.settle(&mut open, done).is_err() {
            return;
        }
    }
    drop(open);
    if run.disk.is_powerless() {
        run.disk.crash(run.survivors);
    }
    run.disk.fail_after(u32::MAX);
    let last = run.open();
    assert!(last.is_ok() || run.rotten, "an undamaged disk was refused");
}

/// redb panics on some damage, and YAKt must survive that. libFuzzer's panic hook would end the
/// process, so this function bypasses the hook for panics in redb and lets them unwind.
fn let_redb_panic() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if !panic.location().is_some_and(|location| location.file().contains("/redb-")) {
                hook(panic);
            }
        }));
    });
}

impl Run {
    /// Does one step. Opens the directory first if it is closed.
    fn step(&mut self, slot: &mut Option<Open>, step: &[u8; STEP_BYTES]) -> Result<(), End> {
        let [kind, a, b, c, d, e, ..] = *step;
        let rest = &step[1..];
        match kind % STEPS {
            kind if kind == Step::Kill as u8 => {
                self.disk.boot();
                *slot = None;
            }
            kind if kind == Step::Crash as u8 => {
                self.disk.crash(survivors(rest));
                *slot = None;
            }
            kind if kind == Step::Fuse as u8 => {
                self.survivors = survivors(&rest[2..]);
                self.disk.fail_after(u32::from(a) + (u32::from(b) << 8));
            }
            kind if kind == Step::Flip as u8 => {
                let place = usize::from(a) | usize::from(b) << 8 | usize::from(c) << 16;
                let log = ["yakt.log.0", "yakt.log.1"];
                let file = [FILE_NAME, log[usize::from(e) % 2]][usize::from(e) / 2 % 2];
                self.disk.flip(file, place, d);
                self.rotten = true;
            }
            kind if kind == Step::Reopen as u8 => *slot = None,
            kind => {
                if slot.is_none() {
                    *slot = Some(self.open()?);
                }
                let open = slot.as_mut().expect("just opened");
                self.write(open, kind, [a, b, c, d])?;
            }
        }
        Ok(())
    }

    /// Completes a step. Restarts the machine if the power failed, and ends the run if a damaged
    /// disk was refused.
    fn settle(&mut self, slot: &mut Option<Open>, done: Result<(), End>) -> Result<(), ()> {
        // The step may have succeeded although the power failed: closing a file ignores errors.
        if self.disk.is_powerless() {
            *slot = None;
            self.disk.crash(self.survivors);
            return Ok(());
        }
        match done {
            Ok(()) => Ok(()),
            Err(End::Refused) => Err(()),
            Err(End::PowerLoss) => panic!("an operation failed on an undamaged disk with power"),
        }
    }

    fn trouble(&self) -> End {
        if self.rotten && !self.disk.is_powerless() { End::Refused } else { End::PowerLoss }
    }

    fn open(&mut self) -> Result<Open, End> {
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        let env = DiskEnv { life: self.disk.boot(), disk: self.disk.clone() };
        let opened = runtime.block_on(self.store(env));
        let (log, snapshots, found, committed) = opened.map_err(|error| {
            let refused = self.rotten || self.disk.is_powerless();
            assert!(refused, "an undamaged directory does not open: {error}");
            self.trouble()
        })?;
        let fell_back =
            self.log.recognise(&found.0, self.rotten) | self.saved.recognise(&found.1, self.rotten);
        assert!(
            self.committed.contains(&committed) || committed == found.0.last(),
            "{committed:?} was never committed"
        );
        self.known = committed;
        // The run ends if damage cost an acknowledged write. A second such loss could not be
        // checked, because `recognise` has dropped the older states.
        if fell_back { Err(End::Refused) } else { Ok(Open { log, snapshots, runtime }) }
    }

    async fn store(
        &mut self,
        env: DiskEnv,
    ) -> Result<(LogStore<DiskEnv>, SnapshotStore<DiskEnv>, (Log, Saved), Option<EntryId>), OpenError>
    {
        let identity = Identity {
            cluster: Uuid::from_u128(1),
            node: 1,
            directory: Uuid::from_u128(2),
            founder: true,
        };
        let files = OpenFiles::default();
        let mut store =
            Store::open(env, Path::new(""), identity.node, LOG_FILE_BYTES, &files).await?;
        match store.identity() {
            Some(found) => assert_eq!(found, identity),
            None => {
                assert!(!self.claimed, "the identity in the directory was lost");
                store.claim(identity).await?;
            }
        }
        self.claimed = true;
        let (mut log, snapshots) = store.into_parts(None, SNAPSHOT_PAGE_BYTES).await?;
        let found = Log {
            vote: log.read_vote().await?,
            purged: log.get_log_state().await?.last_purged_log_id,
            entries: log.try_get_log_entries(..).await?,
        };
        let saved = match snapshots.load().await? {
            Some((meta, data)) => Some((meta, data.whole().await?.to_vec())),
            None => None,
        };
        let found = (found, saved);
        let committed = log.read_committed().await?;
        Ok((log, snapshots, found, committed))
    }

    /// Writes to the directory, and notes the content that it must have from then on.
    fn write(&mut self, open: &mut Open, kind: u8, args: [u8; 4]) -> Result<(), End> {
        let now = self.log.latest().clone();
        let Open { log, snapshots, runtime } = open;
        let written = match kind {
            kind if kind == Step::Append as u8 => {
                let batches = self.entries(now, args);
                runtime.block_on(append(log, batches))
            }
            kind if kind == Step::Vote as u8 => {
                self.term += 1;
                let vote = if args[1] & 1 == 0 { Ballot::new } else { Ballot::new_committed };
                let vote = vote(self.term, u64::from(args[0]));
                self.log.states.push(Log { vote: Some(vote), ..now });
                runtime.block_on(log.save_vote(&vote))
            }
            kind if kind == Step::Truncate as u8 => {
                let kept = now.entries.len().saturating_sub(usize::from(args[0]));
                let entries = now.entries[..kept].to_vec();
                let after = Log { entries, ..now };
                let last = after.last();
                if last < self.known {
                    let refused = runtime.block_on(log.truncate_after(last));
                    assert!(refused.is_err(), "a committed entry was truncated");
                    return Ok(());
                }
                self.log.states.push(after);
                runtime.block_on(log.truncate_after(last))
            }
            kind if kind == Step::Purge as u8 => self.purge(now, runtime, log, snapshots, args),
            kind if kind == Step::Snapshot as u8 => self.snapshot(&now, runtime, snapshots, args),
            _ => {
                let committed = now.pick(args[0]);
                self.committed.insert(committed);
                self.known = committed.or(self.known);
                runtime.block_on(log.save_committed(committed))
            }
        };
        match written {
            Ok(()) if kind == Step::Committed as u8 => Ok(()),
            Ok(()) => {
                self.log.acknowledge();
                self.saved.acknowledge();
                Ok(())
            }
            Err(_) => Err(self.trouble()),
        }
    }

    fn entries(&mut self, mut now: Log, [count, name, how, _]: [u8; 4]) -> Vec<Vec<LogEntry>> {
        self.term += u64::from(how & 2 != 0);
        let mut entries = Vec::new();
        for _ in 0..=count % 16 {
            let index = now.last().map_or(0, |last| last.index() + 1);
            let log_id = EntryId::new_term_index(self.term, index);
            let entry = LogEntry { log_id, payload: self.payload(name) };
            now.entries.push(entry.clone());
            entries.push(entry);
            if how & 1 == 1 {
                self.log.states.push(now.clone());
            }
        }
        if how & 1 == 1 {
            return entries.into_iter().map(|entry| vec![entry]).collect();
        }
        self.log.states.push(now);
        vec![entries]
    }

    fn payload(&mut self, name: u8) -> Payload {
        self.fresh += 1;
        let name = "n".repeat(usize::from(name.clamp(1, 249))).parse().expect("a legal name");
        let uuid = Uuid::from_u128(u128::from(self.fresh));
        let change = Command::CreateTopic(CreateTopic::empty(uuid, name));
        let clock = Timestamp::from_micros(self.fresh);
        Payload::Normal(SharedProposal(Arc::new(Proposal::new::<State>(
            clock,
            None,
            &change.into(),
        ))))
    }

    fn purge(
        &mut self,
        mut now: Log,
        runtime: &tokio::runtime::Runtime,
        log: &mut LogStore<DiskEnv>,
        snapshots: &SnapshotStore<DiskEnv>,
        [count, beyond, ..]: [u8; 4],
    ) -> std::io::Result<()> {
        let upto = if beyond & 1 == 1 {
            let next = now.last().map_or(0, |last| last.index() + 1);
            EntryId::new_term_index(self.term, next + u64::from(count))
        } else if let Some(upto) = now.pick(count) {
            upto
        } else {
            return Ok(());
        };
        // Like Raft, purges only entries that a saved snapshot contains.
        let saved = self.saved.latest().as_ref().and_then(|(present, _)| present.last_log_id);
        if saved.is_none_or(|saved| saved.index() < upto.index()) {
            self.save(Some(upto), 1, runtime, snapshots)?;
        }
        now.forget(upto);
        self.log.states.push(now);
        runtime.block_on(log.purge(upto))
    }

    fn snapshot(
        &mut self,
        now: &Log,
        runtime: &tokio::runtime::Runtime,
        snapshots: &SnapshotStore<DiskEnv>,
        [which, low, high, times]: [u8; 4],
    ) -> std::io::Result<()> {
        let length = usize::from(low) | usize::from(high) << 8;
        let length = if times & 1 == 1 { length << 5 } else { length };
        self.save(now.pick(which).or(now.purged), length, runtime, snapshots)
    }

    /// Saves a snapshot up to `id`, of `length` bytes.
    fn save(
        &mut self,
        id: Option<EntryId>,
        length: usize,
        runtime: &tokio::runtime::Runtime,
        snapshots: &SnapshotStore<DiskEnv>,
    ) -> std::io::Result<()> {
        self.fresh += 1;
        let data = vec![self.fresh.to_le_bytes()[0] | 1; length];
        let nodes = Nodes::from([(1, peer()), (2, peer())]);
        let membership = RaftMembership::new(vec![[1, 2].into()], nodes);
        let meta = SnapshotMeta {
            last_log_id: id,
            last_membership: Membership::new(id, membership.expect("both are known")),
        };
        // An older snapshot does not replace a newer one.
        if self.saved.latest().as_ref().is_none_or(|(present, _)| present.last_log_id < id) {
            self.saved.states.push(Some((meta.clone(), data.clone())));
        }
        runtime.block_on(snapshots.save(&meta, move |rows| rows.push_all(&data)))
    }
}

type Nodes = std::collections::BTreeMap<u64, Peer>;

fn peer() -> Peer {
    Peer {
        raft: "127.0.0.1:5010".into(),
        http: "127.0.0.1:5011".into(),
        directory: Uuid::from_u128(2),
    }
}

/// Queues all batches, then waits for all of them.
async fn append(log: &mut LogStore<DiskEnv>, batches: Vec<Vec<LogEntry>>) -> std::io::Result<()> {
    let mut waiting = Vec::new();
    for batch in batches {
        let (done, result) = TypeConfig::<DiskEnv>::oneshot();
        log.append(batch, IOFlushed::signal(done)).await?;
        waiting.push(result);
    }
    for result in waiting {
        result.await.map_err(std::io::Error::other)??;
    }
    Ok(())
}

fn survivors(bytes: &[u8]) -> Survivors {
    let which = usize::from(bytes[1]) | usize::from(bytes[2]) << 8;
    match bytes[0] % 6 {
        0 => Survivors::None,
        1 => Survivors::All,
        2 => Survivors::First(which),
        3 => Survivors::AllBut(which),
        4 => Survivors::Only(which),
        _ => Survivors::Subset(which as u64 | u64::from(bytes[3]) << 16),
    }
}
