//! The latest 100 MiB of Kafka's records, on the disk.
//!
//! A running broker must get every record. From a snapshot, it does not learn that it has lost a
//! replica, and goes on leading it. The log in memory is short, and begins again at each start.
//!
//! The archive is the node's [`Companion`], so it has every record that this node has applied. It
//! has a gap where the node installed a Raft snapshot, or where a file is damaged. The archives of
//! the other members then answer. It is no part of the state, so digests, backups and the quota do
//! not see it.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use self::backlog::Backlog;
pub(super) use self::frame::Frame;
pub(super) use self::ring::Budget;
use self::ring::Ring;
use self::segment::Segment;
use crate::service::Node;
use yakt_base::codec::{decode_versioned, encode_versioned};
use yakt_base::probe::{buggify, sometimes};
use yakt_cluster::env::{Env, rt};
use yakt_cluster::raft::companion::{AnyCompanion, Companion};
use yakt_cluster::raft::config::FRAME_BYTES_MAX;
use yakt_metadata::{RecordOffset, State};

mod backlog;
mod frame;
mod ring;
mod segment;

/// The full files hold this much: Kafka's default of `metadata.max.retention.bytes`.
const KEPT_BYTES: u64 = 100 << 20;

/// The same on a simulated node, in some runs.
const TINY_KEPT_BYTES: u64 = 1 << 10;

/// The number of files. One of them is being filled.
const FILES: u64 = 5;

/// A burst of large commands is written after this time without a further one.
const BURST_PAUSE: Duration = Duration::from_millis(500);

/// Waiting records are written when they take this much memory.
const WRITE_BYTES: usize = 256 << 10;

/// At this size of the waiting records, the next entry waits for the disk.
const BACKLOG_BYTES_MAX: usize = 32 << 20;

/// The size of an answer to another member.
const PEER_BUDGET: Budget = Budget { soft: 256 << 10, hard: FRAME_BYTES_MAX / 2 };

/// Longest wait for the other members. A broker's request times out after 2 s.
const PEER_LIMIT: Duration = Duration::from_millis(1_200);

/// Longest wait for this node's files. Fetches at a hung disk must not use up the connections.
const DISK_LIMIT: Duration = Duration::from_secs(10);

/// Asks a member for its [published](Archive::publish) options.
pub(super) const PROFILE_REQUEST: &[u8] = b"the profile of this node";

/// Asks a member for the faults that it has found. Every other request is an offset.
pub(super) const NEWS_REQUEST: &[u8] = b"the news of this node";

/// The answers to these two requests.
type Published = Arc<Mutex<BTreeMap<&'static [u8], Bytes>>>;

/// The open archive.
struct Store<E> {
    env: E,
    backlog: Mutex<Backlog>,
    ring: Arc<tokio::sync::Mutex<Ring>>,
    /// The first error of the disk. The content of the files is unknown afterwards.
    failure: OnceLock<String>,
    published: Published,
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
        let mut waiting = self.backlog.lock().take();
        ring.extend(waiting.iter_mut().flat_map(backlog::Waiting::frames))
    }

    async fn write(self: Arc<Self>) {
        // The next entry gets the error.
        drop(self.with_files(|_| Ok(())).await);
    }

    async fn write_after_burst(store: Weak<Self>) {
        while store.upgrade().is_some_and(|it| it.backlog.lock().has_burst_grown()) {
            rt::sleep::<E>(BURST_PAUSE).await;
        }
        if let Some(store) = store.upgrade() {
            store.write().await;
        }
    }
}

impl<E: Env> Companion<State> for Store<E> {
    fn applied(self: Arc<Self>, state: &State) -> io::Result<bool> {
        self.check()?;
        let mut backlog = self.backlog.lock();
        if backlog.add(state) {
            rt::detach::<E>(Self::write_after_burst(Arc::downgrade(&self)));
        }
        if backlog.bytes >= WRITE_BYTES && !std::mem::replace(&mut backlog.is_due, true) {
            rt::detach::<E>(Arc::clone(&self).write());
        }
        Ok(backlog.bytes >= BACKLOG_BYTES_MAX)
    }

    fn sync(self: Arc<Self>) -> BoxFuture<'static, io::Result<()>> {
        Box::pin(self.with_files(Ring::sync))
    }
}

impl<E: Env> AnyCompanion for Store<E> {
    fn warning_of_difference(&self) -> &'static str {
        "Kafka's brokers keep the records that they have read from this node, even if it is replaced; \
         recover the right side, and follow the procedure in docs/kafka/restore.md"
    }

    fn answer(self: Arc<Self>, request: Bytes) -> BoxFuture<'static, io::Result<Bytes>> {
        Box::pin(async move {
            if request == PROFILE_REQUEST || request == NEWS_REQUEST {
                return Ok(self.published.lock().get(&*request).cloned().unwrap_or_default());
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

/// The last frames that another member has sent for one reader. A reader with small fetches would
/// otherwise make every member send them again for each fetch.
#[derive(Default)]
pub(super) struct Borrowed {
    epoch: Option<i32>,
    frames: Vec<Frame>,
}

impl Borrowed {
    /// Drops the frames of another epoch, because a handback can give their offsets to other records.
    pub(super) fn enter(&mut self, epoch: Option<i32>) {
        if std::mem::replace(&mut self.epoch, epoch) != epoch {
            self.frames.clear();
        }
    }

    fn starting_at(&mut self, offset: u64) -> Option<Vec<Frame>> {
        self.frames.retain(|it| it.end() > offset);
        self.frames.first().is_some_and(|it| it.first <= offset).then(|| self.frames.clone())
    }
}

/// The archives of a cluster, as one node reads them.
pub(super) struct Archive<E: Env> {
    node: Node<E>,
    own: Arc<OnceLock<Weak<Store<E>>>>,
    published: Published,
}

impl<E: Env> Archive<E> {
    /// Makes `node` keep an archive, from its start on.
    pub(super) fn of(node: &Node<E>) -> Self {
        let archive = Self { node: node.clone(), own: Arc::default(), published: Arc::default() };
        let published = Arc::clone(&archive.published);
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
            let (backlog, failure) = (Mutex::new(Backlog::new(kept)), OnceLock::new());
            let store = Arc::new(Store {
                env: env.clone(),
                backlog,
                ring,
                failure,
                published: Arc::clone(&published),
            });
            own.get_or_init(|| Arc::downgrade(&store));
            Ok(store)
        }));
        archive
    }

    /// Sets the answer to `request`. The archive sends it, because a node has one companion.
    pub(super) fn publish(&self, request: &'static [u8], answer: Bytes) {
        self.published.lock().insert(request, answer);
    }

    /// Looks for the records from `from` on, at least up to the end of a batch.
    pub(super) async fn find(
        &self,
        from: RecordOffset,
        budget: Budget,
        borrowed: &mut Borrowed,
    ) -> Found {
        let mut all = Vec::<Frame>::new();
        loop {
            let next = all.last().map_or(from.get(), Frame::end);
            let mut more = match self.find_some(next, budget, borrowed).await {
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

    async fn find_some(&self, from: u64, budget: Budget, borrowed: &mut Borrowed) -> Found {
        let Some(store) = self.own.get().and_then(Weak::upgrade) else { return Found::Unknown };
        let reading = store.with_files(move |ring| ring.read(from, budget));
        let mut found = match rt::timeout::<E, _>(DISK_LIMIT, reading).await {
            Some(Ok(frames)) if frames.is_empty() => Found::Nothing,
            Some(Ok(frames)) => return Found::Frames(frames),
            // An error stops the node at its next entry.
            Some(Err(_)) | None => Found::Unknown,
        };
        if let Some(frames) = borrowed.starting_at(from) {
            return Found::Frames(frames);
        }
        let calls = self.node.ask_companions(&encode_versioned(&from), PEER_LIMIT);
        let mut answers = FuturesUnordered::from_iter(calls);
        while let Some(answer) = answers.next().await {
            match answer.map(|bytes| decode_versioned::<Vec<Frame>>(&bytes)) {
                Some(Ok(frames)) if !frames.is_empty() => {
                    borrowed.frames.clone_from(&frames);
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
