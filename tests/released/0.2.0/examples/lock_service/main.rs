//! A lock service: a state machine that is not part of YAKt, replicated by three nodes and served
//! over HTTP.
//!
//! ```text
//! cargo run --example lock_service -- 1 7010
//! cargo run --example lock_service -- 2 7020 7010
//! cargo run --example lock_service -- 3 7030 7010
//! curl -s localhost:7021/locks --json '{"Acquire": {"name": "printer", "owner": 42}}'
//! curl -s localhost:7031/locks
//! ```
//!
//! The arguments are the node's id, its Raft port on this machine, and the Raft port of an existing
//! member. The HTTP port is the node's Raft port plus 1. Ctrl-C or SIGTERM stops a node. A leader
//! first hands over its leadership.

mod locks;

use std::error::Error;

use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;
use yakt::env::{TokioEnv, rt};
use yakt::http::cluster_router;
use yakt::node::{Node, NodeOptions};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let filter: Targets = "yakt=info".parse()?;
    tracing_subscriber::fmt().finish().with(filter).init();

    let mut args = std::env::args().skip(1);
    let usage = "usage: lock_service ID PORT [MEMBER_PORT]";
    let (id, port) = (args.next().ok_or(usage)?.parse()?, args.next().ok_or(usage)?);
    let (raft, http) =
        (format!("127.0.0.1:{port}"), format!("127.0.0.1:{}", port.parse::<u16>()? + 1));
    let mut options = NodeOptions::new(id, raft, &http, format!("lock-data/node-{id}"));
    options.ensemble = args.map(|member| format!("127.0.0.1:{member}")).collect();

    let node = Node::new(TokioEnv, options);
    for kind in [SignalKind::interrupt(), SignalKind::terminate()] {
        let (mut signals, node) = (signal(kind)?, node.clone());
        rt::detach::<TokioEnv>(async move {
            signals.recv().await;
            node.stop();
        });
    }
    // `yakt status` and `yakt remove` need the cluster routes.
    let router = locks::routes(node.clone()).merge(cluster_router(node.clone()));
    Ok(Box::pin(yakt::server::serve(node, &http, router)).await?)
}
