//! The operations of the metadata, for every front end. This module knows no protocol.
//!
//! A front end parses a request, calls one method of [`Service`], and renders the result.
//!
//! | file | operations |
//! |---|---|
//! | `leader_loop` | the leader's main loop |
//! | `brokers`, `topics`, `partitions`, `settings`, `scram` | the operations on these objects |
//! | `elections` | unclean elections, which compare logs |
//! | `jobs` | jobs and cordons, and the leader's work on jobs |
//! | `healing` | the jobs that the leader starts by itself |
//! | `kafka` | Kafka mode, and the sessions of Kafka's brokers |
//! | `migration` | takeover, handback and freeze, and their status |
//! | `plans` | plans for moves, and repairs |
//! | `health`, `metrics` | the problems and the numbers of the cluster |
//! | `write`, `signing` | the way of every change into the log, and its author |
//! | `holds` | the changes that wait after a loss of metadata |
//! | `files` | the changes that wait for the files of new brokers |
//! | `stop` | whether brokers can stop |
//! | `poll` | snapshots and diffs by cluster time |
//! | `feed`, `selection` | every record, in order |
//! | `contact`, `deadline`, `waiting_room`, `work_queue` | what waiting and long requests share |

use std::sync::Arc;

use parking_lot::Mutex;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{AppliedState, Consistency, REQUEST_DEADLINE, ReadError};
use yakt_metadata::State;

use self::contact::Contact;
use self::kafka::KafkaListener;
use self::leader_loop::LeaderLoop;
use self::stop::LastForecast;
use self::waiting_room::WaitingRoom;

mod brokers;
mod contact;
mod deadline;
mod elections;
mod error;
mod feed;
mod files;
mod healing;
mod health;
mod holds;
mod jobs;
mod kafka;
mod leader_loop;
mod metrics;
mod migration;
mod partitions;
mod plans;
mod poll;
mod scram;
mod selection;
mod settings;
mod signing;
mod stop;
mod topics;
mod waiting_room;
mod work_queue;
mod write;

pub(crate) use self::elections::ComparedPartitions;
pub(crate) use self::error::ServiceError;
pub(crate) use self::feed::{Feed, FeedEnd, FeedStart, News, Origin, history_before};
pub use self::migration::preflight;
pub(crate) use self::partitions::PartitionQuery;
pub(crate) use self::plans::{Depth, Disks, Reach, StoredReplica, Volume};
pub(crate) use self::poll::{Poll, Polled};
pub(crate) use self::scram::scram_users;
pub(crate) use self::selection::Selection;
pub(crate) use self::settings::config_resource;
pub(crate) use self::topics::find_topic;
pub(crate) use self::work_queue::WorkQueue;
pub(crate) use self::write::WriteOptions;

/// A node that replicates the metadata.
pub type Node<E> = yakt_cluster::node::Node<E, State>;

/// The metadata at one position of the log.
pub(crate) type View<E> = Arc<AppliedState<rt::Instant<E>, State>>;

/// The metadata service of one node. Every method works on every node, and ends within
/// [`REQUEST_DEADLINE`] unless it waits for a change or for heartbeats. Clones refer to the same
/// service.
#[derive(Clone)]
pub(crate) struct Service<E: Env>(Arc<Parts<E>>);

struct Parts<E: Env> {
    node: Node<E>,
    queue: WorkQueue,
    room: WaitingRoom,
    contact: Contact,
    last_forecast: LastForecast,
    leader: Arc<LeaderLoop<E>>,
    kafka_listener: Mutex<Option<KafkaListener>>,
}

impl<E: Env> Service<E> {
    /// The service of `node`. While `node` leads, it also does the work of a
    /// [`Controller`](crate::leader::Controller).
    ///
    /// # Panics
    ///
    /// When called twice for one node.
    pub(crate) fn new(node: Node<E>) -> Self {
        let leader = Arc::new(LeaderLoop::new());
        node.serve_as_leader(Arc::<LeaderLoop<E>>::clone(&leader));
        let reporter = Arc::clone(&leader);
        node.add_metrics(move |to, state| {
            let report = reporter.preflight().report(state).filter(|_| to.leads());
            metrics::add(to, state, report.as_ref());
            if to.leads() {
                reporter.planner().glance(state).add_metrics(to, state);
            }
        });
        let (queue, room, contact, last_forecast, kafka_listener) = Default::default();
        Self(Arc::new(Parts { node, queue, room, contact, last_forecast, leader, kafka_listener }))
    }

    pub(crate) fn node(&self) -> &Node<E> {
        &self.0.node
    }

    /// The queue in which all front ends of the node render long answers.
    pub(crate) fn queue(&self) -> &WorkQueue {
        &self.0.queue
    }

    /// The metadata. [`State`] has the lookups and lists.
    pub(crate) async fn read(&self, consistency: Consistency) -> Result<View<E>, ReadError> {
        self.node().read(consistency, REQUEST_DEADLINE).await
    }

    /// Like [`read`](Self::read), for answers that report the cluster time.
    pub(crate) async fn read_with_time(
        &self,
        consistency: Consistency,
    ) -> Result<View<E>, ReadError> {
        self.node().read_with_time(consistency, REQUEST_DEADLINE).await
    }
}
