//! The treatment of each kind of request. Its columns are in the table of [`with_apis`], so a new
//! request does not compile without a choice in each.

use crate::kafka::protocol::with_apis;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    Direct,
    /// A broker may also forward it in an envelope (KIP-590).
    Forwarded,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sender {
    /// It needs no principal, because it comes before the end of SASL.
    Anyone,
    Principal,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Audit {
    /// It is an operator's change.
    Audited,
    Unaudited,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rights {
    /// It changes ACLs or SCRAM users, perhaps those of its own caller.
    Changed,
    Kept,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Work {
    /// Its work or its answer grows with the state.
    Searching,
    Bounded,
}

#[derive(Clone, Copy)]
pub(super) struct Handling {
    pub(super) route: Route,
    pub(super) sender: Sender,
    pub(super) audit: Audit,
    pub(super) rights: Rights,
    pub(super) work: Work,
}

macro_rules! handling {
    ($($module:ident::$request:ident => $response:ident, $key:literal, $versions:expr,
       $flexible:literal, $($handler:ident).+,
       $route:ident, $sender:ident, $audit:ident, $rights:ident, $work:ident;)*) => {
        impl Handling {
            /// `None` if requests with this `key` are not served.
            pub(super) const fn of(key: i16) -> Option<Self> {
                match key {
                    $($key => Some(Self {
                        route: Route::$route,
                        sender: Sender::$sender,
                        audit: Audit::$audit,
                        rights: Rights::$rights,
                        work: Work::$work,
                    }),)*
                    _ => None,
                }
            }
        }
    };
}

with_apis!(handling);
