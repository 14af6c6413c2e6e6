//! The caller of a command or a query. `attribution` says how the log and the idempotency table use it.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{IdempotencyKey, Machine, Version};
use crate::access::AccessRole;

/// The authenticated caller of a command or a query of the machine `M`.
///
/// A program that reads a caller does not build unless `M` sets [`Machine::CALLER_SINCE`]. Without
/// that constant, its checks would never run.
///
/// ```compile_fail
/// # use yakt_base as yakt;
/// use yakt::machine::{CallerId, Machine, Timestamp};
///
/// #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
/// struct Forgetful;
///
/// impl Machine for Forgetful {
///     type Command = ();
///     type Output = ();
///     fn apply(&mut self, _: Timestamp, (): &()) {}
/// }
///
/// CallerId::<Forgetful>::new("alice", yakt::access::AccessRole::Write).name();
/// ```
pub struct CallerId<M>(StoredCaller, PhantomData<fn() -> M>);

/// A [`CallerId`] of any machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredCaller {
    pub name: Arc<str>,
    pub role: AccessRole,
}

/// The source of a command with the label `Caller`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Source {
    /// A timer, the result of an effect, or other code that runs outside of a request.
    Service,
    Client(StoredCaller),
}

impl<M: Machine> CallerId<M> {
    const IS_DECLARED: () = assert!(
        M::CALLER_SINCE.is_some(),
        "a machine that reads its caller needs `const CALLER_SINCE: Option<u32> = Some(1);`"
    );

    /// A caller for a test of your machine.
    pub fn new(name: &str, role: AccessRole) -> Self {
        StoredCaller { name: name.into(), role }.into()
    }

    /// The name of the caller's token, or the subject of its certificate. A node without
    /// authentication names every caller `anonymous`.
    pub fn name(&self) -> &str {
        let () = Self::IS_DECLARED;
        &self.0.name
    }

    /// The caller's role. Without authentication, every caller is an admin.
    pub fn role(&self) -> AccessRole {
        let () = Self::IS_DECLARED;
        self.0.role
    }
}

impl<M> CallerId<M> {
    /// Unlike [`role`](Self::role), this builds for every machine.
    #[doc(hidden)]
    pub fn is_admin(&self) -> bool {
        self.0.role == AccessRole::Admin
    }
}

impl<M> From<StoredCaller> for CallerId<M> {
    fn from(stored: StoredCaller) -> Self {
        Self(stored, PhantomData)
    }
}

impl<M> Clone for CallerId<M> {
    fn clone(&self) -> Self {
        self.0.clone().into()
    }
}

impl<M> fmt::Debug for CallerId<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} with the role {}", self.0.name, self.0.role)
    }
}

impl Source {
    /// The form of `key` in the idempotency table.
    pub(super) fn own(&self, key: &IdempotencyKey) -> IdempotencyKey {
        match self {
            Self::Service => key.within(""),
            Self::Client(caller) => key.within(&format!("{}\n", caller.name)),
        }
    }
}

impl Version {
    /// The first version in which commands name their callers, if the machine's rules read them from
    /// its version `since` on.
    #[doc(hidden)]
    pub const fn with_callers(since: u32) -> Self {
        Self::new(Self::FORMAT_CALLERS, since)
    }
}
