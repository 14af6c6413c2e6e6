//! Replaces the secrets in a state.

use std::sync::Arc;

use super::State;
use super::history::History;
use super::settings::Configs;
use crate::{ClientConfig, ConfigRecord, DelegationToken, Fallbacks, Piece, SecurityRecord};

/// Replaces the secrets in each kind of object that can hold one.
pub(crate) trait Concealer {
    fn config(&mut self, config: &mut ConfigRecord);
    fn client_config(&mut self, config: &mut ClientConfig);
    fn fallbacks(&mut self, settings: &mut Fallbacks);
    fn security(&mut self, record: &mut SecurityRecord);
    fn token(&mut self, token: &mut DelegationToken);
    fn piece(&mut self, piece: &mut Piece);
}

impl State {
    /// Passes every object that can hold a secret to `concealer`, and forgets the history and the
    /// last records. Only the snapshot of the result is of use.
    pub(crate) fn conceal(&mut self, concealer: &mut dyn Concealer) {
        let mut configs: Vec<_> = self.configs.shared().collect();
        for config in &mut configs {
            concealer.config(&mut Arc::make_mut(config).fields);
        }
        self.configs = Configs::restore(self.last_change, configs);
        concealer.fallbacks(Arc::make_mut(&mut self.notes.fallbacks));
        if let Some(kafka) = &mut self.kafka {
            kafka.conceal(concealer);
        }
        self.history = History::default();
        self.forget_log();
    }
}
