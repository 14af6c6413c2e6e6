use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use yakt::app::{EffectId, Effects, EventLog, Events, Outbox};
use yakt::machine::{CallerId, Machine, Timestamp};

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Ledger {
    /// The owner and the balance of each account.
    pub accounts: BTreeMap<u64, (String, u64)>,
    /// The payments that wait for their time.
    pub planned: Vec<(Timestamp, Payment)>,
    pub last_id: u64,
    pub events: EventLog<Payment>,
    pub outbox: Outbox<Payment>,
    /// The number of payments that the webhook has confirmed.
    pub reported: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Payment {
    pub id: u64,
    pub from: u64,
    pub to: u64,
    pub amount: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize, utoipa::ToSchema)]
pub enum Command {
    Open,
    Pay { from: u64, to: u64, amount: u64, delay_seconds: u64 },
    Settle,
    Reported(EffectId),
}

impl Ledger {
    pub fn owns(&self, caller: &CallerId<Self>, account: u64) -> bool {
        self.accounts.get(&account).is_some_and(|(owner, _)| owner == caller.name())
    }
}

impl Machine for Ledger {
    const CALLER_SINCE: Option<u32> = Some(1);
    type Command = Command;
    /// The id of the new account or payment. `None` is a refusal.
    type Output = Option<u64>;

    /// The commands of clients.
    fn apply_as(&mut self, now: Timestamp, by: &CallerId<Self>, command: &Command) -> Option<u64> {
        let id = self.last_id + 1;
        match *command {
            Command::Open => drop(self.accounts.insert(id, (by.name().to_owned(), 100))),
            Command::Pay { from, to, amount, delay_seconds }
                if self.owns(by, from) && self.accounts.contains_key(&to) =>
            {
                let (_, balance) = self.accounts.get_mut(&from)?;
                *balance = balance.checked_sub(amount)?;
                let time = now + Duration::from_secs(delay_seconds);
                self.planned.push((time, Payment { id, from, to, amount }));
            }
            _ => return None,
        }
        self.last_id = id;
        Some(id)
    }

    /// The commands of the service itself.
    fn apply(&mut self, now: Timestamp, command: &Command) -> Option<u64> {
        match command {
            Command::Settle => {
                for (_, payment) in self.planned.extract_if(.., |(time, _)| *time <= now) {
                    self.accounts.entry(payment.to).and_modify(|it| it.1 += payment.amount);
                    self.events.push(now, payment.clone());
                    self.outbox.push(now, payment);
                }
            }
            Command::Reported(id) => self.reported += u64::from(self.outbox.finish(*id).is_some()),
            Command::Open | Command::Pay { .. } => {}
        }
        None
    }

    fn resume_after_loss(&mut self, now: Timestamp) {
        self.last_id = self.last_id.max(now.micros());
    }
}

impl yakt::App for Ledger {
    type Query = u64;
    type Answer = Option<u64>;

    fn query_as(&self, caller: &CallerId<Self>, account: &u64) -> Option<u64> {
        Some(self.accounts.get(account)?.1).filter(|_| self.owns(caller, *account))
    }

    fn due(&self) -> Option<(Timestamp, Command)> {
        Some((self.planned.iter().map(|(time, _)| *time).min()?, Command::Settle))
    }
}

impl Events for Ledger {
    type Event = Payment;

    fn events(&self) -> &EventLog<Payment> {
        &self.events
    }
}

impl Effects for Ledger {
    type Effect = Payment;
    type Reply = ();

    fn outbox(&self) -> &Outbox<Payment> {
        &self.outbox
    }

    fn result(id: EffectId, (): ()) -> Command {
        Command::Reported(id)
    }
}
