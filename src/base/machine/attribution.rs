//! The caller of a command, in the log and in the idempotency table.
//!
//! From [`Machine::CALLER_SINCE`] on, each command has the label `Caller`. It names the client that
//! sent the command, or says that the service sent the command itself. Idempotency keys then belong
//! to their callers.
//!
//! A node labels a command before it forwards the command to the leader. So an upgrade can overtake
//! a command: the node sees version 1 and adds no label, but the leader has appended the upgrade to
//! version 2 already. Such a command is not applied, because its caller is unknown.

use super::caller::Source;
use super::command::Instruction;
use super::idempotency::Recall;
use super::{IdempotencyKey, Machine, Replicated, Timestamp, Version};

impl<M> Replicated<M> {
    /// Looks up the `key` of a command from `source`. The first attempt of a retry may have come
    /// before callers were active. Its key then has no owner.
    pub(super) fn recall_from(
        &self,
        now: Timestamp,
        source: Option<&Source>,
        key: &IdempotencyKey,
    ) -> Recall {
        let Some(source) = source else { return self.answered.recall(now, key) };
        match (self.answered.recall(now, &source.own(key)), self.answered.recall(now, key)) {
            (Recall::Unknown, earlier @ Recall::Known(_)) => earlier,
            (own, _) => own,
        }
    }
}

impl<M: Machine> Replicated<M> {
    /// Looks up the `key` of `instruction`.
    pub(super) fn recall_of(
        &self,
        now: Timestamp,
        instruction: &Instruction<M>,
        key: &IdempotencyKey,
    ) -> Recall {
        match instruction.applicant(&self.machine) {
            Some(applicant) => self.answered.recall_for(now, applicant, key),
            None => self.recall_from(now, instruction.source(), key),
        }
    }

    /// The `key` of `instruction` as the table stores it after a refusal, and after a success.
    pub(super) fn stored_keys(
        &self,
        instruction: &Instruction<M>,
        key: &IdempotencyKey,
    ) -> [IdempotencyKey; 2] {
        if let Some(applicant) = instruction.applicant(&self.machine) {
            return applicant.own(key);
        }
        let key = instruction.source().map_or_else(|| key.clone(), |source| source.own(key));
        [key.clone(), key]
    }

    /// Whether a command without a source was overtaken by the upgrade that activated callers.
    ///
    /// No version precedes version 1. There, nodes refuse clients until the format has callers.
    pub(super) fn needs_source(&self) -> bool {
        let is_active = |since| self.active_version().includes(Version::with_callers(since));
        M::CALLER_SINCE.is_some_and(|since| since > 1 && is_active(since))
    }
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};
    use uuid::Uuid;

    use super::*;
    use crate::access::AccessRole;
    use crate::machine::caller::StoredCaller;
    use crate::machine::command::{Label, encode_command};
    use crate::machine::{CallerId, Outcome, Proposal};

    /// The callers of all commands.
    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Guests(Vec<String>);

    impl Machine for Guests {
        const VERSION: u32 = 2;
        const CALLER_SINCE: Option<u32> = Some(2);
        type Command = u8;
        type Output = usize;

        fn apply(&mut self, _: Timestamp, _: &u8) -> usize {
            self.0.push("-".to_owned());
            self.0.len()
        }

        fn apply_as(&mut self, _: Timestamp, caller: &CallerId<Self>, _: &u8) -> usize {
            self.0.push(format!("{} {}", caller.name(), caller.role()));
            self.0.len()
        }
    }

    fn client(name: &str) -> Source {
        Source::Client(StoredCaller { name: name.into(), role: AccessRole::Write })
    }

    fn proposal(source: Option<&Source>, key: &str, number: u8) -> Proposal {
        let plain = encode_command::<Guests>(&number, 1).unwrap();
        let command = Some(source.map_or(plain.clone(), |source| source.label(&plain)));
        let key = IdempotencyKey::new(key, number.into()).ok();
        Proposal { clock: Timestamp::ZERO, key, command }
    }

    fn send(state: &mut Replicated<Guests>, from: Option<&Source>, key: &str) -> Option<usize> {
        state.apply(&proposal(from, key, 0)).unwrap().output::<Guests>().unwrap()
    }

    fn activate(state: &mut Replicated<Guests>) {
        let label = Label::Activate { version: Version::new(6, 2), permanent_id: Uuid::max() };
        let command = Some(label.encode());
        state.apply(&Proposal { clock: Timestamp::ZERO, key: None, command }).unwrap();
    }

    #[test]
    fn each_caller_has_its_own_keys_also_after_a_snapshot() {
        let (mut state, key) = (Replicated::<Guests>::default(), "k".repeat(255));
        let sources = [client("alice"), client("bob"), client(""), Source::Service];
        for _ in 0..2 {
            let outputs = sources.each_ref().map(|it| send(&mut state, Some(it), &key));
            assert_eq!(outputs, [1, 2, 3, 4].map(Some));
            state = Replicated::decode(&state.encode()).unwrap();
        }
        assert_eq!(state.0, ["alice write", "bob write", " write", "-"]);
        let other = proposal(Some(&sources[0]), &key, 1);
        assert!(state.is_retry(&other));
        assert_eq!(state.apply(&other).unwrap().outcome, Outcome::KeyReused);
        assert!(!state.is_retry(&proposal(Some(&client("carol")), &key, 0)));
    }

    #[test]
    fn a_retry_across_the_upgrade_is_applied_once() {
        let mut state = Replicated::<Guests>::at_version(1);
        assert_eq!(send(&mut state, None, "k"), Some(1));
        activate(&mut state);
        assert_eq!(send(&mut state, Some(&client("alice")), "k"), Some(1));
        assert_eq!(state.0, ["-"]);
    }

    #[test]
    fn a_command_that_the_upgrade_overtakes_is_not_applied_as_the_service() {
        let mut state = Replicated::<Guests>::at_version(1);
        activate(&mut state);
        assert_eq!(send(&mut state, None, "k"), None);
        assert_eq!(send(&mut state, Some(&client("alice")), "k"), Some(1));
        assert_eq!(state.run(Timestamp::ZERO, &0), 2);
        assert_eq!(state.0, ["alice write", "-"]);
    }

    #[test]
    fn a_skipped_command_does_not_take_the_key_of_another_caller() {
        let mut state = Replicated::<Guests>::default();
        state.skip(&proposal(Some(&client("alice")), "k", 0));
        assert!(state.is_retry(&proposal(Some(&client("alice")), "k", 0)));
        assert_eq!(send(&mut state, Some(&client("bob")), "k"), Some(1));
    }

    #[test]
    fn a_program_that_ignores_callers_refuses_a_command_with_one() {
        let mut state = Replicated::<Vec<u64>>::default();
        let error = state.apply(&proposal(Some(&client("alice")), "", 0)).unwrap_err();
        assert!(error.to_string().contains("CALLER_SINCE"), "{error}");
    }
}
