//! The metadata in `yakt report`.

use serde_json::Value;
use yakt_base::redact::Redactor;
use yakt_cli::Failure;
use yakt_cli::report::Extension;
use yakt_controller::http::kafka::DESCRIBE_KAFKA;
use yakt_controller::http::overview::DESCRIBE_HEALTH;
use yakt_metadata::State;

use super::Yakt;

impl Extension for Yakt {
    type ReportFlags = ();
    type Redaction = State;

    const KNOWS_SECRETS: bool = true;

    fn pages() -> Vec<String> {
        let stale = "consistency=stale";
        vec![
            DESCRIBE_HEALTH.with_query(stale).to_string(),
            DESCRIBE_KAFKA.with_query(stale).to_string(),
        ]
    }

    fn has_state((): &()) -> bool {
        true
    }

    fn history(state: &State, redactor: &mut Redactor) -> Result<Option<Value>, Failure> {
        Ok(Some(serde_json::to_value(state.history().redacted_page(redactor)?)?))
    }
}
