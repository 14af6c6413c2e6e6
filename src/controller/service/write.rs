//! The way of every change into the log.

use xxhash_rust::xxh3::xxh3_128;
use yakt_base::machine::IdempotencyKey;
use yakt_cluster::env::Env;
use yakt_cluster::http::sharing::step_aside;
use yakt_cluster::node::{Consistency, ReadError};
use yakt_metadata::{Change, Command, CreateTopic, Layout, Record, RejectionCode};

use super::deadline::Deadline;
use super::{Service, ServiceError};

/// The way in which a change is made.
#[derive(Clone, Debug, Default)]
pub(crate) struct WriteOptions {
    /// With a key, a repeated request has the result of the first one, and no second effect.
    pub idempotency: Option<IdempotencyKey>,
    /// Whether to return the result that the change would have, and change nothing. The key is then
    /// ignored.
    pub validate_only: bool,
}

impl WriteOptions {
    /// Options with these values.
    pub(crate) const fn new(idempotency: Option<IdempotencyKey>, validate_only: bool) -> Self {
        Self { idempotency, validate_only }
    }
}

impl<E: Env> Service<E> {
    /// Makes `change`, or only checks it.
    pub(super) async fn write(
        &self,
        change: Change,
        options: WriteOptions,
    ) -> Result<Record, ServiceError> {
        self.write_by(&Deadline::from_now(), change, options).await
    }

    pub(super) async fn write_by(
        &self,
        deadline: &Deadline<E>,
        change: Change,
        options: WriteOptions,
    ) -> Result<Record, ServiceError> {
        let is_slow = reads_a_topic(&change);
        self.write_command(deadline, &Command::Plain(change), is_slow, options).await
    }

    /// `is_slow` says that a check of `command` should let other requests pass first.
    async fn write_command(
        &self,
        deadline: &Deadline<E>,
        command: &Command,
        is_slow: bool,
        options: WriteOptions,
    ) -> Result<Record, ServiceError> {
        let node = self.node();
        self.check_not_held(command)?;
        if options.validate_only {
            self.audit_check(command);
            let view = Box::pin(node.read(Consistency::Linearizable, deadline.left())).await?;
            step_aside(is_slow).await;
            return Ok(view.state.preview_command(view.state.last_stamp(), command)?);
        }
        self.propose(command, options.idempotency, deadline).await
    }

    /// Makes a `change` that leaves the choice of brokers to the cluster.
    ///
    /// This node chooses, and the log gets explicit assignments. So a release can place better
    /// without a new version of the machine. The machine places by itself if the assignments fit
    /// into no command, or if the brokers have changed before the command is applied.
    pub(super) async fn place_and_write(
        &self,
        change: Change,
        seed: u64,
        mut options: WriteOptions,
    ) -> Result<Record, ServiceError> {
        let deadline = Deadline::from_now();
        // A leader has applied every acknowledged change. Kafka's tools always ask the leader.
        let is_kafka = self.node().image().is_some_and(|image| image.state.kafka().is_some());
        let is_current = is_kafka && self.node().leading_term().is_some();
        let consistency = if is_current { Consistency::Stale } else { Consistency::Linearizable };
        let placed = match self.node().read(consistency, deadline.left()).await {
            Ok(view) if is_small(&change) => view.state.placed(&change, seed),
            Ok(view) if reads_a_topic(&change) => {
                step_aside(true).await;
                view.state.placed(&change, seed)
            }
            Ok(view) => self.queue().run(|| view.state.placed(&change, seed)).await,
            // A proposal waits for the start.
            Err(ReadError::Starting) => None,
            Err(error) => return Err(error.into()),
        };
        let is_slow = reads_a_topic(&change);
        let (placed, unplaced) = (placed.map(Command::Plain), Command::Plain(change));
        let first = placed.as_ref().unwrap_or(&unplaced);
        // A retry may find that an earlier attempt was placed here, although this one is not.
        match self.write_command(&deadline, first, is_slow, options.clone()).await {
            Err(ServiceError::Rejected(it)) if it.code == RejectionCode::InvalidAssignment => {
                options.idempotency = options.idempotency.as_ref().map(second_key);
                self.write_command(&deadline, &unplaced, is_slow, options).await
            }
            result => result,
        }
    }
}

/// Whether `change` is placed so quickly that it needs no turn in the queue. The queue lets one
/// request pass at a time, so their commands would not share a batch of the log.
fn is_small(change: &Change) -> bool {
    let Change::CreateTopic(CreateTopic { layout, .. }) = change else { return false };
    matches!(layout, Some(Layout::Counts { partitions: Some(..=8), .. }))
}

/// Whether the decision about `change` reads every partition of a topic.
const fn reads_a_topic(change: &Change) -> bool {
    matches!(change, Change::CreatePartitions(_) | Change::DeleteTopic(_))
}

/// The key for the second command of one request. The cluster remembers a refusal for `first`.
fn second_key(first: &IdempotencyKey) -> IdempotencyKey {
    first.renamed(format!("placed again {:032x}", xxh3_128(first.key().as_bytes())))
}
