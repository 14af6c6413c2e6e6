//! The settings of a run's Kafka cluster.

use std::ops::Range;

use rand::RngExt;
use yakt_controller::kafka::ID_OFFSET;
use yakt_controller::kafka::protocol::quorum::Endpoint;
use yakt_controller::kafka::protocol::records::{Levels, Voter};
use yakt_metadata::Uuid;
use yakt_sim_engine::world::rng::SeededRng;

use super::super::release::{RELEASES, Release};
use crate::participants::Participants;

const PORT: u16 = 9093;

pub(crate) fn host(id: i32) -> String {
    format!("k{id}")
}

pub(crate) fn addr(id: i32) -> String {
    format!("{}:{PORT}", host(id))
}

pub(crate) fn endpoint(id: i32) -> Endpoint {
    Endpoint { name: "CONTROLLER".to_owned(), host: host(id), port: PORT }
}

pub(crate) fn address(it: &Endpoint) -> String {
    format!("{}:{}", it.host, it.port)
}

pub(crate) fn directory(id: i32) -> Uuid {
    Uuid::from_u64_pair(0xd1, id.unsigned_abs().into())
}

/// Whether this Kafka id belongs to a node of YAKt.
pub(crate) const fn is_node(id: i32) -> bool {
    id > ID_OFFSET.cast_signed()
}

#[derive(Clone, Debug)]
pub(crate) struct Setup {
    pub(crate) controllers: Range<i32>,
    pub(crate) release: Release,
    /// Whether the log names the voters from the start.
    pub(crate) is_dynamic: bool,
    /// Whether faults wait for the moments of a switch. Only then are its rare events due in a sweep.
    pub(crate) has_ambushes: bool,
    /// The size at which a leader cuts an answer off.
    pub(super) answer_bytes: usize,
}

impl Setup {
    /// A schedule contains the seed, so it keeps its settings when it shrinks.
    pub(crate) fn of_run(participants: Participants) -> Self {
        let has_controllers = participants.has_controllers;
        let seed = madsim::runtime::Handle::try_current().map_or(0, |it| it.seed());
        let mut rng = SeededRng::new(seed ^ 0x4b2a_f700_0000_0000);
        let (first, count) = (rng.random_range(0..3), [1, 3, 3, 3, 5][rng.random_range(0..5)]);
        // The brokers have the ids after 0.
        let first = [if count == 1 { 0 } else { 20 }, 21, 200][first];
        Self {
            controllers: first..first + if has_controllers { count } else { 0 },
            release: RELEASES[[0, 0, 2, 4, 5][rng.random_range(0..5)]],
            is_dynamic: rng.random(),
            has_ambushes: participants.has_switcher,
            answer_bytes: [300, 2_000, 1 << 20][rng.random_range(0..3)],
        }
    }

    pub(super) fn has_pre_vote(&self) -> bool {
        self.release.name >= "4.0"
    }

    /// Whether one fetch timeout confines an observer to the addresses in its file.
    pub(super) fn confines_observers(&self) -> bool {
        self.release.name < "4.2"
    }

    /// The voters of a log that names none.
    pub(super) fn voters(&self) -> Vec<Voter> {
        let voter = |id| Voter {
            id,
            directory: if self.is_dynamic { directory(id) } else { Uuid::nil() },
            endpoints: vec![endpoint(id)],
            kraft_levels: Levels { min: 0, max: 1 },
        };
        self.controllers.clone().map(voter).collect()
    }
}
