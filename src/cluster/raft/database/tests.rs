//! The database never returns damaged data.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use redb::backends::InMemoryBackend;
use redb::{
    Database, ReadableDatabase, ReadableTableMetadata, StorageBackend, TableDefinition,
    WriteTransaction,
};
use uuid::Uuid;

use super::errors::catch_panic;
use super::identity::{Identity, claim, condemn, mark_claimed};
use super::meta::{KEY_IDENTITY, KEY_SECRET, KEY_SNAPSHOT, META};
use super::open::open_database;
use super::rows::{
    PAGE_OVERHEAD, SNAPSHOT, check_and_find_snapshot_end, load_snapshot, save_if_accepted,
    save_snapshot,
};
use crate::raft::config::RaftOptions;
use crate::raft::memory_file::MemoryFile;
use crate::raft::open_error::OpenError;
use crate::raft::types::{EntryId, Membership, SnapshotMeta};

const IDENTITY: Identity =
    Identity { cluster: Uuid::from_u128(1), node: 1, directory: Uuid::from_u128(2), founder: true };

/// The size of a row.
const ROW_BYTES: usize = RaftOptions::DEFAULT.snapshot_page_bytes() - PAGE_OVERHEAD;

/// The size of a snapshot that takes more than one row.
const SNAPSHOT_BYTES: usize = ROW_BYTES + 1_000;

fn id(index: u64) -> EntryId {
    EntryId::new_term_index(1, index)
}

fn open(file: &MemoryFile, claimed: &MemoryFile) -> Result<Database, OpenError> {
    catch_panic(|| open_database(file.clone(), claimed, 42))
        .flatten()
        .map(|(database, ..)| database)
}

/// Two files: the database of a node with an identity and a snapshot, and `yakt.claimed`.
fn written(snapshot_bytes: usize) -> (MemoryFile, MemoryFile) {
    let (file, claimed) = (MemoryFile::default(), MemoryFile::default());
    let database = open(&file, &claimed).expect("a new file opens");
    claim(&database, &claimed, &IDENTITY).expect("claim");
    let meta = SnapshotMeta { last_log_id: Some(id(4)), last_membership: Membership::default() };
    let snapshot = vec![b's'; snapshot_bytes];
    save_snapshot(&database, meta, ROW_BYTES, |rows| rows.push_all(&snapshot)).expect("save");
    drop(database);
    (file, claimed)
}

#[test]
fn a_directory_that_lacks_acknowledged_entries_is_refused() {
    let (file, claimed) = written(100);
    condemn(&claimed).expect("a mark");
    assert!(matches!(open(&file, &claimed), Err(OpenError::Condemned)));
    // Opening without the marker file works, as the error message tells the operator.
    open(&file, &MemoryFile::default()).expect("the data is as before");
}

/// Begins a write transaction.
pub(super) fn begin_new(database: &Database) -> WriteTransaction {
    database.begin_write().expect("begin")
}

/// A database in memory with a snapshot of `bytes` bytes, in rows of `row_bytes`.
pub(super) fn database_with(bytes: usize, row_bytes: usize) -> Database {
    let database = Database::builder().create_with_backend(InMemoryBackend::new()).expect("new");
    let transaction = begin_new(&database);
    transaction.open_table(META).expect("table");
    transaction.open_table(SNAPSHOT).expect("table");
    transaction.commit().expect("commit");
    let meta = SnapshotMeta { last_log_id: Some(id(1)), last_membership: Membership::default() };
    let saved = save_snapshot(&database, meta, row_bytes, |rows| rows.push_all(&vec![7; bytes]));
    saved.expect("save");
    database
}

/// All data that a node reads from its database, as text.
fn read(file: &MemoryFile, claimed: &MemoryFile) -> Result<String, OpenError> {
    let database = open(file, claimed)?;
    Ok(format!("{:?} {:?}", check_and_find_snapshot_end(&database)?, whole_snapshot(&database)?))
}

fn whole_snapshot(database: &Database) -> Result<Option<(SnapshotMeta, Vec<u8>)>, OpenError> {
    let Some((meta, saved)) = load_snapshot(database)? else { return Ok(None) };
    let rows = saved.rows().map(|row| saved.read(row)).collect::<Result<Vec<_>, _>>()?;
    let data = rows.concat();
    assert_eq!(data.len() as u64, saved.len());
    Ok(Some((meta, data)))
}

/// Changes a row and gives its page a correct checksum. redb does the same when it adds a row to a
/// page that has rotted.
fn replace<K: redb::Key>(
    database: &Database,
    table: TableDefinition<'_, K, &'static [u8]>,
    key: K::SelfType<'_>,
    row: Option<&[u8]>,
) {
    let transaction = database.begin_write().expect("begin");
    {
        let mut table = transaction.open_table(table).expect("table");
        match row {
            Some(row) => drop(table.insert(key, row).expect("insert")),
            None => drop(table.remove(key).expect("remove")),
        }
    }
    transaction.commit().expect("commit");
}

fn row<K: redb::Key>(
    database: &Database,
    table: TableDefinition<'static, K, &'static [u8]>,
    key: K::SelfType<'_>,
) -> Vec<u8> {
    let reading = database.begin_read().expect("begin");
    let table = reading.open_table(table).expect("table");
    table.get(key).expect("get").expect("present").value().to_vec()
}

fn assert_corrupt<T: std::fmt::Debug>(found: &Result<T, OpenError>, what: &str) {
    assert!(matches!(found, Err(OpenError::Corrupt(_))), "{what}: {found:?}");
}

/// Without a checksum for each row, this could happen:
///
/// 1. A bit of the identity flips on the disk while the node runs.
/// 2. The node saves the description of a snapshot, which is in the same page. redb reads the page,
///    changes it, and writes it with a new checksum.
/// 3. After a restart, the checksums of all pages match.
/// 4. The node uses the wrong identity.
#[test]
fn a_row_that_rotted_before_its_page_was_written_again_is_refused() {
    let (file, claimed) = written(SNAPSHOT_BYTES);
    let database = open(&file, &claimed).expect("sound");
    for key in [KEY_IDENTITY, KEY_SECRET, KEY_SNAPSHOT] {
        let good = row(&database, META, key);
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1 << (at % 8);
            replace(&database, META, key, Some(&bad));
            assert_corrupt(&check_and_find_snapshot_end(&database), &format!("{key}, byte {at}"));
        }
        replace(&database, META, key, Some(&good));
    }
    check_and_find_snapshot_end(&database).expect("sound again");
}

/// Without this check, a snapshot under a damaged key would count as absent, although its log
/// entries were purged.
#[test]
fn a_row_whose_key_rotted_is_refused() {
    let (file, claimed) = written(SNAPSHOT_BYTES);
    let database = open(&file, &claimed).expect("sound");
    let described = row(&database, META, KEY_SNAPSHOT);
    replace(&database, META, KEY_SNAPSHOT, None);
    replace(&database, META, "snapshOt", Some(&described));
    assert_corrupt(&check_and_find_snapshot_end(&database), "a key");
}

/// This was a bug: a snapshot rotted while its node ran. The node sent it to a learner, which
/// installed it.
#[test]
fn a_snapshot_that_rotted_is_not_returned() {
    for bad in [Some(vec![b't'; 1_000]), Some(vec![b's'; 999]), None] {
        let (file, claimed) = written(SNAPSHOT_BYTES);
        let database = open(&file, &claimed).expect("sound");
        whole_snapshot(&database).expect("sound").expect("saved");
        replace(&database, SNAPSHOT, 1, bad.as_deref());
        assert_corrupt(&whole_snapshot(&database), "a snapshot");
    }
}

/// A file whose syncs fail after a number of successful ones.
#[derive(Debug)]
struct Failing {
    file: MemoryFile,
    syncs_left: Arc<AtomicUsize>,
}

impl StorageBackend for Failing {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        let left = self.syncs_left.fetch_update(SeqCst, SeqCst, |left| left.checked_sub(1));
        left.map(drop).map_err(|_| io::Error::other("on purpose"))
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.file.write(offset, data)
    }
}

/// A snapshot is saved row by row. The previous one stays valid until the last row is written. The
/// rows of an interrupted save do not disturb the next one.
#[test]
fn a_save_that_is_cut_short_leaves_a_whole_snapshot() {
    const ROW: usize = 1_000;
    let save = |database: &Database, index: u64, byte: u8, bytes: usize| {
        let last_membership = Membership::default();
        let meta = SnapshotMeta { last_log_id: Some(id(index)), last_membership };
        save_snapshot(database, meta, ROW, |rows| rows.push_all(&vec![byte; bytes]))
    };
    let loaded = |database: &Database| {
        let (meta, data) = whole_snapshot(database).expect("sound").expect("saved");
        assert!(data.iter().all(|byte| *byte == data[0]), "a mixture");
        (meta.last_log_id.expect("an entry").index, data[0], data.len())
    };
    for syncs in 0.. {
        let (file, claimed) = written(5 * ROW);
        let syncs_left = Arc::new(AtomicUsize::new(usize::MAX));
        let failing = Failing { file: file.clone(), syncs_left: Arc::clone(&syncs_left) };
        let (database, ..) = open_database(failing, &claimed, 42).expect("sound");
        syncs_left.store(syncs, SeqCst);
        let saved = save(&database, 5, b't', 4 * ROW);
        drop(database);
        let database = open(&file, &claimed).expect("sound");
        let (before, after) = ((4, b's', 5 * ROW), (5, b't', 4 * ROW));
        match saved {
            Ok(_) => {
                assert_eq!(loaded(&database), after);
                assert!(syncs >= 4, "rows were saved in {syncs} syncs");
                return;
            }
            // The last commit may be on the disk although its sync failed.
            Err(_) => assert!([before, after].contains(&loaded(&database))),
        }
        // The new snapshot is shorter than the interrupted one.
        assert!(save(&database, 6, b'u', 2 * ROW).expect("saved"));
        assert_eq!(loaded(&database), (6, b'u', 2 * ROW));
        let reading = database.begin_read().expect("begin");
        let rows = reading.open_table(SNAPSHOT).expect("table").len().expect("a length");
        assert_eq!(rows, 2, "rows of another snapshot remain");
    }
}

#[test]
fn a_file_with_a_flipped_bit_is_refused_or_returns_the_written_data() {
    let (file, claimed) = written(1_000);
    let good = file.bytes().clone();
    let expected = read(&file, &claimed).expect("sound");
    // Skip unused space (all zeros) and its bitmap (all ones), which make up most of the file.
    let free = [0, 0xff];
    let places: Vec<usize> = (0..good.len()).filter(|at| !free.contains(&good[*at])).collect();
    let mut refused = 0;
    for at in places.iter().step_by(places.len() / 500) {
        let mut bad = good.clone();
        bad[*at] ^= 1 << (at % 8);
        match read(&MemoryFile::from(bad), &claimed) {
            Ok(found) => assert!(found == expected, "byte {at} gave {found}"),
            Err(OpenError::Corrupt(_) | OpenError::Newer(_)) => refused += 1,
            Err(error) => panic!("byte {at}: {error}"),
        }
    }
    assert!(refused > 50, "{refused} refused of {}", places.len());
}

/// `claim` writes the identity before the mark. A mark without an identity is therefore a sign of
/// damage. For example, the last commit rotted and looked unfinished.
#[test]
fn a_claimed_database_without_an_identity_is_refused() {
    let (file, claimed) = (MemoryFile::default(), MemoryFile::default());
    drop(open(&file, &claimed).expect("a new file opens"));
    mark_claimed(&claimed).expect("mark");
    assert_corrupt(&open(&file, &claimed), "no identity");
}

#[test]
fn a_panic_of_the_storage_engine_is_reported_as_damage() {
    let error = catch_panic(|| -> () { panic!("page {} is damaged", 7) }).expect_err("a panic");
    assert!(error.to_string().contains("page 7 is damaged"), "{error}");
}

#[test]
fn a_received_snapshot_replaces_the_former_one_only_if_it_is_accepted() {
    let (file, claimed) = written(100);
    let meta = SnapshotMeta { last_log_id: Some(id(9)), last_membership: Membership::default() };
    let received: Vec<u8> = (0..=255).collect();
    for (verdict, end, len) in [(Err(()), 4, 100), (Ok(()), 9, 256)] {
        let database = open(&file, &claimed).expect("open");
        let bytes = received.clone().into();
        let outcome = save_if_accepted(&database, meta.clone(), 10, bytes, |encoded| {
            assert_eq!([encoded.whole(), encoded.whole()], [&received[..]; 2]);
            // A crash at this moment finds the former snapshot.
            assert_eq!(check_and_find_snapshot_end(&database).expect("read"), Some(id(4)));
            verdict
        });
        assert_eq!(outcome.expect("the disk works"), (verdict.is_ok(), verdict));
        drop(database);
        let database = open(&file, &claimed).expect("open");
        let (found, saved) = load_snapshot(&database).expect("whole").expect("a snapshot");
        assert_eq!((found.last_log_id, saved.len()), (Some(id(end)), len));
    }
}

#[test]
fn rotten_rows_are_damage_whatever_their_reader_says() {
    for reads_all in [false, true] {
        let (_, mut saved) = load_snapshot(&database_with(25, 10)).expect("whole").expect("saved");
        saved.checksum ^= 1;
        let read =
            Arc::new(saved).decode(|encoded| reads_all.then(|| encoded.whole().len()).ok_or(()));
        assert!(matches!(read, Err(OpenError::Corrupt(_))), "{read:?}");
    }
}
