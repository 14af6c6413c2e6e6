//! Maps the metadata's rejections to HTTP errors.

use axum::http::StatusCode;
use yakt_cluster::http::{Code, Problem};
use yakt_cluster::node::ReadError;
use yakt_metadata::{Rejection, RejectionCode, RejectionKind};

use crate::service::ServiceError;

pub(super) const WRONG_RECORD: Code = Code::new(
    "wrong_record",
    StatusCode::BAD_REQUEST,
    "The `name` in the envelope is not the record that the endpoint accepts.",
);

pub(super) const AMBIGUOUS_TOPIC: Code = Code::new(
    "ambiguous_topic",
    StatusCode::BAD_REQUEST,
    "The text is the UUID of one topic, and the name of another.",
);

/// Every error code of the metadata's API, by status.
#[cfg(test)]
pub(super) fn codes() -> Vec<Code> {
    let mut codes = [Code::BUILT_IN, &[WRONG_RECORD, AMBIGUOUS_TOPIC]].concat();
    codes.extend(RejectionCode::ALL.iter().copied().map(code_of));
    codes.sort_by_key(|code| code.status);
    codes
}

/// Converts a read error for an endpoint that accepts `?consistency=`.
pub(super) fn of_read(error: ReadError) -> Problem {
    if error != ReadError::NoLeader {
        return error.into();
    }
    let detail = "no leader could be reached; try again later, or read this node's own data with \
                  ?consistency=stale";
    Problem::new(Code::NO_LEADER, detail)
}

/// Like [`of_read`], for a read whose query the service checks.
pub(super) fn of_query(error: ServiceError) -> Problem {
    match error {
        ServiceError::Read(error) => of_read(error),
        ServiceError::Invalid(detail) => Problem::new(Code::INVALID_QUERY, detail),
        other => other.into(),
    }
}

impl From<ServiceError> for Problem {
    fn from(error: ServiceError) -> Self {
        match error {
            ServiceError::Invalid(reason) => Self::new(Code::INVALID_FIELD, reason),
            ServiceError::Ambiguous(reason) => Self::new(AMBIGUOUS_TOPIC, reason),
            ServiceError::Rejected(rejection) => problem_of(rejection),
            ServiceError::Propose(error) => error.into(),
            ServiceError::Read(error) => error.into(),
        }
    }
}

pub(super) fn problem_of(rejection: Rejection) -> Problem {
    Problem::new(code_of(rejection.code), rejection.message)
}

pub(super) const fn code_of(code: RejectionCode) -> Code {
    let status = match code.kind() {
        RejectionKind::NotFound => StatusCode::NOT_FOUND,
        RejectionKind::Conflict => StatusCode::CONFLICT,
        RejectionKind::Invalid => StatusCode::BAD_REQUEST,
    };
    Code::new(code.as_str(), status, code.meaning())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ERRORS: &str = include_str!("../../../docs/reference/errors.md");

    /// The statuses and codes in the table under "HTTP errors". A row without a status continues
    /// the status above it.
    fn documented() -> Vec<(u16, &'static str)> {
        let (_, table) =
            ERRORS.split_once("| status | code | cause |").expect("the table of codes");
        let mut status = 0;
        let mut codes = Vec::new();
        for row in table.trim_start().lines().skip(1).take_while(|line| line.starts_with('|')) {
            let columns: Vec<_> = row.split('|').map(str::trim).collect();
            status = columns[1].parse().unwrap_or(status);
            codes.extend(columns[2].split('`').skip(1).step_by(2).map(|code| (status, code)));
        }
        codes.sort_unstable();
        codes
    }

    #[test]
    fn the_documents_list_every_code() {
        let mut codes: Vec<_> =
            codes().iter().map(|code| (code.status.as_u16(), code.name)).collect();
        codes.sort_unstable();
        assert_eq!(documented(), codes);
    }
}
