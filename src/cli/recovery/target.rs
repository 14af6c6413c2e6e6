//! The file or the stream to which a backup or a report is written.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io::{self, IsTerminal, Write};
use std::ops::Range;
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use yakt_base::codec::Encoded;

use super::STANDARD_STREAM;
use crate::files::{PRIVATE, conceal, save_checked};

/// A written file is read in pieces of this many bytes.
const PIECE_BYTES: usize = 1 << 20;

pub(crate) enum Target {
    /// A file, which appears only when it is complete.
    File(PathBuf),
    /// Standard output, a pipe or a device.
    Stream(File),
}

impl Target {
    /// Checks `path` before the download. `force` allows an existing file. `noun` names the content.
    pub(crate) fn open(path: &Path, force: bool, noun: &str) -> io::Result<Self> {
        let output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        if path.as_os_str() == STANDARD_STREAM {
            return Self::stream(output, noun);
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
            Self::stream(output, noun)
        } else if found.file_type().is_fifo() || found.file_type().is_char_device() {
            Self::stream(OpenOptions::new().write(true).open(path)?, noun)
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

    fn stream(stream: File, noun: &str) -> io::Result<Self> {
        if stream.is_terminal() {
            return Err(io::Error::other(format!(
                "a {noun} is not written to a terminal; use a pipe or a file"
            )));
        }
        conceal(&stream)?;
        Ok(Self::Stream(stream))
    }

    /// Writes `bytes`, if `check` accepts their part `state`. A file is checked from the disk, so
    /// that the bytes and the decoded state are not in memory together.
    pub(crate) fn write(
        &mut self,
        bytes: Bytes,
        state: Range<usize>,
        check: impl FnOnce(Encoded<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        match self {
            Self::File(path) => save_checked(path, bytes, PRIVATE, |file| {
                let len = state.len() as u64;
                let piece = move |number: u32| {
                    let start = state.start + number as usize * PIECE_BYTES;
                    let mut piece = vec![0; PIECE_BYTES.min(state.end.saturating_sub(start))];
                    file.read_exact_at(&mut piece, start as u64).map(|()| piece.into())
                };
                Encoded::in_pieces(len, piece, check)?
            }),
            Self::Stream(stream) => {
                check(Encoded::Whole(&bytes[state]))?;
                stream.write_all(&bytes)?;
                if stream.metadata()?.is_file() { stream.sync_all() } else { Ok(()) }
            }
        }
    }
}
