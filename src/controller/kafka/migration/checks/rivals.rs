//! Looks for another quorum before a frozen or a restored cluster resumes.
//!
//! A controller that does not answer proves nothing. The operator's confirmation covers it.

use yakt_cluster::env::{Env, rt};
use yakt_metadata::{KafkaMode, KafkaVoter, Phase};

use super::MigrationChecks;
use super::findings::{ASK_LIMIT, Culprit, Findings};
use crate::kafka::items::each;
use crate::kafka::migration::calls::Peer;
use crate::kafka::migration::machine::is_node;
use crate::kafka::number::int;

impl<E: Env> MigrationChecks<E> {
    pub(super) async fn check_unrivalled(&self, kafka: &KafkaMode, found: &mut Findings) {
        let asking = each(kafka.succession.voters.clone(), |voter: KafkaVoter| async move {
            (voter.id, rt::timeout::<E, _>(ASK_LIMIT, self.rival(kafka, &voter)).await.flatten())
        });
        for (id, rival) in asking.await {
            found.lasting(Culprit::Controller(id), rival);
        }
    }

    async fn rival(&self, kafka: &KafkaMode, voter: &KafkaVoter) -> Option<String> {
        let (own, seen) = (&kafka.succession, self.quorum.survey(vec![voter.addr()]).await);
        if let Phase::Frozen(epoch) = own.phase {
            // Only the export has this epoch, even before its first election.
            let text = "running on the export; start a majority of its controllers, wait until YAKt is \
                        their shadow, and run `yakt kafka takeover`";
            return (seen.epoch >= epoch).then(|| text.to_owned());
        }
        // A signpost may still name a lost node, or its leader from before the takeover.
        let (leader, addr) = seen.leader.filter(|(it, _)| {
            !is_node(kafka, it.id) && own.taken_at.is_none_or(|at| it.epoch > at.epoch)
        })?;
        let is_rival = own.voters.iter().any(|it| int(it.id) == leader.id)
            || Peer::new(&self.quorum, addr).describe().await.is_ok();
        is_rival.then(|| format!(
            "controller {} leads, so the restored state is out of date; stop these nodes, and start \
             empty ones with --kafka-shadow", leader.id
        ))
    }
}
