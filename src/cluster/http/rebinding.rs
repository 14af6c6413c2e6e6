//! Refuses a browser's request under an unknown host name, which prevents DNS rebinding.
//!
//! The owner of a name can point it at a node's address after a browser has loaded a page from that
//! name. The browser then treats the node as the page's own origin, so `origin` would let the page
//! read and change everything. But the `Host` header still has the foreign name. A node therefore
//! serves browsers only under hosts that a stranger cannot point at it:
//!
//! - IP addresses;
//! - `localhost` and the names below it (RFC 6761 §6.3);
//! - the hosts in the addresses of the cluster's members;
//! - [`NodeOptions::http_names`](crate::node::NodeOptions::http_names).
//!
//! Over plain HTTP, only `User-Agent` marks a page's reads of its own origin, and some browsers let a
//! page replace that header. So an open node on loopback treats every client as a browser. Elsewhere,
//! other clients may use any name: they must sign in, or strangers reach the port anyway.

use std::net::{Ipv4Addr, Ipv6Addr};

use axum::extract::{Request, State};
use axum::http::{HeaderMap, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use yakt_base::quote::quoted;

use super::code::Code;
use super::problem::Problem;
use crate::env::Env;
use crate::node::AnyNode;
use crate::node::protection::SignIn;

/// Headers that only browsers send. `Sec-Fetch-Mode` is none of them, because Node.js sends it too.
const BROWSER_HEADERS: [&str; 4] = ["origin", "sec-fetch-site", "sec-fetch-dest", "sec-fetch-user"];

/// Whether the host of `request` is a name. [`check`] passes all other requests on unchanged.
pub(super) fn needs_check(request: &Request) -> bool {
    name_to_check(request.headers()).is_some()
}

/// Answers 403 to a request under an unknown name that may come from a browser.
pub(super) async fn check<E: Env>(
    State(node): State<AnyNode<E>>,
    request: Request,
    next: Next,
) -> Response {
    let is_open =
        || node.posture().exposes_http == Some(false) && node.sign_in() != SignIn::Required;
    let name =
        name_to_check(request.headers()).filter(|_| is_browser(request.headers()) || is_open());
    let Some(name) = name.filter(|name| !is_known(&node, name)) else {
        return next.run(request).await;
    };
    let detail = format!(
        "this node does not serve under the name {}; nothing was changed; ask it by its \
         IP address, or start it with --http-name and this name",
        quoted(name)
    );
    Problem::new(Code::UNKNOWN_HOST, detail).into_response()
}

fn is_known<E: Env>(node: &AnyNode<E>, name: &str) -> bool {
    let is_named = |authority: &String| host_of(authority).eq_ignore_ascii_case(name);
    let options = node.options();
    options.http_names.iter().chain([&options.http_addr, &options.raft_addr]).any(is_named)
        || node.status().nodes.iter().any(|member| is_named(&member.http) || is_named(&member.raft))
}

fn name_to_check(headers: &HeaderMap) -> Option<&str> {
    let host = host_of(headers.get(header::HOST)?.to_str().ok()?);
    (!host.is_empty() && !is_fixed(host)).then_some(host)
}

/// The host of `HOST` or `HOST:PORT`, without the dot that may end a name.
fn host_of(authority: &str) -> &str {
    let with_port = authority.rsplit_once(':').filter(|(_, port)| !port.ends_with(']'));
    let host = with_port.map_or(authority, |(host, _)| host);
    host.strip_suffix('.').unwrap_or(host)
}

/// Whether no name server decides where `host` leads.
fn is_fixed(host: &str) -> bool {
    let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    host.parse::<Ipv4Addr>().is_ok()
        || bracketed.is_some_and(|address| address.parse::<Ipv6Addr>().is_ok())
        || host.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case("localhost"))
}

fn is_browser(headers: &HeaderMap) -> bool {
    let agent = headers.get(header::USER_AGENT);
    let agent = agent.map(|agent| String::from_utf8_lossy(agent.as_bytes()));
    agent.is_some_and(|agent| agent.starts_with("Mozilla/") && !agent.contains("PowerShell/"))
        || BROWSER_HEADERS.iter().any(|name| headers.contains_key(*name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(name: &'static str, value: &str) -> HeaderMap {
        HeaderMap::from_iter([(header::HeaderName::from_static(name), value.parse().unwrap())])
    }

    #[test]
    fn only_addresses_and_localhost_need_no_check() {
        let checked = |host| name_to_check(&headers("host", host)).map(str::to_owned);
        for host in ["10.0.0.1", "10.0.0.1:80", "[::1]", "[::1]:80", "LocalHost:1", "a.localhost."]
        {
            assert_eq!(checked(host), None, "{host}");
        }
        for name in ["example", "10.0.0.1.example", "localhost.example", "notlocalhost"] {
            assert_eq!(checked(name).as_deref(), Some(name));
        }
        assert_eq!(checked("a.example.:5011").as_deref(), Some("a.example"));
    }

    #[test]
    fn a_browser_is_known_by_its_headers() {
        for ((name, value), expected) in [
            (("origin", "http://a.example"), true),
            (("sec-fetch-site", "same-origin"), true),
            (("user-agent", "Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Firefox/128.0"), true),
            (("user-agent", "Mozilla/5.0 (Windows NT; en-US) WindowsPowerShell/5.1"), false),
            (("user-agent", "curl/8.5.0"), false),
            (("sec-fetch-mode", "cors"), false),
        ] {
            assert_eq!(is_browser(&headers(name, value)), expected, "{name}: {value}");
        }
    }
}
