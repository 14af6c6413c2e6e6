//! Decides about requests as Kafka's `StandardAuthorizer` does (KIP-801).
//!
//! The holders of the cluster's own certificates for nodes, brokers and admins are super users too.

use std::sync::Arc;

use yakt_base::quote::quoted;
use yakt_cluster::env::Env;
use yakt_metadata::State;
use yakt_metadata::security::acls_allow;

use super::fault::Fault;
use super::local::LocalController;
use super::protocol::code;
use super::protocol::security::acl;
use super::security::Authorizer;
use super::session::grants::{Grant, Grants};
use super::session::{Call, Session};
use crate::service::View;

/// The type and the name of a resource.
pub(super) type Resource<'a> = (i8, &'a str);

pub(super) const CLUSTER: Resource<'static> = (acl::CLUSTER, acl::CLUSTER_NAME);

impl Authorizer {
    /// Without a rule for the resource, the default decides.
    pub(super) fn allows(
        &self,
        state: &State,
        call: &Call<'_>,
        operation: i8,
        resource: Resource<'_>,
    ) -> bool {
        self.super_users.contains(call.principal)
            || acls_allow(state, call.principal, call.host, operation, resource)
                .unwrap_or(self.allows_without_acl)
    }
}

/// Decides whether the caller of a request may do an operation.
pub(super) struct AccessControl<E: Env> {
    local: Arc<LocalController<E>>,
}

impl<E: Env> AccessControl<E> {
    pub(super) fn new(local: &Arc<LocalController<E>>) -> Self {
        Self { local: Arc::clone(local) }
    }

    /// Whether ACLs decide about requests.
    pub(super) fn authorizes(&self) -> bool {
        let node = self.local.node();
        let by_cluster = || node.transport().mode().is_some() && node.posture().authorizes();
        self.local.options().authorizes.unwrap_or_else(by_cluster)
    }

    /// Whether ACLs will decide once an operator enforces the checks.
    pub(super) fn rehearses(&self) -> bool {
        self.local.options().authorizes.is_none()
            && self.local.node().transport().mode().is_some()
            && !self.authorizes()
    }

    /// Whether `call` may do `operation`. Without an authorizer, it may do everything.
    pub(super) fn allows(
        &self,
        state: &State,
        call: &Call<'_>,
        operation: i8,
        on: Resource<'_>,
    ) -> bool {
        if !self.authorizes()
            || (call.has_super_unit && self.local.node().posture().has_super_units())
        {
            return true;
        }
        let authorizer = &self.local.options().authorizer;
        let is_allowed = authorizer.allows(state, call, operation, on);
        if is_allowed && !authorizer.super_users.contains(call.principal) {
            let (principal, host) = (call.principal.to_owned(), call.host.to_owned());
            let grant = Grant { principal, host, operation, resource: (on.0, on.1.to_owned()) };
            call.session.grants.lock().all.push(grant);
        }
        is_allowed
    }

    /// Whether `call` is served only because the checks are not enforced yet.
    fn would_refuse(
        &self,
        state: &State,
        call: &Call<'_>,
        operation: i8,
        on: Resource<'_>,
    ) -> bool {
        self.rehearses()
            && !(call.has_super_unit && self.local.shares_certificates())
            && !self.local.options().authorizer.allows(state, call, operation, on)
    }

    /// Whether `call` may do `operation` on every topic, so that it needs no ACL for a single one.
    pub(super) fn allows_all(&self, state: &State, call: &Call<'_>, operation: i8) -> bool {
        self.allows(state, call, operation, CLUSTER)
            && !self.would_refuse(state, call, operation, CLUSTER)
    }

    /// Like [`allows`](Self::allows), but logs a refusal, and returns its error.
    pub(super) fn authorize(
        &self,
        state: &State,
        call: &Call<'_>,
        operation: i8,
        on: Resource<'_>,
    ) -> Result<(), Fault> {
        let is_allowed = self.allows(state, call, operation, on);
        if is_allowed && !self.would_refuse(state, call, operation, on) {
            return Ok(());
        }
        let (code, kind) = match on.0 {
            acl::TOPIC => (code::TOPIC_AUTHORIZATION_FAILED, "topic"),
            acl::GROUP => (code::GROUP_AUTHORIZATION_FAILED, "group"),
            acl::USER => (code::DELEGATION_TOKEN_AUTHORIZATION_FAILED, "user"),
            _ => (code::CLUSTER_AUTHORIZATION_FAILED, "cluster"),
        };
        let name = acl::operation_name(operation);
        let lack = format!("{} lacks the permission {name} on", quoted(call.principal));
        let reason = format!("{lack} the {kind} {}", quoted(on.1));
        if is_allowed {
            self.local.node().protection().rehearsal.note(
                "kafka",
                call.principal,
                call.host,
                reason,
            );
            return Ok(());
        }
        self.local.log_refusal(call.principal, call.host, &reason);
        // The answer does not name the resource, because the caller may know only its id.
        Err(Fault::new(code, format!("{lack} this {kind}")))
    }

    /// Like [`LocalController::lead`], for a request that needs `operation` on the cluster.
    pub(super) fn lead_for(&self, call: &Call<'_>, operation: i8) -> Result<View<E>, Fault> {
        let view = self.local.lead()?;
        self.authorize(&view.state, call, operation, CLUSTER).map(|()| view)
    }

    /// Like [`LocalController::read`], for a request that needs `operation` on the cluster.
    pub(super) async fn read_for(&self, call: &Call<'_>, operation: i8) -> Result<View<E>, Fault> {
        self.lead_for(call, operation)?;
        // The ACLs may change during the read.
        let view = self.local.read().await?;
        self.authorize(&view.state, call, operation, CLUSTER).map(|()| view)
    }

    /// Checks `operation` on the cluster by this node's own state, for requests that every node
    /// answers.
    pub(super) fn authorize_here(&self, call: &Call<'_>, operation: i8) -> Result<(), Fault> {
        if self.local.node().withholds() {
            return Err(yakt_cluster::node::ReadError::MachineFault.into());
        }
        // A node without a state tells nobody anything.
        let view = self.local.node().image().filter(|view| view.state.kafka().is_some());
        view.map_or(Ok(()), |view| self.authorize(&view.state, call, operation, CLUSTER))
    }

    /// Whether the ACLs still give `session` every permission that its request has used.
    pub(super) fn keeps_grants(&self, session: &Session) -> bool {
        if !self.authorizes() {
            return true;
        }
        let Some(view) = self.local.node().image() else { return false };
        let Grants { all, checked: (acls, count) } = &mut *session.grants.lock();
        if let Some(kafka) = view.state.kafka().filter(|it| !it.security.acls.ptr_eq(acls)) {
            (*acls, *count) = (kafka.security.acls.clone(), 0);
        }
        let holds = |Grant { principal, host, operation, resource: (kind, name) }: &Grant| {
            let call = Call::new(principal, host, session);
            self.local.options().authorizer.allows(&view.state, &call, *operation, (*kind, name))
        };
        *count += all[*count..].iter().take_while(|it| holds(it)).count();
        *count == all.len()
    }
}
