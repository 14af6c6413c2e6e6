//! Nodes without a free file descriptor.
//!
//! A running process has its files and connections open. It can work without new ones, so it must
//! not stop. A bug once broke this rule: idle connections used up the descriptors of three of five
//! nodes. These nodes could not open their next log file, and stopped.

use yakt_cluster::node::NodeId;

use super::stage::Stage;
use crate::record::coverage::Site;
use crate::record::hosts::host;

impl Stage {
    /// Uses up the file descriptors of node `id` for `length` milliseconds.
    pub(super) async fn exhaust(&self, id: NodeId, length: u64) {
        let disk = self.world().disk(&host(id));
        let refused = disk.stats().opens_refused;
        self.note("descriptors", Some(id), || format!("no file descriptor for {length} ms"));
        self.cluster.begin_exhausted(id);
        self.wait(length).await;
        let was_refused = disk.stats().opens_refused > refused;
        let survives = was_refused && self.cluster.node(id).is_some();
        self.cluster.end_exhausted(id);
        self.cluster.watch().coverage().reach(Site::DescriptorsUsedUp, survives);
    }
}
