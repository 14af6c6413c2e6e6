//! The planted bugs: `sim/bugs/bugs.json` describes them, and `sim/bugs/bugs.patch` adds them to
//! the code.
//!
//! The patch puts each bug behind the condition `crate::planted("NAME")`. One build contains all
//! bugs, and the environment variable [`SWITCH`] turns some of them on. An entry of the list has
//! these fields:
//!
//! - `name`: the name in the patch
//! - `story`: the defect, and its effect on users
//! - `expect`: the checkers that should catch it, or `crash`
//! - `scenario`: the scenario to run, `swarm` by default
//! - `schedule`: for a bug that random seeds rarely catch, a file in [`SCHEDULES`] that catches it

use std::fs;
use std::path::Path;

use serde::Deserialize;

use super::{Failure, at};

/// The list of bugs, relative to the workspace.
const LIST: &str = "sim/bugs/bugs.json";

/// The patch with all bugs, relative to the workspace.
pub(super) const PATCH: &str = "sim/bugs/bugs.patch";

/// The directory with schedules, relative to the workspace.
pub(super) const SCHEDULES: &str = "tests/schedules";

/// The environment variable with the names of the bugs that are on, separated by commas.
pub(super) const SWITCH: &str = "YAKT_BUGS";

/// The name prefix of a control row: a row of the results table that runs with all bugs off.
pub(super) const CONTROL: &str = "(none: ";

/// A planted bug, or a control that runs with all bugs off.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Bug {
    pub(super) name: String,
    pub(super) story: String,
    /// The checkers that should catch it, or `crash`.
    #[serde(rename = "expect")]
    pub(super) expected: String,
    #[serde(default = "swarm")]
    pub(super) scenario: String,
    /// The name of a schedule that catches it, without `.json`.
    #[serde(default)]
    pub(super) schedule: Option<String>,
    /// Whether this is a control.
    #[serde(skip)]
    pub(super) control: bool,
}

fn swarm() -> String {
    "swarm".to_owned()
}

impl Bug {
    /// The control for `scenario`.
    pub(super) fn none(scenario: String) -> Self {
        Self {
            name: format!("{CONTROL}{scenario})"),
            story: "the code as it is".to_owned(),
            expected: String::new(),
            scenario,
            schedule: None,
            control: true,
        }
    }

    /// The value of [`SWITCH`] that turns this bug on.
    pub(super) fn switch(&self) -> &str {
        if self.control { "" } else { &self.name }
    }
}

/// All bugs, sorted by name.
pub(super) fn read(root: &Path) -> Result<Vec<Bug>, Failure> {
    let path = root.join(LIST);
    let text = fs::read(&path).map_err(|error| at(&path, &error))?;
    let mut bugs: Vec<Bug> =
        serde_json::from_slice(&text).map_err(|error| format!("{}: {error}", path.display()))?;
    bugs.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(bugs)
}
