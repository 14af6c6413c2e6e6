//! Fields that exist from a version of the machine on.
//!
//! serde passes no context to a field. So the version of the running encoding is in a thread-local
//! variable. Encoding and decoding never wait, so no other task can see the value.

use std::cell::Cell;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::codec::mode::with;

thread_local! {
    static FORM: Cell<Option<Form>> = const { Cell::new(None) };
}

/// One encoding or decoding.
#[derive(Clone, Copy, Debug)]
pub(super) struct Form {
    /// Fields of later versions are left out.
    version: u32,
    /// The latest version of a field that was written.
    pub(super) written: u32,
    /// The latest version of a field that was left out, although it did not have its default value.
    pub(super) lost: Option<u32>,
}

/// Runs `work`, which encodes or decodes values in the form of `version`.
pub(super) fn in_form<T>(version: u32, work: impl FnOnce() -> T) -> (T, Form) {
    let form = Form { version, written: 1, lost: None };
    with(&FORM, Some(form), || (work(), FORM.get().unwrap_or(form)))
}

/// A hash of `value` that is the same in every version of its machine.
pub fn lasting_hash(value: &impl Serialize) -> u64 {
    hash_in_form(1, value)
}

/// A hash of the fields that `value` has in this `version` of its machine.
pub fn hash_in_form(version: u32, value: &impl Serialize) -> u64 {
    let walk = in_form(version, || crate::codec::fingerprint::Walk::of(value)).0;
    walk.map_or(0, |walk| walk.fingerprint.values)
}

/// Marks a field that version `N` of a [`Machine`](super::Machine) added to its state, to a command
/// or to an output. The field may be at any place, also in a nested type.
///
/// ```
/// # use yakt_base as yakt;
/// use serde::{Deserialize, Serialize};
/// use yakt::machine::Since;
///
/// #[derive(Serialize, Deserialize)]
/// struct Lease {
///     owner: u32,
///     #[serde(default, with = "Since::<2>")]
///     renewals: u64,
/// }
/// ```
///
/// Until version `N` is active, the field is not stored or sent, and it is read as its default. A
/// command with another value is refused as too new. A state must keep the default, which
/// [`check_invariants`](super::Replicated::check_invariants) and the simulator verify. Text formats
/// such as JSON always contain the field.
///
/// Keep the attribute after you raise [`OLDEST_VERSION`](super::Machine::OLDEST_VERSION). Commands
/// and remembered outputs of earlier versions may still exist.
#[derive(Clone, Copy, Debug)]
pub struct Since<const N: u32>;

impl<const N: u32> Since<N> {
    /// For serde's attribute `with`.
    pub fn serialize<T, S>(value: &T, serializer: S) -> Result<S::Ok, S::Error>
    where
        T: Serialize + Default + PartialEq,
        S: Serializer,
    {
        let Some(form) = FORM.get().filter(|_| !serializer.is_human_readable()) else {
            return value.serialize(serializer);
        };
        if N <= form.version {
            FORM.set(Some(Form { written: form.written.max(N), ..form }));
            return value.serialize(serializer);
        }
        if *value != T::default() {
            FORM.set(Some(Form { lost: form.lost.max(Some(N)), ..form }));
        }
        serializer.serialize_unit()
    }

    /// For serde's attribute `with`.
    pub fn deserialize<'de, T, D>(deserializer: D) -> Result<T, D::Error>
    where
        T: Deserialize<'de> + Default,
        D: Deserializer<'de>,
    {
        match FORM.get() {
            Some(form) if N > form.version && !deserializer.is_human_readable() => {
                <()>::deserialize(deserializer).map(|()| T::default())
            }
            _ => T::deserialize(deserializer),
        }
    }
}
