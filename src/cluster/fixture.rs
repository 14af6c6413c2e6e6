//! A machine for the unit tests.

use serde::{Deserialize, Serialize};
use yakt_base::machine::{Machine, Timestamp};

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Lines(Vec<String>);

impl Machine for Lines {
    type Command = String;
    type Output = ();

    fn apply(&mut self, _now: Timestamp, line: &String) {
        self.0.push(line.clone());
    }
}
