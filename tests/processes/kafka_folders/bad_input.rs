//! Folders that are refused, and odd ones that are normal.

use std::fs;
use std::io::ErrorKind;

use yakt::machine::Timestamp;
use yakt_controller::kafka::KafkaOptions;
use yakt_controller::kafka::folder::Source;
use yakt_controller::kafka::protocol::records::LogRecord;

use super::{
    EPOCH, FIRST_LOG, Folder, INNER, META, Site, batch, contents, files, level, password, topic,
};
use crate::procedure;

/// A change of a folder, the end of the file's name in its refusal, and the cause.
type Damage = (fn(&mut Folder), &'static str, &'static str);

const DAMAGES: &[Damage] = &[
    (|it| it.edit(FIRST_LOG, |log| log[80] ^= 1), "0.log", "checksum"),
    (|it| it.edit(FIRST_LOG, |log| log[8] = 0x7f), "0.log", "impossible length"),
    (|it| it.edit(FIRST_LOG, |log| log[9] = 1), "0.log", "wrong length"),
    (|it| it.write(FIRST_LOG, "not a log"), "0.log", "damaged at byte 0"),
    (|it| it.write(FIRST_LOG, ""), "metadata-0/", "no metadata"),
    (|it| it.edit(FIRST_LOG, |log| log.extend(batch(7, EPOCH, &topic("a")))), "0.log", "a gap"),
    (|it| it.write("00000000000000000009.log", ""), "9.log", "offsets 6 to 8 are missing"),
    (cut_before_a_segment, "0.log", "truncated"),
    (|it| it.append(EPOCH - 1, &topic("a")), "0.log", "cannot follow"),
    (|it| it.append(EPOCH, &topic("orders")), "0.log", "created twice"),
    (|it| append_changed(it, 68, 99), "0.log", "(type 99, version 0); this Kafka may be too new"),
    (|it| append_changed(it, 69, 9), "0.log", "(type 12, version 9); this Kafka may be too new"),
    // The batch announces two billion records.
    (|it| append_changed(it, 57, 0x7f), "0.log", "damaged"),
    (
        |it| it.edit(&it.snapshot(6, EPOCH, &contents()), |all| all[200] ^= 1),
        "7.checkpoint",
        "checksum",
    ),
    (
        |it| it.edit(&it.snapshot(6, EPOCH, &contents()), |all| all.truncate(200)),
        "7.checkpoint",
        "truncated",
    ),
    (|it| it.edit(&it.snapshot(6, EPOCH, &[]), Vec::clear), "7.checkpoint", "truncated"),
    (
        |it| {
            it.write("quorum-state", format!(r#"{{"leaderEpoch":{EPOCH}}}"#));
            it.append(EPOCH + 256, &topic("a"));
        },
        "0.log",
        "last batch has epoch 263",
    ),
    (|it| it.write(META, "version=2"), "meta.properties", "too new"),
    (|it| it.write(META, "version=0\nbroker.id=1"), "meta.properties", "ZooKeeper"),
    (|it| it.write(META, "version=1\nnode.id=1"), "meta.properties", "no cluster.id"),
    (|it| it.write("quorum-state", "{\"leaderEp"), "quorum-state", "damaged"),
    (|it| it.write("quorum-state", r#"{"data_version":2}"#), "quorum-state", "too new"),
    (
        |it| fs::create_dir(it.inner.join("quorum-state")).expect("a folder"),
        "quorum-state",
        "regular file",
    ),
    (
        |it| it.write("partition.metadata", "topic_id: q1Sh-9_ISia_zwGINzRvyQ"),
        "n.metadata",
        "a topic",
    ),
    (|it| fs::remove_dir_all(&it.inner).expect("a folder"), "bad", "metadata.log.dir"),
];

fn cut_before_a_segment(folder: &mut Folder) {
    folder.edit(FIRST_LOG, |log| _ = log.pop());
    folder.write("00000000000000000006.log", "");
}

/// Appends a batch with one changed byte, and with a correct checksum.
fn append_changed(folder: &Folder, place: usize, byte: u8) {
    let mut bytes = batch(folder.end, EPOCH, &[level(25)]);
    bytes[place] = byte;
    let checksum = crc32c::crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&checksum.to_be_bytes());
    folder.edit(FIRST_LOG, |log| log.extend(bytes));
}

#[test]
#[ignore = "tier 2"]
fn a_bad_folder_is_refused_with_its_file_and_the_cause_and_nothing_is_written() {
    let site = Site::new();
    site.folder("good");
    for (damage, file, cause) in DAMAGES {
        damage(&mut site.folder("bad"));
        for line in [
            "inspect bad",
            "kafka import good bad --data new",
            "kafka export new --controllers 9@h:1 --from good bad",
        ] {
            let output = site
                .with_words(line, |it| procedure::yakt(&site.0, it).output())
                .expect("the binary");
            let said = String::from_utf8_lossy(&output.stderr);
            assert!(said.contains(&format!("{file}: ")) && said.contains(cause), "{cause}: {said}");
            assert!(output.status.code() == Some(1) && !said.contains("-secret"), "{said}");
        }
        assert!(!site.path("new").exists());
        fs::remove_dir_all(site.path("bad")).expect("a folder");
    }
}

#[test]
#[ignore = "tier 2"]
fn a_config_beyond_the_limits_is_omitted_and_named_without_its_secret() {
    let site = Site::new();
    site.folder("odd").append(EPOCH, &[password("x")]);
    let said = site.run("kafka import odd --data new");
    assert!(said.contains("ssl.key.password") && !said.contains("-secret"), "{said}");
}

#[test]
#[ignore = "tier 2"]
fn every_cut_is_a_torn_batch_and_no_flipped_bit_hides_a_batch() {
    let end = |log: &[u8]| {
        let read = |name: &str| {
            if name == FIRST_LOG {
                Ok(log.to_vec().into())
            } else {
                Err(ErrorKind::NotFound.into())
            }
        };
        let source = Source::of_folder(
            &[FIRST_LOG.to_owned()],
            &read,
            &KafkaOptions::new(""),
            Timestamp::from_micros(1),
        );
        source.map(|it| it.position().1)
    };
    let first = batch(0, EPOCH, &contents());
    let log = [&first[..], &batch(6, EPOCH, &[password("1")])].concat();
    for cut in first.len()..log.len() {
        assert_eq!(end(&log[..cut]), Ok(6), "{cut}");
        let mut grown = log[..cut].to_vec();
        grown.resize(4_096, 0);
        assert_eq!(end(&grown), Ok(if grown.starts_with(&log) { 7 } else { 6 }), "{cut}");
    }
    for bit in 0..log.len() * 8 {
        let mut flipped = log.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert!(matches!(end(&flipped), Ok(7) | Err(_)), "{bit}");
    }
}

#[test]
#[ignore = "tier 2"]
fn only_the_newest_checkpoint_and_the_batches_after_it_count() {
    let site = Site::new();
    let mut folder = site.folder("kafka");
    let seen = || ["topics", "endOffset"].map(|it| site.inspect("kafka")[it].clone());
    folder.snapshot(0, 0, &topic("proposed"));
    for name in [
        "99-0000000009.checkpoint.part",
        "99-0000000009.checkpoint.deleted",
        "99.log.deleted",
        "00.index",
    ] {
        folder.write(&format!("000000000000000000{name}"), "other");
    }
    assert_eq!(seen(), [1, 6]);
    folder.append(EPOCH, &topic("later"));
    folder.snapshot(2, EPOCH, &[]);
    folder.snapshot(6, EPOCH, &[contents(), topic("only-here").into()].concat());
    assert_eq!(seen(), [3, 8]);
    let torn = batch(10, EPOCH, &topic("torn"));
    folder.write(
        "00000000000000000008.log",
        [&batch(8, EPOCH, &topic("next")), &torn[..70]].concat(),
    );
    assert_eq!(seen(), [4, 10]);
    site.says("kafka import kafka --data new", "torn last batch of 00000000000000000008.log");
    // The node stopped between a download and the removal of its diverged log.
    folder.snapshot(9, EPOCH + 1, &contents());
    assert_eq!(seen(), [1, 9]);
}

#[test]
#[ignore = "tier 2"]
fn an_open_transaction_has_no_effect_but_keeps_its_offsets() {
    let site = Site::new();
    let mut folder = site.folder("kafka");
    folder.append(
        EPOCH,
        &[LogRecord::BeginTransaction(super::records::TransactionRecord::default())],
    );
    folder.append(EPOCH, &topic("unfinished"));
    assert_eq!(["topics", "endOffset"].map(|it| site.inspect("kafka")[it].clone()), [1, 9]);
}

#[test]
#[ignore = "tier 2"]
fn foreign_sources_and_occupied_targets_are_refused() {
    let site = Site::new();
    site.folder("good");
    site.folder("other").write(META, "version=1\nnode.id=1\ncluster.id=other");
    site.folder("future").append(EPOCH, &[level(99)]);
    site.folder("past").append(EPOCH, &[level(20)]);
    site.folder("spent").append(i32::MAX, &topic("a"));
    site.folder("ahead").snapshot(4_000_000_000_000_000, EPOCH, &contents());
    fs::rename(site.folder("moved").inner, site.path("bare")).expect("a folder");
    fs::create_dir(site.path("empty")).expect("a folder");
    site.says("kafka import bare --cluster-id given --data used --lost 1", "imported");
    site.says("inspect future", "cannot be imported");
    let before = files(&site.path(""));
    for (words, cause) in [
        ("good other", "other: it belongs to another cluster"),
        ("good used", "used: it belongs to another cluster"),
        ("good --cluster-id other", "but --cluster-id has \"other\""),
        ("good bare", "bare: it has no meta.properties"),
        ("good future", "future: metadata.version is at level 99"),
        ("past", "upgrade to Kafka 3.9"),
        ("spent", "too high"),
        ("ahead", "clock"),
        ("empty", "empty: it is neither"),
        ("missing", "missing: No such file"),
        ("good/meta.properties", "not a backup"),
        ("good --data used", "already contains data"),
        ("good --data other", "files of Kafka"),
        ("good --data good/node", "inside the source"),
    ] {
        site.refuses(&format!("kafka import {words}"), cause);
    }
    site.refuses("recover good --yes", "yakt kafka import");
    site.says(&format!("kafka import good/{INNER} --dry-run"), "nothing was changed");
    assert!(files(&site.path("")) == before && !site.path("yakt-data").exists());
}

#[test]
#[ignore = "tier 2"]
fn the_ids_may_lie_beside_the_log() {
    let site = Site::new();
    let folder = site.folder("kafka");
    fs::rename(folder.inner.join(META), folder.inner.join("meta.properties")).expect("a file");
    site.says(&format!("kafka import kafka/{INNER} --data new"), "1 topic");
}
