//! Asks the nodes for their parts of a report.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use serde_json::Value;
use yakt_base::codec::decode_versioned;
use yakt_base::machine::Timestamp;
use yakt_cluster::env::{Env, TokioEnv};
use yakt_cluster::http::cluster::{CLUSTER, ELECTIONS, READYZ};
use yakt_cluster::http::report::{REPORT, REPORT_DATA};
use yakt_cluster::node::{ClusterStatus, NodeReport, STORED_BYTES_MAX, StoredData};
use yakt_cluster::recovery::Backup;
use yakt_cluster::recovery::report::AskedNode;
use yakt_cluster::remote::ClientError;

use crate::Failure;
use crate::remote::Endpoints;

pub(super) const METRICS: &str = "/metrics";

/// Longest time for one answer. It exceeds the deadline within which a node answers.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// Longest time for the download of a node's data.
const DOWNLOAD_LIMIT: Duration = Duration::from_mins(1);

/// Largest number of nodes that are asked. It bounds the search for members.
const NODES_MAX: usize = 64;

pub(super) fn now() -> Timestamp {
    Timestamp::from_micros(u64::try_from(TokioEnv.wall_clock().as_micros()).unwrap_or(u64::MAX))
}

/// Asks the given addresses, and then every member that an answer names.
pub(super) async fn ask_all(
    remote: &Endpoints,
    pages: &[String],
) -> Result<Vec<AskedNode>, Failure> {
    let (mut nodes, mut first_error) = (Vec::<AskedNode>::new(), None);
    let mut next: Vec<_> = remote.addrs.iter().map(|addr| (None, addr.clone())).collect();
    let mut asked: BTreeSet<_> = remote.addrs.iter().cloned().collect();
    while !next.is_empty() && nodes.len() < NODES_MAX {
        let asking = next.drain(..).map(async |(id, addr)| {
            let mut node = AskedNode { id, addr, ..AskedNode::default() };
            let result = ask(remote, &mut node, pages).await;
            (node, result)
        });
        for (mut node, result) in join_all(asking).await {
            if let Err(error) = result {
                node.failure = Some(match &error {
                    ClientError::NoAnswer(reason) => reason.clone(),
                    other => other.to_string(),
                });
                first_error.get_or_insert(error);
            }
            let id = |node: &AskedNode| node.cluster().map(|it| (it.cluster_id, it.node));
            // Two addresses may lead to one node.
            if id(&node).is_none() || nodes.iter().all(|other| id(other) != id(&node)) {
                nodes.push(node);
            }
        }
        let members = nodes.iter().filter_map(AskedNode::cluster).flat_map(|it| &it.nodes);
        let members: Vec<_> = members.map(|it| (it.id, remote.of_member(&it.http))).collect();
        for (id, addr) in members {
            if let Some(silent) = nodes.iter_mut().find(|it| it.addr == addr) {
                silent.id.get_or_insert(id);
            }
            let has_answered = nodes.iter().any(|it| it.id == Some(id) && it.cluster().is_some());
            if !has_answered && asked.insert(addr.clone()) {
                next.push((Some(id), addr));
            }
        }
    }
    let clusters = nodes.iter().filter_map(|it| it.cluster()?.cluster_id);
    if let [one, other, ..] = clusters.collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>()[..]
    {
        crate::print::notice(format_args!(
            "warning: the nodes belong to different clusters, {one} and {other}\n"
        ));
    }
    if let Some(error) = first_error.filter(|_| nodes.iter().all(|it| it.cluster().is_none())) {
        return Err(error.into());
    }
    nodes.sort_by_key(|node| node.id);
    Ok(nodes)
}

/// Fills `node` with its answers.
async fn ask(
    remote: &Endpoints,
    node: &mut AskedNode,
    pages: &[String],
) -> Result<(), ClientError> {
    let (addr, before) = (node.addr.clone(), now());
    match get_json::<NodeReport>(remote, &addr, REPORT.path).await {
        Ok(report) => {
            let middle = before.micros().midpoint(now().micros());
            node.clock_ahead_micros = report.time.micros().wrapping_sub(middle).cast_signed();
            node.report = Some(report);
        }
        Err(ClientError::Refused { status: 404, .. }) => {
            node.status = Some(get_json::<ClusterStatus>(remote, &addr, CLUSTER.path).await?);
            node.failure = Some("its release is too old to report them".to_owned());
        }
        Err(error) => return Err(error),
    }
    node.id = node.cluster().map(|status| status.node);
    let elections = node.report.is_none().then_some(ELECTIONS.path);
    let paths =
        [READYZ.path, METRICS].into_iter().chain(elections).chain(pages.iter().map(String::as_str));
    let asking = paths.map(async |path| {
        let page = match get(remote, &addr, path, ANSWER_LIMIT).await {
            Ok(bytes) => serde_json::from_slice(&bytes).unwrap_or_else(|_| lines(&bytes)),
            Err(error) => error.to_string().into(),
        };
        ((*path).to_owned(), page)
    });
    node.pages = join_all(asking).await.into_iter().collect();
    Ok(())
}

/// The lines of a text, without the comments of metrics.
fn lines(text: &[u8]) -> Value {
    String::from_utf8_lossy(text).lines().filter(|line| !line.starts_with('#')).collect()
}

/// The data of the node that has committed most. An earlier release can only send a backup.
pub(super) async fn download(
    remote: &Endpoints,
    nodes: &[AskedNode],
) -> Result<StoredData, Failure> {
    let mut sources: Vec<_> = nodes.iter().filter_map(|it| Some((it, it.cluster()?))).collect();
    sources.sort_by_key(|(node, status)| (node.report.is_some(), status.committed));
    let mut reasons = Vec::new();
    for (node, status) in sources.into_iter().rev() {
        match download_from(remote, node).await {
            Ok(data) => return Ok(data),
            Err(error) => reasons.push(format!("node {}: {error}", status.node)),
        }
    }
    Err(reasons.join("; ").into())
}

async fn download_from(remote: &Endpoints, node: &AskedNode) -> Result<StoredData, Failure> {
    if node.report.is_some() {
        let bytes = get(remote, &node.addr, REPORT_DATA.path, DOWNLOAD_LIMIT).await?;
        return Ok(decode_versioned(&bytes)?);
    }
    let bytes = remote.node(&node.addr).backup(|_, _| {}).await?;
    if bytes.len() as u64 > STORED_BYTES_MAX {
        return Err(format!("the state exceeds {} MiB", STORED_BYTES_MAX >> 20).into());
    }
    Ok(StoredData::of(&Backup::read(bytes)?))
}

async fn get_json<T: DeserializeOwned>(
    remote: &Endpoints,
    addr: &str,
    path: &str,
) -> Result<T, ClientError> {
    let bytes = get(remote, addr, path, ANSWER_LIMIT).await?;
    let unreadable =
        |error| ClientError::NoAnswer(format!("{addr} sent no {path} of YAKt: {error}"));
    serde_json::from_slice(&bytes).map_err(unreadable)
}

async fn get(
    remote: &Endpoints,
    addr: &str,
    path: &str,
    limit: Duration,
) -> Result<Bytes, ClientError> {
    let request = hyper::Request::get(path).body(Bytes::new());
    let request = request.map_err(|error| ClientError::InvalidRequest(error.to_string()))?;
    let answer = remote.connection(addr).with_limit(limit).send(request).await;
    let answer = answer.map_err(|error| error.of_request(addr, false))?;
    if answer.status().is_success() {
        return Ok(answer.into_body());
    }
    Err(ClientError::of_answer(answer.status().as_u16(), answer.body()))
}
