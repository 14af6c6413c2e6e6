//! Replaces the secrets of Kafka mode.

use std::sync::Arc;

use super::super::redact::Concealer;
use super::KafkaMode;
use super::security::Security;
use crate::ClientConfig;

impl KafkaMode {
    pub(in crate::state) fn conceal(&mut self, concealer: &mut dyn Concealer) {
        for (resource, configs) in self.configs.clone() {
            for (name, value) in configs {
                let mut it = ClientConfig { resource: resource.clone(), name, value: Some(value) };
                concealer.client_config(&mut it);
                self.replay_config(&it);
            }
        }
        let mut security =
            Security { repeats_users: self.security.repeats_users, ..Security::default() };
        for mut record in self.security.records() {
            concealer.security(&mut record);
            security.replay(record);
        }
        for mut token in self.security.tokens.values().cloned() {
            concealer.token(Arc::make_mut(&mut token));
            security.replay_token(token, true);
        }
        self.security = security;
        let tail = self.succession.tail.iter_mut().flat_map(|it| &mut Arc::make_mut(it).pieces);
        tail.chain(&mut self.succession.inbox.1).for_each(|piece| concealer.piece(piece));
    }
}
