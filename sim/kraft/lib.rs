//! YAKt's metadata service as a system under test.
//!
//! A scenario is a list of [actors]. One `system` plays them, and one [judge](check) runs every
//! checker, unless the table in `exemptions` has a reason against it.

#![allow(missing_docs, reason = "most public names are only for the other crates")]

use yakt_base::machine::Replicated;
use yakt_metadata::State;
use yakt_sim_engine::record::exemptions::Exemption;

pub use self::system::MetadataService;
use yakt_sim_engine::cluster::service;
use yakt_sim_engine::faults::draw::Theme;
use yakt_sim_engine::play::scenario::{Scenario, Source, Sut, System};
use yakt_sim_engine::record::hosts::NODES;
use yakt_sim_engine::world::env::SimEnv;

mod actors;
// The unit tests compile no node, which would take minutes.
#[cfg(not(test))]
mod apps;
pub(crate) mod check;
pub mod contract;
mod exemptions;
pub(crate) mod fleet;
mod incident;
mod jobs;
mod kafka;
mod keyed;
mod participants;
mod reports;
mod retries;
mod safety;
mod secured;
mod slow_disks;
mod stored;
mod system;
mod ten_minutes;
#[cfg(test)]
mod tests;
mod watchers;
pub mod workload;

/// The state that the nodes replicate.
pub(crate) type Metadata = Replicated<State>;

/// Creates the HTTP routes of a node.
pub type Routes = service::Routes<State>;

/// The metadata service with its usual routes.
pub const SYSTEM: Sut = &MetadataService::of(NODES, &[&actors::Clients]);

/// A scenario with these actors.
macro_rules! scenario {
    ($name:literal, $theme:expr, [$($actor:ident),*], $about:literal) => {{
        const ACTORS: &[&dyn actors::Actor] = &[$(&actors::$actor),*];
        const THEME: Theme = Theme { name: $name, ..$theme };
        const OWN: &MetadataService = &MetadataService::of(THEME.nodes, ACTORS);
        let source = Source::Shaped(THEME, |it, seed| OWN.schedule(it, seed), |it| OWN.extend(it));
        Scenario::new(OWN, $name, $about, source)
    }};
}

const FLEET: Scenario = scenario!(
    "fleet",
    fleet::THEME,
    [Fleet, Jobs],
    "brokers that replicate records lose none, whatever happens to them and to the nodes"
);

const POLLING_FLEET: Scenario = scenario!(
    "polling_fleet",
    fleet::THEME,
    [Fleet, Pollers],
    "like fleet, but some brokers follow the metadata by polling for diffs"
)
.long();

const DRAWN: [Scenario; 10] = [
    scenario!(
        "retries",
        retries::THEME,
        [Retriers],
        "every retry with a key gets the first answer, also after its object is gone"
    ),
    FLEET,
    POLLING_FLEET,
    scenario!(
        "mixed",
        Theme { operations_max: 200, ..fleet::THEME },
        [Fleet, Pollers, Clients],
        "the clients of swarm and of polling_fleet together; the model judges every answer"
    ),
    scenario!(
        "kafka",
        kafka::theme(15..60, 150),
        [Tools, Brokers, BrokerFaults, Jobs, Rescuer],
        "brokers and tools speak Kafka's protocol, whatever happens to them and to the nodes"
    ),
    scenario!(
        "kafka_upgrade",
        kafka::theme(15..60, 150),
        [Tools, Brokers, BrokerFaults, Jobs, Upgrader, Rescuer],
        "like kafka, while the nodes change from the previous program, and the levels rise"
    )
    .long(),
    scenario!(
        "healing",
        kafka::theme(20..45, 60),
        [Brokers, BrokerFaults, Jobs, Healer, Rescuer],
        "disks fill up, and brokers stay down; jobs and healing fill no disk, and come to rest"
    ),
    scenario!(
        "takeover",
        kafka::theme(20..45, 60),
        [Controllers, Brokers, Switcher],
        "the nodes shadow Kafka's controllers, take over and hand back, while both sides fail"
    ),
    scenario!(
        "takeover_upgrade",
        kafka::theme(20..45, 60),
        [Controllers, Brokers, Switcher],
        "like takeover, while the nodes change from the previous program to this one"
    )
    .long(),
    scenario!(
        "migration",
        kafka::theme(50..70, 60),
        [Controllers, Tools, Brokers, BrokerFaults, Jobs, Migrator],
        "producers, tools, a drain and lost disks, between a takeover and a handback"
    )
    .long(),
];

/// The routes of the metadata's API. The unit tests do not compile them.
pub(crate) fn router(node: yakt_controller::service::Node<SimEnv>) -> axum::Router {
    cfg_select! {
        test => axum::Router::new().with_state(node),
        _ => yakt_controller::http::router(node),
    }
}

impl System for MetadataService {
    fn exemptions(&self) -> &'static [Exemption] {
        exemptions::ALL
    }

    fn command(&self) -> String {
        "cargo sim".to_owned()
    }

    fn admit(
        &self,
        backup: &yakt_cluster::recovery::Backup,
    ) -> Result<yakt_cluster::recovery::Backup, String> {
        incident::admit(backup, system::PREVIOUS_VERSION)
    }

    fn is_behind(&self, version: yakt_base::machine::Version) -> bool {
        version == system::PREVIOUS_VERSION
    }

    fn scenarios(&'static self) -> Vec<Scenario> {
        macro_rules! scripted {
            ($name:ident, $about:literal) => {
                Scenario::scripted(self, stringify!($name), $about, |it| Box::pin($name::play(it)))
            };
        }
        let scripts = [
            scripted!(
                ten_minutes,
                "the ten-minute rule to the microsecond, across leader changes and wrong clocks"
            )
            .long(),
            scripted!(
                watchers,
                "a hundred readers wait for changes at one node, and one stops reading"
            )
            .long(),
            scripted!(
                secured,
                "TLS and authentication begin, the authority changes, and credentials are revoked"
            )
            .long(),
            scripted!(keyed, "strangers reach a cluster that has a key, or is about to get one")
                .long(),
            scripted!(reports, "the nodes report their crashes, stops, elections and lost links"),
            scripted!(
                slow_disks,
                "syncs take up to 500 ms, while a cluster forms, serves and loses leaders"
            ),
        ];
        [
            &scripts[..],
            &DRAWN,
            #[cfg(not(test))]
            &apps::leases::scenarios(),
            #[cfg(not(test))]
            &apps::notices::scenarios(),
            #[cfg(not(test))]
            &[apps::bank::scenario(self)],
        ]
        .concat()
    }
}
