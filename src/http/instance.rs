//! The headers that name the answering process.

use axum::response::AppendHeaders;

use crate::env::Env;
use crate::machine::Machine;
use crate::node::Node;
use crate::program_name::{SERVICE, SERVICE_HEADER};

/// Names the process that answers: see
/// [`NodeOptions::instance`](crate::node::NodeOptions::instance).
pub(crate) const INSTANCE_HEADER: &str = "yakt-instance";

pub(super) type Instance = AppendHeaders<Vec<(&'static str, String)>>;

pub(super) fn instance<E: Env, M: Machine>(node: &Node<E, M>) -> Instance {
    let mut headers = vec![(INSTANCE_HEADER, node.instance().to_string())];
    headers.extend(SERVICE.get().map(|names| (SERVICE_HEADER, names.clone())));
    AppendHeaders(headers)
}
