//! The console: a web page that shows the cluster of any service, and the metadata if it has any.
//!
//! The source of the page is in `src/web`, whose README explains how to change it. The
//! script `src/web/build` generates the files in this directory, which are checked in. So
//! `cargo build` needs no other tool, and the page needs no network besides the nodes.
//!
//! | path | file | caching |
//! |---|---|---|
//! | `/` | `page.html` | the browser asks each time, with the `ETag` |
//! | `/console/{file}` | `page.js.gz`, `page.css.gz` | forever, because the name contains a hash |
//!
//! The page may load only these files, and may connect only to the members of the cluster. Inline
//! scripts are blocked, so no text from the metadata can become a script. The page uses the public
//! API, and [`origin`](crate::http::protect) decides which requests it may send to other nodes.
//!
//! Limitation: browsers do not accept IPv6 addresses in a Content Security Policy. So the page
//! reaches other members only at names and IPv4 addresses.

use std::fmt::Write;
use std::sync::LazyLock;

use axum::Router;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use xxhash_rust::xxh3::xxh3_64;
use yakt_base::access::Need;
use yakt_base::machine::Machine;
use yakt_base::quote::quoted;

use super::access::declare_built_in;
use super::extract::path_text;
use super::operation::{GET, Operation, Route, TextPath};
use super::{Code, Problem, prefix};
use crate::env::Env;
use crate::node::{ClusterStatus, Node};

/// The Content Security Policy, before the members' addresses are appended. The console creates no
/// markup from text, and `require-trusted-types-for` makes the browser enforce it.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
                      require-trusted-types-for 'script'; trusted-types 'none'; connect-src 'self'";

/// A file that the page loads.
struct File {
    /// The name in the page.
    name: &'static str,
    content_type: &'static str,
    /// The content, compressed with gzip, which every browser supports.
    gzip: &'static [u8],
}

const FILES: [File; 2] = [
    File {
        name: "page.js",
        content_type: "text/javascript; charset=utf-8",
        gzip: include_bytes!("page.js.gz"),
    },
    File {
        name: "page.css",
        content_type: "text/css; charset=utf-8",
        gzip: include_bytes!("page.css.gz"),
    },
];

impl File {
    /// The name in the URL. It changes whenever the content changes.
    fn hashed_name(&self) -> String {
        format!("{:016x}-{}", xxh3_64(self.gzip), self.name)
    }
}

/// The HTML page, with each file name replaced by its hashed name.
static PAGE: LazyLock<String> = LazyLock::new(|| {
    let page = include_str!("page.html").to_owned();
    FILES.iter().fold(page, |page, file| page.replace(file.name, &file.hashed_name()))
});

/// The Content Security Policy that lets the page connect to the members in `status`.
fn policy(status: &ClusterStatus) -> String {
    let mut policy = POLICY.to_owned();
    // The address of a member comes from its command line. Only a host and a port may get into the
    // header.
    let members = status.nodes.iter().filter(|member| member.http.parse::<Authority>().is_ok());
    for member in members.filter(|member| !member.http.contains(['@', '[', ';', ','])) {
        let _ = write!(policy, " http://{0} https://{0}", member.http);
    }
    policy
}

/// The routes of a console that shows only the cluster. They need no role, because the page has the
/// form for signing in.
pub(crate) fn routes<E: Env, M: Machine>(node: &Node<E, M>) -> Router<Node<E, M>> {
    for path in ["/", CONSOLE_FILE.path] {
        declare_built_in(node, Method::GET, path, Need::Nothing);
    }
    Router::new().route("/", get(cluster_page::<E, M>)).route(CONSOLE_FILE.path, get(file))
}

async fn cluster_page<E: Env, M: Machine>(State(node): State<Node<E, M>>, head: Parts) -> Response {
    page("cluster", &node.status(), &head)
}

/// The page. Its script reads `views`, which is `cluster` or `metadata`.
pub fn page(views: &str, status: &ClusterStatus, request: &Parts) -> Response {
    let (mut page, policy) = (PAGE.replace("{views}", views), policy(status));
    let prefix = prefix::of_nested(&request.extensions);
    if !prefix.is_empty() {
        // The page is at `/prefix`, so a browser would look for `console/…` beside the prefix.
        page = page.replace("=\"console/", &format!("=\"{prefix}/console/"));
        page = page.replace("href=\"cluster\"", &format!("href=\"{prefix}/cluster\""));
    }
    // The `ETag` also covers the policy. A cached page with an old policy could not reach new
    // members.
    let tag = format!("\"{:016x}\"", xxh3_64(format!("{policy}\n{page}").as_bytes()));
    let known = request.headers.get(header::IF_NONE_MATCH).and_then(|tags| tags.to_str().ok());
    let is_known = known.is_some_and(|tags| tags.split(',').any(|known| known.trim() == tag));
    let head = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8".to_owned()),
        (header::CACHE_CONTROL, "no-cache".to_owned()),
        (header::ETAG, tag),
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
        (header::REFERRER_POLICY, "no-referrer".to_owned()),
    ];
    if is_known {
        return (StatusCode::NOT_MODIFIED, head).into_response();
    }
    (head, page).into_response()
}

/// The script and the style of the page.
pub const CONSOLE_FILE: Operation<TextPath, String> = Operation::new(Route {
    path: "/console/{file}",
    parameter: "A name that the page of the console contains.",
    id: "consoleFile",
    role: Need::Nothing,
    summary: "Read a file of the console",
    details: "The name of a file contains a hash of its content. The content is always in gzip.",
    answer: "The file.",
    media: "text/javascript",
    refusals: &[Code::UNKNOWN_ENDPOINT],
    ..GET
});

/// The handler of [`CONSOLE_FILE`].
pub async fn file(mut parts: Parts) -> Result<Response, Problem> {
    let name = path_text(&mut parts, &()).await?;
    let Some(file) = FILES.iter().find(|file| file.hashed_name() == name) else {
        let detail = format!("the console has no file {}; load the page again", quoted(&name));
        return Err(Problem::new(Code::UNKNOWN_ENDPOINT, detail));
    };
    let head = [
        (header::CONTENT_TYPE, file.content_type),
        (header::CONTENT_ENCODING, "gzip"),
        (header::CACHE_CONTROL, "public, max-age=31536000, immutable"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    Ok((head, file.gzip).into_response())
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use axum::body::Body;
    use axum::http::{HeaderMap, Request};
    use http_body_util::BodyExt;
    use tower::ServiceExt;

    use super::*;
    use crate::env::TokioEnv;
    use crate::node::NodeOptions;

    async fn get(path: &str, tag: Option<&str>) -> (StatusCode, HeaderMap, Vec<u8>) {
        let request = Request::builder().uri(path).header(header::HOST, "node");
        let request = tag.into_iter().fold(request, |r, tag| r.header(header::IF_NONE_MATCH, tag));
        let node = Node::<_, crate::fixture::Lines>::new(TokioEnv, NodeOptions::new(1, "", "", ""));
        let router = routes(&node);
        let answer = router.with_state(node).oneshot(request.body(Body::empty()).unwrap()).await;
        let (parts, body) = answer.unwrap().into_parts();
        (parts.status, parts.headers, body.collect().await.unwrap().to_bytes().into())
    }

    #[tokio::test]
    async fn the_page_loads_only_files_that_the_node_serves() {
        let (status, headers, page) = get("/", None).await;
        let page = String::from_utf8(page).unwrap();
        assert_eq!(status, StatusCode::OK);
        assert!(page.contains(r#"data-views="cluster""#), "{page}");
        let files: Vec<_> = page.split('"').filter(|text| text.starts_with("console/")).collect();
        assert_eq!(files.len(), FILES.len(), "{page}");
        for file in files {
            let (status, headers, content) = get(&format!("/{file}"), None).await;
            assert_eq!(status, StatusCode::OK, "{file}");
            assert!(headers[header::CACHE_CONTROL].to_str().unwrap().contains("immutable"));
            let mut text = String::new();
            flate2::read::GzDecoder::new(&*content).read_to_string(&mut text).unwrap();
            assert!(!text.is_empty());
        }
        assert_eq!(get("/console/page.js", None).await.0, StatusCode::NOT_FOUND);
        let tag = headers[header::ETAG].to_str().unwrap();
        let (status, _, body) = get("/", Some(&format!("\"other\", {tag}"))).await;
        assert_eq!((status, body.len()), (StatusCode::NOT_MODIFIED, 0));
    }

    #[test]
    fn nothing_inline_runs_and_only_members_are_reached() {
        let mut status = ClusterStatus::starting(1);
        assert!(policy(&status).ends_with("connect-src 'self'"));
        assert!(!POLICY.contains("unsafe"));
        for address in ["10.0.0.1:5011", "x; script-src *", "a:1,b:2", "[::1]:5011", "node-2:80"] {
            let member = serde_json::json!({
                "id": 1, "raft": "", "http": address, "role": "leader", "voter": true, "matched": null
            });
            status.nodes.push(serde_json::from_value(member).unwrap());
        }
        let expected = "connect-src 'self' http://10.0.0.1:5011 https://10.0.0.1:5011 \
                        http://node-2:80 https://node-2:80";
        assert!(policy(&status).ends_with(expected), "{}", policy(&status));
    }
}
