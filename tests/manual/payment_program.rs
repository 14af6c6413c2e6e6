//! The program of `examples/ledger`.

use std::process::ExitCode;

use axum::extract::State;
use axum::{Json, Router};
use yakt::env::TokioEnv;
use yakt::http::Problem;
use yakt::machine::Version;
use yakt::node::{Node, NodeOptions, REQUEST_DEADLINE};

use crate::payment_service::Command;

include!(concat!(env!("OUT_DIR"), "/ledger/program.rs"));

pub(crate) fn start() -> ExitCode {
    if std::env::var("BUG").is_ok_and(|bug| bug == "idle") {
        yakt::main::<Ledger>()
    } else {
        main()
    }
}

/// A node with its own `main` and its own route, which supports the formats up to its last argument.
/// With the variable `NESTED`, its clients sign in, and its own pages lie beside a prefix.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn own_server() -> ExitCode {
    let args: Vec<_> = std::env::args().collect();
    let mut options = NodeOptions::new(1, &args[1], &args[2], &args[3]);
    options.newest_version = Some(Version::new(args[4].parse().expect("a format"), 1));
    let is_nested = std::env::var_os("NESTED").is_some();
    options.authenticates = is_nested;
    let node = Node::<_, Ledger>::new(TokioEnv, options);
    let router = yakt::app::router(node.clone()).merge(yakt::app::event_router(node.clone()));
    let open = async |State(node): State<Node<TokioEnv, Ledger>>| {
        Ok::<_, Problem>(Json(node.propose(&Command::Open, None, REQUEST_DEADLINE).await?))
    };
    let router = router.route("/open", axum::routing::post(open).with_state(node.clone()));
    let own = || axum::routing::get(async || "a secret");
    let router = if is_nested {
        let own = ["/", "/docs", "/healthz"]
            .into_iter()
            .fold(Router::new(), |all, it| all.route(it, own()));
        own.nest("/ledger", router)
    } else {
        router
    };
    std::process::Termination::report(yakt::server::serve(node, &args[2], router).await)
}

/// The calls that the example makes to the crate `reqwest`, which would slow down every build of the
/// workspace. `.ci/release ledger` runs the same tests with the real example.
mod reqwest {
    use std::io::{Error, Read, Write};

    pub(super) use std::io::Result;

    pub(super) struct Client;

    pub(super) struct Request {
        addr: String,
        text: String,
    }

    pub(super) struct Response(String);

    impl Client {
        pub(super) fn new() -> Self {
            Self
        }

        pub(super) fn post(&self, url: &str) -> Request {
            let (addr, path) = url.trim_start_matches("http://").split_once('/').expect("a path");
            Request { addr: addr.to_owned(), text: format!("POST /{path} HTTP/1.1\r\n") }
        }
    }

    impl Request {
        pub(super) fn header(self, name: &str, value: String) -> Self {
            Self { text: format!("{}{name}: {value}\r\n", self.text), ..self }
        }

        pub(super) fn json(self, body: &impl serde::Serialize) -> Self {
            let body = serde_json::to_string(body).expect("JSON");
            let this = self.header("content-length", body.len().to_string());
            Self { text: format!("{}\r\n{body}", this.text), ..this }
        }

        /// It blocks its thread, as a careless handler would.
        pub(super) async fn send(self) -> Result<Response> {
            let (mut stream, mut text) = (std::net::TcpStream::connect(self.addr)?, String::new());
            stream.write_all(self.text.as_bytes())?;
            stream.read_to_string(&mut text)?;
            Ok(Response(text))
        }
    }

    impl Response {
        pub(super) fn error_for_status(self) -> Result<Self> {
            match self.0.lines().next().unwrap_or_default() {
                "HTTP/1.1 200 OK" => Ok(self),
                line => Err(Error::other(line.to_owned())),
            }
        }
    }
}
