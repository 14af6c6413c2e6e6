//! The requests that show, create and delete ACLs.

use std::collections::BTreeSet;

use yakt_base::codec::encoded_len;
use yakt_base::machine::COMMAND_BYTES_MAX;
use yakt_cluster::env::{Env, Pauses};
use yakt_metadata::security::{AclFault, check_acl};
use yakt_metadata::{Acl, Command, State};

use super::AdminRequests;
use crate::kafka::fault::{Fault, verdict};
use crate::kafka::protocol::code;
use crate::kafka::protocol::security::{
    AclBinding, AclEntry, AclResource, AclResult, CreateAclsRequest, CreateAclsResponse,
    DeleteAclsRequest, DeleteAclsResponse, DeletedAcl, DescribeAclsRequest, DescribeAclsResponse,
    FilterResult, acl,
};
use crate::kafka::render::binding;
use crate::kafka::session::Call;
use crate::service::View;

/// The rules of one command take at most this many bytes. The largest rule takes 98,400.
const BATCH_BYTES_MAX: usize = COMMAND_BYTES_MAX - 1_024;

/// Largest number of rules that one request creates or deletes, as in Kafka.
const CHANGED_MAX: usize = 10_000;

/// No further filter of a deletion is applied after this many matches. Filters may overlap, and the
/// answer lists the matches of each.
const LISTED_MAX: usize = 10 * CHANGED_MAX;

fn invalid(message: impl std::fmt::Display) -> Fault {
    Fault::new(code::INVALID_REQUEST, message)
}

fn rule(state: &State, binding: AclBinding) -> Result<Acl, Fault> {
    let AclBinding { resource_type, name, pattern, principal, host, operation, permission } =
        binding;
    if !matches!((pattern, permission), (acl::LITERAL | acl::PREFIXED, acl::ALLOW | acl::DENY)) {
        return Err(invalid("the ACL has an illegal pattern type or permission"));
    }
    let (is_prefix, allows) = (pattern == acl::PREFIXED, permission == acl::ALLOW);
    let rule = Acl { resource_type, name, is_prefix, principal, host, operation, allows };
    match check_acl(state, &rule) {
        Ok(()) => Ok(rule),
        Err(fault @ AclFault::TooNew) => Err(Fault::new(code::UNSUPPORTED_VERSION, fault)),
        Err(fault) => Err(invalid(fault)),
    }
}

fn check(filter: &DescribeAclsRequest) -> Result<(), Fault> {
    let is_known = (acl::ANY..=acl::LAST_RESOURCE_TYPE).contains(&filter.resource_type)
        && (acl::ANY..=acl::PREFIXED).contains(&filter.pattern)
        && (acl::ANY..=acl::LAST_OPERATION).contains(&filter.operation)
        && (acl::ANY..=acl::ALLOW).contains(&filter.permission);
    is_known.then_some(()).ok_or_else(|| invalid("the filter has an unknown value"))
}

fn matches(filter: &DescribeAclsRequest, rule: &Acl) -> bool {
    let number = |wanted: i8, actual: i8| wanted == acl::ANY || wanted == actual;
    let text =
        |wanted: &Option<String>, actual: &String| wanted.as_ref().is_none_or(|it| it == actual);
    let pattern = if rule.is_prefix { acl::PREFIXED } else { acl::LITERAL };
    let has_name = match (&filter.name, filter.pattern) {
        (None, acl::MATCH) => true,
        (Some(name), acl::MATCH) if rule.is_prefix => name.starts_with(&rule.name),
        (Some(name), acl::MATCH) => *name == rule.name || rule.name == "*",
        (name, wanted) => number(wanted, pattern) && text(name, &rule.name),
    };
    has_name
        && number(filter.resource_type, rule.resource_type)
        && text(&filter.principal, &rule.principal)
        && text(&filter.host, &rule.host)
        && number(filter.operation, rule.operation)
        && number(filter.permission, if rule.allows { acl::ALLOW } else { acl::DENY })
}

impl<E: Env> AdminRequests<E> {
    async fn read_acls(&self, call: &Call<'_>, operation: i8) -> Result<View<E>, Fault> {
        let view = self.access.read_for(call, operation).await?;
        let off =
            || Fault::new(code::SECURITY_DISABLED, "start every node with --kafka-authorizer");
        // An operator must be able to grant rights before the checks are enforced.
        let has_acls = self.access.authorizes()
            || (self.access.rehearses() && self.local.shares_certificates());
        has_acls.then_some(view).ok_or_else(off)
    }

    fn matching(view: &View<E>, filter: &DescribeAclsRequest) -> Result<Vec<Acl>, Fault> {
        check(filter)?;
        let all = view.state.kafka().into_iter().flat_map(|kafka| kafka.security.acls());
        Ok(all.map(|(rule, _)| rule).filter(|rule| matches(filter, rule)).cloned().collect())
    }

    /// Creates or deletes `rules`, in as few commands as possible.
    async fn write_acls(&self, rules: BTreeSet<Acl>, exist: bool) -> Result<(), Fault> {
        if rules.len() > CHANGED_MAX {
            let code = if exist { code::POLICY_VIOLATION } else { code::INVALID_REQUEST };
            return Err(Fault::new(
                code,
                format!("one request changes at most {CHANGED_MAX} ACLs"),
            ));
        }
        let mut rules = rules.into_iter().peekable();
        while rules.peek().is_some() {
            let mut bytes = 0;
            let fits = || {
                bytes += encoded_len(rules.peek()?);
                rules.next_if(|_| bytes <= BATCH_BYTES_MAX)
            };
            let acls = std::iter::from_fn(fits).collect();
            self.local.write(Command::AlterAcls { acls, exist }, false).await?;
        }
        Ok(())
    }

    pub(in crate::kafka) async fn describe_acls(
        &self,
        filter: DescribeAclsRequest,
        call: &Call<'_>,
    ) -> DescribeAclsResponse {
        let view = self.read_acls(call, acl::DESCRIBE).await;
        let found = view.and_then(|view| Self::matching(&view, &filter));
        let ((error, message), mut resources) = (verdict(&found), Vec::<AclResource>::new());
        for rule in found.unwrap_or_default() {
            let AclBinding { resource_type, name, pattern, principal, host, operation, permission } =
                binding(rule);
            let entry = AclEntry { principal, host, operation, permission };
            let is_same = |it: &&mut AclResource| {
                (it.resource_type, &it.name, it.pattern) == (resource_type, &name, pattern)
            };
            match resources.last_mut().filter(is_same) {
                Some(last) => last.acls.push(entry),
                None => {
                    resources.push(AclResource { resource_type, name, pattern, acls: vec![entry] });
                }
            }
        }
        DescribeAclsResponse { throttle_ms: 0, error, message, resources }
    }

    pub(in crate::kafka) async fn create_acls(
        &self,
        request: CreateAclsRequest,
        call: &Call<'_>,
    ) -> CreateAclsResponse {
        let view = self.read_acls(call, acl::ALTER).await;
        let rules = request.acls.into_iter().map(move |it| rule(&view.clone()?.state, it));
        let rules: Vec<_> = rules.collect();
        let written = self.write_acls(rules.iter().flatten().cloned().collect(), true).await;
        let results = rules.into_iter().map(|rule| verdict(&rule.and(written.clone())));
        let results = results.map(|(error, message)| AclResult { error, message });
        CreateAclsResponse { throttle_ms: 0, results: results.collect() }
    }

    pub(in crate::kafka) async fn delete_acls(
        &self,
        request: DeleteAclsRequest,
        call: &Call<'_>,
    ) -> DeleteAclsResponse {
        let mut listed = 0;
        let (view, mut found, mut all) =
            (self.read_acls(call, acl::ALTER).await, Vec::new(), BTreeSet::new());
        let mut pauses = Pauses::<E>::begin();
        for filter in &request.filters {
            pauses.take_if_due().await;
            let rules = match &view {
                Ok(_) if all.len() > CHANGED_MAX => Ok(Vec::new()),
                Ok(_) if listed > LISTED_MAX => {
                    Err(invalid("the earlier filters match too many ACLs; send this one again"))
                }
                Ok(view) => Self::matching(view, filter),
                Err(fault) => Err(fault.clone()),
            };
            listed += rules.as_ref().map_or(0, Vec::len);
            all.extend(rules.iter().flatten().cloned());
            found.push(rules);
        }
        drop(view);
        let written = self.write_acls(all, false).await;
        let results = found.into_iter().map(|rules| {
            let rules = rules.and_then(|rules| written.clone().map(|()| rules));
            let (error, message) = verdict(&rules);
            let acls = rules.unwrap_or_default().into_iter().map(binding).map(|it| DeletedAcl {
                resource_type: it.resource_type,
                name: it.name,
                pattern: it.pattern,
                principal: it.principal,
                host: it.host,
                operation: it.operation,
                permission: it.permission,
                ..DeletedAcl::default()
            });
            FilterResult { error, message, acls: acls.collect() }
        });
        DeleteAclsResponse { throttle_ms: 0, results: results.collect() }
    }
}
