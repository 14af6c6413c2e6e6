//! A cluster with a key, on a network with strangers.
//!
//! The promises under test, beside those of every run:
//!
//! - A cluster that is founded with the key never answers a stranger, not even at a node that is joining.
//! - An open cluster keeps its rights when it gets the key. It lists the strangers, and refuses them for
//!   good once the checks are enforced.
//! - Nodes renew their certificates, and load a new key, without a restart or an election.
//! - A revocation that one node has read holds at all nodes, also without its file.
//! - At Kafka's port, each certificate and each forwarded client has only its own rights.
//! - No start lets strangers in by mistake, or founds a second cluster: see `starts`.
//! - A restore brings no token back, and works under a new key: see `restores`.

use std::sync::Arc;
use std::time::Duration;

use axum::http::{Method, StatusCode};
use rand::RngExt;
use serde_json::Value;
use yakt_base::access::AccessRole;
use yakt_cluster::env::rt;
use yakt_cluster::node::NodeOptions;
use yakt_cluster::transport::TlsMode;
use yakt_sim_engine::play::run::Run;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::exchanges::SignIn;
use yakt_sim_engine::record::hosts::host;
use yakt_sim_engine::world::env::SimEnv;

use self::callers::{Caller, Stranger};
use self::ring::{Flags, Ring};
use super::secured::{ADMIN_TOKEN, RELOAD_TIME, disturb, roll};

mod callers;
mod restores;
mod ring;
mod starts;

pub(super) async fn play(mut run: Run) -> Result<Run, Violation> {
    let (size, world) = (run.cluster.size(), run.cluster.world().clone());
    world.net().admit_strangers();
    // Frequent renewals would hide a node that overlooks a new key.
    let lifetime = run.one_in(2).then(|| Duration::from_secs(run.rng.random_range(8..16)));
    let ring = Arc::new(Ring::new(run.rng.random(), world.clock(&host(1)).now(), size, lifetime));
    let of_nodes = Arc::clone(&ring);
    let configure = move |options: &mut NodeOptions| of_nodes.configure(options);
    run.cluster = run.cluster.configured_by(Arc::new(configure));
    let stranger = Stranger::start(&run.cluster, &ring);
    let workload = if run.one_in(2) {
        stranger.lock_out();
        sign_clients_in(&run, &ring);
        found(&mut run, &ring).await?;
        run.start_clients(2, size)
    } else {
        (1..=size).for_each(|id| ring.set_flags(id, Flags::Insecure));
        run.cluster.form(size).await?;
        let workload = run.start_clients(2, size);
        secure(&mut run, &ring, &stranger).await?;
        workload
    };
    if let Some(lifetime) = lifetime {
        outlive_certificates(&run, lifetime).await?;
    }
    replace_key(&mut run, &ring).await?;
    let revoked = revoke_at_one_node(&mut run, &ring).await?;
    starts::try_mistakes(&mut run, &ring).await?;
    let saved = restores::back_up(&run, &ring).await?;
    stranger.leave()?;
    let run = run.finish(workload).await?;
    restores::play(&run, &ring, saved, &revoked).await?;
    #[cfg(not(test))]
    {
        let (options, certificate) =
            (restores::keyed(&ring.newest()), |role| ring.certificate(role).0);
        super::kafka::keyed::check_rights(&world.beside(), options, certificate).await?;
    }
    Ok(run)
}

fn sign_clients_in(run: &Run, ring: &Ring) {
    run.cluster.exchanges().sign_in(SignIn { token: ADMIN_TOKEN, tls: ring.of_client() });
}

/// Starts all nodes with the key. One of them fails meanwhile.
async fn found(run: &mut Run, ring: &Ring) -> Result<(), Violation> {
    let size = run.cluster.size();
    for id in 1..=size {
        // With `allow`, no flag of the node asks for credentials. Only its cluster does.
        let http = if run.one_in(3) { TlsMode::Require } else { TlsMode::Allow };
        ring.set_flags(id, Flags::Keyed { raft: TlsMode::Require, http, insecure: false });
        run.cluster.start(id);
    }
    run.pause(0..2_500).await;
    let failing = if run.one_in(2) { 1 } else { run.rng.random_range(1..=size) };
    run.terminate(failing);
    run.pause(0..500).await;
    run.cluster.form(size).await
}

/// Follows "Secure a running cluster".
async fn secure(run: &mut Run, ring: &Ring, stranger: &Stranger) -> Result<(), Violation> {
    let (size, world) = (run.cluster.size(), run.cluster.world().clone());
    let keeps_flag = run.one_in(2);
    let stage = |mode| {
        let insecure = keeps_flag && mode != TlsMode::Require;
        move |id| ring.set_flags(id, Flags::Keyed { raft: mode, http: mode, insecure })
    };
    roll(run, stage(TlsMode::Allow)).await?;
    sign_clients_in(run, ring);
    roll(run, stage(TlsMode::Prefer)).await?;
    let operator = Caller::with_key(&ring.newest());
    for id in 1..=size {
        let read = (Method::GET, "/get_active_brokers");
        Caller::PLAIN.expect(&world, id..=id, read, StatusCode::OK).await?;
        let checks = (Method::GET, "/cluster/checks");
        let checks = operator.expect(&world, id..=id, checks, StatusCode::OK).await?;
        let listed = checks["wouldRefuse"].as_array().map(Vec::as_slice).unwrap_or_default();
        let is_anonymous = |caller: &Value| caller["name"] == "anonymous";
        if listed.is_empty() || !listed.iter().all(is_anonymous) {
            return Err(Violation::safety(format!("security: node {id} lists {listed:?}")));
        }
    }
    let disturbed = disturb(run).await?;
    operator.expect(&world, 1..=size, (Method::POST, "/cluster/checks"), StatusCode::OK).await?;
    world.net().heal();
    run.cluster.start(disturbed);
    run.cluster.settle_under_load(size).await?;
    rt::sleep::<SimEnv>(RELOAD_TIME).await;
    stranger.lock_out();
    // The flags alone would still admit the stranger.
    let restarted = run.rng.random_range(1..=size);
    run.terminate(restarted);
    run.cluster.start(restarted);
    run.cluster.settle_under_load(size).await?;
    roll(run, stage(TlsMode::Require)).await
}

async fn outlive_certificates(run: &Run, lifetime: Duration) -> Result<(), Violation> {
    let leaders = run.cluster.watch().leaders();
    rt::sleep::<SimEnv>(lifetime + RELOAD_TIME).await;
    run.cluster.settle_under_load(run.cluster.size()).await?;
    if run.cluster.watch().leaders() != leaders {
        return Err(Violation::liveness("security: the end of a certificate caused an election"));
    }
    Ok(())
}

/// One node has the list for a while. Then a node restarts. Returns the revoked client.
async fn revoke_at_one_node(run: &mut Run, ring: &Ring) -> Result<Caller, Violation> {
    let (size, world) = (run.cluster.size(), run.cluster.world().clone());
    let ((tls, list), read) =
        (ring.certificate(AccessRole::Read), (Method::GET, "/get_active_brokers"));
    let client = Caller { tls: Some(tls), ..Caller::PLAIN };
    client.expect(&world, 1..=size, read.clone(), StatusCode::OK).await?;
    let [informed, restarted] = [(); 2].map(|()| run.rng.random_range(1..=size));
    ring.set_list(informed, list);
    rt::sleep::<SimEnv>(2 * RELOAD_TIME).await;
    ring.set_list(informed, String::new());
    run.terminate(restarted);
    run.cluster.start(restarted);
    run.cluster.settle_under_load(size).await?;
    rt::sleep::<SimEnv>(RELOAD_TIME).await;
    for id in 1..=size {
        client.expect(&world, id..=id, read.clone(), StatusCode::UNAUTHORIZED).await?;
    }
    Ok(client)
}

/// Follows "Replace the key". In half of the runs, a node fails in each step.
async fn replace_key(run: &mut Run, ring: &Ring) -> Result<(), Violation> {
    let (size, world) = (run.cluster.size(), run.cluster.world().clone());
    let (is_calm, leaders) = (run.one_in(2), run.cluster.watch().leaders());
    let prepared = ring.newest().prepare(ring.another(1)).expect("the first step");
    let switched = prepared.clone().switch().expect("the second step");
    let finished = switched.clone().finish().expect("the last step");
    let trusting = prepared.clone();
    for key in [prepared, switched, finished] {
        let disturbed = if is_calm { None } else { Some(disturb(run).await?) };
        ring.give_clients(&key);
        for id in 1..=size {
            ring.install(id, &key);
            run.pause(0..1_000).await;
        }
        rt::sleep::<SimEnv>(RELOAD_TIME).await;
        world.net().heal();
        if let Some(id) = disturbed {
            run.cluster.start(id);
        }
        run.cluster.settle_under_load(size).await?;
    }
    if is_calm && run.cluster.watch().leaders() != leaders {
        return Err(Violation::liveness("security: a new key caused an election"));
    }
    // It signs with the former authority, and trusts both.
    let thief = Caller::with_key(&trusting);
    for id in 1..=size {
        let read = (Method::GET, "/cluster");
        thief.expect(&world, id..=id, read, StatusCode::UNAUTHORIZED).await?;
    }
    Ok(())
}
