//! The calls that move a cluster between Kafka's controllers and YAKt.

use serde_json::json;
use yakt_cluster::env::Env;
use yakt_metadata::BrokerId;

use super::{Client, ClientError};
use crate::api::{ExportedController, KafkaMigration};

/// Moves between Kafka's controllers and YAKt. Each call can be repeated. Obstacles have the code
/// `harms_kafka`, and one line each.
impl<E: Env> Client<E> {
    /// Begins a takeover. [`kafka_status`](Self::kafka_status) shows its outcome.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn take_over_kafka(&self) -> Result<KafkaMigration, ClientError> {
        self.change("/take_over_kafka", &json!({})).await
    }

    /// Begins a handback to `controllers`. Without any, all that observe YAKt become voters.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn hand_back_kafka(
        &self,
        controllers: &[BrokerId],
    ) -> Result<KafkaMigration, ClientError> {
        self.change("/hand_back_kafka", &json!({ "controllers": controllers })).await
    }

    /// Confirms that the processes of these controllers and brokers have ended, so that a takeover
    /// stops waiting for them. The nodes refuse if they reach one. A false confirmation that they cannot
    /// detect can allow a second leader, or lose messages.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn confirm_stopped(&self, ids: &[BrokerId]) -> Result<KafkaMigration, ClientError> {
        self.change("/confirm_stopped", &json!({ "ids": ids })).await
    }

    /// Stops all changes durably, for an export to `controllers`.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn freeze_kafka(
        &self,
        controllers: &[ExportedController],
    ) -> Result<KafkaMigration, ClientError> {
        self.change("/freeze_kafka", &json!({ "controllers": controllers })).await
    }

    /// Lifts the freeze. No controller may ever run on the export.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn thaw_kafka(&self) -> Result<KafkaMigration, ClientError> {
        self.change("/thaw_kafka", &json!({})).await
    }

    /// Stops telling `controllers` who leads, and drops their registrations.
    ///
    /// # Errors
    ///
    /// See [`ClientError`].
    pub async fn retire_signposts(
        &self,
        controllers: &[BrokerId],
    ) -> Result<KafkaMigration, ClientError> {
        self.change("/retire_signposts", &json!({ "controllers": controllers })).await
    }
}
