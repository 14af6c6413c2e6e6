//! Views of the state for readers: single objects, snapshots, diffs, and recent batches of records.
//!
//! Most views borrow from the state. To read one while commands are applied, clone the [`State`]
//! first. Cloning is cheap, and the clone does not change.
//!
//! [`State`]: super::State

mod census;
mod diff;
pub(super) mod history;
mod image;
mod partition_list;
mod records;
mod stop;
mod vacancy;

pub use self::census::{Census, Racks};
pub use self::diff::{
    Changes, Deleted, DeletedBroker, DeletedPartition, DeletedTopic, Deletions, Diff,
};
pub use self::image::{Audience, Image, Records};
pub use self::partition_list::{ListedPartition, PartitionHealth};
pub use self::records::Batch;
pub use self::stop::{EndangeredPartition, Forecast, StopEffect};
pub use self::vacancy::{Mandate, Vacancy};
