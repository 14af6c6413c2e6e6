//! Downloads a backup.

use std::time::Duration;

use http_body_util::BodyExt;
use hyper::Request;
use hyper::body::{Body, Bytes};

use super::calls::build;
use super::{ClientError, Remote};
use crate::env::{Env, rt};
use crate::http::cluster::BACKUP;

/// Longest time that a node may send nothing. It first encodes the whole state.
const SILENCE_LIMIT: Duration = Duration::from_mins(1);

impl<A, E: Env> Remote<A, E> {
    /// Downloads a [backup](crate::recovery::Backup) from one node, without retries. `progress` receives
    /// the number of bytes so far, and the total.
    pub async fn backup(
        &self,
        mut progress: impl FnMut(u64, Option<u64>) + Send,
    ) -> Result<Bytes, ClientError> {
        let (asked, connection) = self.connection(SILENCE_LIMIT);
        let addr = connection.addr().to_owned();
        let failed = |error: &dyn std::fmt::Display| {
            self.leave(asked);
            ClientError::NoAnswer(format!("{addr}: {error}"))
        };
        let answer = connection.stream(build(Request::get(BACKUP.path), Bytes::new())?).await;
        let (head, mut body) = answer.map_err(|error| failed(&error))?.into_parts();
        let (total, mut bytes) = (body.size_hint().exact(), Vec::new());
        // A growing buffer would be in memory twice while it is moved.
        let room = total.map_or(0, |total| usize::try_from(total).unwrap_or(usize::MAX));
        bytes.try_reserve_exact(room).map_err(|error| failed(&error))?;
        loop {
            let frame = rt::timeout::<E, _>(SILENCE_LIMIT, body.frame()).await;
            let Some(frame) = frame.ok_or_else(|| failed(&"the download has stalled"))? else {
                break;
            };
            if let Ok(data) = frame.map_err(|error| failed(&error))?.into_data() {
                bytes.extend_from_slice(&data);
            }
            progress(bytes.len() as u64, total);
        }
        if !head.status.is_success() {
            self.leave(asked);
            return Err(ClientError::of_answer(head.status.as_u16(), &bytes));
        }
        Ok(bytes.into())
    }
}
