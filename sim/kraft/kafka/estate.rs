//! The settings of a broker that the nodes learn only by asking it, and the faults of those answers.

use yakt_metadata::BrokerFile;

/// A schedule contains the seed, so it keeps these settings when it shrinks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Estate {
    pub(super) file: BrokerFile,
    /// Whether a default `consumer_byte_rate` also limits the nodes.
    pub(super) has_quota: bool,
    /// Whether committed messages move to a remote tier after a moment.
    pub(super) has_tier: bool,
}

impl Estate {
    pub(super) const PLAIN: Self = Self {
        file: BrokerFile { min_isr: 1, replication_factor: 1, partitions: 1 },
        has_quota: false,
        has_tier: false,
    };

    /// The model of Kafka's controller knows no files, so its brokers have the defaults.
    pub(super) fn of_run(id: i32, has_controllers: bool) -> Self {
        let seed = madsim::runtime::Handle::current().seed();
        let is_strict = !has_controllers && (seed % 6 == 1 || (seed % 6 == 4 && id == 2));
        let strict = BrokerFile { min_isr: 2, replication_factor: 2, partitions: 2 };
        Self {
            file: if is_strict { strict } else { Self::PLAIN.file },
            has_quota: (seed / 3).is_multiple_of(3),
            has_tier: seed / 9 % 3 == 1,
        }
    }
}

/// These faults outlast a process.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Quirks {
    /// Its ACLs allow the nodes neither `Read` nor `DescribeConfigs`.
    pub(super) is_forbidding: bool,
    /// Its fetches of the metadata fail, while its heartbeats arrive.
    pub(super) is_blind: bool,
    /// It fetches as if it had records that the nodes have lost.
    pub(super) is_ahead: bool,
}
