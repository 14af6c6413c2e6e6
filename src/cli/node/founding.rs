//! The starts that create a cluster beyond loopback: `yakt init`, and a first node that makes the key.
//!
//! A member that has lost its disk looks like a first node. If it makes a new key, it does no harm:
//! the clients of its former cluster do not trust it.

use yakt_base::program_name::PROGRAM;
use yakt_cluster::env::{Env, Listener, TokioEnv};
use yakt_cluster::node::{Node, NodeOptions, RunError};

use super::{Args, Extension, Settings};
use crate::config::KEY_FILE;
use crate::{Failure, key, owner, print};

/// Whether the node is the first one, is reached from other machines, and has no security options.
pub(super) async fn makes_key<S: Extension>(settings: &Settings<S>) -> Result<bool, Failure> {
    let Settings { options, http, further } = settings;
    let has_chosen =
        options.tls.is_some() || options.authenticates || options.declines_auth || options.insecure;
    if has_chosen
        || options.non_voter
        || !options.ensemble.is_empty()
        || owner::is_claimed(&options.data)
    {
        return Ok(false);
    }
    let raft = options.raft_listen.as_ref().unwrap_or(&options.raft_addr);
    let mut is_exposed = false;
    for addr in [raft, http.as_str()].into_iter().chain(S::bound(further)) {
        // Only the bound address says where a name leads.
        if !TokioEnv.is_loopback(addr) {
            let bound = TokioEnv.listen(addr).await.and_then(|it| Listener::local_addr(&it));
            let bound =
                bound.map_err(|source| RunError::Listen { addr: addr.to_owned(), source })?;
            is_exposed |= !TokioEnv.is_loopback(&bound);
        }
    }
    Ok(is_exposed)
}

/// Writes a new key into the data directory, and makes that directory the founder of a cluster.
pub(super) async fn with_new_key<S: Extension>(options: NodeOptions) -> Result<(), Failure> {
    let path = std::path::absolute(options.data.join(KEY_FILE))?;
    key::create(&path)?;
    Node::<_, S::Machine>::new(TokioEnv, options).init().await?;
    tracing::warn!(
        key = %path.display(),
        "created a new cluster and its key. If this node has been a member before, stop it, and check \
         --data. Otherwise copy the key to the other nodes for --cluster-key, and name it in \
         YAKT_CLUSTER_KEY for commands"
    );
    Ok(())
}

/// `yakt init`.
pub(crate) async fn init<S: Extension>(args: Args<S::NodeFlags>) -> Result<(), Failure> {
    let settings = Settings::<S>::of(&args)?;
    let (id, data) = (settings.options.id, std::path::absolute(&settings.options.data)?);
    let key = if makes_key(&settings).await? {
        with_new_key::<S>(settings.options).await?;
        format!(", with its key in {KEY_FILE}")
    } else {
        Node::<_, S::Machine>::new(TokioEnv, settings.options).init().await?;
        String::new()
    };
    print::result(format_args!(
        "new cluster in {}{key}; start node {id} with `{PROGRAM} node` and the same options",
        data.display()
    ))
}
