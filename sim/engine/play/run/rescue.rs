//! The end of an unrecoverable run: the recovered cluster must form, agree and serve.

use super::{Run, send_until};
use crate::check::exemptions::NO_SURVIVOR;
use crate::load::client::Client;
use crate::record::Violation;
use crate::record::coverage::Site;
use crate::record::request::Answer;

impl Run {
    /// Counts the kind of the loss, and rescues the cluster.
    pub(super) async fn rescue(&self) -> Result<(), Violation> {
        let loss = self.cluster.watch().loss();
        let is_rescued = self.check_recovery().await.map_err(|violation| Violation {
            what: format!("in the rescue, {}", violation.what),
            ..violation
        })?;
        loss.count();
        NO_SURVIVOR.excuses(!is_rescued);
        self.cluster.watch().coverage().reach(Site::Rescue, is_rescued);
        Ok(())
    }

    async fn check_recovery(&self) -> Result<bool, Violation> {
        let Some(cluster) = self.cluster.recover().await? else { return Ok(false) };
        let (service, size) = (cluster.service(), cluster.size());
        let asked = cluster.world().start("rescuer", move |env| async move {
            // The recovered state may refuse a write, as a shadow of Kafka's controllers does.
            let is_decided = |answer: &Answer| !answer.status.is_server_error();
            let (mut client, limit) = (Client::new(env), service.recovery_limit());
            for node in 1..=size {
                for request in [service.write(&format!("rescued-{node}")), service.probe()] {
                    send_until(&mut client, node, &request, limit, is_decided).await?;
                }
            }
            Ok::<_, Violation>(())
        });
        asked.await.expect("no fault reaches the new machines")?;
        cluster.settle(size).await.map(|()| true)
    }
}
