//! Eligible leader replicas, the *ELR* (KIP-966).
//!
//! A leader commits no message while its ISR is below the minimum. So a replica that leaves such an
//! ISR keeps every committed message, unless it stops uncleanly. This holds only while the
//! controller and all brokers use the same minimum.

use super::step::{RowChange, Step};
use super::{Decider, Decision};
use crate::feature::ELR_VERSION;
use crate::migrate::rules::Rule;
use crate::state::{Entry, MIN_ISR, Replicas, Row, Slot};
use crate::{
    ConfigRecord, ConfigResource, PartitionId, Record, Rejection, RejectionCode, Stamped,
    UpdateFeature,
};

impl Decider<'_> {
    /// The size of the ISR from which a partition commits messages.
    pub(super) fn minimum(&self, row: &Row) -> usize {
        let (state, topic) = (self.state, row.topic());
        let own = ConfigResource::Topic(state.topic_table()[topic].fields.name.clone());
        let owners = [own, ConfigResource::Broker(None)];
        let set = owners.iter().find_map(|owner| state.min_isr().read(owner, state.rules()));
        let set = set.or_else(|| state.fallbacks().get(MIN_ISR)?.parse().ok());
        let first = self.partitions().slot(topic, PartitionId::MIN);
        let first = first.map_or(row, |slot| self.partitions().row(slot));
        first.lists().all.len().min(set.unwrap_or(1))
    }

    /// Sets the ELR and the last known leader of `next`, before the election. An awaited broker
    /// does not enter the ELR, because it may have left the ISR in a lost change.
    pub(super) fn note_eligible(&self, row: &Row, next: &mut Replicas) {
        let Replicas { all, isr, elr, last_leader, .. } = next;
        if self.state.keeps_elr() {
            let before = row.lists();
            *last_leader = last_leader.or(before.leader);
            if isr.len() >= self.minimum(row) {
                elr.clear();
            } else {
                elr.extend(before.isr.iter().filter(|id| !self.state.is_awaited(**id)));
                elr.sort_unstable();
            }
        }
        elr.retain(|id| all.contains(id) && !isr.contains(id));
        last_leader.take_if(|id| !all.contains(id));
    }

    /// The minimum for all brokers, if the cluster has none. It is lower than that of no broker.
    fn first_minimum(&self) -> String {
        let (state, given) = (self.state, self.state.fallbacks().get(MIN_ISR).unwrap_or("1"));
        if !state.rules().has(Rule::ReadFiles) {
            return given.to_owned();
        }
        let own = state.brokers().map(|it| state.min_isr().of_broker(it.fields.broker_id));
        own.fold(state.min_isr().cluster_default(), usize::max).to_string()
    }

    /// Refuses to turn eligible leader replicas on while their minimum could override a higher one.
    pub(super) fn check_minimum_is_known(&self) -> Result<(), Rejection> {
        let state = self.state;
        if !state.rules().has(Rule::ReadFiles)
            || state.keeps_elr()
            || state.min_isr().assumed().is_none()
        {
            return Ok(());
        }
        let message = format!(
            "{ELR_VERSION} needs one {MIN_ISR} for all brokers, and the nodes have not read the file \
             of every broker; first run `yakt configs set brokers {MIN_ISR}=N`"
        );
        Err(Rejection::new(RejectionCode::UnsupportedVersion, message))
    }

    /// Unlike an operator's update, this lowers the minimum of no broker.
    pub(super) fn turn_on_eligible(&self) -> Result<Decision, Rejection> {
        let state = self.state;
        let default = state.min_isr().read(&ConfigResource::Broker(None), state.rules());
        let mut own =
            state.brokers().map(|it| state.min_isr().of_broker(it.fields.broker_id)).peekable();
        let is_due = state.wants_eligible()
            && own.peek().is_some()
            && own.all(|it| default.is_none_or(|all| it <= all));
        let name = ELR_VERSION.parse().ok().filter(|_| is_due).ok_or_else(|| {
            Rejection::new(RejectionCode::UnsupportedVersion, format!("{ELR_VERSION} is not due"))
        })?;
        self.update_feature(&UpdateFeature { name, level: 1, allow_downgrade: false })
    }

    /// The steps after which all brokers have one minimum, which the controller knows.
    pub(super) fn one_minimum(&self) -> Vec<Step> {
        let has =
            |owner: &ConfigResource| self.state.config_table().value(owner, MIN_ISR).is_some();
        let default = Some(ConfigResource::Broker(None)).filter(|all| !has(all));
        let single = self.brokers().by_id().keys().map(|id| ConfigResource::Broker(Some(*id)));
        let changes = default
            .map(|all| (all, self.first_minimum().parse().ok()))
            .into_iter()
            .chain(single.filter(has).map(|one| (one, None)));
        let steps = changes.filter_map(|(resource, value)| {
            let fields = ConfigRecord { resource, name: MIN_ISR.parse().ok()?, value };
            Some(Step::Replay(Stamped { timestamp: self.now, fields }.into()))
        });
        steps.collect()
    }

    /// `decision`, and then the end of the ELRs whose minimum it writes: Kafka's `ClearElrRecord`.
    pub(super) fn forgetting_eligible(&self, mut decision: Decision) -> Decision {
        let owner = decision.steps.iter().find_map(|step| match step {
            Step::Replay(Entry::Plain(Record::Config(it)))
                if it.fields.name.as_str() == MIN_ISR =>
            {
                Some(&it.fields.resource)
            }
            _ => None,
        });
        let topic = match owner {
            None => return decision,
            Some(ConfigResource::Broker(_)) => None,
            Some(ConfigResource::Topic(name)) => self.topics().by_name().get(name).copied(),
        };
        let partitions = &self.partitions();
        let is_concerned = |slot: &Slot| topic.is_none_or(|it| it == partitions.row(*slot).topic());
        let slots = partitions.with_eligible().filter(is_concerned);
        decision.steps.push_back(Step::rows(RowChange::ForgetEligible, slots));
        decision
    }

    /// An empty ISR commits nothing under any minimum, so its partition keeps the lists.
    pub(super) fn partition_without_eligible(&self, slot: Slot) -> Option<Row> {
        let row = Some(self.partitions().row(slot)).filter(|row| !row.lists().isr.is_empty())?;
        self.next_row(
            row,
            &Replicas { elr: Vec::new(), last_leader: None, ..row.lists().to_replicas() },
        )
    }
}
