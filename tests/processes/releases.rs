//! Data directories that earlier releases wrote. `tests/formats/capture.py` captures one.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use flate2::read::GzDecoder;
use serde_json::{Map, Value, json};

use crate::client::Request;
use crate::cluster::Cluster;

/// Unpacks the directory of `format` into `data`. Returns the release's answers, by path.
fn unpack(format: u8, data: &Path) -> io::Result<Map<String, Value>> {
    let folder = format!("{}/tests/formats/{format}/directory", env!("CARGO_MANIFEST_DIR"));
    fs::create_dir_all(data)?;
    for entry in fs::read_dir(&folder)? {
        let entry = entry?;
        if let Some(name) = entry.file_name().to_string_lossy().strip_suffix(".gz") {
            let mut packed = GzDecoder::new(File::open(entry.path())?);
            io::copy(&mut packed, &mut File::create(data.join(name))?)?;
        }
    }
    Ok(serde_json::from_slice(&fs::read(format!("{folder}/answers.json"))?)?)
}

#[test]
fn a_directory_of_format_4_opens_whole_and_passes_its_data_to_a_new_member() {
    let mut cluster = Cluster::plan(crate::yakt(), crate::scratch_dir(), 2);
    let answers = unpack(4, &cluster.node(1).data).expect("the directory");
    cluster.restart_all();
    cluster.wait_until_whole();
    assert!(!answers.is_empty());
    for node in cluster.nodes() {
        for (path, records) in &answers {
            assert_eq!(
                &Request::get(path).ask(node.http).expect(200)["records"],
                records,
                "{path}"
            );
        }
    }
    let taken = Request::post("/create_topic", &json!({"name": "placed-20"}));
    taken.ask(cluster.node(2).http).expect(409);
    Request::post("/create_topic", &json!({"name": "new"})).ask(cluster.node(2).http).expect(201);
}
