//! Cross-origin protection: decides which web pages may read from a node, and which may make
//! changes.
//!
//! | the page comes from | reads | changes |
//! |---|---|---|
//! | this node | yes | yes |
//! | another member of the cluster | yes | no |
//! | anywhere else | no | no |
//!
//! The console needs the second row: when its node dies, it continues with the others.
//!
//! # Why this is safe
//!
//! A browser marks the requests of a page with the page's `Origin`, which the page cannot change.
//!
//! - **Reads** (CORS). The origin must match a member's HTTP address, as stored by the cluster.
//!   Such a page was served by a node, which already has all metadata. Other pages do not see the
//!   answers. A page sends its token itself, so no browser adds one to another page's request.
//! - **Changes.** No node grants the browser's preflight request. So another origin can send only
//!   changes that need no preflight, such as a `POST` without a body. [`check`] refuses them, by
//!   the rule of Go's `http.CrossOriginProtection`. Otherwise any page on the web could delete a
//!   topic on a node that runs on the visitor's machine.
//!
//! Clients other than browsers send no `Origin`, and are not affected.
//!
//! A page counts as the node's own if the browser reaches both under the same host. That holds for
//! any page whose name resolves to the node, so `rebinding` first refuses unknown names.

use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use yakt_base::quote::quoted;

use super::code::Code;
use super::problem::Problem;
use crate::env::Env;
use crate::node::AnyNode;

/// Whether `request` has an `Origin` header. [`check`] passes all other requests on unchanged.
pub(super) fn has_origin(request: &Request) -> bool {
    request.headers().contains_key(header::ORIGIN)
}

/// Refuses changes from pages of other origins. Lets pages of other members read the answers.
pub(super) async fn check<E: Env>(
    State(node): State<AnyNode<E>>,
    request: Request,
    next: Next,
) -> Response {
    let headers = request.headers();
    let Some(origin) = headers.get(header::ORIGIN).cloned() else { return next.run(request).await };
    let reads = matches!(*request.method(), Method::GET | Method::HEAD);
    if !reads && !is_own(headers, &origin) {
        let origin = String::from_utf8_lossy(origin.as_bytes()).into_owned();
        let detail = format!(
            "a web page from {} may not change this cluster; nothing was changed; use this node's page",
            quoted(&origin)
        );
        return Problem::new(Code::CROSS_ORIGIN, detail).into_response();
    }
    let mut answer = next.run(request).await;
    if reads {
        let headers = answer.headers_mut();
        headers.append(header::VARY, HeaderValue::from_static("origin"));
        if node.status().nodes.iter().any(|member| is_page_of(&origin, &member.http)) {
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        }
    }
    answer
}

/// The answer to a browser that asks whether another member's page may send a token with a read.
pub(super) fn preflight<E: Env>(node: &AnyNode<E>, request: &Request) -> Option<Response> {
    let headers = request.headers();
    let origin = headers.get(header::ORIGIN).filter(|_| request.method() == Method::OPTIONS)?;
    let is_granted = headers.get(header::ACCESS_CONTROL_REQUEST_METHOD)? == "GET"
        && node.status().nodes.iter().any(|member| is_page_of(origin, &member.http));
    let grant = [
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone()),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("authorization")),
        (header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("600")),
    ];
    is_granted.then(|| (StatusCode::NO_CONTENT, grant).into_response())
}

/// Whether the request is same-origin, that is, sent by one of this node's own pages.
fn is_own(headers: &HeaderMap, origin: &HeaderValue) -> bool {
    // Browsers send this header only over HTTPS and to localhost. It stays correct even if a proxy
    // rewrites `Host`.
    if let Some(site) = headers.get("sec-fetch-site") {
        return site == "same-origin" || site == "none";
    }
    let authority = origin.to_str().ok().and_then(|origin| origin.split_once("://"));
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    authority.zip(host).is_some_and(|((_, authority), host)| authority.eq_ignore_ascii_case(host))
}

/// Whether `origin` is the origin of the pages at `http`, the HTTP address of a member.
fn is_page_of(origin: &HeaderValue, http: &str) -> bool {
    let (authority, port) = match origin.to_str().ok().and_then(|it| it.split_once("://")) {
        Some(("http", authority)) => (authority, "80"),
        Some(("https", authority)) => (authority, "443"),
        _ => return false,
    };
    canonical(authority, port) == canonical(http, port)
}

/// The host and port in a form that can be compared. An origin omits its `usual` port. `localhost`
/// is treated as `127.0.0.1`, because people use that name to open a local node.
fn canonical<'a>(authority: &'a str, usual: &'a str) -> (String, &'a str) {
    let port = authority.rsplit_once(':').filter(|(_, port)| !port.ends_with(']'));
    let (host, port) = port.unwrap_or((authority, usual));
    let host = if host == "localhost" { "127.0.0.1" } else { host };
    (host.to_ascii_lowercase(), port)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_members_own_http_address_is_its_origin() {
        for (origin, http, expected) in [
            ("http://10.0.0.1:5011", "10.0.0.1:5011", true),
            ("http://Node-1.example", "node-1.example:80", true),
            ("http://localhost:5011", "127.0.0.1:5011", true),
            ("http://[::1]:5011", "[::1]:5011", true),
            ("http://[::1]", "[::1]:80", true),
            ("http://10.0.0.1:5012", "10.0.0.1:5011", false),
            ("https://10.0.0.1:5011", "10.0.0.1:5011", true),
            ("https://10.0.0.1", "10.0.0.1:80", false),
            ("http://10.0.0.1:5011.evil.example", "10.0.0.1:5011", false),
            ("http://evil.example:5011", "127.0.0.1:5011", false),
            ("null", "127.0.0.1:5011", false),
        ] {
            let origin = HeaderValue::from_static(origin);
            assert_eq!(is_page_of(&origin, http), expected, "{origin:?} {http}");
        }
    }

    #[test]
    fn a_change_must_come_from_the_nodes_own_page() {
        for (site, origin, expected) in [
            (None, "http://node:5011", true),
            (None, "http://NODE:5011", true),
            (None, "http://node:5021", false),
            (None, "http://evil.example", false),
            (None, "null", false),
            // Behind a proxy, `Host` is another name.
            (Some("same-origin"), "https://console.example", true),
            (Some("same-site"), "http://node:5011", false),
            (Some("cross-site"), "http://node:5011", false),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(header::HOST, HeaderValue::from_static("node:5011"));
            if let Some(site) = site {
                headers.insert("sec-fetch-site", HeaderValue::from_static(site));
            }
            let own = is_own(&headers, &HeaderValue::from_static(origin));
            assert_eq!(own, expected, "{site:?} {origin}");
        }
    }
}
