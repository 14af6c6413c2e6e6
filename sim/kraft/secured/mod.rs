//! A cluster turns on TLS and authentication, replaces its authority, and revokes credentials, while
//! clients work and nodes fail.
//!
//! The promises under test, beside those of every run:
//!
//! - A new authority needs neither a restart nor an election.
//! - A token works at every node after its creation. After its revocation, no node accepts it for a
//!   change or for a linearizable read, even one that was cut off meanwhile.
//! - That also holds for a request that began earlier, and waits for its body or for a leader.
//! - A list of revoked certificates counts although it names the node, or another file is damaged.
//! - Each role may call exactly the routes that the manual gives it.
//! - An authority or a token admits nobody after its end, even at a node that is cut off.
//! - Expired, foreign and revoked credentials are refused with their cause, and change nothing.
//! - A node with a certificate of a client, or of another authority, does not become a member.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join3};
use rand::RngExt;
use yakt_base::access::{AccessRole, Secret};
use yakt_cluster::env::rt;
use yakt_cluster::node::{NodeId, NodeOptions};
use yakt_cluster::transport::{NODE_UNIT, TlsMode};

pub(super) use self::keys::ADMIN_TOKEN;
use yakt_sim_engine::play::run::Run;
use yakt_sim_engine::record::Violation;
use yakt_sim_engine::record::exchanges::SignIn;
use yakt_sim_engine::record::hosts::host;
use yakt_sim_engine::world::env::SimEnv;

use self::keys::Keys;
use self::visits::{Pass, Visitor};

mod keys;
mod lingering;
mod roles;
mod visits;

/// Time in which every node has loaded new files, as the manual promises.
pub(super) const RELOAD_TIME: Duration = Duration::from_secs(2);

pub(super) async fn play(mut run: Run) -> Result<Run, Violation> {
    let size = run.cluster.size();
    let keys = Arc::new(Keys::new(run.rng.random(), size));
    let of_nodes = Arc::clone(&keys);
    let configure = move |options: &mut NodeOptions| of_nodes.configure(options);
    run.cluster = run.cluster.configured_by(Arc::new(configure));
    if run.one_in(3) {
        // A handshake adds a round trip, and a vote has time for few.
        let least = Duration::from_millis(run.rng.random_range(5..15));
        for (from, to) in (1..=size).flat_map(|from| (1..=size).map(move |to| (from, to))) {
            run.cluster.world().net().set_latency(&host(from), &host(to), least..least + least / 8);
        }
    }
    let is_born_secure = run.one_in(3);
    if is_born_secure {
        (1..=size).for_each(|id| keys.set_stage(id, TlsMode::Require, true));
        sign_clients_in(&run, &keys);
    }
    run.cluster.form(size).await?;
    let workload = run.start_clients(3, size);
    if !is_born_secure {
        roll(&mut run, |id| keys.set_stage(id, TlsMode::Allow, false)).await?;
        sign_clients_in(&run, &keys);
        roll(&mut run, |id| keys.set_stage(id, TlsMode::Prefer, false)).await?;
        roll(&mut run, |id| keys.set_stage(id, TlsMode::Require, true)).await?;
    }
    let visitor = Visitor { cluster: run.cluster.clone(), keys: Arc::clone(&keys) };
    // The second token takes the name of the revoked one.
    for _ in 0..2 {
        revoke_token(&mut run, &visitor, "token").await?;
    }
    let (name, secret) = visitor.create_token("waiting", None).await?;
    let revoking = revoke_during_wait(&mut run, &visitor, &name, secret.clone());
    visitor.watch_until(Pass::Token(secret), revoking).await?;
    let former = keys.client(0, AccessRole::Admin, true);
    rotate(&mut run, &keys).await?;
    let revoked = keys.client(1, AccessRole::Write, true);
    visitor.is_admitted(Pass::Certificate(revoked.clone())).await?;
    keys.revoke(&revoked);
    rt::sleep::<SimEnv>(RELOAD_TIME).await;
    let expired = keys.client(1, AccessRole::Admin, false);
    for (pass, cause) in [
        (Pass::Nothing, "unauthenticated"),
        (Pass::Plaintext, "tls_required"),
        (Pass::Token(Secret::new("yakt_guessed".to_owned())), "invalid_token"),
        (Pass::Certificate(former), "authority"),
        (Pass::Certificate(revoked), "revoked"),
        (Pass::Certificate(expired), "expired"),
    ] {
        visitor.is_refused(pass, cause).await?;
    }
    visitor.try_role(&mut run.rng, 1).await?;
    revoke_amid_trouble(&mut run, &visitor).await?;
    outlive_authority(&run, &visitor).await?;
    outlive_token(&mut run, &visitor).await?;
    intrude(&mut run, &keys).await?;
    run.finish(workload).await
}

fn sign_clients_in(run: &Run, keys: &Arc<Keys>) {
    run.cluster.exchanges().sign_in(SignIn { token: ADMIN_TOKEN, tls: keys.of_client(None) });
}

/// Restarts one node after the other with new flags.
pub(super) async fn roll(run: &mut Run, set_flags: impl Fn(NodeId)) -> Result<(), Violation> {
    let (size, first) = (run.cluster.size(), run.rng.random_range(0..run.cluster.size()));
    for id in (0..size).map(|step| (first + step) % size + 1) {
        if run.one_in(3) {
            run.terminate(id);
        } else {
            run.cluster.stop_and_wait(id).await?;
        }
        set_flags(id);
        run.cluster.start(id);
        run.cluster.settle_under_load(size).await?;
    }
    Ok(())
}

/// Kills a node, or cuts it off from the other nodes, but not from clients.
pub(super) async fn disturb(run: &mut Run) -> Result<NodeId, Violation> {
    let leader = run.cluster.wait_for_leader().await?;
    let id = if run.one_in(2) { leader } else { run.rng.random_range(1..=run.cluster.size()) };
    if run.one_in(3) {
        run.terminate(id);
        return Ok(id);
    }
    cut_off(run, id);
    Ok(id)
}

fn cut_off(run: &Run, id: NodeId) {
    for other in (1..=run.cluster.size()).filter(|other| *other != id).map(host) {
        run.cluster.world().net().block(&host(id), &other);
        run.cluster.world().net().block(&other, &host(id));
    }
}

async fn revoke_token(run: &mut Run, visitor: &Visitor, name: &str) -> Result<(), Violation> {
    let (name, secret) = visitor.create_token(name, None).await?;
    visitor.is_admitted(Pass::Token(secret.clone())).await?;
    let slow = visitor.linger(Pass::Token(secret.clone()), 1..=run.cluster.size()).await?;
    let disturbed = disturb(run).await?;
    visitor.revoke_token(&name).await?;
    // The node returns while it holds requests that it has admitted with its old state.
    let (cluster, outage) = (run.cluster.clone(), run.rng.random_range(0..3_000));
    let repair = async {
        rt::sleep::<SimEnv>(Duration::from_millis(outage)).await;
        cluster.world().net().heal();
        cluster.start(disturbed);
    };
    let pass = Pass::Token(secret);
    let (new, slow, ()) =
        join3(visitor.never_succeeds(pass.clone()), slow.never_succeeds(), repair).await;
    new.and(slow)?;
    run.cluster.settle_under_load(run.cluster.size()).await?;
    visitor.is_refused(pass, "revoked").await
}

/// A follower is cut off, and gets a whole request. It returns after the revocation.
async fn revoke_during_wait(
    run: &mut Run,
    visitor: &Visitor,
    name: &str,
    secret: Secret,
) -> Result<(), Violation> {
    let leader = run.cluster.wait_for_leader().await?;
    let id = leader % run.cluster.size() + 1;
    let slow = visitor.linger(Pass::Token(secret), id..=id).await?;
    cut_off(run, id);
    // Until the follower notices the silence, it would send the change into the broken link.
    run.pause(1_000..2_000).await;
    let revoking = async {
        let revoked = visitor.revoke_token(name).await;
        run.cluster.world().net().heal();
        revoked
    };
    let (slow, revoked) = join(slow.never_succeeds(), revoking).await;
    slow.and(revoked)?;
    run.cluster.settle_under_load(run.cluster.size()).await.map(drop)
}

/// A client is revoked together with a node, or while another file of that node is damaged.
async fn revoke_amid_trouble(run: &mut Run, visitor: &Visitor) -> Result<(), Violation> {
    let (keys, size) = (&visitor.keys, run.cluster.size());
    let (id, client) = (run.rng.random_range(1..=size), keys.client(1, AccessRole::Admin, true));
    let pass = Pass::Certificate(client.clone());
    let slow = visitor.linger(pass.clone(), 1..=size).await?;
    let before = keys.edit(id, |pem| pem.clone());
    match run.rng.random_range(0..4) {
        0 => keys.edit(id, |pem| pem.ca.truncate(pem.ca.len() / 2)),
        1 => keys.edit(id, |pem| pem.identity = Secret::default()),
        _ => keys.revoke(&before.identity),
    }
    keys.revoke(&client);
    rt::sleep::<SimEnv>(RELOAD_TIME).await;
    slow.never_succeeds().await?;
    visitor.is_refused(pass, "revoked").await?;
    let renewed = keys.issue(1, &host(id), NODE_UNIT, true);
    keys.edit(id, |pem| (pem.ca, pem.identity) = (before.ca, renewed));
    rt::sleep::<SimEnv>(RELOAD_TIME).await;
    run.cluster.settle_under_load(size).await.map(drop)
}

/// An authority ends while the nodes run, and no file changes.
async fn outlive_authority(run: &Run, visitor: &Visitor) -> Result<(), Violation> {
    let clocks = || (1..=run.cluster.size()).map(|id| run.cluster.world().clock(&host(id)).now());
    let end = clocks().max().unwrap_or_default() + 4 * RELOAD_TIME;
    let pass = Pass::Certificate(visitor.keys.trust_until(end));
    rt::sleep::<SimEnv>(RELOAD_TIME).await;
    visitor.is_admitted(pass.clone()).await?;
    let left = end.saturating_sub(clocks().min().unwrap_or_default());
    rt::sleep::<SimEnv>(left + RELOAD_TIME).await;
    visitor.is_refused(pass, "expired").await
}

/// A token ends while one node is cut off, and so applies no command.
async fn outlive_token(run: &mut Run, visitor: &Visitor) -> Result<(), Violation> {
    const SECONDS: u64 = 6;
    let pass = Pass::Token(visitor.create_token("brief", Some(SECONDS)).await?.1);
    visitor.is_admitted(pass.clone()).await?;
    let id = run.rng.random_range(1..=run.cluster.size());
    cut_off(run, id);
    rt::sleep::<SimEnv>(Duration::from_secs(SECONDS + 1)).await;
    visitor.is_refused(pass, "expired").await?;
    run.cluster.world().net().heal();
    run.cluster.settle_under_load(run.cluster.size()).await.map(drop)
}

/// Replaces the authority in the manual's three steps. In half of the runs, a node fails in each.
async fn rotate(run: &mut Run, keys: &Keys) -> Result<(), Violation> {
    let (size, is_calm) = (run.cluster.size(), run.one_in(2));
    let leaders = run.cluster.watch().leaders();
    keys.let_clients_trust(&[0, 1]);
    for (trusted, issuer) in [(&[0, 1][..], 0), (&[0, 1], 1), (&[1], 1)] {
        let disturbed = if is_calm { None } else { Some(disturb(run).await?) };
        for id in 1..=size {
            keys.install(id, trusted, issuer);
            run.pause(0..1_500).await;
        }
        rt::sleep::<SimEnv>(RELOAD_TIME).await;
        run.cluster.world().net().heal();
        if let Some(id) = disturbed {
            run.cluster.start(id);
        }
        run.cluster.settle_under_load(size).await?;
    }
    if is_calm && run.cluster.watch().leaders() != leaders {
        return Err(Violation::liveness("security: a new authority caused an election"));
    }
    Ok(())
}

/// A node that has no right to join tries for a while.
async fn intrude(run: &mut Run, keys: &Arc<Keys>) -> Result<(), Violation> {
    const HOST: &str = "intruder";
    let (size, service) = (run.cluster.size(), run.cluster.service());
    let identity = match run.rng.random_range(0..3) {
        0 => None,
        1 => Some(keys.issue(0, HOST, NODE_UNIT, true)),
        _ => Some(keys.issue(1, HOST, &AccessRole::Admin.unit(), true)),
    };
    let mut options =
        NodeOptions::new(size + 1, format!("{HOST}:5010"), format!("{HOST}:5011"), "/data");
    options.ensemble = (1..=size).map(|id| run.cluster.raft_addr(id)).collect();
    options.tls = identity.map(|identity| keys.of_client(Some(identity)));
    drop(run.cluster.world().start(HOST, move |env| async move {
        let ended = service.node(env, options).run().await;
        tracing::debug!(?ended, "the intruder gives up");
    }));
    run.pause(3_000..6_000).await;
    run.cluster.world().kill(HOST);
    let members =
        (1..=size).filter_map(|id| run.cluster.node(id)).flat_map(|node| node.status().nodes);
    match members.map(|member| member.id).max() {
        Some(id) if id > size => Err(Violation::safety("security: an intruder became a member")),
        _ => Ok(()),
    }
}
