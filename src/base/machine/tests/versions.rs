//! Three releases of one machine, and the states and commands that pass between them.

use serde::{Deserialize, Serialize};

use super::super::command::{Label, Unfit, encode_command};
use super::super::*;

const NOW: Timestamp = Timestamp::ZERO;

#[derive(Clone, Default, Serialize, Deserialize)]
struct First {
    items: Vec<u32>,
}

impl Machine for First {
    type Command = (u8, u32);
    type Output = usize;

    fn apply(&mut self, _now: Timestamp, (_, item): &(u8, u32)) -> usize {
        self.items.push(*item);
        self.items.len()
    }
}

/// Adds a nested field, a field of a command and of an output, a command, and a rule.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Later<const OLDEST: u32> {
    #[serde(with = "Since::<2>")]
    step: u32,
    items: Vec<Item>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Item {
    value: u32,
    #[serde(with = "Since::<2>")]
    note: String,
}

#[derive(Serialize, Deserialize)]
enum Command {
    Push(u32, #[serde(with = "Since::<2>")] String),
    Clear,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Output(usize, #[serde(with = "Since::<2>")] u32);

impl<const OLDEST: u32> Machine for Later<OLDEST> {
    const VERSION: u32 = 3;
    const OLDEST_VERSION: u32 = OLDEST;
    type Command = Command;
    type Output = Output;

    fn apply(&mut self, _now: Timestamp, command: &Command) -> Output {
        match command {
            Command::Push(value, note) => {
                self.items.push(Item { value: value + self.step, note: note.clone() });
            }
            Command::Clear => self.items.clear(),
        }
        Output(self.items.len(), self.step)
    }

    fn version_of(command: &Command) -> u32 {
        if matches!(command, Command::Clear) { 3 } else { 1 }
    }

    fn upgrade_to(&mut self, _now: Timestamp, version: u32) {
        self.step = self.step * 10 + version;
    }

    fn resume_after_loss(&mut self, _now: Timestamp) {
        self.items.push(Item { value: 999, note: String::new() });
    }
}

type Second = Later<1>;
type Third = Later<2>;

fn push(active: u32, note: &str) -> Result<Proposal, Unfit> {
    let command = encode_command::<Second>(&Command::Push(7, note.to_owned()), active)?;
    Ok(Proposal { clock: NOW, key: IdempotencyKey::new("key", 1).ok(), command: Some(command) })
}

fn library(label: Label) -> Proposal {
    Proposal { clock: NOW, key: None, command: Some(label.encode()) }
}

#[test]
fn before_the_upgrade_both_programs_have_the_same_bytes() {
    let (mut old, mut new) =
        (Replicated::<First>::before_log(), Replicated::<Second>::before_log());
    let proposal = push(1, "").unwrap();
    assert_eq!(old.apply(&proposal), new.apply(&proposal));
    assert_eq!(old.encode(), new.encode());
    assert_eq!(old.encode()[0], 4);
    assert_eq!(Replicated::<Second>::decode(&old.encode()).unwrap().digest(), old.digest());
}

#[test]
fn a_command_with_a_new_field_or_variant_names_the_version_that_it_needs() {
    assert_eq!(push(1, "note").err(), Some(Unfit::TooNew(2)));
    push(2, "note").unwrap();
    assert_eq!(encode_command::<Second>(&Command::Clear, 2).err(), Some(Unfit::TooNew(3)));
    encode_command::<Second>(&Command::Clear, 3).unwrap();
}

#[test]
fn an_upgrade_passes_through_each_version_once() {
    let mut state = Replicated::<Second>::at_version(1);
    for version in [3, 3, 2] {
        state.upgrade(NOW, version);
        assert_eq!((state.step, state.active_version()), (23, Version::new(5, 3)));
    }
    let restored = Replicated::<Second>::decode(&state.encode()).unwrap();
    assert_eq!((restored.step, restored.digest()), (23, state.digest()));
}

#[test]
fn commands_and_remembered_outputs_from_before_an_upgrade_stay_readable() {
    let (mut state, old) = (Replicated::<Second>::at_version(1), push(1, "").unwrap());
    state.apply(&old).unwrap();
    state.upgrade(NOW, 2);
    let mut state = Replicated::<Third>::decode(&state.encode()).unwrap();
    let retried = state.apply(&push(2, "").unwrap()).unwrap();
    assert_eq!(retried.output::<Third>(), Ok(Some(Output(1, 0))));
    let late = state.apply(&Proposal { key: None, ..old }).unwrap();
    assert_eq!(late.output::<Third>(), Ok(Some(Output(2, 2))));
}

#[test]
fn data_of_another_version_is_refused_but_not_called_corrupt() {
    let is_unsupported =
        |error, found| matches!(error, Some(DecodeError::Unsupported(it)) if it.found == found);
    let (first, second) =
        (Replicated::<Second>::at_version(1), Replicated::<Second>::at_version(2));
    assert!(is_unsupported(
        Replicated::<First>::decode(&second.encode()).err(),
        Version::new(5, 2)
    ));
    assert!(is_unsupported(Replicated::<Third>::decode(&first.encode()).err(), Version::FIRST));
    assert!(is_unsupported(Replicated::<First>::decode(&[6, 9, 0]).err(), Version::new(6, 9)));
    assert!(is_unsupported(Replicated::<First>::decode(&[1, 0]).err(), Version::new(1, 1)));

    let (mut old, version) = (Replicated::<First>::before_log(), Version::new(5, 2));
    let upgrade = library(Label::Activate { version, permanent_id: uuid::Uuid::max() });
    assert!(is_unsupported(old.apply(&upgrade).err(), version));
    assert!(is_unsupported(old.apply(&push(2, "note").unwrap()).err(), version));
    assert!(old == Replicated::before_log());
    let too_old = Replicated::<Third>::before_log().apply(&push(1, "").unwrap());
    assert!(is_unsupported(too_old.err(), Version::FIRST));
}

#[test]
fn the_first_permanent_id_stays_and_a_loss_keeps_the_version_of_the_machine() {
    let mut state = Replicated::<Second>::at_version(1);
    for id in [1, 2].map(uuid::Uuid::from_u128) {
        state.apply(&library(Label::Resume { permanent_id: id })).unwrap();
    }
    let state = Replicated::<Second>::decode(&state.encode()).unwrap();
    assert_eq!(state.active().permanent_id.as_u128(), 1);
    assert_eq!((state.active_version(), state.items.len()), (Version::new(5, 1), 2));
}

#[test]
fn a_new_field_that_changes_before_its_version_breaks_an_invariant() {
    let mut state = Replicated::<Second>::at_version(1);
    state.run(NOW, &Command::Push(1, String::new()));
    state.check_invariants().unwrap();
    state.run(NOW, &Command::Push(1, "early".to_owned()));
    assert!(state.check_invariants().unwrap_err().contains("a field of version 2"));
}

#[test]
fn json_always_has_a_new_field() {
    let item = Item { value: 1, note: "kept".to_owned() };
    let (text, _) = since::in_form(1, || serde_json::to_string(&item).unwrap());
    assert_eq!(text, r#"{"value":1,"note":"kept"}"#);
}
