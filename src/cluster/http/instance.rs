//! The headers that name the answering process.

use axum::response::AppendHeaders;
use yakt_base::machine::Machine;
use yakt_base::program_name::{SERVICE, SERVICE_HEADER};

use crate::env::Env;
use crate::node::Node;

/// Names the process that answers: see
/// [`NodeOptions::instance`](crate::node::NodeOptions::instance).
pub const INSTANCE_HEADER: &str = "yakt-instance";

pub(super) type Instance = AppendHeaders<Vec<(&'static str, String)>>;

pub(super) fn instance<E: Env, M: Machine>(node: &Node<E, M>) -> Instance {
    let mut headers = vec![(INSTANCE_HEADER, node.instance().to_string())];
    headers.extend(SERVICE.get().map(|names| (SERVICE_HEADER, names.clone())));
    AppendHeaders(headers)
}
