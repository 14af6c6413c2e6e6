//! The answers that `/openapi.json` describes.

use axum::body::Body;
use axum::http::{Method, Request, StatusCode};
use serde_json::Value;

/// The description of the API.
pub struct Contract {
    document: Value,
}

impl Contract {
    /// Reads the description that is built into the library.
    pub fn read() -> Self {
        let document = yakt_controller::http::openapi();
        Self { document: serde_json::from_str(document).expect("it is JSON") }
    }

    /// Checks that the endpoint may answer with `status`.
    pub fn check(&self, method: &Method, path: &str, status: StatusCode) {
        let Some(endpoint) = self.endpoint(path) else {
            assert_eq!(status, StatusCode::NOT_FOUND, "{method} {path} is not described");
            return;
        };
        // A HEAD request is a GET whose answer has no body.
        let method = if method == Method::HEAD { &Method::GET } else { method };
        // Methods are case-sensitive.
        let key = method.as_str().to_lowercase();
        match endpoint.get(&key).filter(|_| method.as_str() == key.to_uppercase()) {
            Some(described) => assert!(
                described["responses"].get(status.as_str()).is_some(),
                "{method} {path} answers {status}, which is not described"
            ),
            None => assert_eq!(status, StatusCode::METHOD_NOT_ALLOWED, "{method} {path}"),
        }
    }

    /// The described operations that match none of `requests`.
    pub fn uncovered(&self, requests: &[Request<Body>]) -> Vec<String> {
        let mut uncovered = Vec::new();
        for (template, endpoint) in self.document["paths"].as_object().expect("there are paths") {
            for method in endpoint.as_object().expect("a path has methods").keys() {
                let method = method.to_uppercase();
                let is_covered = requests.iter().any(|request| {
                    request.method().as_str() == method && fits(template, request.uri().path())
                });
                if !is_covered {
                    uncovered.push(format!("{method} {template}"));
                }
            }
        }
        uncovered
    }

    fn endpoint(&self, path: &str) -> Option<&Value> {
        let paths = self.document["paths"].as_object().expect("there are paths");
        paths.iter().find_map(|(template, endpoint)| fits(template, path).then_some(endpoint))
    }
}

/// Whether `path` matches `template`, in which each `{parameter}` is a whole segment.
fn fits(template: &str, path: &str) -> bool {
    let (mut wanted, mut given) = (template.split('/'), path.split('/'));
    loop {
        match (wanted.next(), given.next()) {
            (None, None) => return true,
            (Some(name), Some(value)) if name.starts_with('{') && !value.is_empty() => {}
            (Some(wanted), Some(given)) if wanted == given => {}
            _ => return false,
        }
    }
}
