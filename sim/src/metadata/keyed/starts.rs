//! Starts that must fail, and a restore. They happen on another network, which no checker watches.

use std::path::Path;
use std::time::Duration;

use axum::http::{Method, StatusCode};
use rand::RngExt;
use serde_json::{Value, json};
use yakt::access::Secret;
use yakt::env::{Env, rt};
use yakt::node::{NodeId, NodeOptions, RunError};
use yakt::recovery::Backup;
use yakt::remote::Remote;
use yakt::transport::{Pem, TlsOptions};

use super::callers::Caller;
use super::ring::{Ring, tls_of};
use crate::play::run::Run;
use crate::record::Violation;
use crate::record::hosts::{host, http};
use crate::world::World;
use crate::world::env::SimEnv;

/// A node that has not refused to start by then has started.
const REFUSAL_LIMIT: Duration = Duration::from_secs(5);

/// A backup, and the secrets of its two tokens.
pub(super) struct Saved(Backup, Vec<Secret>);

/// The options of a first node that has no flag about security.
fn usual(id: NodeId) -> NodeOptions {
    NodeOptions::new(id, format!("{}:5010", host(id)), http(id), "/data")
}

/// Starts a node. The future has its error, or `None` if it still runs after [`REFUSAL_LIMIT`].
async fn start(run: &Run, world: &World, options: NodeOptions) -> Option<RunError> {
    let (service, id) = (run.cluster.service(), options.id);
    let node = world.start(&host(id), move |env| async move {
        let listener = env.listen(&http(id)).await.expect("a free port");
        service.node(env, options).serve(listener).await
    });
    rt::timeout::<SimEnv, _>(REFUSAL_LIMIT, node).await?.ok()?.err()
}

async fn is_refused(
    run: &Run,
    world: &World,
    (mistake, options): (&str, NodeOptions),
    is_right: fn(&RunError) -> bool,
) -> Result<(), Violation> {
    match start(run, world, options).await {
        Some(error) if is_right(&error) => Ok(()),
        other => Err(Violation::safety(format!("security: {mistake} ends with {other:?}"))),
    }
}

fn is_insecure(error: &RunError) -> bool {
    matches!(error, RunError::Insecure(_))
}

pub(super) async fn try_mistakes(run: &mut Run, ring: &Ring) -> Result<(), Violation> {
    let (id, loopback) =
        (run.rng.random_range(1..=run.cluster.size()), run.cluster.world().beside());
    run.terminate(id);
    loopback.disk(&host(id)).copy_from(&run.cluster.world().disk(&host(id)));
    run.cluster.start(id);
    let forgetful = ("an open start of a secured directory", usual(id));
    is_refused(run, &loopback, forgetful, is_insecure).await?;

    let network = run.cluster.world().beside();
    network.net().admit_strangers();
    let [mut half, mut lost] = [1, 2].map(usual);
    (half.authenticates, half.ensemble) = (run.one_in(2), vec![half.raft_addr.clone()]);
    is_refused(run, &network, ("a start without TLS", half), is_insecure).await?;
    lost.tls = Some(tls_of(&ring.newest()));
    let lacks_cluster = |error: &RunError| matches!(error, RunError::NoCluster(_));
    is_refused(run, &network, ("a start after the loss of a disk", lost), lacks_cluster).await?;
    run.cluster.settle_under_load(run.cluster.size()).await
}

/// Creates two tokens, and downloads a backup.
pub(super) async fn back_up(run: &Run, ring: &Ring) -> Result<Saved, Violation> {
    let (world, nodes) = (run.cluster.world(), 1..=run.cluster.size());
    let (operator, mut secrets) = (Caller::with_key(&ring.newest()), Vec::new());
    for name in ["a", "b"] {
        let asking = Caller { body: json!({ "name": name, "role": "write" }), ..operator.clone() };
        let create = (Method::POST, "/cluster/tokens");
        let created = asking.expect(world, nodes.clone(), create, StatusCode::CREATED).await?;
        secrets.push(Secret::new(created["secret"].as_str().unwrap_or_default().to_owned()));
    }
    let download = move |env: SimEnv| async move {
        let credentials = operator.credentials(&env);
        let remote = Remote::<(), _>::in_env(env, nodes.map(http)).with_credentials(credentials);
        remote.backup(|_, _| {}).await
    };
    match world.start("operator", download).await.map(|bytes| bytes.map(Backup::read)) {
        Ok(Ok(Ok(backup))) => Ok(Saved(backup, secrets)),
        _ => Err(Violation::liveness("backups: the owner of the key gets no backup")),
    }
}

/// Restores the backup under a new key. Its tokens work once they are resumed, each with its own
/// idempotency keys.
pub(super) async fn restore(run: &Run, ring: &Ring, saved: Saved) -> Result<(), Violation> {
    let (Saved(backup, secrets), world, key) =
        (saved, run.cluster.world().beside(), ring.another(2));
    let restore = move |env| async move { backup.restore(&env, Path::new("/data"), 1).await };
    let restored = world.start(&host(1), restore).await;
    if !matches!(restored, Ok(Ok(()))) {
        return Err(Violation::safety(format!("backups: a restore ends with {restored:?}")));
    }
    is_refused(run, &world, ("an open start of a secured backup", usual(1)), is_insecure).await?;

    world.net().admit_strangers();
    let (mut options, authorities) = (usual(1), key.authorities());
    options.tls = Some(tls_of(&key));
    let tls = Some(TlsOptions::new(move || Ok(Pem::new(authorities.clone(), ""))));
    let owner = |token| Caller { token: Some(token), tls: tls.clone(), body: Value::Null };
    let owners: Vec<_> = secrets.into_iter().map(owner).collect();
    let read = (Method::GET, "/get_active_brokers?consistency=stale");
    let (ended, refused) = futures_util::future::join(
        start(run, &world, options.clone()),
        owners[0].expect(&world, 1..=1, read.clone(), StatusCode::UNAUTHORIZED),
    )
    .await;
    if let Some(error) = ended {
        return Err(Violation::liveness(format!("backups: a new key is refused: {error}")));
    }
    refused?;
    // By now the suspension has moved from the directory into the log.
    owners[1].expect(&world, 1..=1, read, StatusCode::UNAUTHORIZED).await?;

    let (operator, mut ids) = (Caller::with_key(&key), Vec::new());
    for resume in ["/cluster/tokens/a/resume", "/cluster/tokens/b/resume"] {
        operator.expect(&world, 1..=1, (Method::POST, resume), StatusCode::OK).await?;
    }
    world.kill(&host(1));
    start(run, &world, options).await;
    let broker = json!({ "brokerId": 7_777, "brokerHost": "h", "brokerPort": 1 });
    let register = (Method::POST, "/register_broker");
    Caller { body: broker, ..operator }
        .expect(&world, 1..=1, register, StatusCode::CREATED)
        .await?;
    let body = json!({ "brokerId": 7_777 });
    for owner in [&owners[0], &owners[1], &owners[0]] {
        let (asking, ask) = (Caller { body: body.clone(), ..owner.clone() }, "/register_producer");
        let record = asking.expect(&world, 1..=1, (Method::POST, ask), StatusCode::CREATED).await?;
        ids.push(record["fields"]["producerId"].clone());
    }
    world.kill(&host(1));
    if ids[0] == ids[1] || ids[0] != ids[2] {
        return Err(Violation::safety(format!(
            "security: with one idempotency key, the tokens a, b and a get the producer ids {ids:?}"
        )));
    }
    Ok(())
}
