//! `validateOnly` for the requests of operators.
//!
//! These checks judge the members and their last reports. They do not test which members answer, so
//! the request itself may still get 503 `not_now`.

use super::problem::Problem;
use crate::env::Env;
use crate::node::{AnyNode, MemberError, MemberStatus, UpgradeError};
use crate::raft::NodeId;

pub(super) async fn promote<E: Env>(node: &AnyNode<E>, id: NodeId) -> Result<(), Problem> {
    let is_member = node.current_members().await?.iter().any(|member| member.id == id);
    if is_member { Ok(()) } else { Err(MemberError::UnknownMember(id).into()) }
}

pub(super) async fn remove<E: Env>(node: &AnyNode<E>, id: NodeId) -> Result<(), Problem> {
    let members = node.current_members().await?;
    if members.iter().all(|member| member.id != id) {
        return Err(MemberError::UnknownMember(id).into());
    }
    if members.iter().all(|member| member.id == id || !member.voter) {
        return Err(MemberError::LastVoter(id).into());
    }
    Ok(())
}

pub(super) async fn transfer<E: Env>(node: &AnyNode<E>, to: NodeId) -> Result<(), Problem> {
    match node.current_members().await?.iter().find(|member| member.id == to) {
        None => Err(MemberError::UnknownMember(to).into()),
        Some(member) if !member.voter => Err(MemberError::NotVoter(to).into()),
        Some(_) => Ok(()),
    }
}

pub(super) async fn upgrade<E: Env>(node: &AnyNode<E>) -> Result<(), Problem> {
    let members = node.current_members().await?;
    let reports = members.iter().filter_map(|member| member.versions);
    let Some(newest) = reports.map(|it| it.newest).reduce(yakt_base::machine::Version::raised_to)
    else {
        return Ok(());
    };
    if node.status().active_version.is_some_and(|active| active.includes(newest)) {
        return Ok(());
    }
    for MemberStatus { id, versions, .. } in members {
        let needs = format!("every member must support {newest}, but node {id}");
        match versions {
            Some(versions) if versions.contains(newest) => {}
            Some(versions) => {
                return Err(
                    UpgradeError::Outdated(format!("{needs} supports only {versions}")).into()
                );
            }
            None => return Err(UpgradeError::NotNow(format!("{needs} has not reported")).into()),
        }
    }
    node.upgrade_hold().await.map_or(Ok(()), |hold| Err(UpgradeError::Outdated(hold).into()))
}
