//! Finds the signposts that brokers need.
//!
//! A broker looks for a new leader only at the addresses in its file. It needs no signpost if they
//! name a majority of the nodes, because one of these knows the leader whenever there is one.

use std::collections::{BTreeMap, BTreeSet};

use super::findings::{ASK_LIMIT, CURRENT, Culprit, Findings};
use super::inquiry::ADDRESS_LISTS;
use crate::env::{Env, rt};
use crate::kraft::kafka::front::Front;
use crate::kraft::kafka::sight::settings::items;
use crate::kraft::metadata::{BrokerId, KafkaMode, Phase, State};
use crate::node::MemberStatus;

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

impl<E: Env> Front<E> {
    /// The signposts that each broker needs, if that is known.
    pub(super) fn needs(&self, state: &State) -> BTreeMap<BrokerId, Vec<BrokerId>> {
        let Some(kafka) = state.kafka().filter(|_| state.phase() == Phase::Leading) else {
            return BTreeMap::new();
        };
        let members = self.service.node().status().nodes;
        let needs = self.answers(state).into_iter().filter_map(|(id, answer)| {
            let settings = answer.ok()??;
            Some((
                id,
                needed(kafka, &members, ADDRESS_LISTS.iter().find_map(|it| settings.get(it))?)?,
            ))
        });
        needs.collect()
    }

    pub(super) fn running_signposts(&self) -> Vec<BrokerId> {
        let (sight, now) = (self.sight.lock(), rt::now::<E>());
        sight
            .signposts
            .iter()
            .filter(|(_, (at, _))| now - *at <= CURRENT)
            .map(|(id, _)| *id)
            .collect()
    }

    /// A stopped signpost helps no broker, so it can be retired while another one runs. The last
    /// one stays, because `yakt health` would otherwise hide the danger.
    pub(super) async fn check_retirement(
        &self,
        state: &State,
        ids: &[BrokerId],
        found: &mut Findings,
    ) {
        rt::timeout::<E, _>(ASK_LIMIT, self.inquire(self.processes(state), ASK_LIMIT)).await;
        let running = self.running_signposts();
        for (broker, needed) in self.needs(state) {
            let has_another = needed.iter().any(|id| running.contains(id) && !ids.contains(id));
            for id in needed.iter().filter(|id| ids.contains(id)) {
                let text = format!(
                    "controller {id} is needed to find the leader; restart with the addresses of `yakt kafka config`"
                );
                if running.contains(id) {
                    found.lasting(Culprit::Broker(broker), [text]);
                } else if !has_another || !self.has_settled() {
                    found.passing(Culprit::Broker(broker), text);
                }
            }
        }
    }
}
