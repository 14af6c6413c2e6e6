//! The requests about Kafka's own controllers, which may observe this cluster (KIP-919), and those
//! that would change the voters.

use yakt_cluster::env::Env;
use yakt_metadata::{BrokerId, Command, RegisteredController, Reply};

use super::brokers::{feature, invalid, listener};
use super::fault::{Fault, verdict};
use super::front::Front;
use super::number::{checked, int};
use super::protocol::code;
use super::protocol::controllers::{
    AddRaftVoterRequest, ControllerRegistrationRequest, ControllerResponse, RemoveRaftVoterRequest,
    UnregisterControllerRequest,
};
use super::protocol::security::acl;
use super::session::Call;

fn response(result: &Result<Reply, Fault>) -> ControllerResponse {
    let (error, message) = verdict(result);
    ControllerResponse { throttle_ms: 0, error, message }
}

impl<E: Env> Front<E> {
    pub(super) async fn register_controller(
        &self,
        request: ControllerRegistrationRequest,
        call: &Call<'_>,
    ) -> ControllerResponse {
        let registered = async {
            self.lead_for(call, acl::CLUSTER_ACTION)?;
            self.note_sealed(request.id);
            let controller = RegisteredController {
                id: checked(request.id).ok_or_else(|| invalid("its id is negative"))?,
                incarnation: request.incarnation,
                listeners: request.listeners.iter().map(listener).collect::<Result<_, _>>()?,
                features: request.features.iter().map(feature).collect::<Result<_, _>>()?,
            };
            self.write(Command::RegisterController(controller), false).await
        };
        response(&registered.await)
    }

    pub(super) async fn unregister_controller(
        &self,
        request: UnregisterControllerRequest,
        call: &Call<'_>,
    ) -> ControllerResponse {
        let unregistered = async {
            self.lead_for(call, acl::ALTER)?;
            if request.id == int(self.own.id) {
                return Err(Fault::new(
                    code::INVALID_REQUEST,
                    "the active controller cannot be unregistered",
                ));
            }
            let id: BrokerId = checked(request.id).ok_or_else(|| {
                Fault::new(code::CONTROLLER_ID_NOT_REGISTERED, "the id is negative")
            })?;
            self.write(Command::UnregisterController(id), false).await
        };
        response(&unregistered.await)
    }

    #[expect(clippy::unused_async, reason = "every handler has this signature")]
    pub(super) async fn add_voter(
        &self,
        _: AddRaftVoterRequest,
        call: &Call<'_>,
    ) -> ControllerResponse {
        self.refuse_voter(call, "a voter joins with `yakt node -e ID/HOST:PORT --kafka HOST:PORT`")
    }

    #[expect(clippy::unused_async, reason = "every handler has this signature")]
    pub(super) async fn remove_voter(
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
        response(&self.authorize_here(call, acl::ALTER).and(Err(refusal)))
    }
}
