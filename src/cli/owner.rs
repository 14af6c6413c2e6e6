//! Keeps a program away from the data directory and the cluster of another service.
//!
//! All programs have the same default directory and ports, and the bytes of one machine may happen to
//! be valid for another. So a service has two names: those of its program and of its machine. Its
//! nodes report them, and note them in their directories. Another program needs one of the two, so
//! that an upgrade may change the other. `yakt` notes nothing, and may call any cluster.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use yakt_base::program_name::{PROGRAM, SERVICE};
use yakt_cluster::raft::CLAIMED_NAME;

use super::Failure;
use super::files::{PUBLIC, save_text};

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
pub fn is_claimed(data: &Path) -> bool {
    std::fs::metadata(data.join(CLAIMED_NAME)).is_ok_and(|file| file.len() > 0)
}

/// The crate of the machine with this `path`.
pub(super) fn crate_of(path: &str) -> &str {
    path.split("::").next().unwrap_or_default()
}

/// Sets the names of this service. That of the machine lacks its module and its parameters.
pub(super) fn identify(machine_path: &str) {
    let path = machine_path.split('<').next().unwrap_or_default();
    let machine = format!("{}.{}", crate_of(path), path.rsplit("::").next().unwrap_or_default());
    let word = |name: &str| form_urlencoded::byte_serialize(name.as_bytes()).collect::<String>();
    SERVICE.get_or_init(|| format!("{} {}", word(PROGRAM.as_str()), word(&machine)));
}

/// The program of the service with these `names`, if that is another service.
pub(super) fn stranger(names: &str) -> Option<&str> {
    let own = SERVICE.get()?.split_whitespace();
    let differs = own.zip(names.split_whitespace()).all(|(own, other)| own != other);
    names.split_whitespace().next().filter(|_| differs)
}

/// Fails if `dir` has the data of another service.
pub(super) fn check(dir: &Path) -> Result<(), Failure> {
    if !is_claimed(dir) {
        return Ok(());
    }
    let path = dir.join(FILE_NAME);
    let text = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        read => read.map_err(|error| format!("cannot read {}: {error}", path.display()))?,
    };
    let Some(program) = stranger(&text) else { return Ok(()) };
    Err(OtherService { dir: dir.to_owned(), program: program.to_owned() }.into())
}

/// Notes that `dir` has the data of this service.
pub(super) fn note(dir: &Path) -> Result<(), Failure> {
    let Some(names) = SERVICE.get().filter(|_| PROGRAM.is_of_service()) else { return Ok(()) };
    save_text(&dir.join(FILE_NAME), &format!("{names}\n"), PUBLIC)
}
