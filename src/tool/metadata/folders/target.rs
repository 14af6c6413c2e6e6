//! The directory of an export. Only its owner may read it, because the metadata contains secrets.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use yakt_cli::Failure;
use yakt_cli::files::{PRIVATE, is_partial, save};
use yakt_cli::recovery::about;
use yakt_controller::kafka::folder::Controller;

use crate::tool::folder;

const PRIVATE_FOLDER: u32 = 0o700;

pub(super) struct Target<'a> {
    dir: &'a Path,
    /// One for each controller.
    pub(super) folders: Vec<PathBuf>,
}

impl<'a> Target<'a> {
    pub(super) fn new(dir: &'a Path, controllers: &[Controller]) -> Self {
        Self { dir, folders: controllers.iter().map(|it| dir.join(it.id.to_string())).collect() }
    }

    /// Fails if a folder contains anything but these `files`, which an earlier attempt has written.
    pub(super) fn check(&self, files: &[(String, Bytes)]) -> Result<(), Failure> {
        if folder::is_kafkas(self.dir)? {
            return Err(about(self.dir, "it contains files of Kafka; export into a new directory"));
        }
        for folder in &self.folders {
            if !self.has_only(folder, files).map_err(|error| about(folder, error))? {
                return Err(about(folder, "it already contains data; export into a new directory"));
            }
        }
        Ok(())
    }

    fn has_only(&self, folder: &Path, files: &[(String, Bytes)]) -> io::Result<bool> {
        let entries = match fs::read_dir(folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(true),
            entries => entries?,
        };
        for entry in entries {
            let path = entry?.path();
            let is_own = match files.iter().find(|(name, _)| self.dir.join(name).starts_with(&path))
            {
                Some(_) if path.is_dir() => self.has_only(&path, files)?,
                Some((_, bytes)) => path.is_file() && fs::read(&path)? == *bytes,
                None => is_partial(&path),
            };
            if !is_own {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Creates the folders, and proves that they take files.
    pub(super) fn prepare(&self) -> Result<(), Failure> {
        self.folders.iter().try_for_each(|folder| {
            // With this name, a leftover does not hinder the next attempt.
            let probe = folder.join("probe.partial-0");
            write(&probe, b"\n")
                .and_then(|()| fs::remove_file(probe))
                .map_err(|error| about(folder, error))
        })
    }

    /// Writes the files in their order. Each is durable before the next one appears.
    pub(super) fn write(&self, files: &[(String, Bytes)]) -> Result<(), Failure> {
        self.check(files)?;
        files.iter().try_for_each(|(name, bytes)| {
            let path = self.dir.join(name);
            write(&path, bytes).map_err(|error| about(&path, error))
        })
    }
}

fn write(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let file = std::path::absolute(file)?;
    let missing: Vec<_> = file.ancestors().skip(1).take_while(|it| !it.exists()).collect();
    for folder in missing.into_iter().rev() {
        DirBuilder::new().mode(PRIVATE_FOLDER).recursive(true).create(folder)?;
        File::open(folder.join(".."))?.sync_all()?;
    }
    save(&file, bytes, PRIVATE)
}
