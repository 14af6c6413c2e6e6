//! An election that may lose messages must keep those of every replica that could be asked. Unless an
//! operator has accepted a loss, it must also keep those of the whole [last full ISR](super::members).

use std::time::Duration;

use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{BrokerId, Command, ElectionCause, LogEnd};
use yakt_sim_engine::check::nanos;

use super::Judges;
use crate::kafka::configs::allows_unclean;
use crate::kafka::disk::stated_directory;
use crate::kafka::image::key;
use crate::{Metadata, exemptions};

/// The time for which the manual lets an election wait for the directory of a replica.
const DIRECTORY_WAIT: Duration = Duration::from_secs(10);

/// A broker must have answered if nothing has hindered it for this time, in nanoseconds.
const ANSWER_NANOS: u64 = 5_000_000_000;

/// The nodes' own guess waits 30 s by the manual. Their clocks may run a little fast.
const GUESS_WAIT: Duration = Duration::from_secs(25);

pub(super) fn is_automatic(command: &Proposed) -> bool {
    matches!(command, Proposed::Plain(Command::InstallLeaders(it)) if it.cause == ElectionCause::Automatic)
}

/// Whether `command` is an election, a repair, or the first step after a restore.
pub(super) fn may_elect(command: &Proposed) -> bool {
    matches!(command.command(), Some(Command::ElectLeaders(_)))
        || matches!(
            command,
            Proposed::Resume | Proposed::Plain(Command::InstallLeaders(_) | Command::Repair(_))
        )
}

impl Judges {
    /// Judges the elections of `command` that have an excuse. A replica could be asked if its broker is
    /// active and has opened its port, unless a fault has kept it from answering.
    pub(super) fn check_elections(
        &mut self,
        command: &Proposed,
        state: &Metadata,
    ) -> Result<(), String> {
        let elected = std::mem::take(&mut self.ledger.elected);
        let witnesses = self.answers.model().rescue.witnesses.iter();
        let disputed = witnesses.map(|(key, _)| (*key, self.ledger.split_of(*key))).collect();
        let disputed = std::mem::replace(&mut self.disputed, disputed);
        let Some(image) = self.answers.image() else {
            return Ok(());
        };
        let choices = match command {
            Proposed::Plain(Command::InstallLeaders(it)) => &it.choices[..],
            _ => &[],
        };
        let (model, is_automatic) = (self.answers.model(), is_automatic(command));
        for record in elected {
            let choice = choices
                .iter()
                .find(|it| (it.repair.topic, it.repair.partition_id.get()) == key(&record));
            let is_careful = is_automatic && model.has_safe_rule();
            let may_lose = image
                .topics
                .get(&record.topic)
                .is_some_and(|it| allows_unclean(&image.configs, it));
            let may_guess = !is_careful
                || (may_lose && self.full_isrs.time_offline(key(&record)) >= GUESS_WAIT);
            let waits = is_careful && !may_lose && !disputed.contains_key(&key(&record));
            let log = |id: i32| {
                let (disk, known) = (
                    self.disks.get(usize::try_from(id - 1).ok()?)?.lock(),
                    image.brokers.get(&id)?,
                );
                let own = BrokerId::try_from(id.cast_unsigned()).ok()?;
                let is_online = stated_directory(&record, id)
                    .is_some_and(|it| it.as_u128() <= 1 || known.log_dirs.contains(&it));
                let is_placed = is_online
                    || state.last_stamp() < state.broker(&own.into())?.timestamp + DIRECTORY_WAIT;
                let is_open = disk.process.broker_epoch == Some(known.broker_epoch)
                    && (disk.process.unfenced.is_some() || id == record.leader);
                let told =
                    choice.and_then(|it| it.logs.iter().find(|it| it.0 == own)).map(|it| it.1);
                let is_hindered =
                    disk.process.reachable.is_none_or(|it| nanos() < it + ANSWER_NANOS);
                let replica = disk
                    .replicas
                    .get(&key(&record))
                    .filter(|it| Some(it.directory) != disk.process.failed)?;
                let runs = image.is_active(id) && is_placed && is_open && !disk.is_outdated;
                let is_awaited = waits
                    && id != record.leader
                    && self.full_isrs.is_member(key(&record), id)
                    && is_online
                    && !model.is_displaced(key(&record), id.cast_unsigned());
                let is_excused = || {
                    exemptions::UNANSWERED.excuses(told == Some(None) && is_hindered && may_guess)
                };
                (is_awaited || (runs && !is_excused()))
                    .then(|| (replica.log.clone(), told.flatten().filter(|_| runs)))
            };
            let Some((winner, _)) = log(record.leader) else { continue };
            // The import excuses no message that a replica of the other history still has.
            let split = disputed.get(&key(&record));
            let epoch = split.copied().flatten().unwrap_or(record.leader_epoch.cast_unsigned());
            let is_accepted = !(is_automatic && split.is_some());
            for (id, (rival, told)) in record.replicas.iter().filter_map(|id| Some((id, log(*id)?)))
            {
                let is_true = |it: &LogEnd| {
                    it.offset == rival.end() as u64
                        && it.epoch.is_none_or(|it| Some(it) == rival.last_epoch())
                };
                if let Some(told) = told.filter(|it| !is_true(it)) {
                    return Err(format!(
                        "elections: broker {id} is said to have {told}: {rival:?}"
                    ));
                }
                yakt_base::probe::sometimes!(
                    "an election compares different logs",
                    rival != winner
                );
                self.ledger.compare(key(&record), epoch, (&winner, &rival), is_accepted).map_err(
                    |lack| format!("messages: broker {id} could be asked or awaited, but {lack}"),
                )?;
            }
        }
        Ok(())
    }
}
