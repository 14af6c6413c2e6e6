//! The requests about ISRs, directories of replicas, elections and moves.

use yakt_controller::kafka::inspect::Proposed;
use yakt_controller::kafka::protocol::admin::{
    AlterPartitionReassignmentsRequest, ElectLeadersRequest, ListPartitionReassignmentsRequest,
    Move, TopicResults,
};
use yakt_controller::kafka::protocol::brokers::{
    AlterPartitionRequest, AssignReplicasToDirsRequest, IsrChange, IsrResult,
};
use yakt_controller::kafka::protocol::records::{LogRecord, PartitionRecord};
use yakt_controller::kafka::protocol::security::acl;
use yakt_metadata::{
    AlterPartition, BrokerId, Command, ElectLeaders, Election, IsrMember, JobChange, PartitionId,
    ReassignPartition, RecordOffset, ReplicaDirectory, Uuid,
};
use yakt_sim_model::{Model, election_behind};

use super::brokers::sender;
use super::case::{Case, Checked, Read, Scene, Step, ensure};
use super::points::error;
use super::topics::replicas;
use super::writes::{Items, Wish, Write, by_name, legal, require, whole};

fn key(topic: impl std::fmt::Display, index: i32) -> String {
    format!("{topic}/{index}")
}

fn find(at: &Scene<'_>, topic: Uuid, index: i32) -> Result<PartitionId, i16> {
    require(at.image.topics.contains_key(&topic), error::UNKNOWN_TOPIC_ID)?;
    require(at.image.partitions.contains_key(&(topic, index)), error::UNKNOWN_TOPIC_OR_PARTITION)?;
    legal(index, error::UNKNOWN_TOPIC_OR_PARTITION)
}

fn results(code: i16, topics: &[TopicResults]) -> Items<i16> {
    let items = topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|it| (key(&topic.name, it.index), it.error)));
    items.chain(whole(code)).collect()
}

fn isr_change(
    request: &AlterPartitionRequest,
    topic: Uuid,
    it: &IsrChange,
    at: &Scene<'_>,
) -> Wish {
    let sender = sender(at, request.broker_id, request.broker_epoch)?;
    let members =
        it.ids.iter().map(|id| (*id, -1)).chain(it.members.iter().map(|it| (it.id, it.epoch)));
    let isr = members.map(|(id, epoch)| IsrMember {
        broker: legal(id, 0).unwrap_or(BrokerId::MAX).into(),
        broker_epoch: (epoch != -1).then(|| legal(epoch, 0).unwrap_or(RecordOffset::MAX)),
    });
    Ok(Proposed::Trusted(Command::AlterPartition(AlterPartition {
        topic,
        partition_id: legal(it.index, 0).unwrap_or(PartitionId::MAX),
        leader: sender.broker_id,
        broker_epoch: sender.broker_epoch,
        leader_epoch: legal(it.leader_epoch, error::FENCED_LEADER_EPOCH)?,
        partition_epoch: legal(it.partition_epoch, error::INVALID_UPDATE_VERSION)?,
        isr: isr.collect(),
        recovering: it.recovery_state != 0,
    })))
}

fn partitions_in(records: &[LogRecord]) -> impl Iterator<Item = &PartitionRecord> {
    records.iter().filter_map(|record| match record {
        LogRecord::Partition(it) | LogRecord::PartitionWithoutElr(it) => Some(it),
        _ => None,
    })
}

impl Write for AlterPartitionRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        let items = self.topics.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|it| (key(topic.id, it.index), isr_change(self, topic.id, it, at)))
        });
        items
            .chain(whole(sender(at, self.broker_id, self.broker_epoch).and(Ok(Proposed::Tick))))
            .collect()
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        let items = answer.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|it| (key(topic.id, it.index), it.error))
        });
        items.chain(whole(answer.error)).collect()
    }

    fn code(&self, outcome: Result<&Model, i16>, _: &str) -> i16 {
        match outcome {
            Ok(after) if partitions_in(&after.fetched).any(|it| it.leader != self.broker_id) => {
                error::NEW_LEADER_ELECTED
            }
            _ => outcome.err().unwrap_or(error::NONE),
        }
    }

    fn shows(&self, answer: &Self::Response, place: usize, after: &Model, _: &Case<'_>) -> Checked {
        let told = answer
            .topics
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(|it| (topic.id, it)))
            .nth(place);
        let is_told = |it: &PartitionRecord| {
            let PartitionRecord {
                index,
                leader,
                leader_epoch,
                isr,
                recovery_state,
                partition_epoch,
                ..
            } = it.clone();
            told == Some((
                it.topic,
                &IsrResult {
                    index,
                    error: 0,
                    leader,
                    leader_epoch,
                    isr,
                    recovery_state,
                    partition_epoch,
                },
            ))
        };
        let is_right = partitions_in(&after.fetched).any(is_told)
            || partitions_in(&after.snapshot()).any(is_told);
        ensure(is_right, "the partition is different")
    }
}

impl Write for AssignReplicasToDirsRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        let (mut items, mut replicas) = (vec![], vec![]);
        for (directory, topic) in
            self.directories.iter().flat_map(|it| it.topics.iter().map(|topic| (it.id, topic)))
        {
            for index in topic.partitions.iter().map(|it| it.index) {
                let found = find(at, topic.id, index).and_then(|partition_id| {
                    let is_replica =
                        at.image.partitions[&(topic.id, index)].replicas.contains(&self.broker_id);
                    require(is_replica, error::NOT_LEADER_OR_FOLLOWER)?;
                    Ok(ReplicaDirectory { topic: topic.id, partition_id, directory })
                });
                replicas.extend(found);
                items.push((
                    key(format!("{directory} {}", topic.id), index),
                    found.and(Ok(Proposed::Tick)),
                ));
            }
        }
        let broker = sender(at, self.broker_id, self.broker_epoch);
        items.extend(whole(
            broker.map(|broker| Proposed::Plain(Command::AssignDirectories { broker, replicas })),
        ));
        items
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        let topics = answer.directories.iter().flat_map(|it| {
            it.topics.iter().map(|topic| (format!("{} {}", it.id, topic.id), topic))
        });
        let items = topics.flat_map(|(name, topic)| {
            topic.partitions.iter().map(move |it| (key(&name, it.index), it.error))
        });
        items.chain(whole(answer.error)).collect()
    }
}

impl Write for ElectLeadersRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        let election = at.may(acl::ALTER).and(match self.election_type {
            0 => Ok(Election::Preferred),
            1 => Ok(Election::Unclean),
            _ => Err(error::INVALID_REQUEST),
        });
        let is_due = |it: &&PartitionRecord| {
            it.leader < 0 || (self.election_type == 0 && it.leader != it.replicas[0])
        };
        let named: Vec<_> = match &self.topics {
            Some(topics) => topics
                .iter()
                .flat_map(|it| it.partitions.iter().map(|index| (&it.name, *index)))
                .collect(),
            None if election.is_err() => vec![],
            None => at
                .image
                .partitions
                .values()
                .filter(is_due)
                .map(|it| (&at.image.topics[&it.topic], it.index))
                .collect(),
        };
        let wish = |name, index| {
            let (election, topic) = (election?, at.topic(name)?);
            Ok(Proposed::Trusted(Command::ElectLeaders(ElectLeaders {
                partitions: vec![(topic, find(at, topic, index)?)],
                election,
            })))
        };
        // Version 0 has no error for the whole request.
        let top = election.err().filter(|_| at.version > 0).map_or(Ok(Proposed::Tick), Err);
        named
            .into_iter()
            .map(|(name, index)| (key(name, index), wish(name, index)))
            .chain(whole(top))
            .collect()
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        results(answer.error, &answer.topics)
    }

    fn code(&self, outcome: Result<&Model, i16>, _: &str) -> i16 {
        by_name(outcome)
    }

    /// The node chooses the winner.
    fn choices(
        wish: &Proposed,
        before: &Model,
        next: Option<&Step>,
        _: &Case<'_>,
    ) -> Vec<Proposed> {
        match wish.command().and_then(|it| before.possible_choices(it)) {
            Some(mut all) => {
                let logged = next.map(|it| it.content.clone());
                all.extend(logged.filter(|it| election_behind(it).as_ref() == wish.command()));
                all
            }
            None => vec![wish.clone()],
        }
    }

    /// An election in all topics lists each of them, even one without results.
    fn hides_refusal(&self, answer: &Self::Response, version: i16) -> bool {
        version == 0 && self.topics.is_none() && answer.topics.is_empty()
    }

    fn omitted(&self) -> Option<i16> {
        self.topics.is_none().then_some(error::ELECTION_NOT_NEEDED)
    }
}

impl Write for AlterPartitionReassignmentsRequest {
    fn wishes(&self, at: &Scene<'_>) -> Items<Wish> {
        let wish = |name: &str, it: &Move| {
            let topic = at.may(acl::ALTER).and(at.topic(name))?;
            let (partition_id, replicas) =
                (find(at, topic, it.index)?, it.replicas.as_deref().map(replicas).transpose()?);
            let change = ReassignPartition { topic, partition_id, replicas };
            Ok(if self.allows_other_factor {
                Proposed::Trusted(Command::ReassignPartition(change))
            } else {
                Proposed::Plain(Command::ReassignEqually(change))
            })
        };
        let items = self.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|it| (key(&topic.name, it.index), wish(&topic.name, it)))
        });
        items.chain(whole(at.may(acl::ALTER).and(Ok(Proposed::Tick)))).collect()
    }

    fn errors(answer: &Self::Response) -> Items<i16> {
        results(answer.error, &answer.topics)
    }

    fn code(&self, outcome: Result<&Model, i16>, _: &str) -> i16 {
        by_name(outcome)
    }

    /// The node may refuse a move by itself.
    fn choices(wish: &Proposed, before: &Model, _: Option<&Step>, _: &Case<'_>) -> Vec<Proposed> {
        let mut all = vec![wish.clone()];
        if let Some(Command::ReassignPartition(it) | Command::ReassignEqually(it)) = wish.command()
            && before.may_refuse_move(it)
        {
            let refusal = JobChange::RefuseMove { topic: it.topic, reason: String::new() };
            all.push(Proposed::Plain(Command::Job(refusal)));
        }
        all
    }

    fn check(&self, answer: &Self::Response, _: &mut Case<'_>) -> Checked {
        ensure(
            answer.allows_other_factor == self.allows_other_factor,
            "it does not repeat the request's flag",
        )
    }
}

impl Read for ListPartitionReassignmentsRequest {
    fn judge(&self, answer: &Self::Response, case: &mut Case<'_>) -> Result<Vec<i16>, String> {
        let told = answer.topics.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .cloned()
                .map(|it| (key(&topic.name, it.index), it.replicas, it.adding, it.removing))
        });
        let mut told: Vec<_> = told.collect();
        told.sort();
        case.expect(answer.error, told, |at| {
            let mut moving = vec![];
            for it in at
                .image
                .partitions
                .values()
                .filter(|it| it.adding.len() + it.removing.len() > 0)
                .cloned()
            {
                let name = &at.image.topics[&it.topic];
                if self.topics.as_ref().is_none_or(|all| {
                    all.iter()
                        .any(|asked| asked.name == *name && asked.partitions.contains(&it.index))
                }) {
                    moving.push((key(name, it.index), it.replicas, it.adding, it.removing));
                }
            }
            moving.sort();
            at.may(acl::DESCRIBE).and(Ok(moving))
        })?;
        Ok(vec![answer.error])
    }
}
