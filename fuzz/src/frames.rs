//! Decodes the bytes of a Raft connection as they arrive.
//!
//! The first byte of the input is the direction ([`Way`]). The second byte determines the sizes of
//! the portions in which the stream arrives. The rest is the stream. These claims must hold:
//!
//! - Portions and pauses do not matter: the reader returns the same messages as a simple parser of
//!   the whole stream.
//! - The reader correctly reports why the stream ended. The stream may close between frames or
//!   inside a frame, or a frame may be too large or invalid.
//! - A received message can be sent again, and arrives unchanged.

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, ReadBuf};
use yakt::env::TokioEnv;
use yakt_cluster::raft::config::FRAME_BYTES_MAX;
use yakt_cluster::raft::network::frame;
use yakt_cluster::raft::network::message::{Call, Hello, Return};

/// The direction of a stream.
#[derive(Clone, Copy, Debug)]
pub enum Way {
    /// From the caller: a [`Hello`], then [`Call`]s.
    There,
    /// To the caller: [`Return`]s.
    Back,
}

/// The result of reading a stream: its messages, encoded again, and the error that ended the
/// stream. The error is `None` if the stream was closed between two frames.
type Received = (Vec<Vec<u8>>, Option<io::ErrorKind>);

/// The input that makes [`run`] read `bytes` in the direction `way`. `portions` determines the
/// sizes of the portions.
#[must_use]
pub fn input(way: Way, portions: u8, bytes: &[u8]) -> Vec<u8> {
    [&[way as u8, portions], bytes].concat()
}

/// Runs the target.
///
/// # Panics
///
/// When a claim does not hold.
pub fn run(data: &[u8]) {
    let [way, portions, bytes @ ..] = data else { return };
    if way % 2 == Way::There as u8 {
        check::<Hello, Call<TokioEnv>>(bytes, *portions);
    } else {
        check::<Return<TokioEnv>, Return<TokioEnv>>(bytes, *portions);
    }
}

/// Checks a stream that consists of one `First` and any number of `Next`.
fn check<First: Message, Next: Message>(bytes: &[u8], portions: u8) {
    let received = receive::<First, Next>(bytes, portions);
    assert_eq!(received, cut_up::<First, Next>(bytes), "the messages depend on the portions");
    let sent_again = received.0.concat();
    let again = receive::<First, Next>(&sent_again, portions.wrapping_add(1));
    assert_eq!(again, (received.0, None), "a received message changed when it was sent again");
}

trait Message: Serialize + DeserializeOwned {}

impl<T: Serialize + DeserializeOwned> Message for T {}

fn encode<T: Message>(message: &T) -> Vec<u8> {
    frame::encode(message).expect("a received message can be sent")
}

fn receive<First: Message, Next: Message>(bytes: &[u8], portions: u8) -> Received {
    let mut stream = Trickle { left: bytes, portions, step: 0 };
    let mut messages = Vec::new();
    let end = loop {
        let next = if messages.is_empty() {
            finish(frame::read::<First>(&mut stream, FRAME_BYTES_MAX), bytes)
                .map(|m| m.as_ref().map(encode))
        } else {
            finish(frame::read::<Next>(&mut stream, FRAME_BYTES_MAX), bytes)
                .map(|m| m.as_ref().map(encode))
        };
        match next {
            Ok(Some(message)) => messages.push(message),
            Ok(None) => break None,
            Err(error) => break Some(error.kind()),
        }
    };
    (messages, end)
}

/// Polls `future` until it is ready. Each byte needs at most two polls.
fn finish<T>(future: impl Future<Output = io::Result<T>>, bytes: &[u8]) -> io::Result<T> {
    let mut future = pin!(future);
    let mut context = Context::from_waker(Waker::noop());
    for _ in 0..2 * bytes.len() + 4 {
        if let Poll::Ready(output) = future.as_mut().poll(&mut context) {
            return output;
        }
    }
    panic!("the reader waits although bytes are left");
}

/// The result that [`receive`] should return, according to a simple parser of the format.
fn cut_up<First: Message, Next: Message>(mut bytes: &[u8]) -> Received {
    let mut messages = Vec::new();
    let end = loop {
        if bytes.is_empty() {
            break None;
        }
        let Some((length, rest)) = bytes.split_first_chunk() else {
            break Some(io::ErrorKind::UnexpectedEof);
        };
        let length = u32::from_le_bytes(*length) as usize;
        if length > FRAME_BYTES_MAX {
            break Some(io::ErrorKind::InvalidData);
        }
        let Some((body, rest)) = rest.split_at_checked(length) else {
            break Some(io::ErrorKind::UnexpectedEof);
        };
        let message = if messages.is_empty() {
            frame::decode::<First>(body).map(|message| encode(&message))
        } else {
            frame::decode::<Next>(body).map(|message| encode(&message))
        };
        match message {
            Ok(message) => messages.push(message),
            Err(error) => break Some(error.kind()),
        }
        bytes = rest;
    };
    (messages, end)
}

/// A stream whose bytes arrive in small portions, with pauses.
struct Trickle<'a> {
    left: &'a [u8],
    portions: u8,
    step: usize,
}

impl AsyncRead for Trickle<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.step += 1;
        if self.step % 2 == usize::from(self.portions & 1) {
            return Poll::Pending;
        }
        let portion = 1 + (self.step * usize::from(self.portions >> 1)) % 61;
        let portion = portion.min(buffer.remaining()).min(self.left.len());
        let (now, later) = self.left.split_at(portion);
        buffer.put_slice(now);
        self.left = later;
        Poll::Ready(Ok(()))
    }
}
