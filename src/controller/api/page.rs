//! A list of records, as a client reads it.

use serde::Deserialize;
use serde_json::Value;
use yakt_metadata::{PartitionRecord, RegisterBrokerRecord, Stamped, TopicRecord};

/// A page of a list.
#[derive(Deserialize)]
pub struct Page {
    pub records: PageRecords,
    /// The start of the next page. `null` on the last one.
    #[serde(default)]
    pub next: Value,
}

/// The records of a page, by kind.
#[derive(Deserialize)]
pub struct PageRecords {
    #[serde(default, rename = "RegisterBrokerRecord")]
    pub brokers: Vec<Stamped<RegisterBrokerRecord>>,
    #[serde(default, rename = "TopicRecord")]
    pub topics: Vec<Stamped<TopicRecord>>,
    #[serde(default, rename = "PartitionRecord")]
    pub partitions: Vec<Stamped<PartitionRecord>>,
}
