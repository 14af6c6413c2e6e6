//! The conditions of Kafka mode that need an operator.
//!
//! They follow from the replicated state, and from the leader's report. Each ends
//! by itself when its cause is gone. They feed `/describe_health`, and so `yakt health` and the
//! console. They also feed the metric `yakt_kafka_problems`.

use yakt_metadata::{BrokerId, Divergence, ElectionRule, State};

use super::findings;
use crate::api::KafkaProblem;
use crate::service::migration::preflight::Report;
use crate::service::{jobs, migration};

/// Largest number of reported problems of one kind.
const REPORTED_MAX: usize = 20;

/// The size of about 30,000 ACLs, which a search passes in a few milliseconds.
const BRIEF_SECURITY_BYTES: usize = 10 << 20;

/// The problems of one kind. Each is a sentence with its remedy.
type Found<'a> = Box<dyn Iterator<Item = String> + 'a>;

type Search = fn(&State) -> Found<'_>;

/// The name of each kind, and the search for it.
const KINDS: &[(&str, Search)] = &[
    ("awaited_broker", awaited),
    ("disputed_partitions", disputed),
    ("diverged_broker", diverged),
    ("harmful_config", |state| Box::new(state.configs_in_force().harmful_configs())),
    ("ignored_acl", |state| Box::new(state.configs_in_force().ignored_acls().into_iter())),
    ("lagging_broker", |state| Box::new(findings::lagging(state))),
    ("lost_records", |state| Box::new(findings::witnesses(state))),
    ("outdated_broker", outdated),
    ("overridden_minimum", |state| Box::new(findings::overridden(state).into_iter())),
    ("unreadable_broker", |state| {
        Box::new(findings::unreadable(state, ElectionRule::Safe).map(|it| it.1))
    }),
    ("waiting_partitions", |state| Box::new(findings::waiting(state).into_iter())),
];

fn found(state: &State, search: Search) -> impl Iterator<Item = String> {
    state.kafka().map(|_| search(state)).into_iter().flatten().take(REPORTED_MAX)
}

/// Whether the searches could keep the node's thread busy for too long.
pub(super) fn take_long(state: &State) -> bool {
    state
        .kafka()
        .is_some_and(|it| state.may_have_long_gaps() || it.security.bytes > BRIEF_SECURITY_BYTES)
}

fn by_kind(
    state: &State,
    report: Option<&Report>,
) -> impl Iterator<Item = (&'static str, Vec<String>)> {
    let stored = KINDS.iter().map(|(kind, search)| (*kind, found(state, *search).collect()));
    let reported = migration::problems::all(state, report)
        .map(|(kind, all)| (kind, all.into_iter().take(REPORTED_MAX).collect()));
    stored.chain(reported)
}

pub(super) fn all(state: &State, report: Option<&Report>) -> Vec<KafkaProblem> {
    // Jobs have a metric of their own, because they also run outside Kafka mode.
    let jobs = ("blocked_job", jobs::status::blocked(state).take(REPORTED_MAX).collect());
    let problems = by_kind(state, report).chain([jobs]).flat_map(|(kind, all)| {
        all.into_iter().map(|message| KafkaProblem { kind: kind.to_owned(), message })
    });
    problems.collect()
}

/// The number of reported problems of every kind.
pub(in crate::service) fn counts(
    state: &State,
    report: Option<&Report>,
) -> impl Iterator<Item = (&'static str, usize)> {
    by_kind(state, report).map(|(kind, all)| (kind, all.len()))
}

/// The brokers that have not registered since a restore or a recovery. Their records may still say
/// that they are active.
pub(in crate::service) fn awaited_brokers(state: &State) -> impl Iterator<Item = BrokerId> {
    let brokers = state.brokers().map(|broker| &broker.fields);
    brokers
        .filter(|broker| state.kafka().is_some_and(|it| it.is_lost(broker.broker_epoch)))
        .map(|broker| broker.broker_id)
}

fn diverged(state: &State) -> Found<'_> {
    let others = state.diverged_brokers().filter(|id| state.witnesses().all(|it| it != *id));
    Box::new(others.map(|id| match state.divergence(id) {
        _ if state.has_lost_records(id) => format!("broker {id} was dismissed, and gets no records; restart it without its folder __cluster_metadata-0"),
        Some(Divergence::Returning) => format!("broker {id} has dropped the metadata of another history; restart it, unless it is starting"),
        _ => format!(
            "broker {id} has other metadata than the rescue had, so it gets no records, and is never \
             elected; follow \"A broker was left out\" in docs/kafka/rescue.md"
        ),
    }))
}

fn disputed(state: &State) -> Found<'_> {
    let (count, awaited) = state.disputes();
    let remedy = match awaited.first() {
        Some(id) if state.divergence(*id) == Some(Divergence::Refused) => format!(
            "restart broker {id} without its __cluster_metadata-0, or run `yakt brokers repair {id}` if it is lost"
        ),
        Some(id) => format!("start broker {id}, or run `yakt brokers repair {id}` if it is lost"),
        None => "if this lasts, the logs may contradict each other; `yakt partitions elect --all --unclean --dry-run` shows them"
            .to_owned(),
    };
    let text = format!(
        "{count} of the partitions have two histories, and wait until their logs are compared; {remedy}"
    );
    Box::new((count > 0).then_some(text).into_iter())
}

fn outdated(state: &State) -> Found<'_> {
    Box::new(state.brokers_to_restart().map(|id| {
        format!(
            "broker {id} missed records while it ran, and may take messages for partitions that it \
             has lost; restart broker {id}"
        )
    }))
}

fn awaited(state: &State) -> Found<'_> {
    Box::new(awaited_brokers(state).map(|id| {
        format!(
            "broker {id} has not returned since the restore or recovery; start it as \
             docs/kafka/restore.md describes, or run `yakt brokers remove {id}` if it is gone for good"
        )
    }))
}
