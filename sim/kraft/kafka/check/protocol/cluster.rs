//! The requests that describe the controllers, and those that would change the voters.

use std::collections::BTreeMap;

use yakt_cluster::node::REQUEST_DEADLINE;
use yakt_controller::kafka::protocol::controllers::{AddRaftVoterRequest, RemoveRaftVoterRequest};
use yakt_controller::kafka::protocol::quorum::{
    ApiVersionsRequest, DescribeClusterRequest, DescribeQuorumRequest, FeatureLevels,
    FinalizedFeature, Quorum,
};
use yakt_controller::kafka::protocol::security::acl;
use yakt_controller::kafka::protocol::{APIS, Request};
use yakt_sim_engine::check::nanos;

use super::case::{Case, Checked, Read, ensure};
use super::points::error;
use super::writes::require;

impl Read for ApiVersionsRequest {
    fn judge(&self, answer: &Self::Response, case: &mut Case<'_>) -> Result<Vec<i16>, String> {
        let listed = answer.apis.iter().map(|it| (it.key, it.min..=it.max));
        ensure(
            listed.eq(APIS.iter().map(|it| (it.key, it.versions.clone()))),
            "it lists other requests",
        )?;
        let told = (
            answer.error,
            answer.finalized_epoch,
            answer.supported.clone(),
            answer.finalized.clone(),
        );
        case.expect_local(&told, |at| {
            let (mut supported, mut finalized) = (vec![], vec![]);
            if !Self::API.versions.contains(&at.version) {
                return (error::UNSUPPORTED_VERSION, -1, supported, finalized);
            }
            if at.version < 3 || at.model.kafka.is_none() {
                return (error::NONE, -1, supported, finalized);
            }
            for (name, min, max) in at.model.known_features() {
                let min = if name == "metadata.version" { min.cast_signed() } else { 0 };
                let (level, max) = (at.model.feature_level(name).cast_signed(), max.cast_signed());
                // Older clients fail on a range that begins at 0 (KAFKA-17011).
                supported.extend((min > 0 || at.version > 3).then(|| FeatureLevels {
                    name: name.to_owned(),
                    min,
                    max,
                }));
                finalized.extend((level > 0).then(|| FinalizedFeature {
                    name: name.to_owned(),
                    max: level,
                    min: level,
                }));
            }
            (error::NONE, at.end() - 1, supported, finalized)
        })?;
        Ok(vec![answer.error])
    }
}

impl Read for DescribeClusterRequest {
    fn judge(&self, answer: &Self::Response, case: &mut Case<'_>) -> Result<Vec<i16>, String> {
        let nodes: BTreeMap<_, _> =
            answer.nodes.iter().map(|it| (it.id, format!("{}:{}", it.host, it.port))).collect();
        ensure(
            answer.controller_id == -1 || nodes.contains_key(&answer.controller_id),
            "its controller is no node",
        )?;
        // Java's admin client does not ask again after such an answer.
        let has_waited = || u128::from(nanos() - case.nanos) >= REQUEST_DEADLINE.as_nanos();
        ensure(
            answer.error != error::NONE || answer.controller_id >= 0 || has_waited(),
            "it does not wait for a controller",
        )?;
        let told = (answer.endpoint_type, answer.cluster_id.clone(), nodes);
        case.expect_local(
            &require(answer.error == error::NONE, answer.error).and(Ok(told)),
            |at| {
                at.may(acl::ALTER).and(require(at.version > 0, error::INVALID_REQUEST))?;
                require(self.endpoint_type != 1, error::MISMATCHED_ENDPOINT_TYPE)?;
                require(self.endpoint_type == 2, error::UNSUPPORTED_ENDPOINT_TYPE)?;
                let kafka = at.model.kafka.as_ref().ok_or(error::NOT_CONTROLLER)?;
                Ok((2, kafka.cluster_id.clone(), at.image.voters.clone()))
            },
        )?;
        Ok(vec![answer.error])
    }
}

fn check_quorum(told: &Quorum, nodes: &BTreeMap<i32, String>, case: &mut Case<'_>) -> Checked {
    ensure(told.leader_id == case.node, "a follower describes the quorum")?;
    case.note_leader(told.leader_epoch, told.leader_id)?;
    let at =
        case.local().find(|at| at.end() == told.high_watermark).ok_or("the log has another end")?;
    ensure(at.version < 2 || *nodes == at.image.voters, "it has other nodes")?;
    ensure(
        told.voters.iter().all(|it| at.image.voters.contains_key(&it.id)),
        "a voter is no node",
    )?;
    for it in told.voters.iter().chain(&told.observers) {
        ensure(it.end_offset <= at.end(), "a replica is ahead of the leader")?;
        let has_times = at.version == 0 || it.fetched_ms.min(it.caught_up_ms) >= 0;
        ensure(
            it.id != at.node || (it.end_offset == at.end() && has_times),
            "the leader is not current",
        )?;
    }
    Ok(())
}

impl Read for DescribeQuorumRequest {
    fn judge(&self, answer: &Self::Response, case: &mut Case<'_>) -> Result<Vec<i16>, String> {
        case.expect_local(&require(answer.error == error::NONE, answer.error), |at| {
            at.may(acl::DESCRIBE)
        })?;
        let asked = self
            .topics
            .first()
            .and_then(|it| Some((it.name.as_str(), it.partitions.first()?.index)));
        let told = answer.topics.first().and_then(|it| it.partitions.first());
        ensure(
            told.is_some() == (asked.is_some() && answer.error == error::NONE),
            "it has other partitions",
        )?;
        let Some(told) = told else { return Ok(vec![answer.error]) };
        let nodes = answer.nodes.iter().flat_map(|node| {
            node.listeners.iter().map(|it| (node.id, format!("{}:{}", it.host, it.port)))
        });
        match (asked == Some(("__cluster_metadata", 0)), told.error) {
            (true, error::NONE) => check_quorum(told, &nodes.collect(), case)?,
            (true, error::NOT_LEADER_OR_FOLLOWER) | (false, error::UNKNOWN_TOPIC_OR_PARTITION) => {}
            _ => return Err("its partition has a wrong error".to_owned()),
        }
        Ok(vec![told.error])
    }
}

impl Read for AddRaftVoterRequest {
    fn judge(&self, answer: &Self::Response, case: &mut Case<'_>) -> Result<Vec<i16>, String> {
        case.expect_local(&answer.error, |at| {
            at.may(acl::ALTER).err().unwrap_or(error::INVALID_REQUEST)
        })?;
        Ok(vec![answer.error])
    }
}

impl Read for RemoveRaftVoterRequest {
    fn judge(&self, answer: &Self::Response, case: &mut Case<'_>) -> Result<Vec<i16>, String> {
        AddRaftVoterRequest::default().judge(answer, case)
    }
}
