//! `inspect --log` and `inspect --state`.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::json;
use yakt_base::caught::catch_bug;
use yakt_base::machine::caller::Source;
use yakt_base::machine::command::{Instruction, Label};
use yakt_base::machine::{Machine, Proposal, Snapshot};
use yakt_cluster::raft::proposal_of;

use super::json::Json;
use super::{Extension, about, read_state, read_survivor};
use crate::{Failure, print};

#[derive(clap::Args)]
pub(crate) struct DumpFlags {
    /// Print each command in the directory's log as a line of JSON
    #[arg(long, group = "dump")]
    log: bool,

    /// Print the state as JSON
    #[arg(long, group = "dump")]
    state: bool,

    /// End --log or --state with the entry that has this index
    #[arg(long, value_name = "INDEX", requires = "dump")]
    until: Option<u64>,
}

impl DumpFlags {
    pub(crate) const fn is_given(&self) -> bool {
        self.log || self.state
    }

    pub(crate) async fn run<S: Extension>(&self, path: &Path) -> Result<(), Failure> {
        crate::files::conceal_output()?;
        let json = Json { is_one_line: self.log, secrets: S::SECRETS };
        let until = self.until.unwrap_or(u64::MAX);
        if self.log {
            return print_log::<S>(path, until, json).await;
        }
        let (indexes, state) = if path.is_dir() {
            let survivor = read_survivor(path).await?;
            let (state, differs) = survivor.state_until::<S::Machine>(until);
            if let Some(index) = differs {
                print::notice(format_args!(
                    "warning: the node had another result at entry {index} than this program has\n"
                ));
            }
            (survivor.earliest()..=survivor.summary().last.index, state)
        } else {
            let backup = read_state(path, true)?;
            let last = backup.summary().last.index;
            (last..=last, backup.state())
        };
        if self.until.is_some() && !indexes.contains(&until) {
            let (first, last) = indexes.into_inner();
            return Err(about(
                path,
                format_args!("it has only the states from index {first} to {last}"),
            ));
        }
        let state = state.map_err(|error| about(path, error))?;
        print::result(json.of(&S::Machine::written(&state))?)
    }
}

async fn print_log<S: Extension>(dir: &Path, until: u64, json: Json) -> Result<(), Failure> {
    let survivor = read_survivor(dir).await?;
    let skipped: BTreeSet<_> =
        survivor.log().iter().filter_map(|it| proposal_of(it)?.skips()).collect();
    for entry in survivor.log().iter().take_while(|entry| entry.log_id.index <= until) {
        let Some(proposal) = proposal_of(entry).filter(|it| it.command.is_some()) else { continue };
        let (index, term) = (entry.log_id.index, entry.log_id.leader_id.term);
        let content = catch_bug(|| show_entry::<S::Machine>(proposal, json))
            .unwrap_or_else(|panic| Err(panic.into()));
        let (kind, content) =
            content.unwrap_or_else(|error| ("unreadable", json!(error.to_string()).to_string()));
        let line = format!(
            r#"{{"index":{index},"term":{term},"time":{},"committed":{},"skipped":{},"key":{},"{kind}":{content}}}"#,
            proposal.clock,
            index <= survivor.summary().committed,
            skipped.contains(&index),
            json!(proposal.key.as_ref().map(|key| key.key().to_owned())),
        );
        if print::streamed(line)?.is_break() {
            break;
        }
    }
    Ok(())
}

/// The kind of `proposal`, and its content as JSON.
pub(crate) fn show_entry<M: Machine>(
    proposal: &Proposal,
    json: Json,
) -> Result<(&'static str, String), Failure> {
    Ok(match Instruction::<M>::of(proposal)? {
        Instruction::Command(command) | Instruction::Attributed(Source::Service, command) => {
            ("command", json.of(&command)?)
        }
        Instruction::Attributed(Source::Client(caller), command) => {
            let (caller, command) = (serde_json::to_string(&caller.name)?, json.of(&command)?);
            ("command", format!(r#"{{"caller":{caller},"command":{command}}}"#))
        }
        Instruction::Library(Label::Activate { version, .. }) => ("upgrade", json.of(&version)?),
        Instruction::Library(Label::Skip { index }) => ("skips", index.to_string()),
        Instruction::Library(Label::Evidence(change)) => ("evidence", json.of(&change)?),
        Instruction::Library(_) => ("other", json.of("a restore or a recovery")?),
        Instruction::Tokens(_) => ("other", json.of("a change of tokens")?),
        Instruction::Tick => ("other", json.of("a tick")?),
    })
}
