//! Finds the signposts that brokers need, and those that do not work.
//!
//! A broker looks for a new leader only at the addresses in its file. It needs no signpost if they
//! name a majority of the nodes, because one of these knows the leader whenever there is one.

use std::collections::{BTreeMap, BTreeSet};

use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::MemberStatus;
use yakt_metadata::{BrokerId, GuardRails, KafkaMode, KafkaVoter, Phase, State, named};

use super::MigrationChecks;
use super::findings::{ASK_LIMIT, Culprit, Findings};
use crate::kafka::migration::inquiry::settings::items;
use crate::kafka::migration::inquiry::{ADDRESS_LISTS, Role};
use crate::kafka::migration::machine::Observed;
use crate::service::preflight::SETTLING;

/// The form in which `[ID@]HOST:PORT` is compared.
fn plain(item: &str) -> String {
    let addr = item.rsplit(['@', '/']).next().unwrap_or(item).to_ascii_lowercase();
    addr.strip_prefix("localhost:").map_or_else(|| addr.clone(), |port| format!("127.0.0.1:{port}"))
}

/// The signposts that a broker with the addresses `list` needs. `None` if an unknown address
/// may be another name of a signpost.
fn needed(kafka: &KafkaMode, members: &[MemberStatus], list: &str) -> Option<Vec<BrokerId>> {
    let listed: BTreeSet<_> = items(list).map(plain).collect();
    let nodes: BTreeSet<_> =
        kafka.controllers().map(|it| plain(&it.host.with_port(it.port))).collect();
    // The cluster also works while all non-voters are down.
    let voting = kafka
        .controllers()
        .filter(|node| !members.iter().any(|it| it.non_voter && it.id == node.node));
    let voting: BTreeSet<_> = voting.map(|it| plain(&it.host.with_port(it.port))).collect();
    if 2 * voting.intersection(&listed).count() > voting.len() {
        return Some(Vec::new());
    }
    let voters = &kafka.succession.voters;
    let signposts: BTreeSet<_> = voters.iter().map(|it| plain(&it.addr())).collect();
    let others = &listed - &nodes;
    let named = voters.iter().filter(|it| others.contains(&plain(&it.addr())));
    (others.is_subset(&signposts) || signposts.is_subset(&listed))
        .then(|| named.map(|it| it.id).collect())
}

impl<E: Env> MigrationChecks<E> {
    /// The signposts that each broker needs, if that is known.
    pub(super) fn needs(&self, state: &State) -> BTreeMap<BrokerId, Vec<BrokerId>> {
        let Some(kafka) = state.kafka().filter(|_| state.phase() == Phase::Leading) else {
            return BTreeMap::new();
        };
        let members = self.local.node().status().nodes;
        let lists = self.address_lists(state).into_iter();
        lists.filter_map(|(id, list)| Some((id, needed(kafka, &members, &list)?))).collect()
    }

    /// The addresses in the file of each broker that has shown them.
    fn address_lists(&self, state: &State) -> BTreeMap<BrokerId, String> {
        let lists =
            self.inquiry.answers(state, Role::Broker).into_iter().filter_map(|(id, answer)| {
                let settings = answer.ok()??;
                Some((id, ADDRESS_LISTS.iter().find_map(|it| settings.get(it))?.to_owned()))
            });
        lists.collect()
    }

    pub(super) async fn inquire_brokers(&self, state: &State) {
        rt::timeout::<E, _>(
            ASK_LIMIT,
            self.inquiry.inquire(self.inquiry.processes(state), ASK_LIMIT),
        )
        .await;
    }

    /// The warnings for a cluster that returns to these `voters`, or has returned.
    pub(super) fn dangers_under_kafka(&self, state: &State, voters: &[KafkaVoter]) -> Vec<String> {
        let (lists, addrs) =
            (self.address_lists(state), voters.iter().map(KafkaVoter::addr).collect::<Vec<_>>());
        let names_voter = |list: &str| {
            items(list).any(|item| addrs.iter().any(|addr| plain(addr) == plain(item)))
        };
        let lost: Vec<_> =
            lists.iter().filter(|(_, list)| !names_voter(list)).map(|it| *it.0).collect();
        let unread: Vec<_> = state
            .brokers()
            .map(|it| it.fields.broker_id)
            .filter(|id| !lists.contains_key(id))
            .collect();
        let remedy = format!(
            "Keep the nodes running until each broker has restarted with \
             controller.quorum.bootstrap.servers={}",
            addrs.join(",")
        );
        let mut all = Vec::new();
        for (ids, finding) in [
            (lost, "the file names none of Kafka's voters, so"),
            (unread, "the file is unknown; if it names only the nodes,"),
        ] {
            all.extend((!ids.is_empty()).then(|| format!(
            "{}: {finding} Kafka's next election fences such a broker once the nodes stop. {remedy}", named("broker", ids))));
        }
        if *state.guard_rails() != GuardRails::default() {
            all.push("guard rails end under Kafka's controllers: they protect no topic, and limit no change".to_owned());
        }
        all
    }

    /// A stopped signpost helps no broker, so it can be retired while another one runs. The last
    /// one stays, because `yakt health` would otherwise hide the danger.
    pub(super) async fn check_retirement(
        &self,
        state: &State,
        ids: &[BrokerId],
        found: &mut Findings,
    ) {
        // A voter that is held back stays so after its retirement.
        let is_free =
            |id| ids.contains(&id) && !state.takeover().is_some_and(|it| it.holds_back(id));
        self.inquire_brokers(state).await;
        for id in self.possibly_deaf(state, is_free) {
            found.passing(Culprit::Controller(id), format!(
                "it may run without having read the seal; let it reach the nodes, or end its process \
                 and run `yakt kafka takeover --stopped {id}`"));
        }
        let running = self.gate.observed().running;
        // It would go on observing, and a handback would take it for a new controller.
        for id in state.foreign_voters().filter(|id| ids.contains(id) && running.contains(id)) {
            let text = "it runs with the log of another quorum; stop it first";
            found.passing(Culprit::Controller(id), text);
        }
        for (broker, needed) in self.needs(state) {
            let has_another = needed.iter().any(|id| running.contains(id) && !ids.contains(id));
            for id in needed.iter().filter(|id| ids.contains(id)) {
                let text = format!(
                    "controller {id} is needed to find the leader; restart with the addresses of `yakt kafka config`"
                );
                if running.contains(id) {
                    found.lasting(Culprit::Broker(broker), [text]);
                } else if !has_another || !self.inquiry.has_settled() {
                    found.passing(Culprit::Broker(broker), text);
                }
            }
        }
    }
}

/// The signposts that have answered for a while without fetching.
pub(super) fn idle_signposts(state: &State, news: &Observed) -> Vec<BrokerId> {
    let is_idle = |id: &BrokerId| news.unfetched.get(id) >= Some(&SETTLING);
    news.running
        .iter()
        .copied()
        .filter(|id| state.phase() == Phase::Leading && is_idle(id))
        .collect()
}

/// Names each former voter whose proof of the seal needs the operator.
pub(super) fn overdue_proofs(state: &State, news: &Observed) -> Vec<String> {
    let is_overdue = |id: &BrokerId| news.unproven.get(id) >= Some(&SETTLING);
    let text = |id| {
        let is_held = state.takeover().is_some_and(|it| it.holds_back(id));
        let effect =
            if is_held { "gets no further records" } else { "could become a second leader" };
        format!(
            "controller {id} has not shown that it has read the seal, so it {effect}; let all old \
             controllers and the nodes reach each other, or end its process and run \
             `yakt kafka takeover --stopped {id}`"
        )
    };
    state.unproven_voters().into_iter().filter(is_overdue).map(text).collect()
}
