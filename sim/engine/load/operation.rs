//! One step of a client's plan, as data.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use yakt_cluster::node::NodeId;

/// This node id stands for the node that leads when the operation is sent.
pub const LEADER: NodeId = 0;

/// Begins a line of the trace with the requests of a drawn operation: see [`store`].
pub const STORED: &str = "requests ";

/// Replaces drawn operations by the requests in the `trace` of their run. A line has the numbers of
/// the client and of its operation, and then each request with its node, if that is another one.
pub(crate) fn store(clients: &mut [Vec<Operation>], trace: &str) -> serde_json::Result<()> {
    type Line = ((usize, usize), Vec<(Option<NodeId>, Map<String, Value>)>);
    for line in trace.lines().rev().filter_map(|it| it.split_once(' ')?.1.strip_prefix(STORED)) {
        let ((client, number), requests): Line = serde_json::from_str(line)?;
        let Operation { mut pause, not_before, node, .. } = clients[client - 1][number - 1];
        let stored = requests.into_iter().map(|(other, request)| Operation {
            pause: std::mem::take(&mut pause),
            not_before,
            node: other.unwrap_or(node),
            request,
        });
        clients[client - 1].splice(number - 1..number, stored);
    }
    Ok(())
}

/// Begins a line of the trace with the time at which an operation was due: see [`pin`].
pub(crate) const DUE: &str = "due ";

/// Gives each operation the time at which it was due in the `trace` of its run. That run stays the
/// same, but the removal of an operation no longer moves the later ones away from their faults.
pub(crate) fn pin(clients: &mut [Vec<Operation>], trace: &str) -> serde_json::Result<()> {
    for line in trace.lines().filter_map(|it| it.split_once(' ')?.1.strip_prefix(DUE)) {
        let (client, number, micros): (usize, usize, u64) = serde_json::from_str(line)?;
        // A service may start further clients.
        if let Some(operation) = clients.get_mut(client - 1).and_then(|it| it.get_mut(number - 1)) {
            operation.not_before = micros;
        }
    }
    Ok(())
}

/// One step of a client's plan. Times are in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// The pause of the client before the operation.
    pub pause: u64,
    /// The earliest time of the operation, counted from the start of the clients.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub not_before: u64,
    /// The node that receives the first request, or [`LEADER`].
    pub node: NodeId,
    /// The request, in a form that only the service under test knows.
    #[serde(flatten)]
    pub request: Map<String, Value>,
}

impl Operation {
    /// The operation that sends `request` to `node` after `pause`.
    ///
    /// # Panics
    ///
    /// If `request` does not serialize to a JSON object.
    pub fn new(pause: u64, node: NodeId, request: &impl Serialize) -> Self {
        let request = match serde_json::to_value(request) {
            Ok(Value::Object(request)) => request,
            other => panic!("a request must be a JSON object, but this is {other:?}"),
        };
        Self { pause, not_before: 0, node, request }
    }

    /// The request as the service's own type.
    ///
    /// # Panics
    ///
    /// If the request has another form, because the schedule was generated for another service.
    #[must_use]
    pub fn request<T: DeserializeOwned>(&self) -> T {
        let request = serde_json::from_value(Value::Object(self.request.clone()));
        request.unwrap_or_else(|error| {
            panic!("the schedule was drawn for another service: {error}: {self:?}")
        })
    }
}

/// Whether `number` is zero. A schedule omits such numbers.
#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
pub(crate) fn is_zero(number: &u64) -> bool {
    *number == 0
}
