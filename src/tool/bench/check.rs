//! Checks that acknowledged topics can be read.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hyper::StatusCode;
use serde::Serialize;
use yakt_cli::Failure;
use yakt_controller::http::topics::GET_TOPIC_BY_NAME;

use super::load::{Load, get};

/// Maximum number of topics to read back. If there are more, an evenly spaced sample is read.
const TOPICS_MAX: usize = 20_000;

/// Maximum number of attempts to read one topic. The check does not measure latencies, so it can
/// repeat reads.
const ATTEMPTS: usize = 5;

#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Checked {
    pub(super) acknowledged: usize,
    pub(super) checked: usize,
    pub(super) missing: usize,
}

/// Reads acknowledged topics, with linearizable reads over `connections` connections.
pub(super) async fn acknowledged(load: &Arc<Load>, connections: u32) -> Result<Checked, Failure> {
    let topics = load.created();
    let step = topics.len().div_ceil(TOPICS_MAX).max(1);
    let chosen: Arc<Vec<u64>> = Arc::new(topics.iter().copied().step_by(step).collect());
    let next = Arc::new(AtomicUsize::new(0));
    let workers: Vec<_> = (0..connections)
        .map(|number| {
            let (load, chosen, next) = (Arc::clone(load), Arc::clone(&chosen), Arc::clone(&next));
            tokio::spawn(async move {
                let (mut connection, mut missing) = (load.connection(number), 0);
                while let Some(topic) = chosen.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let path = GET_TOPIC_BY_NAME.at(load.name(*topic)).to_string();
                    let mut seen = Err("no attempt was made".to_owned());
                    for _ in 0..ATTEMPTS {
                        let answer = connection.send(get(&path)).await;
                        seen = match answer.map(|answer| answer.status()) {
                            Ok(StatusCode::OK) => Ok(true),
                            Ok(StatusCode::NOT_FOUND) => Ok(false),
                            Ok(status) => Err(status.to_string()),
                            Err(error) => Err(error.to_string()),
                        };
                        if seen.is_ok() {
                            break;
                        }
                    }
                    let seen = seen.map_err(|how| format!("cannot read topics back: {how}"))?;
                    missing += usize::from(!seen);
                }
                Ok::<_, String>(missing)
            })
        })
        .collect();
    let mut missing = 0;
    for worker in workers {
        missing += worker.await??;
    }
    Ok(Checked { acknowledged: topics.len(), checked: chosen.len(), missing })
}
