//! An election that may lose messages must keep those of every replica that could be asked.

use std::time::Duration;

use yakt::kraft::kafka::inspect::Proposed;
use yakt::metadata::{BrokerId, KafkaChange};

use super::super::disk::stated_directory;
use super::super::ledger::key;
use super::Judges;
use crate::metadata::{Metadata, exemptions};

/// The time for which the manual lets an election wait for the directory of a replica.
const DIRECTORY_WAIT: Duration = Duration::from_secs(10);

impl Judges {
    /// Judges the elections of `command` that have an excuse. A replica could be asked if its broker is
    /// active and has opened its port, unless the command admits that it has not answered.
    pub(super) fn check_elections(
        &mut self,
        command: &Proposed,
        state: &Metadata,
    ) -> Result<(), String> {
        let elected = std::mem::take(&mut self.ledger.elected);
        let Some(image) = self.answers.image().filter(|_| self.answers.model().compares_logs())
        else {
            return Ok(());
        };
        let choices = match command {
            Proposed::Kafka(KafkaChange::InstallLeaders(it)) => &it.choices[..],
            _ => &[],
        };
        for record in elected {
            let choice = choices
                .iter()
                .find(|it| (it.revival.topic, it.revival.partition_id.get()) == key(&record));
            let log = |id: i32| {
                let (disk, known) = (
                    self.disks.get(usize::try_from(id - 1).ok()?)?.lock(),
                    image.brokers.get(&id)?,
                );
                let own = BrokerId::try_from(id.cast_unsigned()).ok()?;
                let is_placed = stated_directory(&record, id)
                    .is_some_and(|it| it.as_u128() <= 1 || known.log_dirs.contains(&it))
                    || state.last_stamp() < state.broker(&own.into())?.timestamp + DIRECTORY_WAIT;
                let is_open = disk.process.broker_epoch == Some(known.broker_epoch)
                    && (disk.process.unfenced.is_some() || id == record.leader);
                let is_silent = exemptions::UNANSWERED
                    .excuses(choice.is_some_and(|it| it.logs.contains(&(own, None))));
                let replica = disk
                    .replicas
                    .get(&key(&record))
                    .filter(|it| Some(it.directory) != disk.process.failed)?;
                (image.is_active(id) && is_placed && is_open && !is_silent && !disk.is_outdated)
                    .then(|| replica.log.clone())
            };
            let (Some(winner), epoch) = (log(record.leader), record.leader_epoch.cast_unsigned())
            else {
                continue;
            };
            for (id, rival) in record.replicas.iter().filter_map(|id| Some((id, log(*id)?))) {
                yakt::sometimes!("an election compares different logs", rival != winner);
                self.ledger
                    .compare(key(&record), epoch, &winner, &rival)
                    .map_err(|lack| format!("messages: broker {id} could be asked, but {lack}"))?;
            }
        }
        Ok(())
    }
}
