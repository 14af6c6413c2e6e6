//! The nodes' findings about a broker must be true, and they must store no minimum below its file's.

use yakt_controller::kafka::inspect::Proposed;
use yakt_controller::kafka::protocol::resource::BROKER;
use yakt_metadata::{Command, DivergentFetch, Finding};
use yakt_sim_engine::check::nanos;

use super::Judges;
use crate::kafka::configs::ISR_MIN;
use crate::kafka::disk::Disk;

/// A finding is false if nothing has hindered its broker for this many seconds.
const LAG_SECONDS: u64 = 5;
const CALL_SECONDS: u64 = 15;

fn was_hindered(disk: &Disk, seconds: u64) -> bool {
    disk.process.reachable.is_none_or(|it| nanos() < it + seconds * 1_000_000_000)
}

fn is_true(finding: &Finding, disk: &Disk) -> bool {
    let was_hindered = |seconds| was_hindered(disk, seconds);
    match finding {
        Finding::Called { file, obstacle } => {
            file.is_none_or(|it| it == disk.estate.file)
                && (obstacle.is_none() || was_hindered(CALL_SECONDS))
        }
        Finding::Lagging(_) => was_hindered(LAG_SECONDS),
        Finding::CaughtUp => true,
        Finding::Ahead => disk.is_outdated,
    }
}

impl Judges {
    /// Judges a `command` that has succeeded.
    pub(super) fn check_findings(&mut self, command: &Proposed) -> Result<(), String> {
        let Some(image) = self.answers.image() else { return Ok(()) };
        let stored = image.configs.get(&(BROKER, String::new(), ISR_MIN.to_owned()));
        let had_minimum = std::mem::replace(&mut self.has_minimum, stored.is_some());
        let Proposed::Plain(change) = command else { return Ok(()) };
        for disk in self.disks.iter().map(|it| it.lock()) {
            let is_concerned = match change {
                Command::NoteBroker(broker, finding)
                    if broker.broker_id.get().cast_signed() == disk.id
                        && !is_true(finding, &disk) =>
                {
                    return Err(format!("findings: {finding:?} is false for broker {}", disk.id));
                }
                Command::NoteDivergence(
                    broker,
                    DivergentFetch::Ahead | DivergentFetch::OtherRescue,
                ) if broker.broker_id.get().cast_signed() == disk.id
                    && !self.outdated.contains(&disk.id) =>
                {
                    return Err(format!("findings: broker {} has no other history", disk.id));
                }
                Command::NoteUnreached(Some(node))
                    if !self.was_misrouted && !was_hindered(&disk, CALL_SECONDS) =>
                {
                    return Err(format!("findings: broker {} reaches node {node}", disk.id));
                }
                Command::Found { .. } => true,
                Command::TurnOnEligible | Command::UpdateFeatures(_) => {
                    image.brokers.contains_key(&disk.id)
                }
                _ => false,
            };
            let new = stored
                .filter(|_| is_concerned && !had_minimum && self.answers.model().keeps_findings());
            if new.is_some_and(|it| it.parse().is_ok_and(|it: u32| it < disk.estate.file.min_isr)) {
                return Err(format!(
                    "findings: the nodes store a minimum below that in the file of broker {}",
                    disk.id
                ));
            }
        }
        Ok(())
    }
}
