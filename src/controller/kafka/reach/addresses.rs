//! The nodes try each other's Kafka addresses, as a broker would.
//!
//! The leader tries each running member, and each follower tries the leader. An attempt is one
//! `ApiVersions` that names the expected node. It needs no login, and it unmasks an address that leads to
//! another process, such as `localhost`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::{join, join_all};
use yakt_base::codec::{decode_versioned, encode_versioned};
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::NodeId;
use yakt_metadata::{KafkaMode, named};

use super::Reachability;
use super::observations::{Attempt, Failures, News};
use crate::kafka::archive::NEWS_REQUEST;
use crate::kafka::protocol::quorum::ApiVersionsRequest;
use crate::service::Node;

/// Longest wait for a node. The checks of a takeover wait for it too.
const ATTEMPT_LIMIT: Duration = Duration::from_millis(1_500);

/// Pause before an address that works is tried again.
const SUCCESS_PAUSE: Duration = Duration::from_secs(15);

/// The pause doubles up to this time while only TLS fails. The other node logs each such attempt.
const REFUSAL_PAUSE: Duration = Duration::from_mins(10);

/// `yakt health` names an address after this many failures in a row. One may be a restart.
const FAILURES_NAMED: u32 = 2;

fn is_local(addr: &str) -> bool {
    addr.to_ascii_lowercase().starts_with("localhost:")
        || addr.parse::<SocketAddr>().is_ok_and(|it| it.ip().to_canonical().is_loopback())
}

/// The request that only `node` of this cluster answers with `is_addressee`.
pub(in crate::kafka) fn greeting<E: Env>(local: &Node<E>, node: NodeId) -> ApiVersionsRequest {
    let cluster = local.status().cluster_id.unwrap_or_default().simple();
    ApiVersionsRequest {
        software_name: "yakt".to_owned(),
        software_version: format!("{cluster}.{node}"),
    }
}

impl<E: Env> Reachability<E> {
    /// Returns the longest pause before the next attempt, or the reason of a failure.
    async fn greet(&self, node: NodeId, addr: &str) -> Result<Duration, String> {
        let protocol = self.dialer.calling_protocol();
        let calling = async {
            let transport =
                self.dialer.calling_transport(protocol).await.map_err(|it| it.to_string())?;
            let mut link = self.dialer.connect_with(addr, &transport, None).await?;
            link.call(&greeting(self.local.node(), node), 3, ATTEMPT_LIMIT).await
        };
        match calling.await {
            Ok(answer) if answer.is_addressee => Ok(SUCCESS_PAUSE),
            Ok(_) => Err(format!("another process answers at {addr}")),
            // The nodes' certificates need to suit only the brokers, so an open port must suffice.
            Err(_)
                if protocol.has_tls()
                    && !self.leads_home(node, addr)
                    && rt::dial(self.local.node().env(), addr).await.is_ok() =>
            {
                Ok(REFUSAL_PAUSE)
            }
            Err(reason) => Err(reason),
        }
    }

    /// Whether `addr` leads to this machine, although `node` runs on another one.
    fn leads_home(&self, node: NodeId, addr: &str) -> bool {
        let members = self.local.node().status().nodes;
        is_local(addr) && members.iter().any(|it| it.id == node && !is_local(&it.raft))
    }

    async fn try_address(&self, node: NodeId, addr: String) {
        let result = rt::timeout::<E, _>(ATTEMPT_LIMIT, Box::pin(self.greet(node, &addr))).await;
        let result = result
            .unwrap_or_else(|| Err(format!("{addr} did not answer within {ATTEMPT_LIMIT:?}")));
        self.observed(|seen| {
            let before = seen.attempts.remove(&node).filter(|it| it.addr == addr);
            let doubled =
                before.as_ref().map(|it| 2 * it.pause).unwrap_or_default().max(SUCCESS_PAUSE);
            let pause = doubled.min(result.clone().unwrap_or_default());
            let count =
                before.and_then(|it| it.failures).map_or(1, |it| it.count.saturating_add(1));
            let failures = result.err().map(|reason| Failures { count, reason });
            seen.attempts.insert(node, Attempt { addr, failures, at: rt::now::<E>(), pause });
        });
    }

    /// The nodes that this one tries.
    pub(super) fn targets(&self) -> Vec<(NodeId, String)> {
        let node = self.local.node();
        let Some(view) = node.image() else {
            return Vec::new();
        };
        let (leads, leader) = (node.leading_term().is_some(), node.known_leader().map(|it| it.0));
        let all = view.state.kafka().into_iter().flat_map(KafkaMode::controllers);
        let others = all.filter(|it| it.node != node.id() && (leads || Some(it.node) == leader));
        others.map(|it| (it.node, it.host.with_port(it.port))).collect()
    }

    async fn collect_news(&self) {
        let node = self.local.node();
        if node.leading_term().is_none() {
            return;
        }
        let calls =
            (!self.targets().is_empty()).then(|| node.ask_companions(NEWS_REQUEST, ATTEMPT_LIMIT));
        let answers = join_all(calls.unwrap_or_default()).await;
        let news = answers.iter().flatten().filter_map(|it| decode_versioned::<News>(it).ok());
        self.observed(|seen| {
            seen.news = news.map(|it| (it.node, it)).collect();
            // The address of a node that is down says nothing.
            seen.attempts.retain(|node, _| seen.news.contains_key(node));
        });
    }

    pub(super) async fn try_due_addresses(&self) {
        self.collect_news().await;
        let (mut due, leads) = (self.targets(), self.local.node().leading_term().is_some());
        self.observed(|seen| {
            due.retain(|(node, addr)| {
                let is_due = |last: &Attempt<rt::Instant<E>>| {
                    last.addr != *addr || rt::now::<E>() - last.at >= last.pause
                };
                (!leads || seen.news.contains_key(node))
                    && seen.attempts.get(node).is_none_or(is_due)
            });
        });
        join_all(due.into_iter().map(|(node, addr)| self.try_address(node, addr))).await;
    }

    pub(in crate::kafka) async fn try_addresses_now(&self) {
        let attempts = self.targets().into_iter().map(|(node, addr)| self.try_address(node, addr));
        join(self.collect_news(), join_all(attempts)).await;
    }

    fn own_bad_settings(&self) -> impl Iterator<Item = String> {
        self.local
            .options()
            .malformed_lines()
            .map(|it| format!("node {}: {it}", self.local.own().node))
    }

    pub(super) fn publish_news(&self) {
        let news = self.observed(|seen| News {
            node: self.local.own().node,
            term: seen.term,
            attempts: seen.attempts.iter().map(|(node, it)| (*node, it.failures.clone())).collect(),
            bad_settings: self.own_bad_settings().collect(),
            warnings: self.local.options().warnings.clone(),
        });
        self.archive.publish(NEWS_REQUEST, encode_versioned(&news).into());
    }

    /// The malformed settings of this node. A leader adds those of the other running members.
    pub(in crate::kafka) fn bad_settings(&self) -> BTreeSet<String> {
        self.observed(|seen| {
            seen.news
                .values()
                .flat_map(|it| it.bad_settings.clone())
                .chain(self.own_bad_settings())
                .collect()
        })
    }

    /// The warnings about the files of this leader and of the other running members.
    pub(in crate::kafka) fn setting_warnings(&self) -> Vec<String> {
        let mut all = BTreeMap::<String, BTreeSet<NodeId>>::new();
        self.observed(|seen| {
            let others = seen.news.values().map(|it| (it.node, &it.warnings));
            for (node, texts) in
                others.chain([(self.local.own().node, &self.local.options().warnings)])
            {
                for text in texts {
                    all.entry(text.clone()).or_default().insert(node);
                }
            }
        });
        all.into_iter().map(|(text, nodes)| format!("{}: {text}", named("node", nodes))).collect()
    }

    /// The running nodes whose addresses have failed `count` times in a row, each with its repair. The
    /// leader's own address works if one broker or one follower has reached it.
    fn failing(&self, count: u32) -> BTreeMap<NodeId, String> {
        self.observed(|seen| {
            let current =
                seen.news.values().filter(|it| it.term == seen.term && seen.contacts.is_empty());
            let own: Option<Vec<_>> = current
                .filter_map(|it| it.attempts.get(&self.local.own().node))
                .map(Option::as_ref)
                .collect();
            let own = own.into_iter().flatten().map(|it| (self.local.own().node, it));
            let others = seen
                .news
                .keys()
                .filter_map(|node| Some((*node, seen.attempts.get(node)?.failures.as_ref()?)));
            let text = |reason: &str| {
                format!(
                    "other nodes cannot reach it at its Kafka address ({reason}); correct its \
                     --kafka-advertise, or open that port to the nodes and the brokers"
                )
            };
            others
                .chain(own)
                .filter(|(_, it)| it.count >= count)
                .map(|(node, it)| (node, text(&it.reason)))
                .collect()
        })
    }

    /// Whether other nodes run, and none has tried the address of this leader yet.
    pub(in crate::kafka) fn is_untried(&self) -> bool {
        self.observed(|seen| {
            let has_tried = |it: &News| {
                it.term == seen.term && it.attempts.contains_key(&self.local.own().node)
            };
            !seen.news.is_empty() && !seen.news.values().any(has_tried)
        })
    }

    /// The nodes whose last attempt has failed.
    pub(in crate::kafka) fn doubtful_addresses(&self) -> BTreeMap<NodeId, String> {
        self.failing(1)
    }

    pub(in crate::kafka) fn wrong_addresses(&self) -> Vec<String> {
        self.failing(FAILURES_NAMED)
            .iter()
            .map(|(node, fault)| format!("node {node}: {fault}"))
            .collect()
    }

    pub(super) fn has_wrong_address(&self) -> bool {
        self.failing(FAILURES_NAMED).contains_key(&self.local.own().node)
    }
}
