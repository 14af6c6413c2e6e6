use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use yakt::machine::{Machine, Timestamp};

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Locks {
    pub held: BTreeMap<String, Lease>,
    pub last_token: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Lease {
    /// Each lease has a larger token than all earlier ones.
    pub token: u64,
    pub until: Timestamp,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    Acquire { name: String, seconds: u64 },
    Release { token: u64 },
    Expire,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Output {
    Granted { token: u64 },
    Busy,
    Done,
}

impl Machine for Locks {
    type Command = Command;
    type Output = Output;

    fn apply(&mut self, now: Timestamp, command: &Command) -> Output {
        match command {
            Command::Acquire { name, .. } if self.held.contains_key(name) => return Output::Busy,
            Command::Acquire { name, seconds } => {
                self.last_token += 1;
                let (token, until) = (self.last_token, now + Duration::from_secs(*seconds));
                self.held.insert(name.clone(), Lease { token, until });
                return Output::Granted { token };
            }
            Command::Release { token } => self.held.retain(|_, lease| lease.token != *token),
            Command::Expire => self.held.retain(|_, lease| lease.until > now),
        }
        Output::Done
    }

    /// The node then need not clone the state for its readers.
    fn is_brief(&self, _: &Command) -> bool {
        true
    }

    /// A restored backup lacks the latest tokens, which clients may still hold.
    fn resume_after_loss(&mut self, now: Timestamp) {
        self.last_token = self.last_token.max(now.micros());
    }
}

impl yakt::App for Locks {
    type Query = String;
    type Answer = Option<Lease>;

    fn query(&self, name: &String) -> Option<Lease> {
        self.held.get(name).cloned()
    }

    fn due(&self) -> Option<(Timestamp, Command)> {
        let next = self.held.values().map(|lease| lease.until).min()?;
        Some((next, Command::Expire))
    }
}
