//! The messages of an election among Kafka's voters. YAKt only sends them, in version 1.

use uuid::Uuid;

use super::quorum::{Endpoint, NodeEndpoint};
use super::wire::{Field, Malformed, Reader, Writer, messages};
use super::{Api, Request};

messages! {
    VoteRequest { cluster_id: Option<String>, voter_id: i32, topics: Vec<VoteTopic> }
    VoteTopic { name: String, partitions: Vec<Candidacy> }
    Candidacy {
        index: i32,
        epoch: i32,
        id: i32,
        directory: Uuid,
        voter_directory: Uuid,
        last_epoch: i32,
        end_offset: i64,
        is_pre_vote: bool [2..],
    }
    VoteResponse { error: i16, topics: Vec<VotedTopic>, endpoints: Vec<NodeEndpoint> {0} }
    VotedTopic { name: String, partitions: Vec<Voted> }
    Voted { index: i32, error: i16, leader_id: i32, leader_epoch: i32, is_granted: bool }

    BeginQuorumEpochRequest {
        cluster_id: Option<String>,
        voter_id: i32,
        topics: Vec<BeginTopic>,
        endpoints: Vec<Endpoint>,
    }
    BeginTopic { name: String, partitions: Vec<Begin> }
    Begin { index: i32, voter_directory: Uuid, leader_id: i32, leader_epoch: i32 }
    BeginQuorumEpochResponse {
        error: i16,
        topics: Vec<BegunTopic>,
        endpoints: Vec<NodeEndpoint> {0},
    }
    BegunTopic { name: String, partitions: Vec<Begun> }
    Begun { index: i32, error: i16, leader_id: i32, leader_epoch: i32 }
}

impl Request for VoteRequest {
    const API: Api = Api { key: 52, name: "VoteRequest", versions: 1..=2, first_flexible: 0 };
    type Response = VoteResponse;
}

impl Request for BeginQuorumEpochRequest {
    const API: Api =
        Api { key: 53, name: "BeginQuorumEpochRequest", versions: 1..=1, first_flexible: 1 };
    type Response = BeginQuorumEpochResponse;
}
