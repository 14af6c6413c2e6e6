//! Starts that must fail. They happen on another network, which no checker watches.

use std::time::Duration;

use rand::RngExt;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::{NodeId, NodeOptions, RunError};
use yakt_cluster::transport::TlsMode;
use yakt_sim_engine::play::run::Run;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::hosts::{host, http};
use yakt_sim_engine::world::World;
use yakt_sim_engine::world::env::SimEnv;

use super::ring::{Ring, tls_of};

/// A node that has not refused to start by then has started.
const REFUSAL_LIMIT: Duration = Duration::from_secs(5);

/// The options of a first node that has no flag about security.
pub(super) fn usual(id: NodeId) -> NodeOptions {
    NodeOptions::new(id, format!("{}:5010", host(id)), http(id), "/data")
}

/// Starts a node. The future has its error, or `None` if it still runs after [`REFUSAL_LIMIT`].
pub(super) async fn start(run: &Run, world: &World, options: NodeOptions) -> Option<RunError> {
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

/// Starts the secured directory of node `id` on loopback: without the key, and with plain text.
pub(super) async fn try_open_starts(
    run: &Run,
    loopback: &World,
    ring: &Ring,
    id: NodeId,
) -> Result<(), Violation> {
    let (mut lenient, mut tls) = (usual(id), tls_of(&ring.newest()));
    tls.mode = TlsMode::Prefer;
    lenient.tls = Some(tls);
    for options in [usual(id), lenient] {
        let mistake = ("an open start of secured data", options);
        is_refused(run, loopback, mistake, is_insecure).await?;
    }
    Ok(())
}

pub(super) async fn try_mistakes(run: &mut Run, ring: &Ring) -> Result<(), Violation> {
    let (id, loopback) =
        (run.rng.random_range(1..=run.cluster.size()), run.cluster.world().beside());
    run.terminate(id);
    loopback.disk(&host(id)).copy_from(&run.cluster.world().disk(&host(id)));
    run.cluster.start(id);
    try_open_starts(run, &loopback, ring, id).await?;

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
