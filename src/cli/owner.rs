//! Keeps a program away from the data directory of another service.
//!
//! All programs have the same default directory, and the bytes of one machine may happen to be valid
//! for another. So a service notes two names in the directory: those of its program and of its
//! machine. Another program needs one of them, so that an upgrade may rename the other. `yakt`
//! notes nothing.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::files::{PUBLIC, save};
use super::{Failure, Service};
use crate::program_name::PROGRAM;
use crate::raft::CLAIMED_NAME;

const FILE_NAME: &str = "yakt.service";

#[derive(Debug, thiserror::Error)]
#[error(
    "{} belongs to the service {program:?}, so nothing was changed; use another directory. If this \
     program is that service under a new name, delete the file {FILE_NAME} there",
    dir.display()
)]
pub(super) struct OtherService {
    dir: PathBuf,
    program: String,
}

/// Whether the node with the directory `data` belongs to a cluster.
pub(super) fn is_claimed(data: &Path) -> bool {
    std::fs::metadata(data.join(CLAIMED_NAME)).is_ok_and(|file| file.len() > 0)
}

/// The name of the machine's type, without its module and its parameters.
fn machine<S: Service>() -> &'static str {
    let path = std::any::type_name::<S::Machine>().split('<').next().unwrap_or_default();
    path.rsplit("::").next().unwrap_or_default()
}

/// Fails if `dir` has the data of another service.
pub(super) fn check<S: Service>(dir: &Path) -> Result<(), Failure> {
    if !is_claimed(dir) {
        return Ok(());
    }
    let path = dir.join(FILE_NAME);
    let text = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        read => read.map_err(|error| format!("cannot read {}: {error}", path.display()))?,
    };
    let mut names = text.lines();
    let program = names.next().unwrap_or_default();
    if !S::IS_YAKT && (program == PROGRAM.as_str() || names.next() == Some(machine::<S>())) {
        return Ok(());
    }
    Err(OtherService { dir: dir.to_owned(), program: program.to_owned() }.into())
}

/// Notes that `dir` has the data of this service.
pub(super) fn note<S: Service>(dir: &Path) -> Result<(), Failure> {
    if S::IS_YAKT {
        return Ok(());
    }
    let (path, names) = (dir.join(FILE_NAME), format!("{PROGRAM}\n{}\n", machine::<S>()));
    save(&path, names.as_bytes(), PUBLIC)
        .map_err(|error| format!("cannot write {}: {error}", path.display()).into())
}
