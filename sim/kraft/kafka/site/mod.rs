//! Kafka's brokers and controllers in one run, and their way to the [checkers](super::check).

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use yakt_cluster::node::NodeId;
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::record::exemptions::runs;
use yakt_sim_engine::record::{Violation, hosts};

pub(super) use self::replicas::{Moment, pause};
use super::check::Judges;
use super::check::ledger::Ledger;
use super::check::protocol::KafkaJudge;
pub(super) use super::disk::BROKERS;
use super::disk::Disk;
use super::estate::Estate;
use super::image::Image;
pub(super) use super::kraft::host;
use super::kraft::{self, Replica};
use super::release::Release;
use super::security::Setup;
use crate::check::with_judge;
use crate::exemptions::ONE_LOG;
use crate::participants::Participants;

mod follower;
mod replicas;
mod space;

pub(super) const CLUSTER_ID: &str = "c2ltdWxhdGVkLWthZmthIQ";

/// The port of a node's listener for brokers.
pub(super) const PORT: u16 = 5092;

/// The address of a node's listener for brokers.
pub(super) fn listener(node: NodeId) -> String {
    format!("{}:{PORT}", hosts::host(node))
}

pub(crate) struct Site {
    pub(super) cluster: Cluster,
    pub(super) participants: Participants,
    pub(super) setup: kraft::Setup,
    pub(super) security: Setup,
    disks: Arc<[Mutex<Disk>]>,
    /// The copies of the metadata's log, of brokers and of controllers.
    replicas: BTreeMap<i32, (Mutex<Replica>, Notify)>,
    /// The faults that wait for a moment. They receive the replica that has reached it.
    ambushes: Mutex<Vec<(Moment, oneshot::Sender<i32>)>>,
    /// The node of each wrong address, until that fault ends.
    misrouted: Mutex<Vec<Option<NodeId>>>,
}

impl Site {
    pub(super) fn new(cluster: Cluster, participants: Participants) -> Self {
        let (setup, security) = (kraft::Setup::of_run(participants), Setup::of_run(participants));
        let release =
            if setup.controllers.is_empty() { Release::of_brokers() } else { setup.release };

        let disks = (1..=BROKERS)
            .map(|id| {
                Mutex::new(Disk::new(
                    id,
                    release,
                    Estate::of_run(id, !setup.controllers.is_empty()),
                ))
            })
            .collect();
        with_judge(&cluster, |it: &mut Judges| {
            (it.has_history, it.disks) = (runs(ONE_LOG), Arc::clone(&disks));
        });
        let replica = |id| (id, (Mutex::new(Replica::new(id, setup.clone())), Notify::new()));
        let replicas = setup.controllers.clone().chain(1..=BROKERS).map(replica).collect();
        Self {
            cluster,
            participants,
            setup,
            security,
            disks,
            replicas,
            ambushes: Mutex::default(),
            misrouted: Mutex::default(),
        }
    }

    pub(super) fn has_controllers(&self) -> bool {
        !self.setup.controllers.is_empty()
    }

    /// Makes the Kafka address of `node` lead to a broker's host, which lacks that port.
    /// Returns the number of this fault.
    pub(super) fn misroute(&self, node: NodeId) -> usize {
        let (net, own) = (self.cluster.world().net(), hosts::host(node));
        self.with_judges(|it| it.was_misrouted = true);
        net.redirect((&own, PORT), &host(1));
        for id in self.ids() {
            net.reset_connections(&own, &host(id));
        }
        let mut all = self.misrouted.lock();
        all.push(Some(node));
        all.len() - 1
    }

    /// Ends the faults of addresses whose numbers are `chosen`, unless they have ended.
    pub(super) fn route(&self, chosen: impl Fn(usize) -> bool) {
        let mut all = self.misrouted.lock();
        for own in all
            .iter_mut()
            .enumerate()
            .filter_map(|(at, it)| it.take_if(|_| chosen(at)))
            .map(hosts::host)
        {
            self.cluster.world().net().redirect((&own, PORT), &own);
        }
    }

    /// The disk of replica `id`, if that is a broker.
    pub(super) fn broker(&self, id: i32) -> Option<&Mutex<Disk>> {
        (1..=BROKERS).contains(&id).then(|| self.disk(id))
    }

    pub(super) fn disks(&self) -> &[Mutex<Disk>] {
        &self.disks
    }

    pub(super) fn disk(&self, id: i32) -> &Mutex<Disk> {
        &self.disks[id.unsigned_abs() as usize - 1]
    }

    pub(super) fn with_judges<T>(&self, work: impl FnOnce(&mut Judges) -> T) -> T {
        with_judge(&self.cluster, work)
    }

    /// Fails the run, unless the history of the nodes has forked before.
    pub(super) fn report(&self, what: String) {
        self.cluster.watch().report(Violation::safety(what));
    }

    /// Calls `work` with the judge of the nodes' answers.
    pub(super) fn judged<T>(&self, work: impl FnOnce(&mut KafkaJudge) -> T) -> T {
        let (output, found) =
            self.with_judges(|it| (work(&mut it.answers), it.answers.contradiction.take()));
        if let Some(what) = found {
            self.report(format!("kafka: {what}"));
        }
        output
    }

    /// Calls `work` with the ledger. An error fails the run.
    pub(super) fn audit(&self, work: impl FnOnce(&mut Ledger) -> Result<(), String>) {
        if let Err(what) = self.with_judges(|it| work(&mut it.ledger)) {
            self.report(format!("messages: {what}"));
        }
    }

    /// Calls `see` with the newest metadata.
    pub(super) fn look<T>(&self, see: impl FnOnce(&Image) -> Option<T>) -> Option<T> {
        self.with_judges(|judges| see(judges.image()?))
    }

    /// Checks that the process of broker `id` is unfenced, and has read the records before `end`.
    pub(super) fn is_active(&self, id: i32, end: i64) -> Result<(), String> {
        let (known, disk) =
            (self.look(|image| image.brokers.get(&id).cloned()), self.disk(id).lock());
        let is_active = known
            .as_ref()
            .is_some_and(|it| !it.is_fenced && Some(it.broker_epoch) == disk.process.broker_epoch);
        if is_active && disk.applied >= end {
            return Ok(());
        }
        Err(format!("broker {id} is at {} of {end}, and is known as {known:?}", disk.applied))
    }

    /// The next offset of the metadata.
    pub(super) fn end(&self) -> i64 {
        self.with_judges(|judges| judges.ledger.end)
    }
}
