//! Measures appends of log entries through the real storage to a real disk, and the encoding of an
//! entry.
//!
//! Run it with `cargo bench -p yakt-benches --bench log`. It creates a directory in
//! `YAKT_BENCH_DIR`, or in the system's temporary directory. Choose a real disk, because a file
//! system in memory has no real syncs. For comparison, the benchmark also measures the disk alone:
//! one write of the same size to a preallocated file, and one `fdatasync`.

#![expect(clippy::disallowed_methods, reason = "it measures a real disk")]

use std::fs::File;
use std::io::{Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::sync::Arc;

use criterion::{BatchSize, BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::type_config::TypeConfigExt;
use openraft::vote::RaftLeaderId;
use yakt::env::TokioEnv;
use yakt::machine::{Proposal, Timestamp};
use yakt::metadata::Uuid;
use yakt_base::codec;
use yakt_cluster::raft::config::LOG_SEGMENT_BYTES;
use yakt_cluster::raft::storage::{LogStore, OpenFiles, Store};
use yakt_cluster::raft::wire::{self, Wired};
use yakt_cluster::raft::{EntryId, Leader, LogEntry, Payload, SharedProposal, TypeConfig};
use yakt_metadata::{Command, CreateTopic, State};

/// Size of a record with one entry, in bytes. This is the smallest write.
const RECORD_BYTES: usize = 512;

fn entry(index: u64) -> LogEntry {
    let name = format!("a-topic-whose-name-makes-an-entry-of-three-hundred-bytes-{index:0>180}");
    let uuid = Uuid::from_u64_pair(index, index);
    let change = Command::CreateTopic(CreateTopic::empty(uuid, name.parse().expect("a name")));
    let clock = Timestamp::from_micros(1_000_000_000_000_000 + index);
    let proposal = Proposal::new::<State>(clock, None, &change.into());
    let leader = Leader { term: 1, voted_for: 1 }.to_committed();
    LogEntry {
        log_id: EntryId::new(leader, index),
        payload: Payload::Normal(SharedProposal(Arc::new(proposal))),
    }
}

fn directory() -> PathBuf {
    let parent = std::env::var_os("YAKT_BENCH_DIR").map_or_else(std::env::temp_dir, PathBuf::from);
    parent.join(format!("yakt-bench-{}", std::process::id()))
}

fn append(c: &mut Criterion) {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("tokio");
    let directory = directory();
    let files = OpenFiles::default();
    let store = Store::open(TokioEnv, &directory, 1, LOG_SEGMENT_BYTES, &files);
    let store = runtime.block_on(store).expect("a new directory");
    let (mut log, _snapshots): (LogStore<TokioEnv>, _) =
        runtime.block_on(store.into_parts(None, 512 << 10)).expect("a new log");
    let mut file = File::create(directory.join("beside")).expect("a file");
    let zeros = vec![0; usize::try_from(LOG_SEGMENT_BYTES).expect("it fits")];
    file.write_all(&zeros).and_then(|()| file.sync_all()).expect("a preallocated file");

    let mut group = c.benchmark_group("append");
    let mut next = 0;
    for batch in [1, 16, 256] {
        group.throughput(Throughput::Elements(batch));
        group.bench_function(BenchmarkId::new("log", batch), |b| {
            let entries = || {
                next += batch;
                (next - batch..next).map(entry).collect::<Vec<_>>()
            };
            b.iter_batched(
                entries,
                |entries| {
                    runtime.block_on(async {
                        let (done, result) = TypeConfig::<TokioEnv>::oneshot();
                        log.append(entries, IOFlushed::signal(done)).await.expect("queued");
                        result.await.expect("a result").expect("written");
                    });
                },
                // Each write is timed separately. Reading the clock takes little time compared with
                // a sync.
                BatchSize::PerIteration,
            );
        });
        let bytes = RECORD_BYTES.max(usize::try_from(batch).expect("small") * 300);
        let record = vec![1; bytes.next_multiple_of(RECORD_BYTES)];
        file.seek(SeekFrom::Start(0)).expect("the beginning");
        group.bench_function(BenchmarkId::new("disk alone", batch), |b| {
            b.iter(|| {
                if file.stream_position().expect("a position") + record.len() as u64
                    > LOG_SEGMENT_BYTES
                {
                    file.seek(SeekFrom::Start(0)).expect("the beginning");
                }
                file.write_all(&record).and_then(|()| file.sync_data()).expect("written");
            });
        });
    }
    group.finish();
    drop(log);
    std::fs::remove_dir_all(&directory).expect("its own directory");
}

fn record(c: &mut Criterion) {
    let mut group = c.benchmark_group("entry");
    let entry = entry(7);
    let encoded = wire::encode(&entry);
    group.throughput(Throughput::Bytes(encoded.len() as u64));
    group.bench_function("encode", |b| b.iter(|| wire::encode(&entry)));
    group.bench_function("decode", |b| {
        b.iter(|| codec::decode_versioned::<Wired<LogEntry>>(&encoded).expect("it was encoded"));
    });
    group.finish();
}

criterion_group!(benches, append, record);
criterion_main!(benches);
