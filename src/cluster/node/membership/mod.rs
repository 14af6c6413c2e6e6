//! The members of a cluster: how nodes join it, stay in it and leave it.
//!
//! A node with an empty directory creates a cluster or finds one:
//!
//! | file | subject |
//! |---|---|
//! | `founding` | a node creates no cluster while members of another cluster call it |
//! | `rivals/` | of several clusters that were restored or recovered from the same data, one serves |
//! | `ensemble` | the nodes that `-e` names |
//! | `callers`, `answers`, `waiting` | the calls that a waiting node receives, and the answers to its calls |
//!
//! Then it asks to join, and the leader makes it a voter:
//!
//! | file | subject |
//! |---|---|
//! | `join` | the joining node |
//! | `admission` | the leader, and the members that forward requests to it |
//! | `followers` | the progress of the leader's followers |
//! | `joint` | membership changes that a dead leader left unfinished |
//!
//! A member may move to another address, and its directory may be copied:
//!
//! | file | subject |
//! |---|---|
//! | `original` | the rules for copied directories, and the checks of the starting node |
//! | `moves` | the checks of the leader and the other members |
//! | `ping` | which process answers at an address |
//!
//! Operators remove members and choose leaders:
//!
//! | file | subject |
//! |---|---|
//! | `change` | the operator's requests |
//! | `non_voters` | learners that only an operator promotes |
//! | `removed` | a member finds out that it was removed |

mod admission;
mod answers;
mod callers;
mod change;
mod ensemble;
mod followers;
mod founding;
mod join;
mod joint;
mod moves;
mod non_voters;
mod original;
mod ping;
mod removed;
mod rivals;
mod waiting;

pub(super) use admission::Applicant;
