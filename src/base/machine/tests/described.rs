//! Values that JSON cannot hold, in a field with `SelfDescribing`.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::codec::encode_versioned;
use crate::codec::fingerprint::Walk;
use crate::machine::command::{Label, Unfit, encode_command};
use crate::machine::{Machine, Proposal, Replicated, SelfDescribing, Timestamp, Version};

/// postcard cannot read its `Value`, so `T` is stored in a self-describing form, too.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(bound = "T: Serialize + DeserializeOwned")]
struct Holder<T> {
    #[serde(with = "SelfDescribing")]
    held: (Value, T),
}

impl<T: Held> Machine for Holder<T> {
    type Command = Self;
    type Output = ();

    fn apply(&mut self, _: Timestamp, _: &Self) {}
}

trait Held: Clone + Default + Serialize + DeserializeOwned + Send + Sync + 'static {}

impl<T: Clone + Default + Serialize + DeserializeOwned + Send + Sync + 'static> Held for T {}

#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Reading {
    Sum { total: f64, until: Timestamp, last: Option<Value> },
}

#[derive(Clone, Serialize, Deserialize)]
enum Shape {
    Unit,
    One(f32),
    Two(i128, char),
    Named {
        #[serde(flatten)]
        rest: BTreeMap<String, f64>,
    },
}

fn holder<T>(value: T) -> Holder<T> {
    Holder { held: (json!({ "a": [1, -1, 0.5, null] }), value) }
}

fn nested(depth: usize) -> Value {
    (0..depth).fold(json!(1), |inner, _| json!([inner]))
}

/// Takes a snapshot in this format, and opens it.
fn store<T: Held>(format: u8, value: T) -> Result<(), String> {
    let mut state = Replicated::<Holder<T>>::at_version(1);
    let activate =
        Label::Activate { version: Version::new(format, 1), permanent_id: uuid::Uuid::max() };
    state
        .apply(&Proposal { clock: Timestamp::ZERO, key: None, command: Some(activate.encode()) })
        .unwrap();
    assert_eq!(state.active_version().format, format);
    state.machine = holder(value);
    let snapshot = state.copy().unwrap().snapshot().map_err(|flaw| flaw.to_string())?.unwrap();
    assert_eq!(snapshot, state.encode());
    let opened = Replicated::<Holder<T>>::decode(&snapshot).unwrap();
    let [opened, stored] = [opened, state].map(|it| Walk::of(&it.machine).unwrap().fingerprint);
    assert_eq!(opened, stored);
    Ok(())
}

/// Format 7 stores `value`. A command with it, and a state of format 6, fail with `cause`.
#[track_caller]
fn assert_needs_format_7<T: Held>(value: T, cause: &str) {
    assert_eq!(store(7, value.clone()), Ok(()));
    let flaw = store(6, value.clone()).unwrap_err();
    let Err(Unfit::Unreadable(refusal)) = encode_command::<Holder<T>>(&holder(value), 1) else {
        panic!("the command is accepted");
    };
    for (text, cure) in [(flaw, "Run `upgrade`"), (refusal, "Use a value that JSON can hold")] {
        assert!([cause, "`Holder.held`", cure].iter().all(|it| text.contains(it)), "{text}");
    }
}

#[test]
fn a_state_holds_the_values_that_json_would_change() {
    for number in [f64::INFINITY, f64::NEG_INFINITY, f64::NAN] {
        assert_needs_format_7(number, "infinity");
        assert_needs_format_7(Some(number), "infinity");
    }
    assert_needs_format_7(nested(127), "127 levels");
    assert_needs_format_7(nested(500), "127 levels");
    assert_needs_format_7(Some(Value::Null), "`Some` around a `null`");
    assert_needs_format_7(vec![Some(Some(())), Some(None), None], "`Some` around a `null`");
    assert_needs_format_7(BTreeMap::from([((1_u8, true), 2_u8)]), "key must be a string");
    assert_needs_format_7(Timestamp::from_micros(u64::MAX / 3), "far future");
}

#[test]
fn the_tagged_form_holds_every_shape_of_serde() {
    let until = Timestamp::from_micros(u64::MAX / 3);
    let reading = Reading::Sum { total: f64::NAN, until, last: Some(Value::Null) };
    let rest = BTreeMap::from([("a".to_owned(), f64::INFINITY)]);
    let shapes =
        vec![Shape::Unit, Shape::One(0.1), Shape::Two(i128::MIN, 'ä'), Shape::Named { rest }];
    let raw = RawValue::from_string("[1,\n2]".to_owned()).unwrap();
    let others = (uuid::Uuid::max(), bytes::Bytes::from("ab"), u128::MAX, raw);
    assert_eq!(store(7, (Some(reading), shapes, others)), Ok(()));
}

#[test]
fn a_value_beyond_all_forms_is_not_told_to_add_the_attribute() {
    let flaw = store(7, nested(512)).unwrap_err();
    assert!(flaw.contains("more than 512 levels, in `Holder.held`. Remove the value"), "{flaw}");
}

/// Other bytes would make a later release refuse these snapshots.
#[test]
fn the_bytes_of_both_forms_stay() {
    let bytes = |number| encode_versioned(&Holder { held: (json!([true, "a", -1]), number) });
    assert_eq!(bytes(0.5), b"\x04\xd9\xd9\xf7\x00\x13[[true,\"a\",-1],0.5]");
    assert_eq!(
        bytes(f64::INFINITY),
        b"\x04\xd9\xd9\xf7\x00\x00\x08\x08\x08\x02\x01\x06\x01a\x04\x01\x0a\x05\0\0\0\0\0\0\xf0\x7f\x0a"
    );
}
