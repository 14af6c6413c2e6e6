//! The pending effects in the state of a service.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use yakt_base::machine::{Timestamp, lasting_hash};

use crate::app::parts::{list, pair_as_text};
use crate::app::trace::Trace;

/// Whether this process has added an effect. Only the command line reads it: its generic code has no
/// other way to notice a service that has effects, but no handler.
pub static IS_USED: AtomicBool = AtomicBool::new(false);

/// The name of an effect in its [`Outbox`]. JSON shows it as a text. Later effects have larger ids.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, utoipa::ToSchema)]
#[schema(value_type = String, examples("1798000000000000-7"))]
pub struct EffectId(u64, u64);

pair_as_text!(
    EffectId,
    "is not the id of an effect, such as 1798000000000000-7",
    Trace::IdRead.leave()
);

impl EffectId {
    /// The cluster time at which the effect was added.
    pub(super) const fn stamp(self) -> Timestamp {
        Timestamp::from_micros(self.0)
    }

    /// The key of `effect` for its receiver.
    ///
    /// A restore takes the counter back. Backup at effect 7, effect 8 is delivered, restore: the
    /// next effect is number 8 again. It has a later stamp, unless the clocks have gone back too.
    /// For that case, the key also has a hash of the content.
    pub(super) fn key(self, effect: &impl Serialize) -> String {
        format!("{self}-{:016x}", lasting_hash(effect))
    }
}

/// The effects that still have to run. Make it a field of your state: see
/// [`Effects`](super::Effects). Cloning it is cheap.
///
/// ```
/// # use yakt_cluster::yakt;
/// use yakt::app::Outbox;
/// use yakt::machine::Timestamp;
///
/// let mut outbox = Outbox::default();
/// let id = outbox.push(Timestamp::from_micros(1_000), "a mail");
/// assert_eq!(outbox.finish(id), Some("a mail"));
/// assert_eq!(outbox.finish(id), None); // The result has come twice.
/// ```
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(serialize = "T: Serialize", deserialize = "T: Deserialize<'de>"))]
pub struct Outbox<T> {
    last: EffectId,
    #[serde(with = "list")]
    pending: OrdMap<EffectId, Arc<T>>,
    /// With this count, the simulator tells a cancelled effect from a lost one.
    cancelled: u64,
}

impl<T> Outbox<T> {
    /// Adds `effect`. Pass the `now` of [`apply`](yakt_base::machine::Machine::apply).
    pub fn push(&mut self, now: Timestamp, effect: T) -> EffectId {
        IS_USED.store(true, Relaxed);
        self.last = EffectId(self.last.0.max(now.micros()), self.last.1.saturating_add(1));
        self.pending.insert(self.last, Arc::new(effect));
        self.last
    }

    /// The pending effects, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = (EffectId, &T)> {
        self.pending.iter().map(|(id, effect)| (*id, &**effect))
    }

    /// The number of pending effects.
    pub fn len(&self) -> usize {
        self.pending.len()
    }

    /// Whether no effect is pending.
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// The number of effects that were ever cancelled.
    #[cfg(feature = "inspect")]
    pub const fn cancelled(&self) -> u64 {
        self.cancelled
    }

    pub(super) fn get(&self, id: EffectId) -> Option<&T> {
        self.pending.get(&id).map(Arc::as_ref)
    }

    /// The oldest pending effect after `id`.
    pub(super) fn after(&self, id: EffectId) -> Option<EffectId> {
        self.pending.range((Bound::Excluded(id), Bound::Unbounded)).next().map(|(id, _)| *id)
    }
}

impl<T: Clone> Outbox<T> {
    /// Removes the effect whose result has come. `None` if it is not pending: its result has come
    /// before, or it was cancelled. Ignore such a result.
    #[must_use = "a result can come twice; use it only if the effect was still pending"]
    pub fn finish(&mut self, id: EffectId) -> Option<T> {
        Trace::Finished.leave();
        self.pending.remove(&id).map(Arc::unwrap_or_clone)
    }

    /// Removes an effect without a result. It may have run already, or may be running.
    pub fn cancel(&mut self, id: EffectId) -> Option<T> {
        let effect = self.pending.remove(&id).map(Arc::unwrap_or_clone)?;
        self.cancelled = self.cancelled.saturating_add(1);
        Some(effect)
    }
}

impl<T> Default for Outbox<T> {
    fn default() -> Self {
        Self { last: EffectId::default(), pending: OrdMap::new(), cancelled: 0 }
    }
}

impl<T> Clone for Outbox<T> {
    fn clone(&self) -> Self {
        Self { pending: self.pending.clone(), ..*self }
    }
}

#[cfg(test)]
mod tests {
    use yakt_base::codec::{decode_versioned, encode_versioned};

    use super::*;

    #[test]
    fn a_key_names_one_effect_even_if_a_restore_repeats_the_time() {
        let backup = Outbox::<String>::default();
        let key = |micros, effect: &str| {
            backup.clone().push(Timestamp::from_micros(micros), effect.to_owned()).key(&effect)
        };
        assert_eq!(key(5, "pay alice"), key(5, "pay alice"));
        assert_ne!(key(5, "pay alice"), key(5, "pay bob"));
        assert_ne!(key(5, "pay alice"), key(6, "pay alice"));
    }

    #[test]
    fn a_key_survives_a_new_field_of_its_effect() {
        #[derive(Serialize)]
        struct First {
            to: u8,
        }
        #[derive(Serialize)]
        struct Second {
            to: u8,
            #[serde(with = "yakt_base::machine::Since::<2>")]
            copy: u8,
        }
        let id = EffectId(5, 1);
        assert_eq!(id.key(&First { to: 1 }), id.key(&Second { to: 1, copy: 0 }));
    }

    #[test]
    fn ids_grow_across_snapshots_whatever_the_time() {
        let mut outbox = Outbox::default();
        let first = outbox.push(Timestamp::from_micros(9), 'a');
        assert_eq!(outbox.cancel(first), Some('a'));
        let second = outbox.push(Timestamp::ZERO, 'b');
        let json = serde_json::to_string(&outbox).unwrap();
        assert_eq!(json, r#"{"last":"9-2","pending":[["9-2","b"]],"cancelled":1}"#);
        assert_eq!(serde_json::from_str::<Outbox<char>>(&json).unwrap(), outbox);
        let mut outbox: Outbox<char> = decode_versioned(&encode_versioned(&outbox)).unwrap();
        let third = outbox.push(Timestamp::ZERO, 'c');
        assert_eq!(
            [first, second, third].map(|it| outbox.after(it)),
            [Some(second), Some(third), None]
        );
    }
}
