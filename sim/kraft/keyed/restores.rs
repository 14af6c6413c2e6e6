//! Two restores in a row, on other networks, which no checker watches.

use std::ops::RangeInclusive;
use std::path::Path;

use axum::http::{Method, StatusCode};
use futures_util::future::join;
use serde_json::json;
use yakt_base::access::Secret;
use yakt_cluster::node::{NodeId, NodeOptions};
use yakt_cluster::recovery::Backup;
use yakt_cluster::remote::Remote;
use yakt_cluster::transport::cluster_key::ClusterKey;
use yakt_cluster::transport::{Pem, TlsOptions};
use yakt_sim_engine::play::run::Run;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::hosts::{host, http};
use yakt_sim_engine::world::World;
use yakt_sim_engine::world::env::SimEnv;

use super::callers::Caller;
use super::ring::{Ring, tls_of};
use super::starts::{start, try_open_starts, usual};

/// A node answers this as soon as it has a state.
const READ: (Method, &str) = (Method::GET, "/get_active_brokers?consistency=stale");

/// A backup, and the secrets of its tokens `a`, `b` and `c`.
pub(super) struct Saved(Backup, Vec<Secret>);

/// Creates the tokens, and downloads a backup.
pub(super) async fn back_up(run: &Run, ring: &Ring) -> Result<Saved, Violation> {
    let (world, nodes) = (run.cluster.world(), 1..=run.cluster.size());
    let (operator, mut secrets) = (Caller::with_key(&ring.newest()), Vec::new());
    for name in ["a", "b", "c"] {
        let asking = Caller { body: json!({ "name": name, "role": "write" }), ..operator.clone() };
        let create = (Method::POST, "/cluster/tokens");
        let created = asking.expect(world, nodes.clone(), create, StatusCode::CREATED).await?;
        secrets.push(Secret::new(created["secret"].as_str().unwrap_or_default().to_owned()));
    }
    Ok(Saved(download(world, operator, nodes).await?, secrets))
}

async fn download(
    world: &World,
    operator: Caller,
    nodes: RangeInclusive<NodeId>,
) -> Result<Backup, Violation> {
    let download = move |env: SimEnv| async move {
        let credentials = operator.credentials(&env);
        let remote = Remote::<(), _>::in_env(env, nodes.map(http)).with_credentials(credentials);
        remote.backup(|_, _| {}).await
    };
    match world.start("operator", download).await.map(|bytes| bytes.map(Backup::read)) {
        Ok(Ok(Ok(backup))) => Ok(backup),
        _ => Err(Violation::liveness("backups: the owner of the key gets no backup")),
    }
}

pub(super) fn keyed(key: &ClusterKey) -> NodeOptions {
    let mut options = usual(1);
    options.tls = Some(tls_of(key));
    options
}

/// Restores `backup`, and starts it with `key`. `unwanted` asks from the first moment on, and must be
/// refused. Returns the node's world.
async fn restore(
    run: &Run,
    ring: &Ring,
    (backup, key): (Backup, &ClusterKey),
    unwanted: &Caller,
) -> Result<World, Violation> {
    let world = run.cluster.world().beside();
    let restore = move |env| async move { backup.restore(&env, Path::new("/data"), 1).await };
    let restored = world.start(&host(1), restore).await;
    if !matches!(restored, Ok(Ok(()))) {
        return Err(Violation::safety(format!("backups: a restore ends with {restored:?}")));
    }
    try_open_starts(run, &world, ring, 1).await?;
    world.net().admit_strangers();
    let refusal = || unwanted.expect(&world, 1..=1, READ, StatusCode::UNAUTHORIZED);
    let (ended, refused) = join(start(run, &world, keyed(key)), refusal()).await;
    if let Some(error) = ended {
        return Err(Violation::liveness(format!("backups: a restored node ends: {error}")));
    }
    refused?;
    // By now a suspension has moved from the directory into the log.
    refusal().await?;
    Ok(world)
}

/// Restores under a new key, resumes two tokens, and restores that cluster under the former key. The
/// certificate of `revoked` is from that key.
pub(super) async fn play(
    run: &Run,
    ring: &Ring,
    Saved(backup, secrets): Saved,
    revoked: &Caller,
) -> Result<(), Violation> {
    let (new, former) = (ring.another(2), ring.newest());
    let trusted = new.authorities() + &former.authorities();
    let tls = Some(TlsOptions::new(move || Ok(Pem::new(trusted.clone(), ""))));
    let owner = |token| Caller { token: Some(token), tls: tls.clone(), ..Caller::PLAIN };
    let owners: Vec<_> = secrets.into_iter().map(owner).collect();
    let (world, operator) =
        (restore(run, ring, (backup, &new), &owners[0]).await?, Caller::with_key(&new));
    for resume in ["/cluster/tokens/a/resume", "/cluster/tokens/b/resume"] {
        operator.expect(&world, 1..=1, (Method::POST, resume), StatusCode::OK).await?;
    }
    world.kill(&host(1));
    start(run, &world, keyed(&new)).await;
    owners[2].expect(&world, 1..=1, READ, StatusCode::UNAUTHORIZED).await?;
    share_idempotency_key(&world, &operator, &owners).await?;
    let backup = download(&world, operator, 1..=1).await?;
    world.kill(&host(1));

    let world = restore(run, ring, (backup, &former), revoked).await?;
    owners[0].expect(&world, 1..=1, READ, StatusCode::UNAUTHORIZED).await?;
    world.kill(&host(1));
    Ok(())
}

async fn share_idempotency_key(
    world: &World,
    operator: &Caller,
    owners: &[Caller],
) -> Result<(), Violation> {
    let post = |caller: &Caller, path, body| {
        let asking = Caller { body, ..caller.clone() };
        async move { asking.expect(world, 1..=1, (Method::POST, path), StatusCode::CREATED).await }
    };
    let broker = json!({ "brokerId": 7_777, "brokerHost": "h", "brokerPort": 1 });
    post(operator, "/register_broker", broker).await?;
    let mut ids = Vec::new();
    for owner in [&owners[0], &owners[1], &owners[0]] {
        let record = post(owner, "/register_producer", json!({ "brokerId": 7_777 })).await?;
        ids.push(record["fields"]["producerId"].clone());
    }
    if ids[0] == ids[1] || ids[0] != ids[2] {
        return Err(Violation::safety(format!(
            "security: with one idempotency key, the tokens a, b and a get the producer ids {ids:?}"
        )));
    }
    Ok(())
}
