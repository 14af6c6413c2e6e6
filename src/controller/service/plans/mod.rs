//! Plans for moves, and repairs.
//!
//! | file | job |
//! |---|---|
//! | `planner`, `goal`, `plan` | the way to a plan; the meaning of its goal; its input and output |
//! | `layout`, `relief` | the choice of brokers; the choice of replicas that leave a full disk |
//! | `survey`, `disks` | asks the brokers for their disks; one answer |
//! | `sizes`, `room` | the sizes of partitions; the copies that fit |
//! | `inspection` | the disks and racks, for the health and for healing |
//! | `remedy`, `repair` | the loss of each offline partition; the steps of a repair |

mod disks;
mod goal;
mod inspection;
mod layout;
mod plan;
mod planner;
mod relief;
mod remedy;
mod repair;
mod room;
mod sizes;
mod survey;

pub(crate) use self::disks::{Disks, StoredReplica, Volume};
pub(super) use self::inspection::Inspection;
pub(crate) use self::planner::{BRIEF_PATIENCE, FULL_PATIENCE, Planner};
pub(super) use self::room::{Room, Shortage};
pub(super) use self::sizes::leader_of;
pub(crate) use self::survey::{Depth, Reach};
