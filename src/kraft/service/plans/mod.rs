//! Plans for moves, and repairs.
//!
//! | file | job |
//! |---|---|
//! | `planner`, `plan`, `layout` | the goal of a plan; its input and output; the choice of brokers |
//! | `survey`, `sizes` | asks the brokers for their disks; computes sizes and room |
//! | `remedy`, `repair` | the loss of each offline partition; the steps of a repair |

mod layout;
mod plan;
mod planner;
mod remedy;
mod repair;
mod sizes;
mod survey;

pub(crate) use self::planner::{BRIEF_PATIENCE, FULL_PATIENCE, Planner};
#[cfg(feature = "kafka")]
pub(crate) use self::{
    sizes::{Disks, Volume},
    survey::Reach,
};
