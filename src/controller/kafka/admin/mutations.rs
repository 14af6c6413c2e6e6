//! The quota `controller_mutation_rate`: the partitions that a client may create or delete per
//! second (KIP-599).
//!
//! Each client has a token bucket. An item is admitted unless the bucket is in debt, however large
//! the item is. As in Kafka, the buckets are in the leader's memory, and begin full.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_128;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::State;

use crate::kafka::fault::Fault;
use crate::kafka::protocol::code;
use crate::kafka::session::Call;

const QUOTA: &str = "controller_mutation_rate";

/// Largest number of buckets. Beyond it, the one that was unused for the longest time is dropped.
const BUCKETS_MAX: usize = 10_000;

/// The hashes of the user and the client id that share a bucket. Each may have 32 KiB.
type Owner = [Option<u128>; 2];

/// The tokens of each owner, and the time of their last change.
pub(super) type Buckets<E> = Mutex<BTreeMap<Owner, (f64, rt::Instant<E>)>>;

#[derive(Clone, Copy)]
struct Quota {
    owner: Owner,
    /// Tokens per second.
    rate: f64,
    /// The tokens of a full bucket.
    burst: f64,
}

impl Quota {
    /// The most specific quota. The user counts before the client id, and a name before a default.
    fn of(state: &State, call: &Call<'_>) -> Option<Self> {
        let quotas = Some(&state.kafka()?.security.quotas).filter(|all| !all.is_empty())?;
        let name = call.principal.split_once(':').map_or(call.principal, |(_, name)| name);
        let choices = |kind: &str, name: &str| {
            [Some((kind.to_owned(), Some(name.to_owned()))), Some((kind.to_owned(), None)), None]
        };
        let configs = state.configs_in_force();
        let setting = |name| Some(f64::from(u32::try_from(configs.controller_number(name)?).ok()?));
        let seconds = setting("controller.quota.window.num")?
            * setting("controller.quota.window.size.seconds")?;
        for user in choices("user", name) {
            for client in choices("client-id", call.client_id) {
                let entity = client.iter().chain(&user).cloned().collect();
                let Some(bits) = quotas.get(&(entity, QUOTA.to_owned())) else { continue };
                let owner = [user.map(|_| name), client.map(|_| call.client_id)];
                let (owner, rate) =
                    (owner.map(|it| it.map(str::as_bytes).map(xxh3_128)), f64::from_bits(*bits));
                return Some(Self { owner, rate, burst: rate * seconds });
            }
        }
        None
    }
}

/// The quota of one request.
pub(super) struct Meter<'a, E: Env> {
    buckets: &'a Buckets<E>,
    call: &'a Call<'a>,
    quota: Option<Quota>,
    /// Whether the client knows `THROTTLING_QUOTA_EXCEEDED`. An older one is only delayed.
    is_strict: bool,
    delay: Mutex<Duration>,
}

impl<'a, E: Env> Meter<'a, E> {
    pub(super) fn new(
        buckets: &'a Buckets<E>,
        state: Option<&State>,
        call: &'a Call<'a>,
        is_strict: bool,
    ) -> Self {
        let quota = state.and_then(|state| Quota::of(state, call));
        Self { buckets, call, quota, is_strict, delay: Mutex::default() }
    }

    pub(super) const fn has_quota(&self) -> bool {
        self.quota.is_some()
    }

    /// Takes one token for each of the `partitions` of a valid item.
    pub(super) fn charge(&self, partitions: impl TryInto<u32>) -> Result<(), Fault> {
        let Some(Quota { owner, rate, burst }) = self.quota else { return Ok(()) };
        let (mut buckets, now) = (self.buckets.lock(), rt::now::<E>());
        let (tokens, changed) = buckets.remove(&owner).unwrap_or((burst, now));
        let mut tokens = (tokens + rate * (now - changed).as_secs_f64()).min(burst);
        let is_refused = self.is_strict && tokens < 0.0;
        if !is_refused {
            tokens -= f64::from(partitions.try_into().unwrap_or(u32::MAX));
        }
        if buckets.len() == BUCKETS_MAX
            && let Some((&oldest, _)) = buckets.iter().min_by_key(|(_, (_, changed))| *changed)
        {
            buckets.remove(&oldest);
        }
        buckets.insert(owner, (tokens, now));
        if is_refused || (!self.is_strict && tokens < 0.0) {
            *self.delay.lock() =
                Duration::try_from_secs_f64(-tokens / rate).unwrap_or(Duration::MAX);
        }
        if is_refused {
            let message = format!("the quota {QUOTA} of {rate} partitions per second is used up");
            return Err(Fault::new(code::THROTTLING_QUOTA_EXCEEDED, message));
        }
        Ok(())
    }

    /// The milliseconds that the client must wait. A broker enforces them for its own clients.
    pub(super) fn finish(&self) -> i32 {
        let delay = *self.delay.lock();
        if !self.is_strict && !self.call.is_forwarded {
            *self.call.session.pause.lock() = delay;
        }
        i32::try_from(delay.as_nanos().div_ceil(1_000_000)).unwrap_or(i32::MAX)
    }
}
