//! The only server errors are "try later" (503) and "outcome unknown" (504). Any other server error
//! is a bug in the service.

use hyper::StatusCode;

use crate::record::Blame;
use crate::record::exchanges::Exchange;

/// Checks all answers of a run.
///
/// # Errors
///
/// The first answer with any other server error.
pub(crate) fn check(exchanges: &[Exchange]) -> Result<(), Blame> {
    let allowed = [StatusCode::SERVICE_UNAVAILABLE, StatusCode::GATEWAY_TIMEOUT];
    for (number, Exchange { addr, request, answer, .. }) in exchanges.iter().enumerate() {
        let Some(Ok(answer)) = answer else { continue };
        if answer.status.is_server_error() && !allowed.contains(&answer.status) {
            let (method, path) = (&request.method, &request.path);
            let what =
                format!("{addr} answers {} to {method} {path}: {}", answer.status, answer.body);
            return Err((number, what));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn an_internal_error_is_caught() {
        let answered = |status| [Exchange::answered(1, "/x", status, Value::Null)];
        for allowed in [200, 404, 503, 504] {
            assert_eq!(check(&answered(allowed)), Ok(()));
        }
        assert!(check(&answered(500)).unwrap_err().1.contains("answers 500"));
    }
}
