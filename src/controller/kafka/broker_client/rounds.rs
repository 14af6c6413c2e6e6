//! The leader's rounds: it calls each active broker before an election needs its logs.
//!
//! A call tests the connection and the right to read some topics, and reads the broker's file. Only a
//! change of the result enters the log.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use yakt_base::probe::sometimes;
use yakt_cluster::env::{Env, rt};
use yakt_cluster::node::Term;
use yakt_metadata::{BrokerFile, BrokerId, Command, Finding, Incarnation, TopicName};

use super::BrokerClient;
use super::log_ends::{CALL_LIMIT, epoch_request, throttle_of};
use crate::kafka::link::Link;
use crate::kafka::protocol::admin::{ConfigQuery, DescribeConfigsRequest, DescribedConfig};
use crate::kafka::protocol::quorum::FetchPartition;
use crate::kafka::protocol::{code, resource};
use crate::leader::{CHANGE_LIMIT, OPENING_LIMIT};

/// Pause between two looks for due calls. A new topic may be waiting for the first answer.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);

/// Pause between two calls of a broker that answers.
const INTERVAL: Duration = Duration::from_secs(15);

/// Longest pause between two calls of a broker that does not.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Largest number of calls at the same time.
const CALLS_MAX: usize = 16;

/// Largest number of topics that one call examines. The next call continues after them.
const TOPICS_MAX: usize = 1_000;

/// Largest number of characters in a stored reason.
const REASON_CHARS_MAX: usize = 400;

/// The source of a value in a broker's file.
const STATIC: i8 = 4;

/// The calls of one incarnation.
struct Visit<I> {
    broker: Incarnation,
    due: I,
    /// The start of the first call in a row that has failed.
    failing_since: Option<I>,
    next: Portion,
}

/// The topics of the next call.
struct Portion {
    first: Option<TopicName>,
    /// Their largest number. A quota may let only a small answer pass.
    width: usize,
}

impl<E: Env> BrokerClient<E> {
    pub(in crate::kafka) async fn do_rounds(&self) -> Infallible {
        loop {
            rt::sleep::<E>(LOOK_INTERVAL).await;
            if let Some(term) = self.local.node().leading_term() {
                self.call_brokers(term).await;
            }
        }
    }

    /// Returns when this node no longer leads in `term`.
    async fn call_brokers(&self, term: Term) {
        // A broker that is being called has no visit here.
        let mut visits = BTreeMap::<BrokerId, Option<Visit<_>>>::new();
        let (node, mut calls) = (self.local.node(), FuturesUnordered::new());
        while let Some(view) = node.image().filter(|_| node.leading_term() == Some(term)) {
            let (now, state) = (rt::now::<E>(), &view.state);
            for it in state.brokers().map(|it| &it.fields).filter(|it| it.is_active()) {
                let broker = Incarnation { broker_id: it.broker_id, broker_epoch: it.broker_epoch };
                if !state.can_note(broker) || state.is_awaited(it.broker_id) {
                    continue;
                }
                let next = || Portion { first: None, width: TOPICS_MAX };
                let first = || Visit { broker, due: now, failing_since: None, next: next() };
                let known = visits.entry(it.broker_id).or_insert_with(|| Some(first()));
                let due = known.take_if(|it| {
                    calls.len() < CALLS_MAX && (it.due <= now || it.broker != broker)
                });
                // A broker that was fenced in between has had no call, and so has failed none.
                let is_continued =
                    |it: &Visit<_>| it.broker == broker && now < it.due + OPENING_LIMIT;
                calls.extend(
                    due.map(|it| self.visit(term, if is_continued(&it) { it } else { first() })),
                );
            }
            drop(view);
            let ended = async {
                while let Some(visit) = calls.next().await {
                    visits.insert(visit.broker.broker_id, Some(visit));
                }
                std::future::pending::<()>().await;
            };
            rt::timeout::<E, _>(LOOK_INTERVAL, ended).await;
        }
    }

    async fn visit(&self, term: Term, mut visit: Visit<rt::Instant<E>>) -> Visit<rt::Instant<E>> {
        let (begun, id) = (rt::now::<E>(), visit.broker.broker_id);
        let (file, obstacle) = match Box::pin(self.call_broker(id, &mut visit.next)).await {
            Ok((file, access)) => (file, access.err()),
            Err(reason) => (None, Some(reason)),
        };
        let now = rt::now::<E>();
        visit.failing_since = obstacle.as_ref().map(|_| visit.failing_since.unwrap_or(begun));
        let failing_for = visit.failing_since.map(|since| now - since);
        visit.due = now + failing_for.map_or(INTERVAL, |it| (it / 4).min(RETRY_INTERVAL));
        // A broker that starts has not opened its port yet, and one that has died is not fenced yet.
        if file.is_none() && failing_for.is_some_and(|it| it < OPENING_LIMIT) {
            return visit;
        }
        sometimes!("a node finds a broker whose logs it cannot read", obstacle.is_some());
        let obstacle = obstacle.map(|it| it.chars().take(REASON_CHARS_MAX).collect::<String>());
        if !self.note_call(term, visit.broker, file, obstacle).await {
            visit.due = now;
        }
        visit
    }

    /// Returns whether the state has the result.
    async fn note_call(
        &self,
        term: Term,
        broker: Incarnation,
        file: Option<BrokerFile>,
        obstacle: Option<String>,
    ) -> bool {
        let (node, id) = (self.local.node(), broker.broker_id);
        let is_known = node.image().is_some_and(|it| {
            it.state.log_access(id).is_some_and(|known| known.is_err() == obstacle.is_some())
                && (file.is_none() || file == it.state.current_file(id).map(|it| it.0))
        });
        if is_known {
            return true;
        }
        if let Some(reason) = &obstacle {
            tracing::warn!(broker = %id, reason, "cannot read the logs of a broker");
        }
        let change = Command::NoteBroker(broker, Finding::Called { file, obstacle });
        node.propose_in(term, &change.into(), CHANGE_LIMIT).await.is_ok()
    }

    /// The file of `broker`, and whether it lets this node read the topics of `portion`.
    async fn call_broker(
        &self,
        broker: BrokerId,
        portion: &mut Portion,
    ) -> Result<(Option<BrokerFile>, Result<(), String>), String> {
        let mut link = self.link_to_broker(&self.local.own_view()?.state, broker).await?;
        let file = read_file(&mut link, broker).await?;
        let (mut topics, after) = self.local.own_view()?.state.replicated_topics(
            broker,
            portion.first.as_ref(),
            TOPICS_MAX,
        );
        let next = topics.get(portion.width).cloned().or(after);
        topics.truncate(portion.width);
        // A broker checks the rights before it finds that there is no such partition.
        let unknown = || vec![FetchPartition { index: i32::MAX, ..FetchPartition::default() }];
        let request = epoch_request(topics.iter().map(|it| (it.to_string(), unknown())).collect());
        let answer = link.call(&request, 12, CALL_LIMIT).await?;
        // A throttled answer is empty, and so hides a refusal.
        if answer.topics.is_empty() && !topics.is_empty() {
            portion.width = topics.len().div_ceil(2);
            throttle_of(&answer)?;
            return Err("a quota throttles every Fetch of the nodes".to_owned());
        }
        let is_refused = |name: &&TopicName| {
            let own = answer.topics.iter().filter(|it| it.name == name.as_str());
            own.flat_map(|it| &it.partitions).any(|it| it.error == code::TOPIC_AUTHORIZATION_FAILED)
        };
        let refused = topics.iter().find(is_refused);
        portion.first = refused.cloned().or(next);
        let refusal =
            refused.map(|name| format!("it does not allow the nodes Read on the topic {name}"));
        // Otherwise, the next throttle would replace the refusal as the reason.
        if refusal.is_none() {
            portion.width = (2 * portion.width).min(TOPICS_MAX);
        }
        Ok((file, refusal.map_or(Ok(()), Err)))
    }
}

/// `None` if the broker refuses.
async fn read_file<E: Env>(
    link: &mut Link<E>,
    broker: BrokerId,
) -> Result<Option<BrokerFile>, String> {
    let keys = Some(BrokerFile::NAMES.map(str::to_owned).into());
    let resources = vec![ConfigQuery { kind: resource::BROKER, name: broker.to_string(), keys }];
    let request =
        DescribeConfigsRequest { resources, wants_synonyms: true, wants_documentation: false };
    let answer = link.call(&request, 4, CALL_LIMIT).await?.resources.pop();
    Ok(answer.filter(|it| it.error == code::NONE).and_then(|it| {
        let [min_isr, replication_factor, partitions] =
            BrokerFile::NAMES.map(|name| in_file(&it.configs, name));
        Some(BrokerFile {
            min_isr: min_isr?,
            replication_factor: replication_factor?,
            partitions: partitions?,
        })
    }))
}

/// A dynamic config hides the value in the file, but the synonyms still have it.
fn in_file(configs: &[DescribedConfig], name: &str) -> Option<u32> {
    let synonyms = &configs.iter().find(|it| it.name == name)?.synonyms;
    let own = synonyms.iter().find(|it| it.source == STATIC);
    own.map_or(Some(1), |it| it.value.as_ref()?.trim().parse().ok())
}
