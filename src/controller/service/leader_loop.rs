//! The leader's main loop: all work that a node does only while it leads.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join3;
use yakt_cluster::env::Env;
use yakt_cluster::node::{LeaderService, ServiceFuture, Term};
use yakt_metadata::State;

use super::migration::preflight::PreflightSlot;
use super::plans::Planner;
use super::{Node, healing, jobs};
use crate::leader::Controller;

/// Runs sessions and elections, jobs, and healing for one term, and answers the other nodes.
pub(super) struct LeaderLoop<E: Env> {
    controller: Controller<E>,
    planner: Arc<Planner<E>>,
    preflight: PreflightSlot,
}

impl<E: Env> LeaderLoop<E> {
    pub(super) fn new() -> Self {
        Self {
            controller: Controller::default(),
            planner: Arc::default(),
            preflight: PreflightSlot::default(),
        }
    }

    pub(super) const fn controller(&self) -> &Controller<E> {
        &self.controller
    }

    pub(super) const fn planner(&self) -> &Arc<Planner<E>> {
        &self.planner
    }

    pub(super) const fn preflight(&self) -> &PreflightSlot {
        &self.preflight
    }
}

impl<E: Env> LeaderService<E, State> for LeaderLoop<E> {
    fn is_panic_fatal(&self) -> bool {
        true
    }

    fn answer<'a>(
        &'a self,
        node: &'a Node<E>,
        term: Term,
        request: Bytes,
    ) -> ServiceFuture<'a, Bytes> {
        let about_migration = self.preflight.answer(node, &request);
        about_migration.unwrap_or_else(|| self.controller.answer(node, term, request))
    }

    fn lead<'a>(&'a self, node: &'a Node<E>, term: Term) -> ServiceFuture<'a, ()> {
        Box::pin(async move {
            let jobs = jobs::drive::lead(node, term, &self.planner);
            let healing = healing::drive::lead(&self.planner, node, term);
            join3(self.controller.lead(node, term), jobs, healing).await;
        })
    }
}
