//! The name of the running program, for messages that suggest a command.

use std::fmt;
use std::sync::OnceLock;

/// Displays the name. It is `yakt`, unless a service's program has set its own.
pub static PROGRAM: ProgramName = ProgramName(OnceLock::new());

/// The names of the program and of its machine, if the library's command line runs. They keep the
/// commands of one service away from another.
pub static SERVICE: OnceLock<String> = OnceLock::new();

/// The header in which a node reports [`SERVICE`].
pub const SERVICE_HEADER: &str = "yakt-service";

pub struct ProgramName(OnceLock<String>);

impl ProgramName {
    /// Only the first call has an effect.
    pub fn set(&self, name: String) {
        self.0.get_or_init(|| name);
    }

    /// Whether a service's program has set the name.
    pub fn is_of_service(&self) -> bool {
        self.0.get().is_some()
    }

    pub fn as_str(&self) -> &str {
        self.0.get().map_or("yakt", String::as_str)
    }
}

impl fmt::Display for ProgramName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
