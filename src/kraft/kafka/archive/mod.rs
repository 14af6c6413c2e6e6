//! The latest 100 MiB of Kafka's records, on the disk.
//!
//! A running broker must get every record. From a snapshot, it does not learn that it has lost a
//! replica, and goes on leading it. The log in memory is short, and begins again at each start.
//!
//! The archive is the node's [`Companion`], so it has every record that this node has applied. It
//! has a gap where the node installed a Raft snapshot, or where a file is damaged. The archives of
//! the other members then answer. It is no part of the state, so digests, backups and the quota do
//! not see it.

use std::io;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use xxhash_rust::xxh3::xxh3_64;

use self::frame::FRAME_BYTES;
pub(super) use self::frame::Frame;
pub(super) use self::ring::Budget;
use self::ring::Ring;
use self::segment::Segment;

use super::render;
use crate::codec::{decode_versioned, encode_versioned, encoded_len};
use crate::env::{Env, rt};
use crate::kraft::metadata::{RecordOffset, State};
use crate::kraft::service::Node;
use crate::probe::{buggify, sometimes};
use crate::raft::companion::Companion;
use crate::raft::config::FRAME_BYTES_MAX;
use crate::sync::Mutex;

mod frame;
mod ring;
mod segment;

/// The full files hold this much: Kafka's default of `metadata.max.retention.bytes`.
const KEPT_BYTES: u64 = 100 << 20;

/// The same on a simulated node, in some runs.
const TINY_KEPT_BYTES: u64 = 1 << 10;

/// The number of files. One of them is being filled.
const FILES: u64 = 5;

/// The node's thread encodes a command of at most this many records, in less than a millisecond.
const BRIEF_RECORDS: u64 = 256;

/// Waiting records are written when they take this much memory.
const WRITE_BYTES: usize = 256 << 10;

/// At this size of the waiting records, the next entry waits for the disk.
const BACKLOG_BYTES_MAX: usize = 32 << 20;

/// The estimated memory that a waiting state keeps from being freed.
const STATE_BYTES: usize = 2 << 20;

/// The size of an answer to another member.
const PEER_BUDGET: Budget = Budget { soft: 256 << 10, hard: FRAME_BYTES_MAX / 2 };

/// Longest wait for the other members. A broker's request times out after 2 s.
const PEER_LIMIT: Duration = Duration::from_millis(1_200);

/// Longest wait for this node's files. Fetches at a hung disk must not use up the connections.
const DISK_LIMIT: Duration = Duration::from_secs(10);

/// Asks a member for its [published](Archive::publish) options. Every other request is an offset.
pub(super) const PROFILE_REQUEST: &[u8] = b"the profile of this node";

/// The records of one command, before they are written.
enum Waiting {
    Encoded(Vec<Frame>),
    /// The records of this state from this offset on.
    Large(Box<State>, RecordOffset),
}

#[derive(Default)]
struct Backlog {
    waiting: Vec<Waiting>,
    bytes: usize,
    /// The next offset of the last applied state.
    next: Option<RecordOffset>,
    /// Whether a task is about to write `waiting`.
    is_due: bool,
}

/// The open archive.
struct Store<E> {
    env: E,
    backlog: Mutex<Backlog>,
    ring: Arc<tokio::sync::Mutex<Ring>>,
    /// The first error of the disk. The content of the files is unknown afterwards.
    failure: OnceLock<String>,
    profile: Arc<OnceLock<Bytes>>,
}

/// The frames for the records of `state` from `from` on, which are those of its last command.
fn frames(state: &State, from: RecordOffset) -> impl Iterator<Item = Frame> {
    let mut records = render::log(state, from).into_iter().flatten().peekable();
    let limit = if buggify!("an archived frame has one record") { 1 } else { FRAME_BYTES };
    let mut first = from.get();
    std::iter::from_fn(move || {
        let (mut frame, mut bytes) =
            (Frame { first, stamp: records.peek()?.0, records: Vec::new() }, 0);
        while let Some((_, record)) = records.next_if(|_| bytes < limit) {
            bytes += encoded_len(&record);
            frame.records.push(record);
        }
        first = frame.end();
        Some(frame)
    })
}

impl<E: Env> Store<E> {
    fn check(&self) -> io::Result<()> {
        self.failure.get().map_or(Ok(()), |reason| Err(io::Error::other(reason.clone())))
    }

    /// Writes the backlog and calls `work`, away from the node's thread.
    async fn with_files<T: Send + 'static>(
        self: Arc<Self>,
        work: impl FnOnce(&mut Ring) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let (mut ring, env) = (Arc::clone(&self.ring).lock_owned().await, self.env.clone());
        self.check()?;
        let job = move || {
            let done = self.write_backlog(&mut ring).and_then(|()| work(&mut ring));
            done.inspect_err(|error| _ = self.failure.get_or_init(|| error.to_string()))
        };
        env.blocking(job).await?
    }

    fn write_backlog(&self, ring: &mut Ring) -> io::Result<()> {
        let mut waiting = {
            let mut backlog = self.backlog.lock();
            (backlog.bytes, backlog.is_due) = (0, false);
            std::mem::take(&mut backlog.waiting)
        };
        ring.extend(waiting.iter_mut().flat_map(|waiting| -> Box<dyn Iterator<Item = Frame>> {
            match waiting {
                Waiting::Encoded(frames) => Box::new(frames.drain(..)),
                Waiting::Large(state, from) => Box::new(frames(state, *from)),
            }
        }))
    }
}

impl<E: Env> Companion<State> for Store<E> {
    fn applied(self: Arc<Self>, state: &State) -> io::Result<bool> {
        self.check()?;
        let Some(kafka) = state.kafka() else { return Ok(false) };
        let (mut backlog, end) = (self.backlog.lock(), state.next_offset());
        let from =
            backlog.next.replace(end).unwrap_or(RecordOffset::ZERO).max(kafka.first_offset());
        // An installed snapshot has no records.
        if from == end || state.kafka_records_from(from).is_none() {
            return Ok(false);
        }
        if end.get() - from.get() > BRIEF_RECORDS
            || buggify!("a command is archived as a large one")
        {
            backlog.bytes += STATE_BYTES;
            backlog.waiting.push(Waiting::Large(Box::new(state.clone()), from));
        } else {
            let frames: Vec<_> = frames(state, from).collect();
            backlog.bytes += size_of::<Frame>() * frames.capacity() + encoded_len(&frames);
            backlog.waiting.push(Waiting::Encoded(frames));
        }
        if backlog.bytes >= WRITE_BYTES && !std::mem::replace(&mut backlog.is_due, true) {
            let writing = Arc::clone(&self).with_files(|_| Ok(()));
            // The next entry gets the error.
            rt::detach::<E>(async { drop(writing.await) });
        }
        Ok(backlog.bytes >= BACKLOG_BYTES_MAX)
    }

    fn sync(self: Arc<Self>) -> BoxFuture<'static, io::Result<()>> {
        Box::pin(self.with_files(Ring::sync))
    }

    fn answer(self: Arc<Self>, request: Bytes) -> BoxFuture<'static, io::Result<Bytes>> {
        Box::pin(async move {
            if request == PROFILE_REQUEST {
                return Ok(self.profile.get().cloned().unwrap_or_default());
            }
            let from = decode_versioned(&request).map_err(io::Error::other)?;
            self.with_files(move |ring| Ok(encode_versioned(&ring.read(from, PEER_BUDGET)?).into()))
                .await
        })
    }
}

/// The result of a search in the archives of all members.
pub(super) enum Found {
    /// Frames without a gap. The first one begins at the offset.
    Frames(Vec<Frame>),
    Nothing,
    /// A member that did not answer may have the offset.
    Unknown,
}

/// The archives of a cluster, as one node reads them.
pub(super) struct Archive<E: Env> {
    node: Node<E>,
    own: Arc<OnceLock<Weak<Store<E>>>>,
    profile: Arc<OnceLock<Bytes>>,
}

impl<E: Env> Archive<E> {
    /// Makes `node` keep an archive, from its start on.
    pub(super) fn of(node: &Node<E>) -> Self {
        let archive = Self { node: node.clone(), own: Arc::default(), profile: Arc::default() };
        let profile = Arc::clone(&archive.profile);
        let (env, own) = (node.env().clone(), Arc::clone(&archive.own));
        node.accompany(Box::new(move |cluster, open| {
            // A restore or a recovery changes the id, so the frames of the former history are dropped.
            let seed = xxh3_64(cluster.as_bytes());
            let files =
                (0..FILES).map(|n| Ok(Segment::new(open(&format!("yakt.records.{n}"))?, seed)));
            let is_tiny = buggify!("always: the archive of records is tiny");
            let kept = if is_tiny { TINY_KEPT_BYTES } else { KEPT_BYTES };
            let ring =
                Arc::new(Ring::new(files.collect::<io::Result<_>>()?, kept / (FILES - 1)).into());
            let (backlog, failure) = Default::default();
            let store = Arc::new(Store {
                env: env.clone(),
                backlog,
                ring,
                failure,
                profile: Arc::clone(&profile),
            });
            own.get_or_init(|| Arc::downgrade(&store));
            Ok(store)
        }));
        archive
    }

    /// Sets the answer to [`PROFILE_REQUEST`]. The archive sends it, because a node has one companion.
    pub(super) fn publish(&self, profile: Bytes) {
        self.profile.get_or_init(|| profile);
    }

    /// Looks for the records from `from` on, at least up to the end of a batch.
    pub(super) async fn find(&self, from: RecordOffset, budget: Budget) -> Found {
        let mut all = Vec::<Frame>::new();
        loop {
            let next = all.last().map_or(from.get(), Frame::end);
            let mut more = match self.find_some(next, budget).await {
                Found::Frames(more) => more,
                other => return other,
            };
            // Each node cuts its own frames.
            if let Some(frame) = more.first_mut() {
                frame.begin_at(next);
            }
            let is_enough = more.iter().flat_map(|it| &it.records).any(|it| it.ends_batch);
            all.append(&mut more);
            if is_enough {
                return Found::Frames(all);
            }
        }
    }

    async fn find_some(&self, from: u64, budget: Budget) -> Found {
        let Some(store) = self.own.get().and_then(Weak::upgrade) else { return Found::Unknown };
        let reading = store.with_files(move |ring| ring.read(from, budget));
        let mut found = match rt::timeout::<E, _>(DISK_LIMIT, reading).await {
            Some(Ok(frames)) if frames.is_empty() => Found::Nothing,
            Some(Ok(frames)) => return Found::Frames(frames),
            // An error stops the node at its next entry.
            Some(Err(_)) | None => Found::Unknown,
        };
        let calls = self.node.ask_companions(&encode_versioned(&from), PEER_LIMIT);
        let mut answers = FuturesUnordered::from_iter(calls);
        while let Some(answer) = answers.next().await {
            match answer.map(|bytes| decode_versioned::<Vec<Frame>>(&bytes)) {
                Some(Ok(frames)) if !frames.is_empty() => {
                    found = Found::Frames(frames);
                    break;
                }
                Some(_) => {}
                None => found = Found::Unknown,
            }
        }
        sometimes!(
            "another node has the records for a Kafka broker",
            matches!(found, Found::Frames(_))
        );
        found
    }
}
