//! `try` and `accept`: a new program, and the results that a directory has stored.

use std::path::PathBuf;

use yakt_cluster::env::TokioEnv;
use yakt_cluster::node::Incompatible;
use yakt_cluster::recovery::TrialError;

use super::recover::confirm;
use super::{about, explain, read_survivor};
use crate::{Failure, Service, owner, print};

/// Try this program on a copy of a node's directory, before a rollout.
///
/// The program reads the snapshot, replays the log, and compares its results with the stored ones. It
/// then reads its state back, also after an upgrade. Nothing is changed. The exit code is 1 if a step
/// fails.
#[derive(clap::Args)]
pub(crate) struct TryArgs {
    /// The directory of a stopped node, or a copy
    dir: PathBuf,
}

/// Let this program start, although it replays a node's log to other results.
///
/// This changes the past: clients may have seen the old results. Nodes whose snapshots end at different
/// entries will differ. So give a new rule a new version, and use this command to roll back a
/// wrong program. Stop the node first.
#[derive(clap::Args)]
pub(crate) struct AcceptArgs {
    /// The directory of a stopped node
    dir: PathBuf,

    /// Confirm without a question
    #[arg(short = 'y', long)]
    yes: bool,
}

pub(crate) async fn run<S: Service>(TryArgs { dir }: TryArgs) -> Result<(), Failure> {
    owner::check(&dir)?;
    let trial =
        read_survivor(&dir).await?.try_program::<S::Machine>().map_err(|it| about(&dir, it))?;
    let state =
        trial.state.map_or("no stored state".to_owned(), |at| format!("the state at index {at}"));
    print::result(format_args!(
        "{}: this program can run it\nreplayed: {} entries\ncompared: {} outputs, and {state}",
        dir.display(),
        trial.entries,
        trial.outputs
    ))?;
    trial.warnings.iter().try_for_each(|warning| print::result(format_args!("warning: {warning}")))
}

pub(crate) async fn accept<S: Service>(AcceptArgs { dir, yes }: AcceptArgs) -> Result<(), Failure> {
    owner::check(&dir)?;
    let survivor = read_survivor(&dir).await?;
    survivor
        .state::<S::Machine>()
        .map_err(|it| about(&dir, format_args!("nothing was changed: {it}")))?;
    let Err(TrialError::Replay(Incompatible::OtherResult { index, what, .. })) =
        survivor.try_program::<S::Machine>()
    else {
        return print::result("This program repeats the stored results, so nothing was changed.");
    };
    print::result(format_args!(
        "This program has another {what} at entry {index}. Its rules would hold for all entries after \
         index {}, although clients may have seen the old results.",
        survivor.earliest()
    ))?;
    confirm(yes, &format!("accept the new results on node {}", survivor.node()))?;
    survivor.accept_results(&TokioEnv).await.map_err(|error| explain(&dir, error))?;
    print::result("Accepted. The next start stores its own results.")
}
