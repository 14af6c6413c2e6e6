//! A service with leases in two versions. With it, `cargo sim` tests the library's routes, timers
//! and client for an [`App`].

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use proptest::prelude::*;
use serde::{Deserialize, Serialize};
use yakt_base::machine::{Machine, Timestamp};
use yakt_cluster::app::App;
use yakt_sim_engine::app::options::Check;
use yakt_sim_engine::app::system::AppSystem;
use yakt_sim_engine::play::scenario::{Scenario, Sut};
use yakt_sim_engine::record::hosts::NODES;

const NAMES: &str = "[a-c]";

static SYSTEM: LazyLock<Sut> = LazyLock::new(|| {
    let commands = || {
        (NAMES, 0..5_000_u64, prop::bool::weighted(0.2))
            .prop_map(|(name, millis, renews)| SecondCommand::Acquire { name, millis, renews })
    };
    let system =
        Check::<Second>::default().nodes(NODES).previous::<First>().build(commands, || NAMES);
    let scenarios = [
        ("app", "clients of an `App` with timers use `Remote`; some runs restore a backup"),
        ("app_upgrade", "like app, while the nodes change to a program with a new field"),
    ];
    AppSystem { command: "cargo sim".to_owned(), scenarios, ..system }.leak()
});

pub(crate) fn scenarios() -> Vec<Scenario> {
    SYSTEM.scenarios()
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct First {
    ends: BTreeMap<String, Timestamp>,
    /// A part of each output and answer, so that a lost, repeated or missed request shows.
    requests: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum FirstCommand {
    Acquire { name: String, millis: u64 },
    Expire,
}

impl Machine for First {
    type Command = FirstCommand;
    type Output = u64;

    fn apply(&mut self, now: Timestamp, command: &FirstCommand) -> u64 {
        match command {
            FirstCommand::Acquire { name, millis } => {
                self.requests += 1;
                self.ends.entry(name.clone()).or_insert(now + Duration::from_millis(*millis));
            }
            FirstCommand::Expire => self.ends.retain(|_, end| *end > now),
        }
        self.requests
    }
}

impl App for First {
    type Query = String;
    type Answer = (u64, bool);

    fn query(&self, name: &String) -> (u64, bool) {
        (self.requests, self.ends.contains_key(name))
    }

    fn due(&self) -> Option<(Timestamp, FirstCommand)> {
        Some((*self.ends.values().min()?, FirstCommand::Expire))
    }
}

/// This version can also renew a lease.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
struct Second(First);

#[derive(Clone, Debug, Serialize, Deserialize)]
enum SecondCommand {
    Acquire {
        name: String,
        millis: u64,
        #[serde(default, with = "yakt_base::machine::Since::<2>")]
        renews: bool,
    },
    Expire,
}

impl Machine for Second {
    type Command = SecondCommand;
    type Output = u64;
    const VERSION: u32 = 2;

    fn apply(&mut self, now: Timestamp, command: &SecondCommand) -> u64 {
        let SecondCommand::Acquire { name, millis, renews } = command.clone() else {
            return self.0.apply(now, &FirstCommand::Expire);
        };
        if renews {
            self.0.ends.remove(&name);
        }
        self.0.apply(now, &FirstCommand::Acquire { name, millis })
    }
}

impl App for Second {
    type Query = String;
    type Answer = (u64, bool);

    fn query(&self, name: &String) -> (u64, bool) {
        self.0.query(name)
    }

    fn due(&self) -> Option<(Timestamp, SecondCommand)> {
        Some((self.0.due()?.0, SecondCommand::Expire))
    }
}
