//! Reads the files of the releases in `tests/formats`.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use flate2::read::GzDecoder;
use serde_json::{Map, Value};

use super::FORMATS;

/// A line of `tests/formats/releases.txt`.
pub(crate) struct Release {
    pub(crate) name: &'static str,
    pub(crate) format: u8,
}

impl Release {
    /// Its folder in `tests/formats`. Release 0.1.0 has none.
    pub(crate) fn folder(&self) -> String {
        format!("{}/{}", self.format, self.name)
    }
}

pub(crate) fn releases() -> impl Iterator<Item = Release> {
    include_str!("../formats/releases.txt").lines().map(|line| {
        let words: Vec<_> = line.split(' ').collect();
        Release { name: words[0], format: words[2].parse().expect("a format") }
    })
}

/// The folders of one kind of cluster, such as `shadow`, in all releases that have recorded it.
pub(crate) fn folders(kind: &str) -> Vec<String> {
    let all = releases().map(|release| format!("{}/{kind}", release.folder()));
    let folders: Vec<_> = all.filter(|folder| Path::new(FORMATS).join(folder).is_dir()).collect();
    assert!(!folders.is_empty(), "no release has recorded {kind}");
    folders
}

/// Unpacks the backup and all directories of a recorded cluster into `parent`.
pub(crate) fn unpack_cluster(folder: &str, parent: &Path) {
    for name in ["", "node-1", "node-2", "node-3", "restored"] {
        unpack(&format!("{folder}/{name}"), &parent.join(name)).expect(name);
    }
}

/// Unpacks the directory `folder` of `tests/formats` into `data`.
pub(crate) fn unpack(folder: &str, data: &Path) -> io::Result<()> {
    fs::create_dir_all(data)?;
    for entry in fs::read_dir(format!("{FORMATS}/{folder}"))? {
        let entry = entry?;
        if let Some(name) = entry.file_name().to_string_lossy().strip_suffix(".gz") {
            let mut packed = GzDecoder::new(File::open(entry.path())?);
            io::copy(&mut packed, &mut File::create(data.join(name))?)?;
        }
    }
    Ok(())
}

/// The answers of a release, from `folder` of `tests/formats`.
pub(crate) fn answers(folder: &str) -> Map<String, Value> {
    let bytes = fs::read(format!("{FORMATS}/{folder}/answers.json")).expect("the answers");
    serde_json::from_slice(&bytes).expect("JSON")
}

/// Checks that `new` is `old`, apart from further fields.
pub(crate) fn assert_keeps(new: &Value, old: &Value, place: &str) {
    match (new, old) {
        (Value::Object(new), Value::Object(old)) => {
            for (name, old) in old {
                let place = format!("{place}.{name}");
                assert_keeps(new.get(name).expect(&place), old, &place);
            }
        }
        (Value::Array(new), Value::Array(old)) if new.len() == old.len() => {
            new.iter().zip(old).for_each(|(new, old)| assert_keeps(new, old, place));
        }
        _ => assert_eq!(new, old, "{place}"),
    }
}
