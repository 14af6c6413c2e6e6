//! One node's part of a report. It needs no leader, and no machine that works.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use yakt_base::codec;
use yakt_base::machine::{Machine, Timestamp, Versions};

use super::Node;
use super::clock::wall;
use super::error::{BackupError, ReadError};
use super::log_lines::LogLine;
use super::member::Member;
use super::rare_events::{TimedEvent, millis_of};
use super::status::ClusterStatus;
use crate::env::{Env, rt};
use crate::raft::{EntryId, LogEntry, wire};

/// Largest size of the snapshot and the log that a node sends for a report. It holds them in memory.
pub const STORED_BYTES_MAX: u64 = 128 << 20;

/// The log is copied in pieces of about this size. Other tasks run between them.
const PIECE_BYTES: usize = 256 << 10;

/// Longest wait for Raft to hand out its snapshot.
const SNAPSHOT_LIMIT: Duration = Duration::from_secs(10);

/// What a node says about itself.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeReport {
    /// The release of the library in its program.
    pub release: String,
    /// The versions that it supports.
    pub versions: Versions,
    /// The time on its wall clock.
    pub time: Timestamp,
    /// Its settings.
    pub settings: ReportedSettings,
    /// The cluster as it knows it, with its problems.
    pub status: ClusterStatus,
    /// The last entry that it has applied.
    pub applied: Option<u64>,
    /// Its timeline.
    pub events: Vec<TimedEvent>,
    /// Its last log lines.
    pub log: Vec<LogLine>,
}

/// The [options](super::NodeOptions) that decide a node's behaviour. None of them is a secret.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(clippy::struct_excessive_bools, reason = "each is an option of its own")]
pub struct ReportedSettings {
    pub heartbeat_millis: u64,
    pub snapshot_entries: u64,
    pub log_entries_kept: u64,
    pub log_segment_bytes: u64,
    pub snapshot_chunk_bytes: usize,
    pub quota: u64,
    pub http_connections: usize,
    pub upgrade_after_millis: u64,
    pub hold_version: Option<u32>,
    pub ensemble: Vec<String>,
    pub non_voter: bool,
    pub tls: bool,
    pub authenticates: bool,
    pub insecure: bool,
    pub has_admin_token: bool,
}

/// A node's snapshot, and the committed entries after it. It contains every secret of the state.
#[derive(Serialize, Deserialize)]
pub struct StoredData {
    pub(crate) cluster: Uuid,
    /// The last entry in the snapshot, and its bytes. `None` if the log begins with the first entry.
    pub(crate) snapshot: Option<(StoredId, Bytes)>,
    pub(crate) entries: Vec<StoredEntry>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredId(#[serde(with = "wire")] pub(crate) EntryId);

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredEntry(#[serde(with = "wire")] pub(crate) LogEntry);

impl<E: Env, M: Machine> Node<E, M> {
    /// This node's part of a report. The problems quote no error of the service's code.
    pub(crate) fn report(&self) -> NodeReport {
        let options = &self.parts.setup.options;
        let settings = ReportedSettings {
            heartbeat_millis: millis_of(options.raft.heartbeat_interval),
            snapshot_entries: options.raft.snapshot_entries,
            log_entries_kept: options.raft.log_entries_kept,
            log_segment_bytes: options.raft.log_segment_bytes,
            snapshot_chunk_bytes: options.raft.snapshot_chunk_bytes,
            quota: options.quota,
            http_connections: options.connections.http,
            upgrade_after_millis: millis_of(options.upgrade_after),
            hold_version: options.hold_version,
            ensemble: options.ensemble.clone(),
            non_voter: options.non_voter,
            tls: options.tls.is_some(),
            authenticates: self.posture().authenticates(),
            insecure: options.insecure,
            has_admin_token: options.admin_token.is_some(),
        };
        NodeReport {
            release: env!("CARGO_PKG_VERSION").to_owned(),
            versions: self.parts.setup.supported(),
            time: wall(self.env()),
            settings,
            status: self.with_problems(self.status(), false),
            applied: self.any_image().and_then(|image| image.applied()).map(|id| id.index),
            events: self.parts.setup.timeline.events(),
            log: LogLine::recent(),
        }
    }

    /// The encoded [`StoredData`]. `None` if they exceed [`STORED_BYTES_MAX`].
    pub(crate) async fn stored_data(&self) -> Result<Option<Bytes>, BackupError> {
        let started = self.started().ok_or(ReadError::Starting)?;
        let permit = started.backups.permit()?;
        let failed = |error: std::io::Error| BackupError::Failed(error.to_string());
        let Some(data) = stored_data(&started.member).await.map_err(failed)? else {
            return Ok(None);
        };
        let bytes = self.env().blocking(move || codec::encode_versioned(&data)).await;
        Ok(Some(super::backup::held(bytes.map_err(failed)?, permit)))
    }
}

async fn stored_data<E: Env>(member: &Member<E>) -> std::io::Result<Option<StoredData>> {
    // The whole log says more than a snapshot, because its commands can be played again.
    let has_whole_log =
        member.log.purged().is_none() && member.log.bytes_from(0) <= STORED_BYTES_MAX;
    let mut snapshot = None;
    if !has_whole_log {
        let saved = rt::timeout::<E, _>(SNAPSHOT_LIMIT, member.raft.get_snapshot()).await;
        let saved = saved.ok_or(std::io::ErrorKind::TimedOut)?.map_err(std::io::Error::other)?;
        snapshot = saved.and_then(|it| Some((it.meta.last_log_id?, it.snapshot)));
    }
    let mut next = snapshot.as_ref().map_or(0, |(last, _)| last.index + 1);
    let snapshot_bytes = snapshot.as_ref().map_or(0, |(_, data)| data.len());
    if snapshot_bytes + member.log.bytes_from(next) > STORED_BYTES_MAX {
        return Ok(None);
    }
    let (mut entries, end) = (Vec::new(), member.log.committed().map_or(0, |it| it.index + 1));
    while next < end {
        let piece = member.log.entries_in(next..end, PIECE_BYTES)?;
        // A newer snapshot has replaced the rest.
        if piece.first().is_none_or(|first| first.log_id.index != next) {
            break;
        }
        next += piece.len() as u64;
        entries.extend(piece.into_iter().map(StoredEntry));
        rt::yield_now().await;
    }
    let snapshot = match snapshot {
        Some((last, data)) => Some((StoredId(last), data.whole().await?)),
        None => None,
    };
    Ok(Some(StoredData { cluster: member.identity.cluster, snapshot, entries }))
}

#[cfg(feature = "inspect")]
impl<E: Env, M: Machine> Node<E, M> {
    /// Proposes the bytes of a command as a log has stored them, with their caller and author.
    pub async fn propose_recorded(
        &self,
        command: Bytes,
        key: yakt_base::machine::IdempotencyKey,
    ) -> Result<(), super::ProposeError> {
        let _request = self.parts.setup.take_request().ok_or(super::ProposeError::Stopping)?;
        let started = self.started().ok_or(super::ProposeError::NoLeader)?;
        let deadline = rt::now::<E>() + super::REQUEST_DEADLINE;
        started.proposals.submit(command, Some(key), deadline).await.map(drop)
    }
}
