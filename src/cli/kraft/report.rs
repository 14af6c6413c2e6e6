//! The metadata in `yakt report`.

use serde_json::Value;

use super::Yakt;
use crate::cli::Failure;
use crate::cli::report::Extension;
use crate::kraft::metadata::State;
use crate::recovery::redact::Redactor;

impl Extension for Yakt {
    type ReportFlags = ();
    type Redaction = State;

    const KNOWS_SECRETS: bool = true;
    const PAGES: &[&str] =
        &["/describe_health?consistency=stale", "/describe_kafka?consistency=stale"];

    fn has_state((): &()) -> bool {
        true
    }

    fn history(state: &State, redactor: &mut Redactor) -> Result<Option<Value>, Failure> {
        Ok(Some(serde_json::to_value(state.redacted_history(redactor)?)?))
    }
}
