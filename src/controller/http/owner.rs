//! Keeps a caller with the role `broker` to its own broker.

use yakt_base::access::AccessRole;
use yakt_cluster::env::Env;
use yakt_cluster::http::Problem;
use yakt_cluster::http::access::Principal;
use yakt_cluster::node::Consistency;
use yakt_metadata::BrokerRef;

use crate::service::Service;

/// Checks that `caller` may act as `broker`.
pub(super) async fn check_owner<E: Env>(
    service: &Service<E>,
    caller: &Principal,
    broker: impl Into<BrokerRef>,
) -> Result<(), Problem> {
    let (AccessRole::Broker(own), broker) = (caller.role(), broker.into()) else { return Ok(()) };
    let id = match broker {
        BrokerRef::Id(id) => Some(id),
        // A UUID belongs to one id for ever.
        BrokerRef::Uuid(_) => {
            let view = Box::pin(service.read(Consistency::Linearizable)).await?;
            view.state.broker(&broker).map(|it| it.fields.broker_id)
        }
    };
    if id.is_some_and(|id| id.get() == own) {
        return Ok(());
    }
    Err(caller.forbidden(format_args!("act as broker {broker}")))
}
