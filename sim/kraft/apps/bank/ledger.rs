//! A machine in two programs: a correct one, and one with the usual mistakes.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;
use yakt_base::machine::{Floor, Machine, SelfDescribing, Timestamp, Version};
use yakt_cluster::app::{EffectId, Effects, Outbox};

/// The version of the previous program. The present one activates a newer format by itself.
pub(super) const PREVIOUS: Version = Version::new(6, 1);

/// With `BUGS`, each [`Trigger`] brings out a mistake.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Ledger<const BUGS: bool> {
    pub(super) deposits: BTreeSet<u64>,
    balance: u64,
    pub(super) triggers: BTreeSet<Trigger>,
    #[serde(serialize_with = "write::<BUGS, _>", deserialize_with = "SelfDescribing::deserialize")]
    notes: Vec<Value>,
    pub(super) is_half_changed: bool,
    /// The fees so far, for each deposit after [`Trigger::Mail`].
    mails: Outbox<u64>,
    pub(super) ticket: u64,
}

fn write<const BUGS: bool, S: Serializer>(notes: &Vec<Value>, to: S) -> Result<S::Ok, S::Error> {
    if BUGS { notes.serialize(to) } else { SelfDescribing::serialize(notes, to) }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Trigger {
    Fee,
    Output,
    Panic,
    Json,
    Mail,
    Sent(EffectId),
    /// Each call of `apply` draws another ticket.
    Raffle,
}

static TICKETS: AtomicU64 = AtomicU64::new(1);

impl<const BUGS: bool> Ledger<BUGS> {
    /// The fees so far. The correct program takes none.
    pub(super) fn fees(&self) -> u64 {
        100 * self.deposits.len() as u64 - self.balance
    }
}

impl<const BUGS: bool> Machine for Ledger<BUGS> {
    const FLOOR: Option<Floor> = Some(Floor { version: PREVIOUS, release: "", hold_min: 0 });
    type Command = Result<u64, Trigger>;
    type Output = bool;

    fn apply(&mut self, now: Timestamp, command: &Self::Command) -> bool {
        self.is_half_changed = true;
        match *command {
            Ok(deposit) => {
                self.deposits.insert(deposit);
                self.balance += 100 - u64::from(BUGS && self.triggers.contains(&Trigger::Fee));
                if self.triggers.contains(&Trigger::Mail) {
                    self.mails.push(now, self.fees());
                }
            }
            Err(Trigger::Panic) if BUGS => std::panic::resume_unwind(Box::new("planted")),
            Err(Trigger::Sent(id)) => _ = self.mails.finish(id),
            Err(Trigger::Raffle) => self.ticket = TICKETS.fetch_add(1, Ordering::Relaxed),
            Err(Trigger::Json) => self.notes.push(1.into()),
            Err(trigger) => drop(self.triggers.insert(trigger)),
        }
        self.is_half_changed = false;
        BUGS && self.triggers.contains(&Trigger::Output)
    }

    fn is_brief(&self, _: &Self::Command) -> bool {
        self.deposits.len().is_multiple_of(2)
    }
}

impl<const BUGS: bool> yakt_cluster::app::App for Ledger<BUGS> {
    type Query = ();
    type Answer = ();

    fn query(&self, (): &()) {}
}

impl<const BUGS: bool> Effects for Ledger<BUGS> {
    type Effect = u64;
    type Reply = ();

    fn outbox(&self) -> &Outbox<u64> {
        &self.mails
    }

    fn result(id: EffectId, (): ()) -> Self::Command {
        Err(Trigger::Sent(id))
    }
}
