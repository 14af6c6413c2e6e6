//! The way of every change into the log.

use xxhash_rust::xxh3::xxh3_128;
use yakt_base::machine::IdempotencyKey;
use yakt_cluster::env::Env;
use yakt_cluster::http::sharing::step_aside;
use yakt_cluster::node::{Consistency, ReadError};
use yakt_metadata::{Command, CreateTopic, Layout, RejectionCode, Reply, Submission};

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
    pub(crate) const fn new(idempotency: Option<IdempotencyKey>, validate_only: bool) -> Self {
        Self { idempotency, validate_only }
    }
}

impl<E: Env> Service<E> {
    /// Makes the change of `command`, or only checks it.
    pub(crate) async fn write(
        &self,
        command: Command,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        self.write_by(&Deadline::from_now(), command.into(), options).await
    }

    /// Like [`write`](Self::write), for a command that has come through Kafka's protocol.
    pub(crate) async fn write_trusted(
        &self,
        command: Command,
        validate_only: bool,
    ) -> Result<Reply, ServiceError> {
        let options = WriteOptions::new(None, validate_only);
        self.write_by(&Deadline::from_now(), Submission::trusted(command), options).await
    }

    pub(super) async fn write_by(
        &self,
        deadline: &Deadline<E>,
        submission: Submission,
        options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        self.check_not_held(&submission.command)?;
        if options.validate_only {
            let reading = self.node().read(Consistency::Linearizable, deadline.left());
            let state = &Box::pin(reading).await?.state;
            // Of the later commands, many read all brokers or all partitions.
            let command = &submission.command;
            step_aside(command.version() > 1 || reads_a_topic(command)).await;
            return self.dry_run(state, &submission);
        }
        self.propose(submission, options.idempotency, deadline).await
    }

    /// Makes a `change` that leaves the choice of brokers to the cluster.
    ///
    /// This node chooses, and the log gets explicit assignments. So a release can place better
    /// without a new version of the machine. The machine places by itself if the assignments fit
    /// into no command, or if the brokers have changed before the command is applied.
    pub(super) async fn place_and_write(
        &self,
        change: Command,
        seed: u64,
        mut options: WriteOptions,
    ) -> Result<Reply, ServiceError> {
        let deadline = Deadline::from_now();
        // A leader has applied every acknowledged change. Kafka's tools always ask the leader.
        let is_kafka = self.node().image().is_some_and(|image| image.state.kafka().is_some());
        let is_current = is_kafka && self.node().leading_term().is_some();
        let consistency = if is_current { Consistency::Stale } else { Consistency::Linearizable };
        let placed = match self.node().read(consistency, deadline.left()).await {
            Ok(view) if is_small(&change) => view.state.dry_run().placed(&change, seed),
            Ok(view) if reads_a_topic(&change) => {
                step_aside(true).await;
                view.state.dry_run().placed(&change, seed)
            }
            Ok(view) => self.queue().run(|| view.state.dry_run().placed(&change, seed)).await,
            // A proposal waits for the start.
            Err(ReadError::Starting) => None,
            Err(error) => return Err(error.into()),
        };
        let first = placed.unwrap_or_else(|| change.clone());
        // A retry may find that an earlier attempt was placed here, although this one is not.
        match self.write_by(&deadline, first.into(), options.clone()).await {
            Err(ServiceError::Rejected(it)) if it.code == RejectionCode::InvalidAssignment => {
                options.idempotency = options.idempotency.as_ref().map(second_key);
                self.write_by(&deadline, change.into(), options).await
            }
            result => result,
        }
    }
}

/// Whether `change` is placed so quickly that it needs no turn in the queue. The queue lets one
/// request pass at a time, so their commands would not share a batch of the log.
fn is_small(change: &Command) -> bool {
    let Command::CreateTopic(CreateTopic { layout, .. }) = change else { return false };
    matches!(layout, Some(Layout::Counts { partitions: Some(..=8), .. }))
}

/// Whether the decision about `change` reads every partition of a topic.
const fn reads_a_topic(change: &Command) -> bool {
    matches!(change, Command::CreatePartitions(_) | Command::DeleteTopic(_))
}

/// The key for the second command of one request. The cluster remembers a refusal for `first`.
fn second_key(first: &IdempotencyKey) -> IdempotencyKey {
    first.renamed(format!("placed again {:032x}", xxh3_128(first.key().as_bytes())))
}
