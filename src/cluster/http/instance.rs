//! The headers that name the answering process.

use std::marker::PhantomData;

use axum::response::AppendHeaders;
use serde_json::json;
use yakt_base::program_name::{SERVICE, SERVICE_HEADER};

use super::operation::{Draft, Output};
use crate::env::Env;
use crate::node::AnyNode;

/// Names the process that answers: see
/// [`NodeOptions::instance`](crate::node::NodeOptions::instance).
pub const INSTANCE_HEADER: &str = "yakt-instance";

pub(super) type Instance = AppendHeaders<Vec<(&'static str, String)>>;

/// The answer `O` with the header [`INSTANCE_HEADER`].
pub struct WithInstance<O>(PhantomData<O>);

impl<O: Output> Output for WithInstance<O> {
    type Value = O::Value;

    fn describe(draft: &mut Draft) {
        O::describe(draft);
        draft.response(200)["headers"][INSTANCE_HEADER] = json!({
            "description": "The id of the answering process, which changes at each start. \
                            `/readyz` returns this header, too.",
            "schema": { "type": "string", "format": "uuid" },
        });
    }
}

pub(super) fn instance<E: Env>(node: &AnyNode<E>) -> Instance {
    let mut headers = vec![(INSTANCE_HEADER, node.instance().to_string())];
    headers.extend(SERVICE.get().map(|names| (SERVICE_HEADER, names.clone())));
    AppendHeaders(headers)
}
