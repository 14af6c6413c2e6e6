//! The open files of a data directory.
//!
//! Once a node has stopped, a new node must be able to open its directory. But background tasks may
//! still hold files open, for example to save a snapshot or to read the directory at startup. So
//! each file belongs to an [`OpenFiles`], and a stopping node waits until all its files are closed.

use std::io;

use redb::StorageBackend;
use tokio::sync::watch;

/// The open files of one node. Each file holds a receiver of this channel.
#[derive(Debug, Default)]
pub struct OpenFiles(watch::Sender<()>);

impl OpenFiles {
    /// Wraps `open`, so that every file it opens is tracked here. The returned function also counts
    /// as an open file until it is dropped.
    pub(crate) fn adding<D>(
        &self,
        open: impl Fn(&str) -> io::Result<D> + Send + Sync + 'static,
    ) -> impl Fn(&str) -> io::Result<OpenFile<D>> + Send + Sync + 'static {
        let files = self.0.subscribe();
        move |name| Ok(OpenFile { disk: open(name)?, _files: files.clone() })
    }

    /// Waits until all files are closed.
    pub async fn closed(&self) {
        self.0.closed().await;
    }
}

/// A file that belongs to an [`OpenFiles`].
#[derive(Debug)]
pub struct OpenFile<D> {
    // Field order matters: the file must be closed before the receiver is dropped.
    disk: D,
    _files: watch::Receiver<()>,
}

impl<D: StorageBackend> StorageBackend for OpenFile<D> {
    fn len(&self) -> io::Result<u64> {
        self.disk.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.disk.read(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.disk.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.disk.write(offset, data)
    }

    fn close(&self) -> io::Result<()> {
        self.disk.close()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::super::memory_file::MemoryFile;
    use super::*;

    #[test]
    fn files_are_closed_when_the_last_one_is_dropped() {
        let files = OpenFiles::default();
        let is_closed = || files.closed().now_or_never().is_some();
        assert!(is_closed());
        let open = files.adding(|_| Ok(MemoryFile::default()));
        let (one, two) = (open("one").unwrap(), open("two").unwrap());
        drop(open);
        drop(one);
        assert!(!is_closed());
        drop(two);
        assert!(is_closed());
    }
}
