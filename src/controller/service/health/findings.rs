//! The problems and warnings that follow from the findings about brokers, and the waits of elections.

use std::collections::BTreeMap;

use yakt_metadata::{BrokerId, ElectionRule, Mandate, State, Vacancy, named};

/// Largest number of offline partitions that one search examines.
const EXAMINED_MAX: usize = 2_000;

/// Largest number of brokers in one sentence.
const NAMED_MAX: usize = 20;

pub(super) fn lagging(state: &State) -> impl Iterator<Item = String> {
    state.lagging_brokers().map(|(id, cause)| {
        let cause = if cause.is_empty() { String::new() } else { format!(" ({cause})") };
        format!(
            "broker {id} sends heartbeats, but has not applied the metadata for 10 s or more{cause}; \
             see its log, and restart it"
        )
    })
}

pub(super) fn witnesses(state: &State) -> impl Iterator<Item = String> {
    state.witnesses().map(|id| {
        format!(
            "broker {id} has changes that the nodes have lost, so deletions, jobs, healing and the \
             elections of its partitions are held; get the changes back with `yakt kafka import`, or \
             give them up with `yakt brokers dismiss {id}` (docs/kafka/rescue.md)"
        )
    })
}

/// Under the safe rule, these are problems. Under Kafka's, they are warnings.
pub(super) fn unreadable(
    state: &State,
    rule: ElectionRule,
) -> impl Iterator<Item = (BrokerId, String)> {
    let cost = match rule {
        ElectionRule::Safe => {
            "After a power loss, its partitions would stay offline until `yakt partitions elect --all \
             --unclean`, which can lose messages. Give the nodes access, or accept Kafka's risk with \
             `yakt elections set --rule kafka`"
        }
        ElectionRule::Kafka => "After a power loss, an older replica may lead, and lose messages",
    };
    let all = state.unreadable_brokers().filter(move |_| state.election_rule() == rule);
    all.map(move |(id, reason)| {
        (id, format!("the nodes cannot read the logs of broker {id}: {reason}. {cost} (docs/kafka/elections.md)"))
    })
}

/// One sentence for all brokers whose files demand more copies than the cluster's default does.
pub(super) fn overridden(state: &State) -> Option<String> {
    let all = state.brokers().filter_map(|it| {
        let (id, own) =
            (it.fields.broker_id, state.broker_file(it.fields.broker_id)?.min_isr as usize);
        state.min_isr().dynamic(id).filter(|stored| *stored < own).map(|stored| (id, own, stored))
    });
    let all: Vec<_> = all.take(NAMED_MAX).collect();
    let (id, own, stored) = all.iter().max_by_key(|it| it.1)?;
    let default = state.min_isr().cluster_default();
    let owner = if default < *own { "brokers".to_owned() } else { format!("broker:{id}") };
    Some(format!(
        "the stored min.insync.replicas={stored} overrides up to {own} in the files of {}, so acks=all \
         needs fewer copies; run `yakt configs set {owner} min.insync.replicas={own}`, or change the files",
        named("broker", all.iter().map(|it| it.0))
    ))
}

/// The brokers that keep eligible leader replicas off, although they answer.
pub(super) fn unread(state: &State) -> Option<(Vec<BrokerId>, String)> {
    let is_needed = state.wants_eligible() && state.min_isr().assumed().is_some();
    let all = state.unread_brokers().filter(|id| is_needed && state.log_access(*id).is_some());
    let all: Vec<_> = all.take(NAMED_MAX).collect();
    let text = format!(
        "eligible leader replicas stay off, because the nodes cannot read the min.insync.replicas of {}; \
         allow them DescribeConfigs on the cluster, or run `yakt configs set brokers min.insync.replicas=N`",
        named("broker", &all)
    );
    (!all.is_empty()).then_some((all, text))
}

/// One sentence for all offline partitions that have a running replica, by their most frequent reason.
pub(super) fn waiting(state: &State) -> Option<String> {
    let mut reasons = BTreeMap::new();
    for it in Vacancy::waiting(state, EXAMINED_MAX) {
        let is_comparing = it.mandate.is_some_and(|it| it != Mandate::LostClaim);
        let missed = it.missed.first().copied().filter(|_| !is_comparing);
        reasons.entry((missed, is_comparing)).or_insert((0_usize, it)).0 += 1;
    }
    let (reason, (count, first)) = reasons.into_iter().max_by_key(|(_, (count, _))| *count)?;
    let name = format!("{}-{}", first.topic.fields.name, first.key().1);
    let which = if count == 1 {
        format!("partition {name} waits")
    } else {
        format!("partitions such as {name} wait")
    };
    Some(match reason {
        (Some(id), _) => format!(
            "{which} for broker {id}, which may have the newest log; start it with its disks, or run \
             `yakt brokers repair {id}` if it is lost"
        ),
        (None, true) => format!(
            "{which} for a comparison of logs; if this lasts, `yakt partitions elect --all --unclean` \
             shows the reason, and elects at the risk of a loss"
        ),
        (None, false) => format!(
            "{which} for an operator, because the logs that were in sync are gone; `yakt partitions \
             elect --all --unclean` elects the newest of the others, and loses messages"
        ),
    })
}
