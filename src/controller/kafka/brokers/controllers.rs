//! The requests about Kafka's own controllers, which may observe this cluster (KIP-919), and those
//! that would change the voters.

use yakt_cluster::env::Env;
use yakt_metadata::{BrokerId, Command, RegisteredController, Reply};

use super::BrokerRequests;
use crate::kafka::fault::{Fault, verdict};
use crate::kafka::number::{checked, int};
use crate::kafka::protocol::code;
use crate::kafka::protocol::controllers::{
    AddRaftVoterRequest, ControllerRegistrationRequest, ControllerResponse, RemoveRaftVoterRequest,
    UnregisterControllerRequest,
};
use crate::kafka::protocol::security::acl;
use crate::kafka::registration::{feature, invalid, listener};
use crate::kafka::session::Call;

fn response(result: &Result<Reply, Fault>) -> ControllerResponse {
    let (error, message) = verdict(result);
    ControllerResponse { throttle_ms: 0, error, message }
}

impl<E: Env> BrokerRequests<E> {
    pub(in crate::kafka) async fn register_controller(
        &self,
        request: ControllerRegistrationRequest,
        call: &Call<'_>,
    ) -> ControllerResponse {
        let registered = async {
            self.access.lead_for(call, acl::CLUSTER_ACTION)?;
            self.gate.note_sealed(request.id);
            let controller = RegisteredController {
                id: checked(request.id).ok_or_else(|| invalid("its id is negative"))?,
                incarnation: request.incarnation,
                listeners: request.listeners.iter().map(listener).collect::<Result<_, _>>()?,
                features: request.features.iter().map(feature).collect::<Result<_, _>>()?,
            };
            self.local.write(Command::RegisterController(controller), false).await
        };
        response(&registered.await)
    }

    pub(in crate::kafka) async fn unregister_controller(
        &self,
        request: UnregisterControllerRequest,
        call: &Call<'_>,
    ) -> ControllerResponse {
        let unregistered = async {
            self.access.lead_for(call, acl::ALTER)?;
            if request.id == int(self.local.own().id) {
                return Err(Fault::new(
                    code::INVALID_REQUEST,
                    "the active controller cannot be unregistered",
                ));
            }
            let id: BrokerId = checked(request.id).ok_or_else(|| {
                Fault::new(code::CONTROLLER_ID_NOT_REGISTERED, "the id is negative")
            })?;
            self.local.write(Command::UnregisterController(id), false).await
        };
        response(&unregistered.await)
    }

    #[expect(clippy::unused_async, reason = "every handler has this signature")]
    pub(in crate::kafka) async fn add_voter(
        &self,
        _: AddRaftVoterRequest,
        call: &Call<'_>,
    ) -> ControllerResponse {
        self.refuse_voter(call, "a voter joins with `yakt node -e ID/HOST:PORT --kafka HOST:PORT`")
    }

    #[expect(clippy::unused_async, reason = "every handler has this signature")]
    pub(in crate::kafka) async fn remove_voter(
        &self,
        _: RemoveRaftVoterRequest,
        call: &Call<'_>,
    ) -> ControllerResponse {
        self.refuse_voter(call, "`yakt remove NODE` removes a voter")
    }

    /// These requests are listed only because clients guess a cluster's release from the list.
    fn refuse_voter(&self, call: &Call<'_>, remedy: &str) -> ControllerResponse {
        let refusal =
            Fault::new(code::INVALID_REQUEST, format!("YAKt controls this cluster: {remedy}"));
        response(&self.access.authorize_here(call, acl::ALTER).and(Err(refusal)))
    }
}
