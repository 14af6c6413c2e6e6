//! Chooses the voters of a handback, and checks them.
//!
//! Nothing undoes a handback. So each voter must be seen to work: it fetches, and its address
//! answers. A combined node that became a mere broker still fetches, and is still registered.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::{
    BrokerId, KRAFT_VERSION, KafkaMode, KafkaVoter, RegisteredController, State, named,
};

use super::MigrationChecks;
use super::findings::Culprit::{Cluster, Controller};
use super::findings::{ASK_LIMIT, Findings, is_recent};
use crate::kafka::items::each;
use crate::kafka::migration::calls::Peer;
use crate::kafka::migration::folder::check_returned;
use crate::kafka::migration::inquiry::{Process, Role};
use crate::kafka::migration::machine::CURRENT;
use crate::kafka::number::int;
use crate::kafka::readers::observers::wall_clock_ms;
use crate::service::preflight::foreign_log;

const OR_CHOOSE: &str = "or choose other voters with --controllers";

impl<E: Env> MigrationChecks<E> {
    /// The voters `chosen`. By default, the former ones and all other controllers that observe.
    pub(super) async fn check_handback(
        &self,
        state: &State,
        kafka: &KafkaMode,
        chosen: &[BrokerId],
        found: &mut Findings,
    ) -> Vec<KafkaVoter> {
        let mut required: BTreeSet<_> = chosen.iter().copied().collect();
        let mut ids = BTreeSet::new();
        if chosen.is_empty() {
            required.extend(kafka.succession.voters.iter().map(|it| it.id));
            ids.extend(kafka.registered_controllers().map(|it| it.id));
        }
        let ids = ids.union(&required).copied().collect();
        let mut voters = Vec::new();
        let tried =
            each(ids, |id: BrokerId| async move { (id, self.next_voter(state, kafka, id).await) })
                .await;
        found.lasting(Cluster, check_returned(state).err());
        // Kafka's leader would give a deaf voter every record. The former voters could then elect it, beside
        // the leader of the new ones.
        for id in self.possibly_deaf(state, |_| true) {
            found.passing(Controller(id), format!(
                "it may run without having read the seal; let it reach the nodes, or end its process \
                 and add --stopped {id}"));
        }
        for (id, voter) in tried {
            match voter {
                Ok(voter) => voters.push(voter),
                // A controller that runs may not have found a new leader yet.
                Err(why) if required.contains(&id) || !self.inquiry.has_settled() => {
                    found.passing(Controller(id), format!("{why}, {OR_CHOOSE}"));
                }
                Err(_) => {}
            }
        }
        for it in
            kafka.registered_controllers().filter(|it| voters.iter().any(|voter| voter.id == it.id))
        {
            found.lasting(Controller(it.id), unsupported(state, it));
        }
        if voters.is_empty() && required.is_empty() {
            let text = "no controller of Kafka observes this cluster; format some with \
                        --no-initial-controllers and start them, or use `yakt kafka export`";
            found.lasting(Cluster, [text]);
        }
        voters
    }

    /// The voters of a handback that the nodes begin by themselves, or its obstacles.
    pub(in crate::kafka::migration) async fn check_retreat(
        &self,
    ) -> Result<Vec<KafkaVoter>, String> {
        let (view, found) =
            (self.local.node().image().ok_or("the node has no state")?, &mut Findings::default());
        let kafka = view.state.kafka().ok_or("Kafka mode is off")?;
        let voters = self.check_handback(&view.state, kafka, &[], found).await;
        let obstacles = found
            .lines()
            .join(". ")
            .replace(OR_CHOOSE, "or use `yakt kafka handback --controllers`");
        if obstacles.is_empty() { Ok(voters) } else { Err(obstacles) }
    }

    /// The `chosen` former voters that lack a proof of the seal, and may run.
    pub(super) fn possibly_deaf(
        &self,
        state: &State,
        chosen: impl Fn(BrokerId) -> bool,
    ) -> Vec<BrokerId> {
        let own = state.kafka().map(|it| &it.succession);
        let unproven = state.unproven_voters();
        let mut voters =
            own.map(|it| [&it.voters[..], &it.takeover.retired].concat()).unwrap_or_default();
        voters.retain(|it| unproven.contains(&it.id) && chosen(it.id));
        voters.iter().filter(|it| !self.quorum.is_taken(&it.addr())).map(|it| it.id).collect()
    }

    /// A stopped voter may have uncommitted records. When it returns, Kafka's leader cuts them off, which makes
    /// it deaf to the seal and to the new voters.
    pub(super) fn danger_of_stopped_voters(&self, state: &State) -> Option<String> {
        let mut stopped = state.unproven_voters();
        stopped.extend(self.quorum.old_voters().iter().map(|it| it.id));
        stopped.retain(|id| self.readers.observers.end_of(int(*id), CURRENT).is_none());
        (!stopped.is_empty()).then(|| format!(
        "{}: left out while silent. Delete the folder __cluster_metadata-0 of such a controller \
         before it starts again, or it can take itself for a voter", named("controller", stopped)))
    }

    async fn next_voter(
        &self,
        state: &State,
        kafka: &KafkaMode,
        id: BrokerId,
    ) -> Result<KafkaVoter, String> {
        let now_ms = wall_clock_ms(self.local.node().env());
        let mut observers = self.readers.observers.recent().into_iter();
        let replica = observers.find(|it| it.id == int(id) && is_recent(it.fetched_ms, now_ms));
        let replica =
            replica.ok_or("no recent fetch from YAKt's leader; start such a controller")?;
        if kafka.succession.takeover.holds_back(id) {
            return Err("held back until it has read the seal; wait".to_owned());
        }
        if !is_recent(replica.caught_up_ms, now_ms) {
            return Err("lagging behind YAKt's leader; wait".to_owned());
        }
        let (directory, name) = (replica.directory, &self.local.own().listener_name);
        let stored =
            kafka.succession.voters.iter().filter(|it| it.id == id).map(|it| (&it.host, it.port));
        let listeners =
            kafka.registered_controllers().filter(|it| it.id == id).flat_map(|it| &it.listeners);
        let registered = listeners
            .filter(|it| it.name.as_str().eq_ignore_ascii_case(name.as_str()))
            .map(|it| (&it.host, it.port));
        // A node may have taken the former address.
        let places = stored
            .chain(registered)
            .filter(|place| kafka.controllers().all(|it| (&it.host, it.port) != *place));
        let mut places: Vec<_> = places
            .map(|(host, port)| KafkaVoter {
                id,
                directory,
                listener_name: name.clone(),
                host: host.clone(),
                port,
            })
            .collect();
        places.dedup();
        let tried = each(places, |voter: KafkaVoter| async move {
            let process = Process {
                id,
                incarnation: None,
                addrs: vec![voter.addr()],
                role: Role::Controller,
            };
            let mut peer = Peer::new(&self.quorum, voter.addr());
            let levels = rt::timeout::<E, _>(ASK_LIMIT, async {
                peer.check_rights().await?;
                peer.levels().await
            });
            let (settings, levels) =
                join(self.inquiry.settings_of(&process, ASK_LIMIT), levels).await;
            settings.map_err(|why| format!("{why}; check its listeners"))?;
            let signs = differences(state, &voter, &levels.ok_or("no answer to a fetch; wait")??);
            if signs.is_empty() { Ok(voter) } else { Err(foreign_log(&signs.join("; "))) }
        });
        let unknown =
            || format!("no registration with the listener {name}; restart such a controller");
        tried.await.into_iter().reduce(Result::or).ok_or_else(unknown)?
    }
}

/// The signs that `voter`, which has these `levels`, was [formatted](super::super::formatted) again.
fn differences(state: &State, voter: &KafkaVoter, levels: &BTreeMap<String, i16>) -> Vec<String> {
    let mut stored = state.kafka().into_iter().flat_map(|it| &it.succession.voters);
    let is_replaced = stored
        .any(|it| it.id == voter.id && !it.directory.is_nil() && it.directory != voter.directory);
    let features = state.features().map(|it| (it.fields.name.as_str(), it.fields.feature_level));
    let differing = features.filter(|it| it.0 != KRAFT_VERSION).filter_map(|(name, own)| {
        let theirs = levels.get(name).copied().unwrap_or(0);
        (i32::from(theirs) != i32::from(own))
            .then(|| format!("{name} is at level {theirs}, not {own}"))
    });
    let directory = "its directory id differs, or it has led a quorum of its own";
    is_replaced.then(|| directory.to_owned()).into_iter().chain(differing).collect()
}

/// Names the levels that `controller` does not support.
fn unsupported(state: &State, controller: &RegisteredController) -> Vec<String> {
    let features = state.features().map(|it| (&it.fields.name, it.fields.feature_level));
    let features = features.filter(|(name, level)| {
        *level > 0
            && name.as_str() != KRAFT_VERSION
            && controller.features.get(*name).is_none_or(|it| !it.contains(*level))
    });
    features
        .map(|(name, level)| {
            format!("no support for level {level} of {name}; upgrade Kafka, {OR_CHOOSE}")
        })
        .collect()
}
