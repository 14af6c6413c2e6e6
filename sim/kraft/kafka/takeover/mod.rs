//! The nodes shadow a [model of Kafka](super::kraft), take over, and hand back, under the faults of
//! both sides. `sim/metadata.md` lists the rules.
//!
//! | module | content |
//! |---|---|
//! | `plan`, `driver` | the commands and faults of a run, and their execution |
//! | `operator`, `writer` | the requests for a switch, and for changes of the metadata |
//! | `export` | Kafka's controllers start on the files of a frozen cluster |
//! | `end` | the checks after the faults |

pub(super) use self::driver::SwitchDriver;
pub(crate) use self::writer::Writer;

mod driver;
pub(super) mod end;
mod export;
mod operator;
pub(crate) mod plan;
mod writer;
