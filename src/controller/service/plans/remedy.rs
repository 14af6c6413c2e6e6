//! Chooses the remedy with the least loss for an offline partition of lost brokers.

use std::collections::BTreeSet;

use yakt_base::machine::Timestamp;
use yakt_metadata::{BrokerId, PartitionRecord, Stamped, State, Vacancy, is_internal};

use crate::api::{PLANNED_MAX, PlannedRepair, RecordLoss, RepairPlan};

pub(super) enum Remedy {
    /// This broker is not lost, and may have records that any repair would give up.
    Await(BrokerId),
    /// One of these running replicas leads. The first one is the best guess.
    Elect(Vec<BrokerId>, RecordLoss),
    /// All replicas are lost.
    Recreate,
}

impl Remedy {
    fn of(state: &State, lost: &BTreeSet<BrokerId>, it: &PartitionRecord) -> Self {
        let vacancy = Vacancy::of(state, &it.topic, it.partition_id);
        let (mut running, claimants) = vacancy
            .map(|it| (it.candidates, [it.claimants, it.missed].concat()))
            .unwrap_or_default();
        running.retain(|id| !lost.contains(id));
        // The new replica of a move may be empty.
        running.sort_by_key(|id| (it.adding.contains(id), it.last_known_leader != Some(*id)));
        let absent = claimants.iter().filter(|id| !running.contains(id));
        // After a restore, the lists may be older than the log of a broker that has not returned.
        let awaited = it.replicas.iter().filter(|id| state.is_awaited(**id));
        let mut better =
            it.isr.iter().chain(&it.eligible_leader_replicas).chain(absent).chain(awaited);
        if let Some(id) = better.find(|id| !lost.contains(id)) {
            return Self::Await(*id);
        }
        let down = it.replicas.iter().find(|id| !lost.contains(id) && !running.contains(id));
        match (running.first(), down) {
            (Some(id), _) if !it.adding.contains(id) => Self::Elect(running, RecordLoss::Some),
            (_, Some(id)) => Self::Await(*id),
            (Some(_), None) => Self::Elect(running, RecordLoss::All),
            (None, None) => Self::Recreate,
        }
    }

    pub(super) const fn loss(&self) -> Option<RecordLoss> {
        match self {
            Self::Await(_) => None,
            Self::Elect(_, loss) => Some(*loss),
            Self::Recreate => Some(RecordLoss::All),
        }
    }

    fn describe(&self, state: &State, lost: &BTreeSet<BrokerId>, it: &PartitionRecord) -> String {
        let runs = |id: BrokerId| {
            state.broker(&id.into()).is_some_and(|it| it.fields.is_active())
                && !state.is_awaited(id)
        };
        match self {
            Self::Await(id) if state.has_diverged(*id) => {
                format!("broker {id} may have its records, but gets no metadata; see `yakt health`")
            }
            Self::Await(id) if runs(*id) => {
                format!("broker {id} runs, and may have its records; check its log directories")
            }
            Self::Await(id) => {
                format!("broker {id} may have its records; start it, or name it as lost too")
            }
            Self::Recreate => "it starts empty on other brokers".to_owned(),
            Self::Elect(running, loss) => {
                let ids: Vec<_> = running.iter().map(ToString::to_string).collect();
                let kind =
                    if *loss == RecordLoss::All { "unfinished copy" } else { "outdated replica" };
                let down =
                    it.replicas.iter().find(|id| !lost.contains(id) && !running.contains(id));
                let hint =
                    down.map(|id| format!("; that on broker {id} is offline, and may have more"));
                format!(
                    "the {kind} on broker {} leads{}",
                    ids.join(" or "),
                    hint.unwrap_or_default()
                )
            }
        }
    }
}

/// The offline partitions with a replica on a `lost` broker.
pub(super) fn remedies(
    state: &State,
    lost: &BTreeSet<BrokerId>,
) -> impl Iterator<Item = (Stamped<PartitionRecord>, Remedy)> {
    let own = state
        .leaderless_partitions()
        .filter(|it| it.fields.replicas.iter().any(|id| lost.contains(id)));
    own.map(|it| {
        let remedy = Remedy::of(state, lost, &it.fields);
        (it, remedy)
    })
}

pub(super) fn plan(state: &State, offset: Timestamp, lost: &BTreeSet<BrokerId>) -> RepairPlan {
    let (mut counts, mut internal, mut partitions) = ([0; 3], 0, Vec::new());
    for (Stamped { fields, .. }, remedy) in remedies(state, lost) {
        let Some(topic) = state.topic(&fields.topic).map(|it| &it.fields.name) else { continue };
        let loss = remedy.loss();
        let count = match loss {
            None => &mut counts[0],
            Some(RecordLoss::All) => &mut counts[1],
            Some(RecordLoss::Some) => &mut counts[2],
        };
        *count += 1;
        internal += usize::from(loss.is_some() && is_internal(topic));
        if *count <= PLANNED_MAX {
            let detail = remedy.describe(state, lost, &fields);
            let PartitionRecord { partition_id, replicas, .. } = fields;
            partitions.push(PlannedRepair {
                topic: topic.clone(),
                partition_id,
                replicas,
                loss,
                detail,
            });
        }
    }
    partitions.sort_by(|a, b| {
        (a.loss, &a.topic, a.partition_id).cmp(&(b.loss, &b.topic, b.partition_id))
    });
    partitions.truncate(PLANNED_MAX);
    let [left, all_lost, some_lost] = counts;
    let more = left + all_lost + some_lost > partitions.len();
    RepairPlan {
        offset,
        some_lost,
        all_lost,
        left,
        internal,
        partitions,
        more,
        guessed: None,
        waiting: 0,
    }
}
