//! Connections without an ordinary slot. Each is served one request, or refused.

use std::io::Cursor;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::Request;
use axum::response::{IntoResponse, Response};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tower::util::ServiceExt;

use super::bad_head::Guarded;
use super::body::unreadable;
use super::code::Code;
use super::events;
use super::farewell::farewell;
use super::prefix::Prefixes;
use super::problem::Problem;
use super::{BODY_BYTES_MAX, HEAD_BYTES_MAX};
use crate::env::{Env, Stream, rt};
use crate::node::REQUEST_DEADLINE;
use crate::transport::Caller;

/// How long a connection in a reserved slot may take to send its request. Probes and operators send
/// it immediately. So 64 idle connections block the reserved slots for at most a second.
pub(super) const REQUEST_LIMIT: Duration = Duration::from_secs(1);

/// How long such a connection may take in total, including the time to read the answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

const _: () = assert!(
    ANSWER_LIMIT.as_secs() >= REQUEST_LIMIT.as_secs() + 2 * REQUEST_DEADLINE.as_secs(),
    "a reserved slot must last as long as its request and the answer may take"
);

/// How long the server may take to write a refusal to a connection without a slot. Usually this
/// takes microseconds.
const BRIEF_LIMIT: Duration = Duration::from_millis(100);

/// The end of a request's head.
const HEAD_END: &[u8] = b"\r\n\r\n";

/// Whether a reserved slot serves requests to `path`. Monitoring and cluster administration are
/// allowed. A stream or a download is not, because it would hold on to the slot.
fn is_privileged(path: &str) -> bool {
    matches!(path, "/healthz" | "/readyz" | "/metrics" | "/cluster")
        || (path.starts_with("/cluster/")
            && !matches!(path, "/cluster/watch" | "/cluster/backup" | "/cluster/report/data"))
}

fn overloaded() -> Problem {
    Problem::new(
        Code::OVERLOADED,
        "this node has no connection slot left; nothing was changed; retry later, keep connections \
         open between requests, or ask another node",
    )
}

/// Serves one request of a connection in a reserved slot.
pub(super) async fn serve_one<E: Env>(
    stream: impl Stream,
    caller: Option<Caller>,
    router: Router,
    prefixes: &Prefixes,
) {
    let begun = rt::now::<E>();
    let (mut reader, writer) = tokio::io::split(stream);
    let head = rt::timeout::<E, _>(REQUEST_LIMIT, read_head(&mut reader)).await;
    let Some(Ok(head)) = head else {
        return refuse::<E>(tokio::io::join(reader, writer)).await;
    };
    let left = REQUEST_LIMIT.saturating_sub(rt::now::<E>() - begun);
    let service = service_fn(|mut request: Request<Incoming>| {
        if let Some(caller) = &caller {
            request.extensions_mut().insert(caller.clone());
        }
        let router = router.clone();
        async move {
            Ok::<_, std::convert::Infallible>(answer::<E>(router, prefixes, request, left).await)
        }
    });
    let mut stream = Guarded::new(tokio::io::join(Cursor::new(head).chain(reader), writer));
    let connection = async move {
        let ended = http1::Builder::new()
            .keep_alive(false)
            .max_buf_size(HEAD_BYTES_MAX)
            .half_close(true)
            .serve_connection(TokioIo::new(&mut stream), service)
            .await;
        stream.finish::<E>(ended).await
    };
    if let Some(Err(error)) = rt::timeout::<E, _>(ANSWER_LIMIT, connection).await {
        tracing::debug!(%error, "an HTTP connection in a reserved slot broke");
    }
}

/// Reads a request's head, and the bytes that came with it.
async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> std::io::Result<Vec<u8>> {
    let mut head = Vec::new();
    while head.len() < HEAD_BYTES_MAX && !head.windows(HEAD_END.len()).any(|end| end == HEAD_END) {
        if stream.read_buf(&mut head).await? == 0 {
            return Err(std::io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(head)
}

/// The answer to `request`, whose body may take `limit` to arrive.
async fn answer<E: Env>(
    router: Router,
    prefixes: &Prefixes,
    request: Request<Incoming>,
    limit: Duration,
) -> Response {
    let (head, body) = request.into_parts();
    let collected = rt::timeout::<E, _>(limit, Limited::new(body, BODY_BYTES_MAX).collect()).await;
    if !is_privileged(prefixes.strip(head.uri.path())) {
        return events::refusal(&head.headers, overloaded());
    }
    match collected {
        None => {
            let detail = format!(
                "this node is overloaded, and the body did not arrive within {REQUEST_LIMIT:?}"
            );
            Problem::new(Code::REQUEST_TIMEOUT, detail).into_response()
        }
        Some(Err(error)) => unreadable(&*error).into_response(),
        Some(Ok(body)) => {
            let request = Request::from_parts(head, Body::from(body.to_bytes()));
            router.oneshot(request).await.into_response()
        }
    }
}

/// Tells a client that there is no slot for it, and gives it time to read the answer.
pub(super) async fn refuse<E: Env>(stream: impl AsyncRead + AsyncWrite + Unpin + Send) {
    farewell::<E>(stream, overloaded()).await;
}

/// Tells a client that there is no slot for it, and does not wait until the client has read the
/// answer. The task that accepts connections calls this, so it takes [`BRIEF_LIMIT`] at most.
pub(super) async fn refuse_briefly<E: Env>(mut stream: impl AsyncWrite + Unpin + Send) {
    let refusing = async {
        // The whole answer fits into the send buffer of a new connection.
        stream.write_all(&overloaded().to_last_answer()).await?;
        stream.shutdown().await
    };
    drop(rt::timeout::<E, _>(BRIEF_LIMIT, refusing).await);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::TokioEnv;

    async fn ask(request: &[u8]) -> String {
        let router = Router::new()
            .route("/healthz", axum::routing::get(|| async { "fine" }))
            .route("/get_active_brokers", axum::routing::get(|| async { "none" }))
            .route(crate::http::prefix::LANDMARK, axum::routing::post(|| async {}));
        let router = router.clone().nest("/prefix", router);
        let prefixes = Prefixes::of(&router);
        let listener = TokioEnv.listen("127.0.0.1:0").await.expect("a port");
        let addr = crate::env::Listener::local_addr(&listener).expect("an address");
        let server = async {
            let (stream, _) = crate::env::Listener::accept(&listener).await.expect("a client");
            serve_one::<TokioEnv>(stream, None, router, &prefixes).await;
        };
        let client = async {
            let mut stream = rt::dial(&TokioEnv, &addr).await.expect("a server");
            stream.write_all(request).await.expect("a connection");
            let mut answer = String::new();
            stream.read_to_string(&mut answer).await.expect("an answer, then the end");
            answer
        };
        tokio::join!(server, client).1
    }

    #[tokio::test]
    async fn a_reserved_slot_serves_probes_and_refuses_the_rest() {
        let answer = ask(b"GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n").await;
        assert!(answer.starts_with("HTTP/1.1 200 ") && answer.ends_with("fine"), "{answer}");
        assert!(answer.contains("connection: close"), "{answer}");
        let answer = ask(b"GET /get_active_brokers HTTP/1.1\r\nhost: a\r\n\r\n").await;
        assert!(
            answer.starts_with("HTTP/1.1 503 ") && answer.contains("retry-after: 1"),
            "{answer}"
        );
        assert!(answer.contains("\"overloaded\""), "{answer}");
    }

    #[tokio::test]
    async fn a_reserved_slot_serves_probes_under_a_prefix() {
        for (path, status) in [
            ("/prefix/healthz", 200),
            ("/prefix/get_active_brokers", 503),
            ("/prefix/cluster/backup", 503),
            ("/other/healthz", 503),
        ] {
            let answer = ask(format!("GET {path} HTTP/1.1\r\nhost: a\r\n\r\n").as_bytes()).await;
            assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")), "{path}: {answer}");
        }
    }

    #[tokio::test]
    async fn a_reserved_slot_answers_a_client_that_asks_nothing() {
        for request in [&b""[..], b"GET /healthz HT"] {
            let answer = ask(request).await;
            assert!(answer.starts_with("HTTP/1.1 503 "), "{answer}");
            assert!(answer.ends_with('}'), "{answer}");
        }
    }
}
