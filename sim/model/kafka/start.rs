//! Kafka mode in the state from which the model starts.

use std::mem::take;

use yakt_metadata::{Bookkeeping, ConfigResource, Phase, State};

use super::super::Model;
use super::Kafka;
use super::arrivals::Arrivals;
use super::inherit::Heritage;
use super::records::key;

impl Model {
    pub(in super::super) fn start_kafka(&mut self, state: &State, kept: &mut Bookkeeping) {
        let phase = state.phase();
        let (is_passive, is_frozen) = (phase != Phase::Leading, matches!(phase, Phase::Frozen(_)));
        let of_brokers =
            self.configs.iter().filter(|it| matches!(it.resource, ConfigResource::Broker(_)));
        self.kafka = Some(Kafka {
            first_offset: state.kafka().map_or(0, |it| it.first_offset().get()),
            epoch_base: kept.epoch_base,
            outdated: take(&mut kept.outdated),
            awaited: take(&mut kept.awaited),
            checked: of_brokers.map(|it| key(&it.resource, &it.name)).collect(),
            heritage: kept.fallbacks.take().map(|fallbacks| Heritage {
                is_passive,
                is_frozen,
                fallbacks,
            }),
            arrivals: Arrivals {
                unheard: take(&mut kept.unheard),
                are_awaited: kept.awaits_arrivals,
                last: kept.last_arrival,
            },
            repeats_users: kept.repeats_users,
            ..Kafka::default()
        });
        self.load_snapshot(state);
    }
}
