//! Reads frames, and bounds the memory that they take. A caller is a *member* once its hello, the
//! first frame, has named this cluster. Other callers are *strangers*: see `slots`.
//!
//! | sender | longest frame | held at the same time, with 128 connections |
//! |---|---|---|
//! | a caller before its hello | [`HELLO_BYTES_MAX`], 1 KiB | 32 KiB |
//! | a stranger | [`STRANGER_BYTES_MAX`], 8 KiB | 1 MiB |
//! | a member, long frames | [`FRAME_BYTES_MAX`], 2 MiB | [`INBOX_BYTES_MAX`], 64 MiB |
//! | a member, short frames | [`UNCOUNTED_BYTES_MAX`], 512 bytes | 57 MiB |
//!
//! The 57 MiB are 96 connections × 1,216 unanswered frames × 512 bytes. In total, the frames that a
//! node has not answered yet take at most 122 MiB. The buffers of its connections take another 2
//! MiB, and a snapshot in transfer also takes memory: see [`receiving`](super::receiving).
//!
//! The 1 MiB is 32 connections × [`STRANGER_CALLS_MAX`] unanswered requests × 8 KiB.
//!
//! A frame must arrive within [`FRAME_DEADLINE`] of its first byte. The time that a frame waits for
//! memory does not count.

use std::io;
use std::sync::Arc;

use tokio::io::AsyncRead;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::frame;
use super::message::{Call, Hello};
use crate::env::{Env, rt};
#[cfg(doc)]
use crate::raft::config::STRANGER_CALLS_MAX;
use crate::raft::config::{
    FRAME_BYTES_MAX, FRAME_DEADLINE, HELLO_BYTES_MAX, HELLO_DEADLINE, INBOX_BYTES_MAX,
    STRANGER_BYTES_MAX, UNCOUNTED_BYTES_MAX,
};

/// A node's memory budget for incoming frames, across all connections. Short frames do not count.
/// Clones share the budget.
#[derive(Clone)]
pub(super) struct Room(Arc<Semaphore>);

impl Default for Room {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(INBOX_BYTES_MAX)))
    }
}

/// One frame's share of the memory budget, held until its request is answered. `None` for a short
/// frame.
pub(super) type Place = Option<OwnedSemaphorePermit>;

pub(super) enum Incoming<E: Env> {
    Call(Call<E>, Place),
    /// A stranger sent a request that is too long. Only the request's number was kept.
    TooLong(u64),
}

/// Reads the hello of a new connection. `None` if the caller closed the connection instead.
pub(super) async fn hello<E: Env>(
    stream: &mut (impl AsyncRead + Unpin + Send),
) -> io::Result<Option<Hello>> {
    let hello = frame::read::<Hello>(stream, HELLO_BYTES_MAX);
    rt::timeout::<E, _>(HELLO_DEADLINE, hello).await.ok_or(io::ErrorKind::TimedOut)?
}

/// Reads the next request. `None` if the caller closed the connection.
pub(super) async fn call<E: Env>(
    stream: &mut (impl AsyncRead + Unpin + Send),
    is_member: bool,
    room: &Room,
) -> io::Result<Option<Incoming<E>>> {
    let Some(first) = frame::first_byte(stream).await? else { return Ok(None) };
    let length = in_time::<E, _>(frame::length(stream, first, FRAME_BYTES_MAX)).await?;
    if !is_member && length > STRANGER_BYTES_MAX {
        let number = in_time::<E, _>(frame::skip(stream, length)).await?;
        return Ok(Some(Incoming::TooLong(number)));
    }
    let place = match u32::try_from(length) {
        Ok(permits) if length > UNCOUNTED_BYTES_MAX => {
            let acquired = Arc::clone(&room.0).acquire_many_owned(permits).await;
            Some(acquired.map_err(io::Error::other)?)
        }
        _ => None,
    };
    let body = in_time::<E, _>(frame::body(stream, length)).await?;
    Ok(Some(Incoming::Call(frame::decode(&body)?, place)))
}

async fn in_time<E: Env, T>(reading: impl Future<Output = io::Result<T>> + Send) -> io::Result<T> {
    rt::timeout::<E, _>(FRAME_DEADLINE, reading).await.ok_or(io::ErrorKind::TimedOut)?
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::TokioEnv;
    use crate::raft::network::message::Request;

    fn chunk(bytes: usize) -> Vec<u8> {
        let request = Request::<TokioEnv>::SnapshotChunk(vec![7; bytes]);
        frame::encode(&Call { number: 300, request }).expect("a legal frame")
    }

    #[tokio::test]
    async fn a_strangers_long_frame_is_skipped_and_the_next_one_is_read() {
        let room = Room::default();
        let bytes = [chunk(100_000), chunk(10)].concat();
        let mut stream = &bytes[..];
        let first = call::<TokioEnv>(&mut stream, false, &room).await.expect("a frame");
        assert!(matches!(first, Some(Incoming::TooLong(300))));
        let second = call::<TokioEnv>(&mut stream, false, &room).await.expect("a frame");
        assert!(matches!(second, Some(Incoming::Call(_, None))));
        assert!(call::<TokioEnv>(&mut stream, false, &room).await.expect("the end").is_none());
    }

    #[tokio::test]
    async fn a_members_long_frame_takes_room_until_it_is_answered() {
        let room = Room::default();
        let bytes = chunk(100_000);
        let read = call::<TokioEnv>(&mut &bytes[..], true, &room).await.expect("a frame");
        assert!(room.0.available_permits() < INBOX_BYTES_MAX - 100_000);
        drop(read);
        assert_eq!(room.0.available_permits(), INBOX_BYTES_MAX);
    }

    #[tokio::test]
    async fn a_hello_of_more_than_a_kibibyte_is_refused_by_its_length() {
        let mut stream = &2_000_u32.to_le_bytes()[..];
        let error = hello::<TokioEnv>(&mut stream).await.expect_err("too long");
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
}
