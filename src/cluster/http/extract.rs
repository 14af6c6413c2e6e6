//! Parts of a request's path, and node ids in bodies.

use std::fmt;

use axum::extract::{FromRequestParts, Path};
use axum::http::request::Parts;
use serde::Serialize;
use serde::de::{Deserialize, Deserializer, Error, Unexpected, Visitor};
use serde_json::json;
use yakt_base::quote::quoted;

use super::code::Code;
use super::operation::{Draft, Input, NoBody};
use super::problem::Problem;
use crate::raft::NodeId;

/// A member's node id, taken from the request path.
pub struct MemberPath(pub(super) NodeId);

impl<S: Send + Sync> FromRequestParts<S> for MemberPath {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let text = path_text(parts, state).await?;
        let id = integer(&text).parse().ok().filter(|id| *id > 0);
        id.map(Self).ok_or_else(|| {
            let detail = format!("id: {} is not a node id (1 or more)", quoted(&text));
            Problem::new(Code::INVALID_PATH, detail)
        })
    }
}

impl Input for MemberPath {
    type Body = NoBody;

    fn describe(draft: &mut Draft) {
        let maximum = (1_u64 << 53) - 1;
        draft.path(
            &json!({ "type": "integer", "format": "int64", "minimum": 1, "maximum": maximum }),
        );
    }
}

/// `text` without the fraction `.0`. For JSON Schema, `7.0` is an integer.
pub fn integer(text: &str) -> &str {
    text.strip_suffix(".0").unwrap_or(text)
}

/// A member's node id, taken from the request body.
#[derive(Serialize)]
pub(crate) struct Member(pub(crate) NodeId);

impl<'de> Deserialize<'de> for Member {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct MemberVisitor;

        impl Visitor<'_> for MemberVisitor {
            type Value = Member;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a node id (1 or more)")
            }

            fn visit_u64<E: Error>(self, id: u64) -> Result<Member, E> {
                let unexpected = || E::invalid_value(Unexpected::Unsigned(id), &self);
                Some(id).filter(|id| *id > 0).map(Member).ok_or_else(unexpected)
            }
        }

        deserializer.deserialize_u64(MemberVisitor)
    }
}

/// The one parameter of a path.
pub async fn path_text<S: Send + Sync>(parts: &mut Parts, state: &S) -> Result<String, Problem> {
    let path = Path::<String>::from_request_parts(parts, state).await;
    path.map(|path| path.0).map_err(|error| Problem::new(Code::INVALID_PATH, error.body_text()))
}
