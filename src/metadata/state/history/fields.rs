//! The old and new values in each entry, and in the objects that no record describes: jobs,
//! cordons, healing and guard rails. No secret gets past this file.

use std::collections::BTreeSet;
use std::fmt::{self, Display};

use super::subject::{acl_resource, of_configs, text_of};
use super::{Action, Draft, EventDrafter};
use crate::security::acl;
use crate::state::jobs::Jobs;
use crate::state::{Entry, KafkaMode, Row, Slot, State};
use crate::value::HIDDEN;
use crate::{
    BrokerId, BrokerStatus, ConfigRecord, ConfigResource, ConfigValue, GuardRails, Harm, Healing,
    JobGoal, JobScope, LogEnd, Record, RegisterBrokerRecord, ScramMechanism, SecurityRecord,
    is_secret,
};

/// Items with commas between them.
#[derive(PartialEq)]
struct List<'a, T>(&'a [T]);

fn list<T>(items: &[T]) -> Option<List<'_, T>> {
    (!items.is_empty()).then_some(List(items))
}

impl<T: Display> Display for List<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |place| if place == 0 { "" } else { "," };
        self.0.iter().enumerate().try_for_each(|(place, item)| write!(f, "{}{item}", comma(place)))
    }
}

impl EventDrafter<'_> {
    /// Notes the change that `entry` is about to make.
    pub(in crate::state) fn note_entry(&mut self, entry: &Entry) {
        if let Entry::Partition(partition) = entry {
            return self.note_row(&partition.row);
        }
        if let Some(mut draft) = self.0.draft.take() {
            draft.note(self.0, entry);
            self.0.draft = Some(draft);
        }
    }

    /// Notes the logs that were compared for the election of a partition.
    pub(crate) fn note_logs(&mut self, slot: Slot, logs: &[(BrokerId, Option<LogEnd>)]) {
        let state = &mut *self.0;
        let Some(draft) = state.draft.as_mut().filter(|_| !logs.is_empty()) else { return };
        let row = state.partitions.row(slot);
        let texts = logs.iter().map(|(id, end)| match end {
            Some(end) => format!("broker {id} ({end})"),
            None => format!("broker {id} (no answer)"),
        });
        let name = format!("{}-{} logs", state.topics[row.topic()].fields.name, row.partition_id());
        draft.add(&name, None, Some(&texts.collect::<Vec<_>>().join(", ")));
    }

    /// Large commands only count here, unless an election may be unclean.
    fn note_row(&mut self, row: &Row) {
        let state = &mut *self.0;
        let is_listed = state.draft.as_mut().is_some_and(|draft| {
            draft.counts.partitions += 1;
            draft.lists_partitions
        });
        let (after, id) = (row.lists(), row.partition_id());
        if !is_listed && !after.recovering {
            return;
        }
        let Some(slot) = state.partitions.slot(row.topic(), id) else { return };
        let (before, topic) = (state.partitions.row(slot).lists(), &state.topics[row.topic()]);
        let is_unclean = after.follows_uncleanly(&before, state.rules);
        if is_unclean {
            state.unclean.note(topic, row);
        }
        let (Some(draft), name) = (&mut state.draft, &topic.fields.name) else { return };
        if is_unclean || is_listed {
            draft.note_topic(name.as_str());
        }
        if is_unclean {
            draft.counts.unclean += 1;
            draft.compare(
                format_args!("{name}-{id} leader (unclean)"),
                before.leader,
                after.leader,
            );
        } else if is_listed {
            draft.compare(format_args!("{name}-{id} leader"), before.leader, after.leader);
            draft.compare(format_args!("{name}-{id} isr"), list(&before.isr), list(&after.isr));
        }
        if is_listed {
            draft.compare(format_args!("{name}-{id} replicas"), list(before.all), list(after.all));
            let (before, after) = (list(before.removing), list(after.removing));
            draft.compare(format_args!("{name}-{id} removing"), before, after);
        }
    }
}

impl Draft {
    fn note(&mut self, state: &State, entry: &Entry) {
        match (entry, state.kafka()) {
            // The job's throttle stands for the configs of all its brokers and topics.
            (Entry::Plain(Record::Config(_)), _)
                if matches!(
                    self.action,
                    Action::AlterJob | Action::AdvanceJob | Action::EndJob
                ) => {}
            (Entry::Plain(Record::Config(it)), _) => self.note_config(state, &it.fields),
            // Outside Kafka mode, a topic's configs end without records of their own.
            (Entry::Plain(Record::RemoveTopic(it)), _) => {
                for (name, value) in
                    state.configs.of(&ConfigResource::Topic(it.fields.name.clone()))
                {
                    self.note_value(
                        name.as_str(),
                        is_secret(name.as_str()),
                        Some(value.as_str()),
                        None,
                    );
                }
            }
            // A registration first closes the former incarnation.
            (Entry::Broker(it, _), _)
                if self.action == Action::RegisterBroker && it.fields.is_closed() => {}
            (Entry::Plain(Record::FeatureLevel(it)), _) => {
                let name = it.fields.name.as_str();
                self.compare(name, Some(state.feature_level(name)), Some(it.fields.feature_level));
            }
            (Entry::Broker(it, _), _) => {
                let before = state.brokers.latest(it.fields.broker_id);
                self.note_broker(before.map(|it| &it.fields), &it.fields);
            }
            (Entry::ClientConfig(it), Some(kafka)) => {
                let (name, all) = (it.name.as_str(), kafka.configs_of(&it.resource));
                let [before, after] =
                    [all.get(name), it.value.as_ref()].map(|it| it.map(ConfigValue::as_str));
                self.note_value(name, is_secret(name), before, after);
            }
            (Entry::Security(record), Some(kafka)) => self.note_security(kafka, record),
            (Entry::Token(token, exists), Some(kafka)) => {
                let before = kafka.security.tokens.get(&token.id).map(|it| it.expires_ms);
                self.compare("expiresMs", before, exists.then_some(token.expires_ms));
            }
            _ => {}
        }
    }

    fn note_config(&mut self, state: &State, config: &ConfigRecord) {
        let (resource, name) = (&config.resource, config.name.as_str());
        let is_hidden = is_secret(name) || resource.may_be_secret(name);
        let (before, owner) = (state.configs.value(resource, name), of_configs(resource));
        let after = config.value.as_ref().map(ConfigValue::as_str);
        if self.is_about(&owner) {
            self.note_value(name, is_hidden, before, after);
        } else {
            self.note_value(&format!("{name} of {}", text_of(&owner)), is_hidden, before, after);
        }
    }

    fn note_value(
        &mut self,
        name: &str,
        is_hidden: bool,
        before: Option<&str>,
        after: Option<&str>,
    ) {
        if is_hidden {
            self.note_secret(name, before.is_some(), after.is_some());
        } else if before != after {
            self.add(name, before, after);
        }
    }

    /// An equal value is noted too. Otherwise the history would confirm a guess.
    fn note_secret(&mut self, name: &str, was_set: bool, is_set: bool) {
        if was_set || is_set {
            self.add(name, was_set.then_some(HIDDEN), is_set.then_some(HIDDEN));
        }
    }

    fn note_broker(&mut self, before: Option<&RegisterBrokerRecord>, after: &RegisterBrokerRecord) {
        let status = |it: &RegisterBrokerRecord| match it.broker_status {
            BrokerStatus::Alive | BrokerStatus::Unfenced if it.in_controlled_shutdown => {
                "SHUTTING_DOWN"
            }
            status => status.as_str(),
        };
        self.compare(
            "status",
            before.filter(|it| it.uuid == after.uuid).map(status),
            Some(status(after)),
        );
        self.compare("host", before.map(|it| &it.broker_host), Some(&after.broker_host));
        self.compare("port", before.map(|it| &it.broker_port), Some(&after.broker_port));
        let Some(before) = before else { return };
        self.compare("rack", Some(&before.rack_id), Some(&after.rack_id));
        self.compare("protocol", Some(&before.security_protocol), Some(&after.security_protocol));
        self.compare("directories", list(&before.log_dirs), list(&after.log_dirs));
    }

    fn note_security(&mut self, kafka: &KafkaMode, record: &SecurityRecord) {
        let known = &kafka.security;
        match record {
            SecurityRecord::Acl(rule, _, exists) => {
                let verb = if rule.allows { "allow" } else { "deny" };
                let operation = acl::operation_name(rule.operation);
                let text = format!("{verb} {operation} to {} from {}", rule.principal, rule.host);
                self.compare(
                    acl_resource(rule),
                    (!exists).then_some(&text),
                    exists.then_some(&text),
                );
            }
            SecurityRecord::Scram(user, mechanism, keys) => {
                let name = match mechanism {
                    ScramMechanism::Sha256 => "SCRAM-SHA-256",
                    ScramMechanism::Sha512 => "SCRAM-SHA-512",
                };
                let was_set = known.scram.contains_key(&(user.clone(), *mechanism));
                self.note_secret(name, was_set, keys.is_some());
            }
            SecurityRecord::Quota(entity, name, bits) => {
                let before = known.quotas.get(&(entity.clone(), name.clone())).copied();
                self.compare(name, before.map(f64::from_bits), bits.map(f64::from_bits));
            }
            SecurityRecord::Password(owner, name, value) => {
                let was_set = known.passwords.contains_key(&(*owner, name.clone()));
                self.note_secret(name.as_str(), was_set, value.is_some());
            }
        }
    }

    pub(super) fn note_guard_rails(&mut self, before: &GuardRails, after: &GuardRails) {
        self.compare(
            "minReplicationFactor",
            before.min_replication_factor,
            after.min_replication_factor,
        );
        self.compare("maxPartitions", before.max_partitions, after.max_partitions);
        self.note_members("protected topic", &before.protected_topics, &after.protected_topics);
    }

    pub(super) fn note_jobs(&mut self, before: &Jobs, after: &Jobs) {
        for (id, job) in &after.all {
            let old = before.all.get(id);
            self.compare(
                format_args!("job {id}"),
                old.map(|it| it.state.as_str()),
                Some(job.state.as_str()),
            );
            self.compare("throttle", old.and_then(|it| it.throttle), job.throttle);
            if let (None, JobGoal::Replicate { factor, .. }) = (old, &job.goal) {
                self.compare("wanted replicas", None, Some(factor));
            }
            let Some(old) = old else {
                self.compare("scope", None, job.goal.scope().map(JobScope::as_str));
                self.compare("reason", None, job.cause.as_ref());
                continue;
            };
            self.compare("maxMoves", Some(old.max_moves), Some(job.max_moves));
            self.compare("replanAfterMs", Some(old.replan_after_ms), Some(job.replan_after_ms));
            if old.state != job.state {
                self.compare("reason", None, job.outlook.reason.as_ref());
                let crowded = Some(job.outlook.fewer_racks).filter(|count| *count > 0);
                self.compare("moves into fewer racks", None, crowded);
            }
        }
        self.note_members("cordoned broker", &before.cordons, &after.cordons);
        self.note_healing(&before.healing, &after.healing);
    }

    fn note_healing(&mut self, before: &Healing, after: &Healing) {
        let state = |it: &Healing| match (it.is_on, it.is_suspended) {
            (false, _) => Some("off"),
            (true, false) => Some("on"),
            (true, true) => Some("suspended"),
        };
        self.compare("healing", state(before), state(after));
        self.compare("healing afterMs", Some(before.after_ms), Some(after.after_ms));
        self.compare("healing throttle", Some(before.throttle), Some(after.throttle));
        self.compare("healing maxMoves", Some(before.max_moves), Some(after.max_moves));
        self.compare("healing maxDown", before.max_down, after.max_down);
        self.note_members("broker in maintenance", &before.maintenance, &after.maintenance);
        self.compare("healing holds back", before.hold.as_ref(), after.hold.as_ref());
        let cancelled = |it: &Healing| it.cancelled.iter().map(name_of).collect();
        self.note_members::<String>("not to be healed", &cancelled(before), &cancelled(after));
        for harm in before.obstacles.keys().chain(after.obstacles.keys()).collect::<BTreeSet<_>>() {
            let name = format!("cannot heal {}", name_of(harm));
            self.compare(name, before.obstacles.get(harm), after.obstacles.get(harm));
        }
    }

    fn note_members<T: Display + Ord>(
        &mut self,
        name: &str,
        before: &BTreeSet<T>,
        after: &BTreeSet<T>,
    ) {
        for member in before.symmetric_difference(after) {
            self.compare(name, before.get(member), after.get(member));
        }
    }
}

fn name_of((scope, broker): &Harm) -> String {
    broker.map_or_else(|| scope.as_str().to_owned(), |id| format!("{} {id}", scope.as_str()))
}
