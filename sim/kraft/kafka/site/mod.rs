//! Kafka's brokers and controllers in one run, and its judges.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use yakt_cluster::node::NodeId;
use yakt_cluster::raft::{LogEntry, Reply};
use yakt_controller::kafka::inspect::Proposed;

use self::healing::{EntryTime, HealingJudge};
pub(super) use self::replicas::{Moment, pause};
pub(super) use super::disk::BROKERS;
use super::disk::Disk;
use super::epochs::Epochs;
use super::estate::Estate;
use super::history::History;
use super::image::Image;
use super::judge::KafkaJudge;
pub(super) use super::kraft::host;
use yakt_sim_engine::check::facts::Facts;
use yakt_sim_engine::check::nanos;
use yakt_sim_engine::cluster::Cluster;
use yakt_sim_engine::record::exchanges::Exchange;
use yakt_sim_engine::record::exemptions::runs;
use yakt_sim_engine::record::{Violation, hosts};

use super::kraft::{self, Replica};
use super::ledger::Ledger;
use super::release::Release;
use super::security::{Setup, session_millis};
use super::space::{allow_for_moves, check_room, make_room};
use crate::Metadata;
use crate::actor::Actor;
use crate::check::{BrokerJudge, with_judge};
use crate::exemptions::ONE_LOG;
use crate::fleet::wire::Key;
use crate::oracle::Oracle;

mod elections;
mod findings;
mod follower;
pub(super) mod healing;
mod imports;
mod members;
mod replicas;
mod space;
mod stale;
mod tokens;

pub(super) const CLUSTER_ID: &str = "c2ltdWxhdGVkLWthZmthIQ";

/// The port of a node's listener for brokers.
pub(super) const PORT: u16 = 5092;

/// The address of a node's listener for brokers.
pub(super) fn listener(node: NodeId) -> String {
    format!("{}:{PORT}", hosts::host(node))
}

/// The judge of the nodes' answers, and those of their consequences.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(crate) struct Judges {
    pub(super) answers: KafkaJudge,
    pub(super) ledger: Ledger,
    pub(super) epochs: Epochs,
    pub(super) history: History,
    has_history: bool,
    stale: stale::StaleBrokers,
    healing: HealingJudge,
    /// Whether the next state is that of a backup or an import.
    pub(super) is_restored: bool,
    disks: Arc<[Mutex<Disk>]>,
    /// The copy that the next state must have come from.
    pub(super) imported: Option<Image>,
    /// The brokers whose folders the import of the next state has read.
    pub(super) sources: Option<Vec<i32>>,
    /// The brokers that have had outdated metadata at some time.
    pub(super) outdated: BTreeSet<i32>,
    /// Whether a node has had a wrong address for brokers at some time.
    was_misrouted: bool,
    /// The partitions that waited for the logs of two histories, before the last command. Each has
    /// the first leader epoch after the import, unless a later event excuses a loss.
    disputed: BTreeMap<Key, Option<u32>>,
    pub(super) full_isrs: members::FullIsrs,
    session: Duration,
    /// Whether the cluster had a default `min.insync.replicas` before the last command.
    has_minimum: bool,
}

impl Judges {
    pub(crate) fn new(actors: &[Actor]) -> Self {
        let (answers, (ledger, epochs, history)) =
            (KafkaJudge::new(Setup::of_run(actors)), Default::default());
        Self {
            answers,
            ledger,
            epochs,
            history,
            imported: None,
            sources: None,
            outdated: BTreeSet::new(),
            was_misrouted: false,
            is_restored: false,
            disputed: BTreeMap::new(),
            full_isrs: members::FullIsrs::default(),
            session: Duration::from_millis(session_millis(actors).into()),
            has_minimum: false,
            disks: Arc::default(),
            has_history: false,
            healing: HealingJudge::default(),
            stale: stale::StaleBrokers::default(),
        }
    }

    /// The newest metadata of either quorum.
    fn image(&self) -> Option<&Image> {
        if self.answers.model().is_passive() { self.history.latest() } else { self.answers.image() }
    }

    /// Judges `replica` after one of its steps, and shows the ledger the records that it has committed.
    fn observe(&mut self, replica: &Replica) -> Result<(), String> {
        if self.has_history {
            self.history.observe(replica)?;
            if self.history.has_seal(replica.id) {
                self.stale.release(replica.id);
            }
        }
        for (end, image) in self.history.contents.range(self.ledger.end + 1..) {
            self.ledger.inherited(image, *end);
        }
        Ok(())
    }
}

impl BrokerJudge for Judges {
    fn applied(
        &mut self,
        oracle: &mut Oracle,
        entry: &LogEntry,
        reply: &Reply,
        state: &Metadata,
    ) -> Result<(), String> {
        let (index, (_, before)) = (entry.log_id.index, self.answers.offsets());
        self.history.keys.applied(entry, reply);
        self.answers.applied(oracle, nanos(), index, state)?;
        let (Some(image), (_, end)) = (self.answers.image(), self.answers.offsets()) else {
            return Ok(());
        };
        if let Some(copy) = self.imported.take() {
            imports::check_objects(copy, image)?;
        }
        if let Some(sources) = self.sources.take() {
            imports::check_brokers(&sources, image, state)?;
        }
        let is_own = !(self.has_history
            && (oracle.has_inherited_at(index) || self.answers.model().is_passive()));
        if self.has_history && end != before {
            // The judge of the answers demands a cause for the nodes' own deletions.
            self.history.present.retain(|it| !is_own || image.topic_id(it).is_some());
            self.history.shown(end, image.clone())?;
        }
        if let Some((last, _)) = oracle
            .newest()
            .filter(|(it, _)| it.index == index && it.answer.is_ok() && self.has_history)
        {
            self.stale.applied(Duration::from_nanos(nanos()), &last.command.content, image)?;
            // A broker that has missed a handback still knows the nodes.
            (1..=BROKERS)
                .filter(|id| self.history.has_seal(*id))
                .for_each(|id| self.stale.release(id));
        }
        if let Some((last, _)) = oracle.newest().filter(|(it, _)| it.index == index) {
            check_room(&last.command.content, &self.disks)?;
        }
        let last =
            oracle.newest().map(|(it, _)| it).filter(|it| it.index == index && it.answer.is_ok());
        let command = last.map_or(&Proposed::Tick, |it| &it.command.content);
        if std::mem::take(&mut self.is_restored) {
            make_room(self.answers.model(), &self.disks);
            self.healing = HealingJudge::default();
        }
        let (stamp, term) = (state.last_stamp().micros(), entry.log_id.leader_id.term);
        let (now, model) = (EntryTime { nanos: nanos(), stamp, term }, self.answers.model());
        self.healing.applied(now, model, command, &self.disks)?;
        allow_for_moves(model, command, &self.disks)?;
        self.ledger.is_without_election = !elections::may_elect(command);
        self.ledger.keeps_full_isrs = self.answers.model().keeps_findings();
        self.ledger.is_automatic = elections::is_automatic(command);
        if is_own {
            self.ledger.applied(image, end);
        } else if end > self.ledger.end {
            self.ledger.inherited(image, end);
        }
        self.check_elections(command, state)?;
        self.check_findings(command)?;
        tokens::check_time(command, stamp)?;
        if let Some(image) = self.answers.image().filter(|_| end != before) {
            // The stamps of Kafka's records are those of their arrival.
            let session =
                if is_own && self.ledger.keeps_full_isrs { self.session } else { Duration::ZERO };
            self.full_isrs.follow(image, &self.disks, state.last_stamp(), session);
        }
        Ok(())
    }

    fn finish(&self, _: &Oracle, exchanges: &[Exchange], _: &Facts) -> Result<usize, Violation> {
        self.answers.finish(exchanges)
    }
}

pub(crate) struct Site {
    pub(super) cluster: Cluster,
    pub(super) actors: &'static [Actor],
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
    pub(super) fn new(cluster: Cluster, actors: &'static [Actor]) -> Self {
        let (setup, security) = (kraft::Setup::of_run(actors), Setup::of_run(actors));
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
            actors,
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
