//! The volumes of a broker, and the files on them that are no replicas.

use std::time::Duration;

use yakt_sim_engine::check::nanos;

/// Messages are huge, so that a few of them unbalance the brokers.
pub(super) const MESSAGE_BYTES: u64 = 100_000_000;

/// The time after which a broker deletes the files of a replica that it has lost.
const DELETE_DELAY: Duration = Duration::from_secs(5);

/// A node may plan with a report of this age, in nanoseconds. A slow broker is asked only every 27 s.
pub(super) const REPORT_NANOS: u64 = 45_000_000_000;

#[derive(Debug, Default)]
pub(super) struct Space {
    /// One for all directories, or one for each.
    pub(super) volumes: Vec<Volume>,
    /// Whether its copies make no progress.
    pub(super) is_stalled: bool,
    /// The last virtual time at which the broker reported a nearly full volume.
    pub(super) told_full: Option<u64>,
    /// The same for a report in which all volumes had room.
    pub(super) told_roomy: Option<u64>,
    /// The same for a report with a failed or a cordoned directory.
    pub(super) told_closed: Option<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Volume {
    pub(super) capacity: u64,
    /// The files of other programs.
    pub(super) foreign: u64,
    /// The bytes of deleted replicas, each with the virtual time at which they are freed.
    pub(super) trash: Vec<(u64, u64)>,
}

/// The bytes on a volume, and its capacity.
#[derive(Clone, Copy, Debug)]
pub(super) struct Usage {
    pub(super) used: u64,
    pub(super) capacity: u64,
}

impl Usage {
    /// The use in percent, after these further bytes.
    pub(super) const fn percent(self, further: u64) -> u64 {
        (self.used + further) * 100 / self.capacity
    }

    /// The bytes that it can take up to a use of `percent`. They are negative above that use.
    pub(super) const fn room(self, percent: u64) -> i64 {
        (self.capacity / 100 * percent).cast_signed() - self.used.cast_signed()
    }
}

/// Whether a node may still rely on a report from the virtual time `told`.
pub(super) fn is_recent(told: Option<u64>) -> bool {
    told.is_some_and(|it| nanos() <= it + REPORT_NANOS)
}

impl Space {
    pub(super) fn of(volumes: usize) -> Self {
        Self { volumes: (0..volumes).map(|_| Volume::default()).collect(), ..Self::default() }
    }

    /// The place of the volume of `directory`, which is one of `all`.
    pub(super) fn place_of<T: PartialEq>(&self, directory: &T, all: &[T]) -> usize {
        all.iter().position(|it| it == directory).unwrap_or(0).min(self.volumes.len() - 1)
    }

    /// Puts all directories on one volume.
    pub(super) fn join(&mut self) {
        let joined = self.volumes.drain(..).reduce(|one, other| Volume {
            capacity: one.capacity + other.capacity,
            foreign: one.foreign + other.foreign,
            trash: [one.trash, other.trash].concat(),
        });
        self.volumes.extend(joined);
    }
}

impl Volume {
    pub(super) fn discard(&mut self, bytes: u64) {
        self.trash.push((nanos() + DELETE_DELAY.as_secs() * 1_000_000_000, bytes));
    }
}
