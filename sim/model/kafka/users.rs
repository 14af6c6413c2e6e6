//! The records that keep a broker from dropping SCRAM users: `docs/kafka/users.md`.

use std::collections::BTreeSet;
use std::mem::take;

use yakt_controller::kafka::protocol::records::{LogRecord, NoOpRecord, TransactionRecord};
use yakt_metadata::{ScramKeys, ScramMechanism};

use super::super::features::{Feature, KRAFT};
use super::super::{Answer, Model, NO_OP};

impl Model {
    /// After a takeover, the next no-op must repeat the users.
    pub(super) fn doubt_users(&mut self) {
        if let Some(kafka) = &mut self.kafka {
            kafka.repeats_users = kafka.security.users().next().is_some();
        }
    }

    pub(super) fn alter_user(
        &mut self,
        user: &str,
        changes: &[(ScramMechanism, Option<ScramKeys>)],
    ) -> Answer {
        let used: BTreeSet<_> = self.mode().security.users().map(|it| it.mechanism).collect();
        let records = self.mode().security.alter_user(user, changes)?;
        let is_harmless =
            |it: &LogRecord| matches!(it, LogRecord::Scram(it) if used.contains(&it.mechanism));
        if !records.iter().all(is_harmless) {
            self.write_empty_transaction();
        }
        self.secure(|_, _| Ok(records))
    }

    pub(super) fn idle(&mut self) -> Answer {
        if take(&mut self.mode().repeats_users) {
            self.write_empty_transaction();
            return self.secure(|it, _| Ok(it.users().cloned().map(LogRecord::Scram).collect()));
        }
        self.write_without_effect(NO_OP);
        Ok(None)
    }

    fn write_empty_transaction(&mut self) {
        self.write_without_effect(LogRecord::BeginTransaction(TransactionRecord::default()));
        self.write_without_effect(LogRecord::EndTransaction(NoOpRecord {}));
    }

    fn write_without_effect(&mut self, fetched: LogRecord) {
        self.write(Feature { name: KRAFT.to_owned(), level: 1, stamp: self.now }.record(), fetched);
    }
}
