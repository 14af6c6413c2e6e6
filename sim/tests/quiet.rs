//! Tests the checks at the quiet end of a run, on nodes that answer wrongly.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request as HttpRequest;
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use hyper::{Method, StatusCode};
use yakt::env::rt;
use yakt::node::REQUEST_DEADLINE;
use yakt_controller::service::Node;
use yakt_sim::SimEnv;
use yakt_sim_engine::play::run::Run;
use yakt_sim_engine::play::scenario::{Scenario, Script, Scripted};
use yakt_sim_engine::play::{Wants, play};
use yakt_sim_engine::record::Verdict;
use yakt_sim_kraft::{MetadataService, Routes};

/// Runs `script` on nodes that serve `routes`. Returns the violation, or an empty string.
fn played(routes: Routes, script: fn(Run) -> Scripted) -> String {
    let system = MetadataService::with_routes(routes);
    let script = Script::Seed(Scenario::scripted(system, "test", "", script), 1);
    match play(system, script, Wants::default()).outcome.verdict {
        Verdict::Violated(violation) => violation.what,
        _ => String::new(),
    }
}

/// The violation that one check finds on five nodes.
macro_rules! found {
    ($check:ident, $routes:expr) => {
        played($routes, |run| {
            Box::pin(async move {
                #[allow(unused_mut, reason = "some checks draw numbers")]
                let mut run = run;
                run.cluster.form(run.cluster.size()).await?;
                run.$check().await?;
                Ok(run)
            })
        })
    };
}

/// The routes of YAKt, with answers that `change` alters.
fn changed<C, F>(change: C) -> Routes
where
    C: Fn(Node<SimEnv>, Method, Response) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Response> + Send + 'static,
{
    Arc::new(move |node: Node<SimEnv>| {
        let (known, change) = (node.clone(), change.clone());
        let layer = move |request: HttpRequest, next: Next| {
            let (node, change) = (known.clone(), change.clone());
            async move {
                let method = request.method().clone();
                change(node, method, next.run(request).await).await
            }
        };
        yakt_controller::http::router(node).layer(middleware::from_fn(layer))
    })
}

fn sound() -> Routes {
    Arc::new(yakt_controller::http::router::<SimEnv>)
}

#[test]
fn a_healthy_cluster_passes() {
    assert_eq!(found!(check_idle, sound()), "");
    assert_eq!(found!(check_returning_follower, sound()), "");
    assert_eq!(found!(check_black_hole, sound()), "");
    assert_eq!(found!(check_lost_majority, sound()), "");
}

#[test]
fn a_late_and_a_refused_answer_of_a_healthy_node_are_caught() {
    let late = changed(|_, method, answer| async move {
        if method == Method::POST {
            rt::sleep::<SimEnv>(REQUEST_DEADLINE + Duration::from_secs(1)).await;
        }
        answer
    });
    assert!(found!(check_idle, late).starts_with("deadline: node 1 answers POST"));
    let refused = changed(|node, _, answer| async move {
        match node.id() {
            4 => StatusCode::SERVICE_UNAVAILABLE.into_response(),
            _ => answer,
        }
    });
    assert!(found!(check_idle, refused).starts_with("availability: node 4 answers"));
}

#[test]
fn a_cluster_that_accepts_no_write_in_a_black_hole_is_caught() {
    let refusing = changed(|_, method, answer| async move {
        if method == Method::POST {
            StatusCode::SERVICE_UNAVAILABLE.into_response()
        } else {
            answer
        }
    });
    assert!(found!(check_black_hole, refusing).starts_with("availability: large packets"));
}

#[test]
fn a_new_leader_of_a_healthy_cluster_is_caught() {
    let electing = changed(|node, method, answer| async move {
        if method == Method::POST && node.id() == 5 {
            _ = node.transfer_leader(5).await;
        }
        answer
    });
    let what = found!(check_idle, electing);
    assert!(what.starts_with("stability"), "{what}");
}

#[test]
fn an_unknown_outcome_of_a_write_that_was_never_sent_is_caught() {
    let unsure = changed(|_, method, answer| async move {
        let refused = answer.status() == StatusCode::SERVICE_UNAVAILABLE;
        let status = StatusCode::GATEWAY_TIMEOUT;
        if refused && method == Method::POST { status.into_response() } else { answer }
    });
    assert!(found!(check_lost_majority, unsure).starts_with("without a majority: node"));
}
