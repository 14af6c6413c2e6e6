//! A service with many mistakes. Commands bring out some, and the variable `BUG` turns on the others.

#![allow(clippy::disallowed_types, reason = "hash maps are among the mistakes")]

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use yakt::app::{EffectId, Effects, Outbox, run_effects};
use yakt::env::Env;
use yakt::machine::{Machine, SelfDescribing, Timestamp};
use yakt::node::{LeaderService, Node, REQUEST_DEADLINE, ServiceFuture};

fn has(bug: &str) -> bool {
    std::env::var("BUG").is_ok_and(|bugs| bugs.split(',').any(|it| it == bug))
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Ledger<const VERSION: u32> {
    balance: u64,
    scans: Vec<Arc<str>>,
    names: HashMap<String, HashSet<u8>>,
    statements: Outbox<u64>,
    #[serde(serialize_with = "write_note", deserialize_with = "SelfDescribing::deserialize")]
    note: Option<Note>,
}

fn write_note<S: Serializer>(note: &Option<Note>, to: S) -> Result<S::Ok, S::Error> {
    if has("plain") { note.serialize(to) } else { SelfDescribing::serialize(note, to) }
}

impl<const VERSION: u32> Clone for Ledger<VERSION> {
    fn clone(&self) -> Self {
        assert!(!has("clone") || self.balance == 0, "no clone");
        let balance = if has("lossy") { 0 } else { self.balance };
        Self {
            balance,
            scans: self.scans.clone(),
            names: self.names.clone(),
            statements: self.statements.clone(),
            note: self.note.clone(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Note {
    Fee {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        fee: Option<u64>,
        amount: u64,
    },
    Tagged(Tagged),
    Untagged(Untagged),
    Json(serde_json::Value),
    Flat {
        #[serde(flatten)]
        rest: BTreeMap<String, u8>,
    },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
pub(crate) enum Tagged {
    Gift,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Untagged {
    Number(u8),
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Booking {
    #[serde(skip)]
    #[allow(dead_code, reason = "it shifts the other variants")]
    Internal,
    Credit(u64),
    Debit(u64),
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Command {
    Deposit(u64),
    Split(u64),
    /// Adds this many MiB.
    Grow(u64),
    Names(HashMap<String, HashSet<u8>>),
    Book(Booking),
    Send(Note),
    Keep(#[serde(with = "SelfDescribing")] Option<Note>),
    Echo(#[serde(with = "SelfDescribing")] Note),
    New(#[serde(deserialize_with = "unless_old")] ()),
    /// Adds the first of many numbers in a hash set.
    Raffle,
    /// Sends the balance to the world.
    Statement,
    Sent(EffectId),
}

fn unless_old<'de, D: Deserializer<'de>>(from: D) -> Result<(), D::Error> {
    if has("old") {
        Err(serde::de::Error::custom("unknown variant"))
    } else {
        <()>::deserialize(from)
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Output {
    Done(Option<()>),
    Names(HashMap<String, HashSet<u8>>, Vec<String>, String),
    Note(Note),
}

impl<const VERSION: u32> Machine for Ledger<VERSION> {
    const VERSION: u32 = VERSION;
    const SELF_DESCRIBING: bool = VERSION > 1;
    type Command = Command;
    type Output = Output;

    fn apply(&mut self, now: Timestamp, command: &Command) -> Output {
        match command {
            Command::Deposit(amount) => self.balance += amount - u64::from(has("fee")),
            Command::Split(parts) => {
                let all = std::mem::take(&mut self.balance);
                self.balance = if *parts == 0 && !has("zero") { all + 1 } else { all / parts };
            }
            Command::Grow(count) => {
                self.scans.extend((0..*count).map(|_| "x".repeat(1 << 20).into()))
            }
            Command::Names(names) => {
                self.names.clone_from(names);
                return Output::Names(
                    names.clone(),
                    names.keys().cloned().collect(),
                    format!("{names:?}"),
                );
            }
            Command::Book(Booking::Credit(amount)) => self.balance += amount,
            Command::Book(_) | Command::Send(_) | Command::New(()) => {}
            Command::Raffle => {
                let numbers: HashSet<u64> = (0..100_000).collect();
                self.balance += numbers.iter().next().unwrap_or(&0);
            }
            Command::Statement => _ = self.statements.push(now, self.balance),
            Command::Sent(id) => _ = self.statements.finish(*id),
            Command::Keep(note) => self.note.clone_from(note),
            Command::Echo(note) => {
                self.balance += 1;
                return Output::Note(note.clone());
            }
        }
        Output::Done(Some(()))
    }

    fn is_brief(&self, _: &Command) -> bool {
        !has("clone")
    }

    fn upgrade_to(&mut self, _: Timestamp, _: u32) {
        assert!(!has("upgrade"), "no upgrade");
    }

    fn resume_after_loss(&mut self, _: Timestamp) {
        assert!(!has("resume"), "no restore");
    }

    fn state_bytes(&self) -> u64 {
        assert!(!has("size"), "no size");
        0
    }
}

impl<const VERSION: u32> yakt::App for Ledger<VERSION> {
    type Query = ();
    type Answer = (u64, Option<()>);

    fn query(&self, (): &()) -> Self::Answer {
        (self.balance, Some(()))
    }

    fn due(&self) -> Option<(Timestamp, Command)> {
        assert!(!has("due"), "no time");
        None
    }

    fn routes<E: Env>(node: &Node<E, Self>) -> axum::Router<Node<E, Self>> {
        if has("service") {
            node.serve_as_leader(Arc::<ThirdTime>::default());
        }
        run_effects(node, |_, balance| async move {
            eprintln!("statement of {balance}");
            Ok::<_, String>(())
        });
        axum::Router::new()
    }
}

impl<const VERSION: u32> Effects for Ledger<VERSION> {
    type Effect = u64;
    type Reply = ();

    fn outbox(&self) -> &Outbox<u64> {
        &self.statements
    }

    fn result(id: EffectId, (): ()) -> Command {
        Command::Sent(id)
    }
}

/// Panics twice, and then deposits 7.
#[derive(Default)]
struct ThirdTime(AtomicU32);

impl<E: Env, const VERSION: u32> LeaderService<E, Ledger<VERSION>> for ThirdTime {
    fn lead<'a>(&'a self, node: &'a Node<E, Ledger<VERSION>>, _: u64) -> ServiceFuture<'a, ()> {
        Box::pin(async move {
            assert!(self.0.fetch_add(1, Ordering::Relaxed) >= 2, "not\nyet");
            drop(node.propose(&Command::Deposit(7), None, 10 * REQUEST_DEADLINE).await);
        })
    }
}

pub(crate) fn start() -> std::process::ExitCode {
    if has("v2") {
        yakt::Program::<Ledger<2>>::new().name("ledger").run()
    } else {
        yakt::Program::<Ledger<1>>::new().name("ledger").run()
    }
}
