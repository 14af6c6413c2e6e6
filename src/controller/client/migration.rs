//! The calls that move a cluster between Kafka's controllers and YAKt.

use yakt_cluster::env::Env;
use yakt_metadata::BrokerId;

use super::{Client, ClientError};
use crate::api::{ExportedController, KafkaMigration};
use crate::http::migration;

/// Moves between Kafka's controllers and YAKt. Each call can be repeated. Obstacles have the code
/// `harms_kafka`, and one line each.
impl<E: Env> Client<E> {
    /// Begins a takeover. [`kafka_status`](Self::kafka_status) shows its outcome.
    pub async fn take_over_kafka(&self) -> Result<KafkaMigration, ClientError> {
        self.request(migration::TAKE_OVER_KAFKA).await
    }

    /// Begins a handback to `controllers`. Without any, all that observe YAKt become voters.
    pub async fn hand_back_kafka(
        &self,
        controllers: &[BrokerId],
    ) -> Result<KafkaMigration, ClientError> {
        let request = migration::HandBackRequest { controllers: Some(controllers.to_vec()) };
        self.request_with(migration::HAND_BACK_KAFKA, &request).await
    }

    /// Confirms that the processes of these controllers and brokers have ended, so that a takeover
    /// stops waiting for them. The nodes refuse if they reach one. A false confirmation that they cannot
    /// detect can allow a second leader, or lose messages.
    pub async fn confirm_stopped(&self, ids: &[BrokerId]) -> Result<KafkaMigration, ClientError> {
        let request = migration::ConfirmStoppedRequest { ids: ids.to_vec() };
        self.request_with(migration::CONFIRM_STOPPED, &request).await
    }

    /// Stops all changes durably, for an export to `controllers`.
    pub async fn freeze_kafka(
        &self,
        controllers: &[ExportedController],
    ) -> Result<KafkaMigration, ClientError> {
        let request = migration::FreezeRequest { controllers: controllers.to_vec() };
        self.request_with(migration::FREEZE_KAFKA, &request).await
    }

    /// Lifts the freeze. No controller may ever run on the export.
    pub async fn thaw_kafka(&self) -> Result<KafkaMigration, ClientError> {
        self.request(migration::THAW_KAFKA).await
    }

    /// Stops telling `controllers` who leads, and drops their registrations.
    pub async fn retire_signposts(
        &self,
        controllers: &[BrokerId],
    ) -> Result<KafkaMigration, ClientError> {
        let request = migration::RetireRequest { controllers: controllers.to_vec() };
        self.request_with(migration::RETIRE_SIGNPOSTS, &request).await
    }
}
