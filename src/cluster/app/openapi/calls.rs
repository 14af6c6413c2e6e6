//! The library's routes for a service, besides those of its cluster, as the description shows them.
//!
//! A further route needs only an entry in [`CALLS`]. A node describes the entries whose roles it has
//! declared, so a route may be optional.

use yakt_base::access::Need;

use crate::app::protocol::{
    EVENTS, FOLLOW, OTHER_HISTORY, PROPOSE, QUERY, TOO_OLD, VERSION_HEADER,
};
use crate::http::Code;
use crate::http::description::BODY;
use crate::http::idempotency::RETRY_AGE;

pub(super) const DOCUMENT: &str = "/openapi.json";
pub(super) const PAGE: &str = "/docs";

/// The tag of the service's calls.
pub(super) const SERVICE: &str = "service";

/// One method of one path.
pub(super) struct Call {
    pub(super) method: &'static str,
    pub(super) path: &'static str,
    pub(super) id: &'static str,
    pub(super) tag: &'static str,
    pub(super) summary: &'static str,
    pub(super) description: &'static str,
    /// The usual role, if the handler asks for more than the declared one.
    pub(super) need: Option<Need>,
    pub(super) parameters: &'static [Parameter],
    pub(super) body: Option<Content>,
    /// The answer with the status 200, and its description.
    pub(super) answer: (Content, &'static str),
    pub(super) errors: &'static [&'static [Code]],
}

/// An optional parameter.
pub(super) struct Parameter {
    pub(super) name: &'static str,
    /// `query` or `header`.
    pub(super) place: &'static str,
    /// As JSON.
    pub(super) schema: &'static str,
    pub(super) description: &'static str,
}

/// The content of a request or of an answer.
#[derive(Clone, Copy)]
pub(super) enum Content {
    Command,
    Output,
    Query,
    Answer,
    Event,
    /// Any JSON object.
    Object,
    /// Text with this media type.
    Text(&'static str),
    /// Server-Sent Events, whose `data` has this content.
    Stream(&'static Self),
}

/// The rules for all routes.
pub(super) const RULES: &str = "\
    - Any node takes any request. It forwards commands to the leader.\n\
    - Errors are problem details (RFC 9457) with a stable `code`.\n\
    - An unknown field is refused if it resembles a known one. Any other is ignored, and named in a \
    `Warning` header.\n\
    - In a secured cluster, a request needs `Authorization: Bearer TOKEN` or a client certificate. Each \
    endpoint names the roles that may call it, besides `admin`.";

const SIGN_IN: &[Code] =
    &[Code::UNAUTHENTICATED, Code::INVALID_TOKEN, Code::INVALID_CERTIFICATE, Code::FORBIDDEN];

/// Errors of every call that uses the state.
const STATE: &[Code] = &[
    Code::INVALID_QUERY,
    Code::INTERNAL,
    Code::NO_LEADER,
    Code::OVERLOADED,
    Code::STARTING,
    Code::MACHINE_FAULT,
];

const CHANGE: &[Code] = &[
    Code::MALFORMED_HEAD,
    Code::INVALID_IDEMPOTENCY_KEY,
    Code::IDEMPOTENCY_KEY_REUSED,
    Code::UPGRADE_NEEDED,
    Code::QUOTA_EXCEEDED,
    Code::OUTCOME_UNKNOWN,
];

/// The codes of `/events` that are not [built in](Code::BUILT_IN).
pub(super) const GAPS: &[Code] = &[TOO_OLD, OTHER_HISTORY];

const STREAM: &str = "A stream of Server-Sent Events. `x-data-schema` describes their `data`.";

const POSITION: &str = r#"{"type": "string", "pattern": "^[0-9]+-[0-9]+$"}"#;

const NUMBER: &str = r#"{"type": "integer", "minimum": 0, "maximum": 4294967295}"#;

pub(super) const CALLS: &[Call] = &[
    Call {
        method: "post",
        path: PROPOSE,
        id: "propose",
        tag: SERVICE,
        summary: "Apply a command",
        description: "The node answers after a majority has the command on disk. After a 504, the \
                      command may have been applied: repeat it with the same `Idempotency-Key`. The \
                      service may need another role for some commands.",
        need: Some(Need::Write),
        parameters: &[
            Parameter {
                name: "Idempotency-Key",
                place: "header",
                schema: r#"{"type": "string", "minLength": 1}"#,
                description: "Makes a retry safe. A repetition returns the first output.",
            },
            Parameter {
                name: VERSION_HEADER,
                place: "header",
                schema: NUMBER,
                description: "The version of the machine that the command needs. A node with an \
                              older program refuses the command.",
            },
            Parameter {
                name: RETRY_AGE,
                place: "header",
                schema: NUMBER,
                description: "In a retry: the seconds since the first attempt. The node answers 504 \
                              if it may have forgotten the key of that attempt.",
            },
        ],
        body: Some(Content::Command),
        answer: (Content::Output, "The output of the command."),
        errors: &[&BODY, SIGN_IN, STATE, CHANGE],
    },
    Call {
        method: "post",
        path: QUERY,
        id: "query",
        tag: SERVICE,
        summary: "Answer a query",
        description: "The answer reflects every command that was acknowledged before the request. \
                      The service may need another role for some queries.",
        need: None,
        parameters: &[Parameter {
            name: "consistency",
            place: "query",
            schema: r#"{"type": "string", "enum": ["linearizable", "stale"]}"#,
            description: "`stale` reads the node's own copy. It needs no leader, but may be out of \
                          date.",
        }],
        body: Some(Content::Query),
        answer: (Content::Answer, "The answer to the query."),
        errors: &[&BODY, SIGN_IN, STATE],
    },
    Call {
        method: "post",
        path: FOLLOW,
        id: "follow",
        tag: SERVICE,
        summary: "Follow the answer to a query",
        description: "The `data` of each event `answer` has the form of the answer of `/query`. The \
                      first event has the present answer, and each later one a changed answer. An \
                      answer that holds only briefly may be skipped. If the stream ends, ask \
                      another node. A query needs the same role as in `/query`.",
        need: None,
        parameters: &[],
        body: Some(Content::Query),
        answer: (Content::Stream(&Content::Answer), STREAM),
        errors: &[&BODY, SIGN_IN, STATE],
    },
    Call {
        method: "get",
        path: EVENTS,
        id: "events",
        tag: SERVICE,
        summary: "Stream the service's events",
        description: "Each message has a position as its `id`, and an event as its `data`. A \
                      message without `data` only advances the position. If the stream ends, ask \
                      any node for the events after the last position.",
        need: None,
        parameters: &[
            Parameter {
                name: "after",
                place: "query",
                schema: POSITION,
                description: "The position after which the stream begins. `0-0` is the start. \
                              Without a position, the stream begins now.",
            },
            Parameter {
                name: "Last-Event-ID",
                place: "header",
                schema: POSITION,
                description: "Like `after`, and takes priority.",
            },
        ],
        body: None,
        answer: (Content::Stream(&Content::Event), STREAM),
        errors: &[SIGN_IN, STATE, &[Code::MALFORMED_HEAD], GAPS],
    },
    Call {
        method: "get",
        path: "/metrics",
        id: "metrics",
        tag: "node",
        summary: "Read the node's metrics",
        description: "The metrics are in the text format of Prometheus.",
        need: None,
        parameters: &[],
        body: None,
        answer: (Content::Text("text/plain"), "The metrics."),
        errors: &[SIGN_IN],
    },
    Call {
        method: "get",
        path: DOCUMENT,
        id: "openapi",
        tag: "node",
        summary: "Describe the API",
        description: "The description is that of the asked node's program.",
        need: None,
        parameters: &[],
        body: None,
        answer: (Content::Object, "This document."),
        errors: &[],
    },
    Call {
        method: "get",
        path: PAGE,
        id: "docs",
        tag: "node",
        summary: "Show the API as a page",
        description: "The page needs no network besides this node.",
        need: None,
        parameters: &[],
        body: None,
        answer: (Content::Text("text/html"), "The page."),
        errors: &[],
    },
];
