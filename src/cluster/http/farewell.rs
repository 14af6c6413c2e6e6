//! The last answer on a connection whose request is not read.

use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::problem::Problem;
use crate::env::{Env, rt};

/// How long a refused client may take to read its answer and close the connection.
const FAREWELL_LIMIT: Duration = Duration::from_secs(1);

/// The server reads and discards up to this many bytes of a refused request. If a connection is
/// closed with unread bytes, the operating system resets it, and the client may never see the
/// answer.
const FAREWELL_BYTES_MAX: u64 = 4 << 20;

/// Sends `problem` to a client, and gives it time to read the answer.
pub(super) async fn farewell<E: Env>(
    mut stream: impl AsyncRead + AsyncWrite + Unpin + Send,
    problem: Problem,
) {
    let refusing = async {
        stream.write_all(&problem.to_last_answer()).await?;
        stream.shutdown().await?;
        let mut rest = (&mut stream).take(FAREWELL_BYTES_MAX);
        tokio::io::copy(&mut rest, &mut tokio::io::sink()).await
    };
    // A client that does not read the answer in time may lose it.
    if let Some(Err(error)) = rt::timeout::<E, _>(FAREWELL_LIMIT, refusing).await {
        tracing::debug!(%error, "a refused HTTP connection broke");
    }
}
