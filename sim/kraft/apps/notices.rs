//! A service in two versions, of which the second has callers, effects and events. With it,
//! `cargo sim` tests these parts of the library.

use std::sync::LazyLock;
use std::time::Duration;

use proptest::prelude::*;
use serde::{Deserialize, Serialize};
use yakt_base::machine::{CallerId, Machine, Since, Timestamp};
use yakt_cluster::app::{App, EffectId, Effects, EventLog, Events, Outbox};
use yakt_sim_engine::app::options::Check;
use yakt_sim_engine::app::system::AppSystem;
use yakt_sim_engine::play::scenario::{Scenario, Sut};
use yakt_sim_engine::record::hosts::NODES;

/// So few that a subscriber falls behind now and then.
const EVENTS_KEPT: usize = 24;

static SYSTEM: LazyLock<Sut> = LazyLock::new(|| {
    let check = Check::<Second>::default()
        .nodes(NODES)
        .previous::<First>()
        .replies(any::<u8>)
        .find_events();
    let system = check.build(|| (0..6_u8).prop_map(Command::Post), any::<()>);
    let scenarios = [
        ("effects", "like app, with callers, effects and a stream of events"),
        ("effects_upgrade", "like effects, from a program that has none of them"),
    ];
    AppSystem { command: "cargo sim".to_owned(), scenarios, ..system }.leak()
});

pub(crate) fn scenarios() -> Vec<Scenario> {
    SYSTEM.scenarios()
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Command {
    Post(u8),
    Sent(EffectId, u8),
}

/// The number of posts. It is a part of each output, so that another caller's output shows.
#[derive(Clone, Default, Serialize, Deserialize)]
struct First(u64);

impl Machine for First {
    type Command = Command;
    type Output = u64;

    fn apply(&mut self, _: Timestamp, command: &Command) -> u64 {
        self.0 += u64::from(matches!(command, Command::Post(_)));
        self.0
    }
}

impl App for First {
    type Query = ();
    type Answer = (u64, bool);

    fn query(&self, (): &()) -> (u64, bool) {
        (self.0, false)
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Second {
    posts: First,
    #[serde(with = "Since::<2>")]
    board: Board,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Board {
    last_author: String,
    outbox: Outbox<u8>,
    events: EventLog<(String, u8)>,
    replies: u64,
}

impl Machine for Second {
    const VERSION: u32 = 2;
    const CALLER_SINCE: Option<u32> = Some(2);
    type Command = Command;
    type Output = u64;

    fn apply(&mut self, now: Timestamp, command: &Command) -> u64 {
        if let Command::Sent(id, reply) = command
            && self.board.outbox.finish(*id).is_some()
        {
            self.board.replies += u64::from(*reply);
        }
        self.posts.apply(now, command)
    }

    /// The post 0 cancels the oldest effect, and the post 1 has none.
    fn apply_as(&mut self, now: Timestamp, caller: &CallerId<Self>, command: &Command) -> u64 {
        let Board { last_author, outbox, events, .. } = &mut self.board;
        if let Command::Post(text) = *command {
            caller.name().clone_into(last_author);
            events.push(now, (last_author.clone(), text));
            let oldest = outbox.iter().next().map(|(id, _)| id);
            match text {
                0 => drop(oldest.map(|id| outbox.cancel(id))),
                1 => {}
                _ => drop(outbox.push(now, text)),
            }
        }
        self.posts.apply(now, command)
    }

    fn upgrade_to(&mut self, _: Timestamp, _: u32) {
        self.board.events.set_capacity(EVENTS_KEPT);
    }
}

impl App for Second {
    type Query = ();
    type Answer = (u64, bool);

    fn query(&self, (): &()) -> (u64, bool) {
        self.posts.query(&())
    }

    fn query_as(&self, caller: &CallerId<Self>, (): &()) -> (u64, bool) {
        (self.posts.0, self.board.last_author == caller.name())
    }
}

impl Effects for Second {
    const TIMEOUT: Duration = Duration::from_secs(2);
    const CONCURRENCY: usize = 4;
    const PAUSE_MAX: Duration = Duration::from_secs(2);
    type Effect = u8;
    type Reply = u8;

    fn outbox(&self) -> &Outbox<u8> {
        &self.board.outbox
    }

    fn result(id: EffectId, reply: u8) -> Command {
        Command::Sent(id, reply)
    }
}

impl Events for Second {
    type Event = (String, u8);

    fn events(&self) -> &EventLog<(String, u8)> {
        &self.board.events
    }

    fn may_see(caller: &CallerId<Self>, (author, text): &(String, u8)) -> bool {
        author == caller.name() || *text < 4
    }
}
