//! Histories that contradict the model.

use serde_json::json;
use yakt_base::machine::{Proposal, Timestamp};
use yakt_cluster::raft::{EntryId, LogEntry, Payload, Reply, SharedProposal};
use yakt_controller::kafka::inspect::{self, Proposed};
use yakt_controller::kafka::protocol::batch::BatchWriter;
use yakt_controller::kafka::protocol::records::LogRecord;
use yakt_controller::kafka::protocol::security::{self, acl};
use yakt_controller::kafka::protocol::{Header, Request, admin, brokers, encode_request, quorum};
use yakt_metadata::{Command, FeatureRange, Incarnation, Session, UpdateFeature, Uuid};
use yakt_sim_model::kafka::records::same_records;

use super::*;
use crate::Metadata;
use crate::participants::Participants;

/// A node without faults, whose commands and answers the test chooses.
struct History {
    oracle: Oracle,
    judge: KafkaJudge,
    state: Metadata,
    index: u64,
    nanos: u64,
}

fn of<T: serde::de::DeserializeOwned>(value: impl Into<serde_json::Value>) -> T {
    writes::legal(value, 0).unwrap()
}

fn frames<R: Request>(request: &R, answer: &R::Response) -> [Vec<u8>; 2] {
    let (frame, mut bytes) = (encode_request(request, *R::API.versions.end(), 0), vec![]);
    Header::read(&frame).unwrap().0.respond::<R>(answer, &mut bytes);
    [frame, bytes]
}

impl History {
    fn new() -> Self {
        let voter = json!({ "node": 1, "id": 3001, "listenerName": "C", "host": "h", "port": "1" });
        let (oracle, state, index, nanos) = Default::default();
        let mut history = Self {
            oracle,
            judge: KafkaJudge::new(Setup::of_run(Participants::default())),
            state,
            index,
            nanos,
        };
        // No log has a command at index 0.
        history.commit(&Proposed::Tick);
        history.given(Command::Found {
            cluster_id: "id".into(),
            level: Some(33),
            only_if_unused: true,
        });
        history.given(Command::Announce(of(voter)));
        history
    }

    fn commit(&mut self, content: &Proposed) {
        let mut proposal = Proposal::tick(Timestamp::from_micros((self.index + 1) * 1_000));
        proposal.command = content.encode(3).unwrap();
        let reply = Reply(Some(self.state.apply(&proposal).unwrap()));
        let entry = LogEntry {
            log_id: EntryId::new_term_index(1, self.index),
            payload: Payload::Normal(SharedProposal(proposal.into())),
        };
        self.oracle.applied(self.nanos, &entry, &reply, &self.state).unwrap();
        self.judge.applied(&mut self.oracle, self.nanos, self.index, &self.state).unwrap();
        self.index += 1;
    }

    /// Commits a command that needs no cause.
    fn given(&mut self, change: Command) {
        self.commit(&Proposed::Plain(change));
        self.judge.steps.last().unwrap().has_cause.set(true);
    }

    /// Whether the judge accepts the history after this exchange, during which the node `does` this.
    fn accepts(&mut self, [frame, answer]: [Vec<u8>; 2], does: Option<Command>) -> bool {
        let mut caller = Caller { principal: "User:root".to_owned(), ..Caller::default() };
        let number = self.judge.sent(&caller, 1, self.index, &frame);
        self.commit(&does.map_or(Proposed::Tick, Proposed::Plain));
        self.judge.received(number, &mut caller, &answer);
        self.is_right()
    }

    fn is_right(&self) -> bool {
        self.judge.contradiction.is_none() && self.judge.finish(&[]).is_ok()
    }
}

fn lowering(level: u16) -> Command {
    Command::UpdateFeatures(vec![UpdateFeature {
        name: of("share.version"),
        level,
        allow_downgrade: true,
    }])
}

/// A request to lower `share.version` to 1, and its answer.
fn asked_to_lower(validate_only: bool, error: i16) -> [Vec<u8>; 2] {
    let updates = vec![admin::FeatureUpdate {
        name: "share.version".into(),
        level: 1,
        upgrade_type: 2,
        ..Default::default()
    }];
    frames(
        &admin::UpdateFeaturesRequest { updates, validate_only, timeout_ms: 0 },
        &admin::UpdateFeaturesResponse { error, ..Default::default() },
    )
}

#[test]
fn an_answer_that_does_not_fit_the_log_is_caught() {
    let accepts = |validates, error, level: Option<u16>| {
        History::new().accepts(asked_to_lower(validates, error), level.map(lowering))
    };
    assert!(accepts(false, 0, Some(1)) && accepts(true, 0, None));
    assert!(accepts(false, 7, Some(1)) && accepts(false, 7, None) && accepts(false, 41, None));
    assert!(!accepts(false, 0, None) && !accepts(false, 0, Some(0)) && !accepts(false, 95, None));
    assert!(
        !accepts(true, 0, Some(1)) && !accepts(false, 41, Some(1)) && !accepts(false, 7, Some(0))
    );
}

#[test]
fn an_envelope_that_ignores_a_denial_or_hides_the_leader_is_caught() {
    let accepts = |address: [u8; 4], error, level: Option<u16>| {
        let rule = |(host, allows)| {
            of(json!({
                "resource_type": acl::CLUSTER, "name": acl::CLUSTER_NAME, "is_prefix": false,
                "principal": "User:*", "host": host, "operation": acl::ALTER, "allows": allows,
            }))
        };
        let (mut history, [request, response]) = (History::new(), asked_to_lower(false, error));
        history.given(Command::AlterAcls {
            acls: [("*", true), ("10.0.0.0/8", false)].map(rule).into(),
            exist: true,
        });
        let principal = Some("\0\0\x05User\x06guest\0\0".into());
        let envelope = quorum::EnvelopeRequest {
            request: request.into(),
            principal,
            client_address: address.to_vec().into(),
        };
        history.accepts(
            frames(
                &envelope,
                &quorum::EnvelopeResponse { response: Some(response.into()), error: 0 },
            ),
            level.map(lowering),
        )
    };
    let (inside, outside) = ([10, 255, 0, 1], [11, 0, 0, 1]);
    assert!(accepts(inside, 31, None) && accepts(outside, 0, Some(1)));
    assert!(
        !accepts(inside, 0, Some(1))
            && !accepts(inside, 31, Some(1))
            && !accepts(inside, 7, Some(1))
    );
    assert!(!accepts(outside, 31, None) && !accepts(outside, 41, None));
}

#[test]
fn an_invented_acl_is_caught() {
    let filter = security::DescribeAclsRequest {
        resource_type: 1,
        pattern: 1,
        operation: 1,
        permission: 1,
        ..Default::default()
    };
    let accepts = |resources| {
        History::new().accepts(
            frames(&filter, &security::DescribeAclsResponse { resources, ..Default::default() }),
            None,
        )
    };
    let invented =
        security::AclResource { acls: vec![security::AclEntry::default()], ..Default::default() };
    assert!(accepts(vec![]) && !accepts(vec![invented]));
}

/// A fetch of the last record, whose answer has `record`.
fn fetch(history: &History, record: &LogRecord) -> [Vec<u8>; 2] {
    let ((start, end), id) = (history.judge.offsets(), Uuid::from_u128(1));
    let mut writer = BatchWriter::new(end - 1, 1);
    writer.push(record, 0);
    let asked = quorum::FetchPartition { leader_epoch: 1, offset: end - 1, ..Default::default() };
    let told = quorum::FetchedPartition {
        high_watermark: end,
        log_start_offset: start,
        leader: quorum::Leader { id: 3001, epoch: 1 },
        records: Some(writer.finish().into()),
        ..Default::default()
    };
    let endpoints =
        vec![quorum::BrokerEndpoint { id: 3001, host: "h".into(), port: 1, rack: None }];
    frames(
        &quorum::FetchRequest {
            topics: vec![quorum::FetchTopic { id, partitions: vec![asked] }],
            ..Default::default()
        },
        &quorum::FetchResponse {
            topics: vec![quorum::FetchedTopic { id, partitions: vec![told] }],
            endpoints,
            ..Default::default()
        },
    )
}

#[test]
fn a_record_or_a_snapshot_of_a_lost_history_is_caught() {
    let mut history = History::new();
    let (backup, index) = (history.state.clone(), history.index);
    let last =
        |history: &History| history.judge.steps.last().unwrap().records.last().unwrap().clone();
    history.given(lowering(1));
    let (lost, snapshot) = (last(&history), inspect::snapshot(&history.state));
    history.judge.restored(index - 1);
    history.oracle.restored(index - 1);
    (history.state, history.index) = (backup, index);
    history.commit(&Proposed::Resume);
    let model = &history.judge.steps.last().unwrap().model;
    assert_eq!(model.check_snapshot(&inspect::snapshot(&history.state)), Ok(()));
    assert!(model.check_snapshot(&snapshot).unwrap_err().contains("share.version"));
    assert!(history.accepts(fetch(&history, &last(&history)), None));
    assert!(!history.accepts(fetch(&history, &lost), None));
}

#[test]
fn only_records_of_one_kind_may_swap_their_places() {
    let expected = History::new()
        .judge
        .steps
        .into_iter()
        .map(|it| it.records)
        .find(|it| !it.is_empty())
        .unwrap();
    let accepts = |place| {
        let mut found = expected.clone();
        found.swap(place, expected.len() - 1);
        same_records(&found, &expected).is_ok()
    };
    assert!(accepts(expected.len() - 2) && !accepts(0));
}

#[test]
fn the_fencing_of_a_living_broker_is_caught() {
    let accepts = |seconds: u64| {
        let mut history = History::new();
        let features = history
            .state
            .known_features()
            .iter()
            .map(|it| (of(it.name), FeatureRange::new(0, 33).unwrap()));
        let session = Session {
            timeout: of(3_000),
            listeners: vec![],
            log_dirs: vec![Uuid::max()],
            features: features.collect(),
            replaces: None,
        };
        let registration = json!({
            "uuid": Uuid::from_u128(7), "broker_id": 1, "host": "h", "port": "1",
            "security_protocol": "SSL", "rack_id": "", "session": session,
        });
        let (_, broker_epoch) = history.judge.offsets();
        let broker = Incarnation { broker_id: of(1), broker_epoch: of(broker_epoch) };
        history.given(Command::Register { broker: of(registration), previous_epoch: None });
        let beat = brokers::BrokerHeartbeatRequest {
            broker_id: 1,
            broker_epoch,
            last_offset: broker_epoch,
            ..Default::default()
        };
        let answer = brokers::BrokerHeartbeatResponse {
            is_caught_up: true,
            is_fenced: false,
            ..Default::default()
        };
        assert!(history.accepts(frames(&beat, &answer), Some(Command::UnfenceBroker(broker))));
        history.nanos = seconds * 1_000_000_000;
        history.commit(&Proposed::Plain(Command::FenceBroker(broker)));
        history.is_right()
    };
    assert!(accepts(3) && !accepts(2));
}

#[test]
fn producer_ids_that_were_issued_before_are_caught() {
    let mut judge = History::new().judge;
    judge.issued(0..10);
    judge.issued(10..20);
    assert!(judge.contradiction.is_none());
    judge.issued(19..30);
    assert!(judge.contradiction.is_some());
}
