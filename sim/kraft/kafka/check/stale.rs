//! A broker that a takeover has cut off acts on its last metadata from Kafka. The nodes must keep that
//! metadata true: they do not fence the broker, and it neither gains nor loses a leadership.
//!
//! The brokers' own logs tell which ones are cut off. The nodes' list of absent brokers plays no part.

use std::collections::BTreeMap;
use std::time::Duration;

use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{Command, Switch};

use crate::kafka::disk::BROKERS;
use crate::kafka::image::Image;

/// The nodes wait two minutes by the manual. Their clocks may run a little fast.
const PROMISED: Duration = Duration::from_secs(115);

#[derive(Debug, Default)]
pub(super) struct StaleBrokers {
    /// The time of the takeover, and its metadata.
    takeover: (Duration, Image),
    /// The epochs of the brokers that were active then, and have not read the seal.
    epochs: BTreeMap<i32, i64>,
}

impl StaleBrokers {
    /// Broker `id` has read the seal.
    pub(super) fn release(&mut self, id: i32) {
        self.epochs.remove(&id);
    }

    /// The nodes have applied `command` at the time `now`, and have `image`.
    pub(super) fn applied(
        &mut self,
        now: Duration,
        command: &Proposed,
        image: &Image,
    ) -> Result<(), String> {
        match command {
            Proposed::Plain(Command::Switch { step: Switch::Lead, .. }) => {
                let active = (1..=BROKERS).filter(|id| image.is_active(*id));
                self.epochs = active.map(|id| (id, image.brokers[&id].broker_epoch)).collect();
                self.takeover = (now, image.clone());
            }
            Proposed::Plain(Command::Switch {
                step: Switch::Yield { .. } | Switch::Retreat { .. },
                ..
            }) => self.epochs.clear(),
            _ => {}
        }
        let (since, before) = &self.takeover;
        self.epochs.retain(|id, epoch| {
            now < *since + PROMISED
                && image.brokers.get(id).is_some_and(|it| it.broker_epoch == *epoch)
        });
        for id in self.epochs.keys() {
            if image.brokers[id].is_fenced {
                return Err(format!("arrivals: broker {id} is fenced, but gets no records"));
            }
            let led = |key| before.partitions.get(key).is_some_and(|it| it.leader == *id);
            if let Some((_, it)) =
                image.partitions.iter().find(|(key, it)| led(*key) != (it.leader == *id))
            {
                return Err(format!(
                    "arrivals: broker {id} gets no records, but its role changes in {it:?}"
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use yakt_controller::kafka::protocol::records::{PartitionRecord, RegisterBrokerRecord};
    use yakt_metadata::Uuid;

    use super::*;

    fn image(is_fenced: bool, leader: i32) -> Image {
        let mut image = Image::default();
        image
            .brokers
            .insert(1, RegisterBrokerRecord { broker_id: 1, is_fenced, ..Default::default() });
        image.partitions.insert((Uuid::nil(), 0), PartitionRecord { leader, ..Default::default() });
        image
    }

    #[test]
    fn a_broker_keeps_its_roles_until_it_reads_the_seal_or_the_time_is_over() {
        let lead = Proposed::Plain(Command::Switch { turn: 0, step: Switch::Lead });
        for (first, after) in [(1, image(true, 1)), (1, image(false, 2)), (2, image(false, 1))] {
            for (time, has_read) in
                [(Duration::ZERO, false), (Duration::ZERO, true), (PROMISED, false)]
            {
                let mut stale = StaleBrokers::default();
                stale.applied(Duration::ZERO, &lead, &image(false, first)).unwrap();
                stale.release(if has_read { 1 } else { 2 });
                assert_eq!(
                    stale.applied(time, &Proposed::Tick, &after).is_ok(),
                    has_read || time == PROMISED
                );
            }
        }
    }
}
