//! The oracle beside Kafka's own controllers, and after an import.

use std::ops::RangeInclusive;

use yakt_controller::kafka::inspect::Proposed;
use yakt_metadata::{Command, State, Switch};
use yakt_sim_engine::record::exchanges::Exchange;
use yakt_sim_engine::record::request::Answer;
use yakt_sim_model as model;
use yakt_sim_model::Input;
use yakt_sim_model::kafka::inherit::Inheritance;

use super::Oracle;
use crate::{Metadata, exemptions};

/// Whether `exchange` asks for a switch. `kafka::takeover` judges those, and their retries.
pub(super) fn is_step(exchange: &Exchange) -> bool {
    ["/take_over_kafka", "/hand_back_kafka", "/freeze_kafka", "/thaw_kafka", "/confirm_stopped"]
        .contains(&exchange.path())
}

pub(super) const fn is_takeover(command: &Proposed) -> bool {
    matches!(command, Proposed::Plain(Command::Switch { step: Switch::Lead, .. }))
}

impl Oracle {
    /// For nodes that start from an import, whose log ends at `index`.
    pub(crate) fn imported(index: u64) -> Self {
        Self { index: Some(index), is_imported: true, ..Self::default() }
    }

    pub(crate) fn has_inherited_at(&self, index: u64) -> bool {
        self.log.last().is_some_and(|it| it.index == index && it.inheritance.is_some())
    }

    /// The nodes' result of `command`, unless the model must predict it.
    pub(super) fn inheritance(
        &mut self,
        command: &Input,
        output: &model::Answer,
        state: &Metadata,
    ) -> Option<Inheritance> {
        let is_due = exemptions::INHERITED
            .excuses(self.is_imported || self.model.is_switch(&command.content));
        self.is_imported &= !matches!(command.content, Proposed::Resume | Proposed::Tick);
        let stamp = state.last_stamp().micros();
        is_due.then(|| Inheritance { state: State::clone(state), stamp, answer: output.clone() })
    }

    /// Whether `answer` depends on a switch during `states`, which the model does not predict.
    pub(super) fn is_left_to_switch(
        &self,
        exchange: &Exchange,
        answer: &Answer,
        states: &RangeInclusive<usize>,
    ) -> bool {
        let during = &self.log[states.start().saturating_sub(1)..*states.end()];
        let depends =
            answer.body["code"] == "not_in_control" || exchange.path().starts_with("/watch/");
        is_step(exchange)
            || exemptions::PASSIVE.excuses(
                depends && during.iter().any(|it| it.is_passive || it.inheritance.is_some()),
            )
    }
}
