//! The messages about Kafka's own controllers, and about changes of the voters.

use uuid::Uuid;

use super::brokers::BrokerListener;
use super::quorum::{Endpoint, FeatureLevels};
use super::wire::{Field, Malformed, Reader, Writer, messages};

messages! {
    ControllerRegistrationRequest {
        id: i32, incarnation: Uuid, can_migrate: bool, listeners: Vec<BrokerListener>,
        features: Vec<FeatureLevels>,
    }
    UnregisterControllerRequest { id: i32 }
    AddRaftVoterRequest {
        cluster_id: Option<String>, timeout_ms: i32, id: i32, directory: Uuid,
        listeners: Vec<Endpoint>, awaits_commit: bool [1..] = true,
    }
    RemoveRaftVoterRequest { cluster_id: Option<String>, id: i32, directory: Uuid }
    ControllerResponse { throttle_ms: i32, error: i16, message: Option<String> }
}
