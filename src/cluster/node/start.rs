//! Starts a node: opens its directory, finds or creates its cluster, and builds its parts.

use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::watch;
use uuid::Uuid;
use yakt_base::machine::Version;
use yakt_base::machine::tokens::Checks;

use super::error::RunError;
use super::findings::Findings;
use super::machine_type::{MachineParts, StartedMachine};
use super::member::Member;
use super::options::NodeOptions;
use super::service::ServiceSlot;
use super::setup::Setup;
use super::started::StartedNode;
use crate::env::{Env, rt};
use crate::raft::candidacy::Candidacy;
use crate::raft::config::raft_config;
use crate::raft::core_log::CoreLog;
use crate::raft::network::Network;
use crate::raft::network::election::Election;
use crate::raft::network::server::LeaderHeard;
use crate::raft::roles::Roles;
use crate::raft::storage::{Identity, LogStore, OpenError, SnapshotStore, Store};
use crate::raft::{Peer, Raft};

impl<E: Env> Setup<E> {
    /// Builds the parts of the node, and binds its Raft address. Raft does not run yet.
    pub(super) async fn start(
        self: &Arc<Self>,
        service: &ServiceSlot<E>,
    ) -> Result<(Arc<StartedNode<E>>, E::Listener), RunError> {
        let (env, options) = (self.env.clone(), &self.options);
        let supported = self.supported();
        let floor = self.machine.floor().map(|floor| floor.version);
        if !supported.contains(supported.newest)
            || floor.is_some_and(|floor| supported.newest.machine < floor.machine)
        {
            let (oldest, newest) = (floor.unwrap_or(supported.oldest), supported.newest);
            let reason = format!("newest_version is {newest}, but this program needs {oldest}");
            return Err(RunError::Options(reason));
        }
        if let Some(held) = options.hold_version.filter(|held| *held > supported.newest.machine) {
            return Err(RunError::Options(format!(
                "version {held} cannot be held, because this program supports {supported}"
            )));
        }
        if let Some(fault) = self.transport.fault() {
            return Err(RunError::Options(format!("TLS cannot be used: {fault}")));
        }
        let mut store = self.open_store().await?;
        let listener = self.listen().await?;
        self.protection.open(&store).await?;
        let known = store.identity();
        let identity = match known {
            Some(identity) => identity,
            None => self.new_identity(self.find_cluster(&listener).await?),
        };
        if store.is_unused() {
            if identity.founder && self.first_version().format >= Version::FORMAT_SECURED {
                self.protection.found();
            }
            self.protection.remember(&env, Checks::None).await?;
        }
        if known.is_none() {
            self.claim(&mut store, identity).await?;
        }
        let origin = store.origin();
        let member = self.build(store, identity).await?;
        let started = Arc::new(StartedNode::new(member, origin, Arc::clone(service)));
        started.safeguards.exchange_revocations();
        Ok((started, listener))
    }

    /// See [`Node::init`](super::Node::init).
    pub(super) async fn init(&self) -> Result<(), RunError> {
        self.check_founder()?;
        let mut store = self.open_store().await?;
        if let Some(Identity { cluster, .. }) = store.identity() {
            let dir = self.absolute_data();
            return Err(RunError::Options(format!(
                "{} already belongs to cluster {cluster}, and needs no `init`; start the node",
                dir.display()
            )));
        }
        self.claim(&mut store, self.new_identity(None)).await
    }

    async fn open_store(&self) -> Result<Store<E>, OpenError> {
        let NodeOptions { data, id, raft, .. } = &self.options;
        Store::open(self.env.clone(), data, *id, raft.log_segment_bytes, &self.files).await
    }

    fn absolute_data(&self) -> PathBuf {
        std::path::absolute(&self.options.data).unwrap_or_else(|_| self.options.data.clone())
    }

    fn check_founder(&self) -> Result<(), RunError> {
        let reason = "a non-voter cannot create a cluster; name a member with -e";
        if self.options.non_voter { Err(RunError::Options(reason.to_owned())) } else { Ok(()) }
    }

    /// The cluster of a node with a new directory. `None` if the node is to create it.
    async fn find_cluster(&self, listener: &E::Listener) -> Result<Option<Uuid>, RunError> {
        let NodeOptions { ensemble, raft_addr, .. } = &self.options;
        let found = if ensemble.iter().all(|addr| addr == raft_addr) {
            self.check_founder()?;
            // A member that has lost its disk starts in the same way. If the other members are down,
            // its clients would take a second cluster for theirs.
            if self.protection.is_exposed() {
                return Err(RunError::NoCluster(self.absolute_data()));
            }
            None
        } else {
            self.wait_for_cluster(listener).await?
        };
        if found.is_none() {
            self.listen_before_founding(listener).await?;
        }
        Ok(found)
    }

    /// This node as a new member of the cluster `found`, or as the founder of a new one.
    fn new_identity(&self, found: Option<Uuid>) -> Identity {
        let cluster = found.unwrap_or_else(rt::random_uuid::<E>);
        let random = rt::random_uuid::<E>();
        let directory =
            if self.options.non_voter { Peer::directory_of_non_voter(random) } else { random };
        Identity { cluster, node: self.id(), directory, founder: found.is_none() }
    }

    async fn claim(&self, store: &mut Store<E>, identity: Identity) -> Result<(), RunError> {
        store.claim(identity).await.map_err(OpenError::Io)?;
        if identity.founder {
            let (cluster, data) = (identity.cluster, self.absolute_data());
            tracing::info!(%cluster, data = %data.display(), "new cluster");
        }
        Ok(())
    }

    fn start_machine(
        &self,
        cluster: Uuid,
        log: &LogStore<E>,
        snapshots: SnapshotStore<E>,
    ) -> Result<StartedMachine<E>, OpenError> {
        let (env, dir) = (self.env.clone(), self.options.data.clone());
        let open = self.files.adding(move |name| env.open_disk(&dir, name));
        self.machine.start(MachineParts {
            options: &self.options,
            supported: self.supported(),
            timings: self.timings.clone(),
            cluster,
            log,
            snapshots,
            open: &|name| Ok(Box::new(open(name)?)),
        })
    }

    async fn build(
        self: &Arc<Self>,
        store: Store<E>,
        identity: Identity,
    ) -> Result<Member<E>, RunError> {
        let options = &self.options;
        let observer = || options.observer.clone();
        let page_bytes = options.raft.snapshot_page_bytes();

        let (log, snapshots) = store.into_parts(observer(), page_bytes).await?;
        let breaches = log.breaches().clone();
        let StartedMachine { state_machine, images, snapshot_due, incompatible, companion } =
            self.start_machine(identity.cluster, &log, snapshots)?;
        let network = Network::new(
            self.names.clone(),
            log.clone(),
            options.id,
            identity.cluster,
            options.raft.snapshot_chunk_bytes,
            observer(),
        );
        let config =
            raft_config(&options.raft).map_err(|error| RunError::Options(error.to_string()))?;
        let core_log = CoreLog::new(options.id, log.clone());
        let raft =
            Raft::<E>::build(options.id, config, network.clone(), core_log.clone(), state_machine)
                .await
                .map_err(|error| match incompatible.get() {
                    Some(incompatible) => incompatible.clone().into(),
                    None => RunError::Fatal(error.to_string()),
                })?;
        let candidacy = Candidacy::new(raft.clone(), options.id, identity.directory);
        let election = Election::new(options.id, raft.clone(), candidacy.clone(), network.clone());
        let election = Arc::new(election);
        core_log.attach(&election);
        Ok(Member {
            setup: Arc::clone(self),
            candidacy,
            core_log,
            election,
            roles: Roles::new(raft.server_metrics()),
            findings: Findings::new(Arc::clone(log.health()), self.timings.clone()),
            identity,
            raft,
            log,
            network,
            images,
            snapshot_due,
            heard: LeaderHeard::default(),
            breaches,
            incompatible,
            started: rt::now::<E>(),
            is_compared: watch::Sender::new(false),
            companion,
        })
    }
}
