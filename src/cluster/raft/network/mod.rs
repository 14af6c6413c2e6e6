//! The network between nodes: length-prefixed postcard frames over byte streams.
//!
//! - A connection carries numbered requests and their answers. Answers may arrive out of order, but
//!   `AppendEntries` requests are handled and answered in order.
//! - The first frame names the caller's cluster and the node that the caller expects. A connection
//!   to the wrong node, or from another cluster, is refused.
//! - Frames have at most [`FRAME_BYTES_MAX`](super::config::FRAME_BYTES_MAX) bytes. Snapshots are
//!   sent in chunks.
//! - Every request has a deadline. The caller closes a connection if a request is overdue and no
//!   answer has arrived since that request was made, because the connection may be half open.
//! - Memory is bounded even if callers from outside the cluster connect: see `inbox`, `slots` and
//!   `receiving`.
//!
//! | module | subject |
//! |---|---|
//! | `peers`, `peer` | openraft's view of the network, with a client for each peer |
//! | `election`, `canvass` | time for votes on slow disks, and a candidate's requests |
//! | [`client`], `connection` | the calling side: a channel that reopens its connection |
//! | `entrance`, [`server`], `appends`, `receiving` | the answering side |
//! | [`message`], [`frame`] | the requests and answers, and their bytes |
//! | [`names`], [`health`] | remembered addresses, and which peers answer |

mod appends;
mod ask;
mod canvass;
pub mod client;
mod commit_notices;
mod connection;
pub(crate) mod election;
mod entrance;
pub mod frame;
pub mod health;
mod inbox;
mod local;
pub mod message;
mod moves;
pub mod names;
mod own_ballot;
mod peer;
mod peers;
#[cfg(test)]
mod pinned_bytes;
mod pipeline;
mod receiving;
pub mod server;
mod slots;

pub use super::config::HELLO_BYTES_MAX;
pub use ask::ask;
pub use client::{CallError, Channel};
pub use entrance::Entrance;
pub use moves::Moves;
pub use names::Names;
pub use peer::PeerClient;
pub use peers::Network;
