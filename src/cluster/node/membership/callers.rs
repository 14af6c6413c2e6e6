//! The Raft port of a node that does not belong to a cluster yet.

use std::convert::Infallible;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::sync::{Semaphore, mpsc};

use crate::env::{Env, Listener, rt};
use crate::node::timing::RETRY_PAUSE;
use crate::raft::network::message::{Call, Hello, Request, Response, Return};
use crate::raft::network::{Entrance, HELLO_BYTES_MAX, frame};
use crate::transport::Wire;

/// Largest number of connections that are served at the same time. A cluster has only a few
/// members, and other callers must not take all of the node's memory.
const CALLERS_MAX: usize = 32;

/// Longest time for which one caller is served. Members connect again afterwards.
const HEAR_LIMIT: Duration = Duration::from_secs(5);

/// Accepts connections forever, and serves each with `hear` in a separate task. These tasks end
/// when the returned future is dropped.
pub(super) async fn hear_callers<E, F>(
    listener: &E::Listener,
    entrance: &Entrance<E>,
    hear: impl Fn(Wire<E::Stream>) -> F + Clone + Send + 'static,
) -> Infallible
where
    E: Env,
    F: Future<Output = ()> + Send + 'static,
{
    let (alive, _ends_tasks) = mpsc::channel::<Infallible>(1);
    let room = Arc::new(Semaphore::new(CALLERS_MAX));
    loop {
        let Ok(permit) = Arc::clone(&room).acquire_owned().await else {
            // This never happens, because the semaphore is never closed.
            return std::future::pending().await;
        };
        let Ok((stream, address)) = listener.accept().await else {
            rt::sleep::<E>(RETRY_PAUSE).await;
            continue;
        };
        let (entrance, hear) = (entrance.clone(), hear.clone());
        let hearing = rt::timeout::<E, _>(HEAR_LIMIT, async move {
            if let Some(stream) = entrance.admit(stream, &address).await {
                hear(stream).await;
            }
        });
        let (alive, hearing) = (alive.clone(), Box::pin(hearing));
        rt::detach::<E>(async move {
            rt::race::<E, _, _>(alive.closed(), hearing).await;
            drop(permit);
        });
    }
}

/// Gives each call on `stream` its `answer`. A call may have `bytes_max` bytes.
pub(super) async fn answer_calls<E: Env>(
    mut stream: Wire<E::Stream>,
    bytes_max: usize,
    answer: impl Fn(&Hello, &Request<E>) -> Response<E>,
) {
    let Ok(Some(hello)) = frame::read::<Hello>(&mut stream, HELLO_BYTES_MAX).await else { return };
    // The caller closes the connection after an error, and calls again.
    while let Ok(Some(call)) = frame::read::<Call<E>>(&mut stream, bytes_max).await {
        let response = answer(&hello, &call.request);
        let Ok(frame) = frame::encode(&Return { number: call.number, response }) else { return };
        if stream.write_all(&frame).await.is_err() || stream.flush().await.is_err() {
            return;
        }
    }
}
