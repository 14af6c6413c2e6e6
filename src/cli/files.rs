//! Writes files whole or not at all.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

use super::{Failure, print};

/// The mode of a file that only its owner may read.
pub const PRIVATE: u32 = 0o600;

/// The mode of a file that everybody may read.
pub(super) const PUBLIC: u32 = 0o644;

/// Replaces `file` in one step, and syncs it.
pub fn save(file: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    save_checked(file, bytes, mode, |_| Ok(()))
}

/// Like [`save`], with an error that names the file.
pub(super) fn save_text(file: &Path, text: &str, mode: u32) -> Result<(), Failure> {
    save(file, text.as_bytes(), mode)
        .map_err(|error| format!("cannot write {}: {error}", file.display()).into())
}

/// Like [`save`], for a file that exists. It keeps its owner and its mode, so that its readers can
/// still open it.
pub(super) fn save_as_before(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let (file, before) = (fs::canonicalize(file)?, fs::metadata(file)?);
    save_checked(&file, bytes, PRIVATE, |written| {
        std::os::unix::fs::fchown(&written, Some(before.uid()), Some(before.gid()))?;
        written.set_permissions(before.permissions())
    })
}

/// Makes `file` readable only by its owner, if it is a regular file.
pub(super) fn conceal(file: &File) -> io::Result<()> {
    let found = file.metadata()?;
    if !found.is_file() || found.mode().trailing_zeros() >= 6 {
        return Ok(());
    }
    file.set_permissions(Permissions::from_mode(found.mode() & 0o700)).map_err(|error| {
        let text = format!("other users could read the output file, and its mode cannot be changed ({error}); use a pipe");
        io::Error::new(error.kind(), text)
    })
}

/// Like [`conceal`], for standard output. Call it before a command prints a secret.
pub fn conceal_output() -> io::Result<()> {
    conceal(&File::from(io::stdout().as_fd().try_clone_to_owned()?))
}

/// Like [`save`], but only if `check` accepts the written file. `bytes` are dropped before that.
pub(super) fn save_checked(
    file: &Path,
    bytes: impl AsRef<[u8]>,
    mode: u32,
    check: impl FnOnce(File) -> io::Result<()>,
) -> io::Result<()> {
    let partial = file.with_added_extension(format!("partial-{}", std::process::id()));
    let mut out =
        OpenOptions::new().read(true).write(true).create_new(true).mode(mode).open(&partial)?;
    let written = out.write_all(bytes.as_ref()).and_then(|()| out.sync_all());
    drop(bytes);
    if let Err(error) = written.and_then(|()| check(out)).and_then(|()| fs::rename(&partial, file))
    {
        if let Err(kept) = fs::remove_file(&partial) {
            print::notice(format_args!("cannot remove {}: {kept}\n", partial.display()));
        }
        return Err(error);
    }
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty());
    File::open(folder.unwrap_or(Path::new(".")))?.sync_all()
}

/// Whether an interrupted [`save`] has left `file`.
pub fn is_partial(file: &Path) -> bool {
    file.extension().is_some_and(|it| it.as_encoded_bytes().starts_with(b"partial-"))
}
