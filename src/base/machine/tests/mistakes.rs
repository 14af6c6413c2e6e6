//! Fingerprints, and values that postcard changes.

#![expect(clippy::disallowed_types, reason = "users have hash maps")]

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::codec::described::Described;
use crate::codec::fingerprint::{Fingerprint, Walk};
use crate::codec::{decode_versioned, encode_versioned, round_trip};
use crate::machine::examination::StateFlaw;
use crate::machine::since::in_form;
use crate::machine::{Machine, Replicated, Since, Timestamp};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Holder<T>(T);

impl<T: Clone + Default + Serialize + DeserializeOwned + Send + Sync + 'static> Machine
    for Holder<T>
{
    type Command = T;
    type Output = ();

    fn apply(&mut self, _: Timestamp, value: &T) {
        self.0 = value.clone();
    }
}

fn hashes(value: &impl Serialize) -> Fingerprint {
    Walk::of(value).unwrap().fingerprint
}

#[test]
fn another_value_with_equal_bytes_is_found() {
    #[derive(Serialize, Deserialize)]
    struct Payment {
        #[serde(skip_serializing_if = "is_default")]
        fee: u64,
        amount: u64,
        memo: String,
    }
    fn is_default<T: Default + PartialEq>(value: &T) -> bool {
        *value == T::default()
    }

    let payment = Payment { fee: 0, amount: 5_000, memo: "A".repeat(66) };
    let misread: Payment = decode_versioned(&encode_versioned(&payment)).unwrap();
    assert_eq!((misread.fee, encode_versioned(&misread)), (5_000, encode_versioned(&payment)));
    let verify = |it| round_trip::verify(it, &round_trip::read::<Payment>).err();
    assert_eq!(verify(&payment).unwrap(), "`skip_serializing_if` leaves out `Payment.fee`");
    assert_eq!(verify(&misread), None);
    round_trip::write_whole(&payment).unwrap_err();
}

#[test]
fn names_widths_and_inactive_fields_are_no_values() {
    #[derive(Serialize)]
    enum Old {
        Pay { amount: u32, to: HashMap<u8, HashSet<u8>> },
    }
    #[derive(Serialize)]
    enum New {
        Send(#[serde(with = "Since::<2>")] u8, (u64, BTreeMap<u8, BTreeSet<u8>>)),
    }

    let old =
        hashes(&Old::Pay { amount: 5, to: (0..9).map(|it| (it, (0..it).collect())).collect() });
    let new = New::Send(0, (5, (0..9).map(|it| (it, (0..it).collect())).collect()));
    let [inactive, active] = [1, 2].map(|version| in_form(version, || hashes(&new)).0);
    assert_eq!((old.values, old.order), (inactive.values, inactive.order));
    assert!(old.names != inactive.names && old.values != active.values);
    assert_eq!(hashes(&bytes::Bytes::from("abc")).values, hashes(&b"abc".to_vec()).values);
}

#[test]
fn only_the_order_hash_sees_the_order_of_a_list_or_a_text() {
    let first = hashes(&(vec![1, 2], "ab"));
    for other in [hashes(&(vec![2, 1], "ab")), hashes(&(vec![1, 2], "ba"))] {
        assert!(first.values == other.values && first.order != other.order);
    }
}

#[test]
fn amounts_that_move_between_entries_change_the_hash() {
    let mut seen = BTreeSet::new();
    for (a, b) in (0..200_u64).flat_map(|a| (0..200).map(move |b| (a, b))) {
        assert!(seen.insert(hashes(&BTreeMap::from([(1, a), (2, b)])).values), "{a} {b}");
        assert!(a > b || seen.insert(hashes(&vec![a, b]).values), "{a} {b}");
    }
}

/// Other hashes would make a later release refuse every directory.
#[test]
fn the_hashes_of_format_6_never_change() {
    let value =
        (vec![Some(-1_i64), None], "text", BTreeMap::from([('a', 0.5)]), Err::<(), _>(u128::MAX));
    assert_eq!(
        (hashes(&value).values, hashes(&value).order),
        (0xc977_2480_e848_801c, 0x55eb_2434_c5b0_1ebb)
    );
    assert_eq!(Walk::of(&value).unwrap().bytes + 1, encode_versioned(&value).len() as u64);
}

#[test]
fn a_snapshot_opens_in_any_order_but_not_with_a_repeated_entry() {
    let snapshot = |entries: &[u8]| {
        let mut state = Replicated::<Holder<Vec<u8>>>::default();
        state.run(Timestamp::ZERO, &entries.to_vec());
        assert_eq!(state.copy().unwrap().snapshot(), Ok(Some(state.encode())));
        Replicated::<Holder<BTreeSet<u8>>>::decode(&state.encode()).map(|it| it.0.len()).ok()
    };
    assert_eq!([snapshot(&[3, 1, 2]), snapshot(&[1, 1, 2])], [Some(3), None]);
}

#[test]
fn the_self_describing_form_changes_no_bytes_that_work() {
    assert_eq!(
        encode_versioned(&Described((7, None::<Value>))),
        encode_versioned(&(7, None::<Value>))
    );
    // These bytes look like the mark.
    let values = (
        Described([0xd9_u8, 0xd9, 0xf7, 0]),
        Described(Described(json!({ "a": 1 }))),
        Described(()),
    );
    let read: (Described<[u8; 4]>, Described<Described<Value>>, Described<()>) =
        decode_versioned(&encode_versioned(&values)).unwrap();
    assert_eq!(json!(read), json!(values));
}

#[test]
fn a_clone_that_shares_its_data_is_not_stored() {
    let state = Replicated::<Holder<Arc<AtomicU64>>>::default();
    let mut copy = state.copy().unwrap();
    state.0.store(1, Ordering::Relaxed);
    assert!(matches!(copy.snapshot(), Err(StateFlaw::Clone { .. })));
}

#[test]
fn a_value_that_a_snapshot_would_lose_causes_a_warning() {
    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Later(#[serde(with = "Since::<2>")] u8);

    let warnings = [0, 1].map(|value| {
        let state = Replicated { machine: Holder(Later(value)), ..Replicated::default() };
        state.copy().unwrap().examine().unwrap().warnings.len()
    });
    assert_eq!(warnings, [0, 1]);
}
