//! The checks before a takeover.

use std::collections::BTreeSet;

use futures_util::future::{join_all, join4};
use yakt_base::codec::decode_versioned;
use yakt_base::machine::Machine;
use yakt_cluster::env::{Env, rt};
use yakt_metadata::{BrokerId, BrokerStatus, ElectionRule, KafkaMode, State, named};

use super::MigrationChecks;
use super::findings::Culprit::{Broker, Cluster, Controller, Node};
use super::findings::{ASK_LIMIT, Findings, is_recent};
use super::profile::Profile;
use crate::kafka::archive::PROFILE_REQUEST;
use crate::kafka::migration::inquiry::Role;
use crate::kafka::migration::machine::CURRENT;
use crate::kafka::number::{checked, int, long};
use crate::kafka::protocol::quorum::Quorum;

impl<E: Env> MigrationChecks<E> {
    pub(super) async fn check_takeover(
        &self,
        state: &State,
        kafka: &KafkaMode,
        found: &mut Findings,
    ) {
        let mut voters = self.inquiry.processes(state);
        voters.retain(|it| it.role == Role::Controller);
        let (quorum, others, (), ()) = join4(
            rt::timeout::<E, _>(ASK_LIMIT, Box::pin(self.quorum.describe_old_quorum())),
            join_all(self.local.node().ask_companions(PROFILE_REQUEST, ASK_LIMIT)),
            self.inquiry.inquire(voters, ASK_LIMIT),
            self.reach.try_addresses_now(),
        )
        .await;
        let others = others.iter().flatten().filter_map(|it| decode_versioned(it).ok());
        let profiles: Vec<Profile> = others.chain([self.profile()]).collect();
        self.check_nodes(state, kafka, &profiles, found);
        self.check_shadow(found);
        found.warnings.extend(self.reach.setting_warnings());
        for (node, fault) in self.reach.doubtful_addresses() {
            found.passing(Node(node), fault);
        }
        if self.reach.is_untried() {
            found.passing(
                Node(self.local.own().node),
                "no other node has tried its Kafka address yet; wait",
            );
        }
        if state.kafka_position().end == 0 {
            return found.passing(Cluster, "the shadow has no record yet; check --kafka-shadow");
        }
        found.lasting(Cluster, state.takeover_obstacles());
        check_access(state, found);
        match quorum.unwrap_or_else(|| Err(format!("no answer within {ASK_LIMIT:?}"))) {
            Ok((quorum, _)) => check_quorum(state, kafka, &quorum, found),
            Err(why) => found.passing(
                Cluster,
                format!(
                    "Kafka's leader is out of reach ({why}); start a majority of its controllers"
                ),
            ),
        }
        self.check_settings(state, kafka, &profiles, found);
        if !self.inquiry.adopt_settings().await {
            found.passing(Cluster, "the controllers' settings are not stored yet; try again");
        }
    }

    fn check_shadow(&self, found: &mut Findings) {
        let news = self.gate.observed();
        if let Some(trouble) = &news.trouble {
            found.passing(Cluster, format!("the shadow is stuck: {trouble}"));
        } else if news.behind.is_none_or(|behind| behind > CURRENT) {
            found.passing(Cluster, "the shadow lags; wait until `yakt kafka status` shows no lag");
        }
    }

    /// Any voter may lead next, so each must fit. A non-voter may be down, or lack a listener.
    fn check_nodes(
        &self,
        state: &State,
        kafka: &KafkaMode,
        profiles: &[Profile],
        found: &mut Findings,
    ) {
        let (node, own, size) = (self.local.node(), self.profile(), state.state_bytes());
        let progress = self.readers.voters.look(node);
        for member in node.status().nodes {
            let id = member.id;
            let current = progress.get(&id).and_then(|it| it.current);
            let Some(profile) = profiles.iter().find(|it| it.node == id) else {
                if member.non_voter {
                    continue;
                }
                found.passing(Node(id), "down, or without a listener for Kafka; start with --kafka, or use `yakt remove`");
                continue;
            };
            let is_announced = kafka.controllers().any(|it| it.node == id);
            let lags = current.is_none_or(|at| rt::now::<E>() - at > CURRENT);
            if !member.non_voter && (!member.voter || !is_announced || lags) {
                found
                    .passing(Node(id), "lagging behind YAKt's leader; wait, and see `yakt status`");
            }
            // `yakt health` reports a quota from the same share on.
            if size > profile.quota - profile.quota / 20 {
                let text = format!(
                    "the state takes {size} of the quota's {} bytes; restart with a larger --quota",
                    profile.quota
                );
                found.lasting(Node(id), [text]);
            }
            found.lasting(Node(id), profile.faults(&own));
        }
    }

    /// The leader's settings are in force, so they must be known. A dead voter is no obstacle.
    fn check_settings(
        &self,
        state: &State,
        kafka: &KafkaMode,
        profiles: &[Profile],
        found: &mut Findings,
    ) {
        let answers = self.inquiry.answers(state, Role::Controller);
        match kafka.succession.leader.and_then(|(id, _)| answers.get(&id)) {
            Some(Ok(_)) => {}
            Some(Err(why)) => found.passing(
                Cluster,
                format!("the settings of Kafka's leader are unknown ({why}); try again"),
            ),
            None => found.passing(Cluster, "Kafka's leader is not known yet; try again"),
        }
        for (id, answer) in answers {
            let Ok(shown) = answer else { continue };
            if let Some(old) = &shown {
                found.lasting(Controller(id), old.obstacles());
            }
            for it in profiles {
                found.lasting(
                    Node(it.node),
                    shown
                        .as_ref()
                        .map_or_else(|| it.differences_by_file(), |old| it.differences(old)),
                );
            }
        }
    }
}

/// Kafka's controllers elect without asking the brokers. So a cluster that recovers from a power loss
/// today could stay offline after the takeover.
fn check_access(state: &State, found: &mut Findings) {
    if state.election_rule() == ElectionRule::Kafka || state.brokers().nth(1).is_none() {
        return;
    }
    for id in state.brokers().filter(|it| it.fields.is_active()).map(|it| it.fields.broker_id) {
        match state.log_access(id) {
            Some(Ok(())) => {}
            None => found.passing(Broker(id), "the nodes have not reached its listener yet; wait"),
            Some(Err(reason)) => {
                let text = format!(
                    "the nodes cannot read its logs ({reason}), so a power loss would need an \
                     operator; give them access, or run `yakt elections set --rule kafka`"
                );
                found.lasting(Broker(id), [text]);
            }
        }
    }
}

fn check_quorum(state: &State, kafka: &KafkaMode, quorum: &Quorum, found: &mut Findings) {
    let stored: BTreeSet<_> = kafka.succession.voters.iter().map(|it| int(it.id)).collect();
    if stored != quorum.voters.iter().map(|it| it.id).collect() {
        found.passing(Cluster, "Kafka is changing its voters; wait until that is done");
    }
    // The times are from the clock of Kafka's leader, which names the present for itself.
    let now_ms = quorum.voters.iter().map(|it| it.fetched_ms).max().unwrap_or(0);
    let behind = quorum
        .voters
        .iter()
        .filter(|it| it.id != quorum.leader_id && !is_recent(it.caught_up_ms, now_ms));
    let behind: Vec<BrokerId> = behind.filter_map(|it| checked(it.id)).collect();
    if 2 * behind.len() >= quorum.voters.len() {
        for id in behind {
            found.passing(
                Controller(id),
                "down or lagging; a majority of Kafka's voters must run, and be current",
            );
        }
    } else if !behind.is_empty() {
        found.warnings.push(format!(
            "{}: down or lagging. That can prevent a fallback: if another voter cannot reach the \
             nodes, neither side leads until one of them is repaired. Start all voters first",
            named("controller", behind)
        ));
    }
    let kept_from = kafka.succession.kept_from;
    for broker in state.brokers().map(|it| &it.fields) {
        // Kafka also lists the former directories of a broker.
        let last = quorum
            .observers
            .iter()
            .filter(|it| it.id == int(broker.broker_id))
            .max_by_key(|it| it.fetched_ms);
        let running = last.filter(|it| {
            broker.broker_status != BrokerStatus::Fenced || is_recent(it.fetched_ms, now_ms)
        });
        if broker.is_active()
            && last.is_some_and(|it| !is_recent(it.fetched_ms, now_ms))
            && !stored.contains(&int(broker.broker_id))
        {
            found.warnings.push(format!(
                "broker {}: active, but silent. The nodes hand back unless it returns, so wait until \
                 Kafka has fenced it", broker.broker_id));
        }
        if running.is_some_and(|it| it.end_offset < long(kept_from)) {
            let text = format!(
                "behind offset {kept_from}, where the shadow's records begin; wait, or stop such a broker"
            );
            found.passing(Broker(broker.broker_id), text);
        }
    }
}
