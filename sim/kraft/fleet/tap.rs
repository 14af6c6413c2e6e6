//! Records each request and its answer at the nodes, and the statements of the library's client.
//!
//! The brokers and most clients of the fleet use the library's client, which records no requests.
//! The oracle needs them, and so does the coverage of the HTTP contract. A node does not know the
//! run to which it belongs. But each run has its own thread, so the records belong to the thread.

use std::cell::RefCell;

use axum::Router;
use axum::body::{Body, Bytes, HttpBody};
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use http_body_util::BodyExt;
use hyper::StatusCode;
use hyper::body::Frame;
use hyper::header::CONTENT_ENCODING;
use serde_json::Value;
use yakt_sim_engine::check::nanos;
use yakt_sim_engine::record::exchanges::Exchange;
use yakt_sim_engine::record::probes;
use yakt_sim_engine::record::request::{self, Answer, Raw};

use crate::check::oracle::Belief;
use crate::contract;

thread_local! {
    static SERVED: RefCell<Vec<Served>> = const { RefCell::new(Vec::new()) };
    static BELIEFS: RefCell<Vec<(u64, Belief)>> = const { RefCell::new(Vec::new()) };
}

/// A request at a node. Both bodies grow while they are streamed.
struct Served {
    request: request::Request,
    begun: u64,
    /// The time and the status of the answer, unless the answer is missing or compressed.
    answered: Option<(u64, StatusCode)>,
    /// The bodies of the request and of the answer.
    bodies: [Vec<u8>; 2],
}

impl Served {
    fn exchange(&self) -> Exchange {
        let [asked, answer] = &self.bodies;
        let body = if self.request.path.starts_with("/watch/") {
            Some(Value::from(String::from_utf8_lossy(answer)))
        } else {
            serde_json::from_slice(answer).ok()
        };
        let answered = self.answered.zip(body);
        Exchange {
            client: String::new(),
            addr: String::new(),
            request: request::Request {
                body: serde_json::from_slice(asked).ok(),
                ..self.request.clone()
            },
            begun: self.begun,
            ended: self.answered.map(|(nanos, _)| nanos),
            connection: None,
            answer: answered.map(|((_, status), body)| Ok(Answer { status, body })),
        }
    }
}

/// Wraps `routes` in a layer that records all requests.
pub(crate) fn recorded(routes: Router) -> Router {
    routes.layer(from_fn(note))
}

/// Records a statement of the library's client.
pub(super) fn believe(belief: Belief) {
    BELIEFS.with_borrow_mut(|beliefs| beliefs.push((nanos(), belief)));
}

/// Removes and returns the records of this run, and counts the covered points of the contract.
/// `sent` has the requests that clients have recorded. Only these say which are bad on purpose,
/// and what a request in another spelling means.
pub(super) fn take(sent: &[Exchange]) -> (Vec<Exchange>, Vec<(u64, Belief)>) {
    let bad = sent.iter().map(|exchange| &exchange.request).filter(|it| it.refusal.is_some());
    let bad: Vec<_> = bad.collect();
    let respelled = sent.iter().map(|exchange| &exchange.request).filter(|it| it.refusal.is_none());
    let respelled: Vec<_> =
        respelled.filter_map(|it| it.raw.as_ref().zip(it.body.as_ref())).collect();
    let exchange = |served: &Served| {
        let mut exchange = served.exchange();
        let seen = &mut exchange.request;
        let is_same = |bad: &&&request::Request| {
            let has_body = |raw: &Raw| raw.bytes.starts_with(&served.bodies[0]);
            (&bad.method, &bad.path, &bad.key) == (&seen.method, &seen.path, &seen.key)
                && bad.raw.as_ref().map_or(bad.body == seen.body, has_body)
        };
        seen.refusal = bad.iter().find(is_same).and_then(|bad| bad.refusal);
        if let Some((_, plain)) = respelled.iter().find(|(raw, _)| raw.bytes == served.bodies[0]) {
            seen.body = Some((*plain).clone());
        }
        exchange
    };
    let exchanges: Vec<_> = SERVED.take().iter().map(exchange).collect();
    probes::reach_points(contract::reached(&exchanges));
    (exchanges, BELIEFS.take())
}

async fn note(request: Request, next: Next) -> Response {
    let (head, body) = request.into_parts();
    let target = head.uri.path_and_query().map(ToString::to_string).unwrap_or_default();
    let key = head.headers.get("idempotency-key").and_then(|key| key.to_str().ok());
    let mut request = request::Request::get(target);
    request.key = key.map(str::to_owned);
    request.method = head.method.clone();
    let number = SERVED.with_borrow_mut(|served| {
        served.push(Served { request, begun: nanos(), answered: None, bodies: Default::default() });
        served.len() - 1
    });
    let answer = next.run(Request::from_parts(head, copied(body, number, 0))).await;
    let (head, body) = answer.into_parts();
    if !head.headers.contains_key(CONTENT_ENCODING) {
        update(number, |served| served.answered = Some((nanos(), head.status)));
    }
    let is_whole = body.size_hint().exact().is_some();
    let mut body = copied(body, number, 1);
    if is_whole {
        // A copied body has no length, so it would be sent in chunks.
        body = body.collect().await.unwrap_or_default().to_bytes().into();
    }
    Response::from_parts(head, body)
}

/// Copies `body` into one of the bodies of request `number` while it is streamed.
fn copied(body: Body, number: usize, which: usize) -> Body {
    Body::new(body.map_frame(move |frame: Frame<Bytes>| {
        let bytes = frame.data_ref().map_or(&[][..], |bytes| bytes);
        update(number, |served| served.bodies[which].extend_from_slice(bytes));
        frame
    }))
}

fn update(number: usize, change: impl FnOnce(&mut Served)) {
    SERVED.with_borrow_mut(|served| served.get_mut(number).map(change));
}
