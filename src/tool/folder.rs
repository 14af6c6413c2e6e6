//! Opens a log directory of Kafka, or its folder `__cluster_metadata-0`.

use std::path::Path;
use std::{fs, io};

use yakt_base::machine::Timestamp;
use yakt_cli::Failure;
use yakt_cli::recovery::about;
use yakt_cluster::env::{Env, TokioEnv};
use yakt_controller::kafka::KafkaOptions;
use yakt_controller::kafka::folder::{META_PROPERTIES, METADATA_FOLDER, Source};

pub(super) fn now() -> Timestamp {
    Timestamp::from_micros(TokioEnv.wall_clock().as_micros().try_into().unwrap_or(u64::MAX))
}

fn names(dir: &Path) -> Result<Vec<String>, Failure> {
    let name =
        |entry: io::Result<fs::DirEntry>| Ok(entry?.file_name().to_string_lossy().into_owned());
    fs::read_dir(dir).and_then(|all| all.map(name).collect()).map_err(|error| about(dir, error))
}

fn is_of_log(name: &str) -> bool {
    name.bytes().take_while(u8::is_ascii_digit).count() == 20
}

/// Whether `path` is a directory with files of Kafka, and without those of a node.
pub(super) fn is_kafkas(path: &Path) -> Result<bool, Failure> {
    if !path.is_dir() || path.join("yakt.redb").exists() {
        return Ok(false);
    }
    let is_known = |name: &String| {
        [META_PROPERTIES, METADATA_FOLDER].contains(&name.as_str()) || is_of_log(name)
    };
    Ok(path.ends_with(METADATA_FOLDER) || names(path)?.iter().any(is_known))
}

/// Verifies and reads `dir`. `options` has the settings that its files lack.
pub(super) fn read(dir: &Path, options: &KafkaOptions) -> Result<Source, Failure> {
    let (outer, inner) = if dir.join(METADATA_FOLDER).exists() {
        (dir.to_owned(), dir.join(METADATA_FOLDER))
    } else if !dir.join(META_PROPERTIES).exists() {
        (dir.join(".."), dir.to_owned())
    } else if names(dir)?.iter().any(|it| is_of_log(it)) {
        (dir.to_owned(), dir.to_owned())
    } else {
        return Err(about(
            dir,
            format_args!(
                "it has no folder {METADATA_FOLDER}; Kafka keeps that in metadata.log.dir, or in the \
             first of log.dirs"
            ),
        ));
    };
    let path = |name: &str| if name == META_PROPERTIES { &outer } else { &inner }.join(name);
    let read = |name: &str| {
        // A pipe or a device may never end.
        if !fs::metadata(path(name))?.is_file() {
            return Err(io::Error::other("this is not a regular file"));
        }
        fs::read(path(name)).map(Into::into)
    };
    Source::of_folder(&names(&inner)?, &read, options, now())
        .map_err(|bad| about(&path(&bad.name), bad.cause))
}
