//! The file or the stream to which a backup is written.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use super::STANDARD_STREAM;
use crate::cli::files::{PRIVATE, save};

pub(super) enum Target {
    /// A file, which appears only when it is complete.
    File(PathBuf),
    /// Standard output, a pipe or a device.
    Stream(File),
}

impl Target {
    /// Checks `path` before the download. `force` allows an existing file.
    pub(super) fn open(path: &Path, force: bool) -> io::Result<Self> {
        let output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        if path.as_os_str() == STANDARD_STREAM {
            return Self::stream(output);
        }
        let found = match fs::metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(Self::File(path.to_owned()));
            }
            found => found?,
        };
        let id = |file: &Metadata| (file.dev(), file.ino());
        // `/dev/stdout` is a link, which may lead to a regular file or to a socket.
        if path.is_symlink() && id(&found) == id(&output.metadata()?) {
            Self::stream(output)
        } else if found.file_type().is_fifo() || found.file_type().is_char_device() {
            Self::stream(OpenOptions::new().write(true).open(path)?)
        } else if !found.is_file() {
            Err(io::Error::other("this is not a regular file"))
        } else if !force {
            Err(io::Error::other("the file exists; choose another, or give --force"))
        } else if path.starts_with("/dev") {
            // A link such as `/dev/stderr` belongs to the system, and must not be replaced.
            fs::canonicalize(path).map(Self::File)
        } else {
            Ok(Self::File(path.to_owned()))
        }
    }

    fn stream(stream: File) -> io::Result<Self> {
        if stream.is_terminal() {
            return Err(io::Error::other(
                "a backup is not written to a terminal; use a pipe or a file",
            ));
        }
        Ok(Self::Stream(stream))
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::File(path) => save(path, bytes, PRIVATE),
            Self::Stream(stream) => {
                stream.write_all(bytes)?;
                if stream.metadata()?.is_file() { stream.sync_all() } else { Ok(()) }
            }
        }
    }
}
