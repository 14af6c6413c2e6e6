//! `yakt report`: one file about an incident, from all nodes that answer.
//!
//! The nodes send their data as they are, and this program removes the secrets. So the work of
//! decoding and replaying falls on no node.

use std::marker::PhantomData;
use std::path::PathBuf;

use bytes::Bytes;
use bytesize::ByteSize;
use serde_json::Value;
use yakt_base::caught::catch_bug;
use yakt_base::machine::{Proposal, Timestamp};
use yakt_base::program_name::PROGRAM;
use yakt_base::redact::{HIDDEN, Redaction, Redactor};
use yakt_cluster::node::{ClusterStatus, StoredData};
use yakt_cluster::recovery::report::{AskedNode, Excerpt, FORM, Report};

use super::recovery::json::Json;
use super::recovery::target::Target;
use super::recovery::{self, about, named};
use super::remote::{self, Endpoints};
use super::{Failure, print};

mod collect;

/// The modules whose log lines may quote a service's state, commands or panics.
const QUOTING_TARGETS: [&str; 6] = [
    "yakt_cluster::app",
    "yakt_cluster::node::findings",
    "yakt_cluster::node::guards",
    "yakt_cluster::node::setup",
    "yakt_cluster::raft::machine_health",
    "yakt_cluster::raft::state_machine",
];

/// Write one file with everything that a bug report needs, without credentials.
///
/// It asks every member, and needs no leader. The file is JSON, and begins with a list of its
/// contents: read it before you send it. The simulator can start from it. This command needs the role
/// admin.
#[derive(clap::Args)]
pub(crate) struct Args<F: clap::Args> {
    /// The file to write, or - for standard output
    #[arg(default_value = "report.json")]
    file: PathBuf,
    #[command(flatten)]
    own: F,
    #[command(flatten)]
    remote: remote::Flags,
    /// Replace the file if it exists
    #[arg(long)]
    force: bool,
}

/// The flags of a service, whose state may hold any secret.
#[derive(clap::Args)]
pub(crate) struct ServiceFlags {
    /// Include the service's state and recent commands, with every secret that they hold
    #[arg(long)]
    pub(super) with_state: bool,
}

/// A program's part in a report.
pub trait Extension: recovery::Extension {
    /// Further flags of `report`.
    type ReportFlags: clap::Args;

    /// Removes the secrets from its state and commands.
    type Redaction: Redaction<Self::Machine>;

    /// Whether `Redaction` knows all secrets of the machine.
    const KNOWS_SECRETS: bool = false;

    /// The paths of JSON that each node is asked for. They must need no leader.
    fn pages() -> Vec<String> {
        Vec::new()
    }

    /// Whether the report gets the state and the commands.
    fn has_state(flags: &Self::ReportFlags) -> bool;

    /// The last changes in `state`, without secrets.
    fn history(_state: &Self::Machine, _: &mut Redactor) -> Result<Option<Value>, Failure> {
        Ok(None)
    }
}

/// Leaves the state and the commands of the service `S` as they are.
pub(super) struct Unredacted<S>(PhantomData<S>);

impl<S: recovery::Extension> Redaction<S::Machine> for Unredacted<S> {
    fn state(_: &mut S::Machine, _: &mut Redactor) {}

    fn command(command: &Bytes, _: &mut Redactor) -> Result<(Bytes, String), String> {
        let proposal =
            Proposal { command: Some(command.clone()), ..Proposal::tick(Timestamp::ZERO) };
        let json = Json { is_one_line: true, secrets: &[] };
        let shown = catch_bug(|| recovery::dump::show_entry::<S::Machine>(&proposal, json));
        let text = shown.ok().and_then(Result::ok).map_or("unreadable".to_owned(), |it| it.1);
        Ok((command.clone(), text))
    }
}

pub(super) async fn run<S: Extension>(args: Args<S::ReportFlags>) -> Result<(), Failure> {
    let Args { file, own, remote, force } = args;
    let name = named(&file, "standard output");
    let mut target = Target::open(&file, force, "report").map_err(|error| about(name, error))?;
    let (remote, has_state) = (remote.open()?.verified().await?, S::has_state(&own));
    let mut report = Report {
        yakt_report: FORM,
        contains: Vec::new(),
        omits: Vec::new(),
        missing: Vec::new(),
        program: format!("{PROGRAM} on YAKt {}", env!("CARGO_PKG_VERSION")),
        created: collect::now(),
        nodes: collect::ask_all(&remote, &S::pages()).await?,
        history: None,
        data: None,
    };
    let mut redactor = Redactor::default();
    if has_state {
        match take_data::<S>(&remote, &report.nodes, &mut redactor).await {
            Ok((data, history)) => (report.data, report.history) = (Some(data), history),
            Err(error) => {
                let text = format!("The state and the commands: {error}.");
                report.missing.push(redactor.clean(&text));
            }
        }
    }
    for node in &mut report.nodes {
        clean(node, &redactor, has_state);
    }
    describe::<S>(&mut report, has_state);

    let mut bytes = serde_json::to_vec_pretty(&report)?;
    bytes.push(b'\n');
    let mut lines = vec![format!("wrote {}: {}", name.display(), ByteSize(bytes.len() as u64))];
    target.write(bytes.into(), 0..0, |_| Ok(())).map_err(|error| about(name, error))?;
    let Report { contains, omits, missing, .. } = &report;
    for (title, list) in [("contains", contains), ("omits", omits), ("missing", missing)] {
        lines.extend((!list.is_empty()).then(|| format!("{title}:")));
        lines.extend(list.iter().map(|text| format!("  {}", print::line(text))));
    }
    if matches!(target, Target::File(_)) {
        return print::result(lines.join("\n"));
    }
    print::notice(format_args!("{}\n", lines.join("\n")));
    Ok(())
}

/// The excerpt and the history.
async fn take_data<S: Extension>(
    remote: &Endpoints,
    nodes: &[AskedNode],
    redactor: &mut Redactor,
) -> Result<(Excerpt, Option<Value>), Failure> {
    let stored: StoredData = collect::download(remote, nodes).await?;
    let (excerpt, last) = stored.cut::<S::Machine, S::Redaction>(redactor)?;
    Ok((excerpt, S::history(&last, redactor)?))
}

/// Removes the secrets from the texts of `node`. Unless the report `has_state`, it also removes the
/// texts that a service may have written.
fn clean(node: &mut AskedNode, redactor: &Redactor, has_state: bool) {
    let clean_status = |status: &mut ClusterStatus| {
        let reasons = status.nodes.iter_mut().filter_map(|it| it.unreachable.as_mut());
        let texts = status.problems.iter_mut().chain(&mut status.warnings);
        texts.chain(reasons.map(|it| &mut it.reason)).for_each(|it| *it = redactor.clean(it));
    };
    node.addr = redactor.clean(&node.addr);
    node.failure = node.failure.as_deref().map(|text| redactor.clean(text));
    if let Some(status) = &mut node.status {
        // An earlier release shows the errors of the service's code to an admin.
        status.problems.iter_mut().filter(|_| !has_state).for_each(|it| HIDDEN.clone_into(it));
        clean_status(status);
    }
    if let Some(report) = &mut node.report {
        clean_status(&mut report.status);
        for line in &mut report.log {
            let may_quote = QUOTING_TARGETS.iter().any(|it| line.target.starts_with(it));
            let is_hidden = may_quote && !has_state;
            line.text = if is_hidden { HIDDEN.to_owned() } else { redactor.clean(&line.text) };
        }
    }
    if let Some(Value::Array(lines)) = node.pages.get_mut(collect::METRICS).filter(|_| !has_state) {
        let is_general = |it: &str| it.starts_with("yakt_") || it.starts_with("process_");
        lines.retain(|line| line.as_str().is_some_and(is_general));
    }
    node.pages.values_mut().for_each(|page| clean_json(page, redactor));
}

fn clean_json(value: &mut Value, redactor: &Redactor) {
    match value {
        Value::String(text) => *text = redactor.clean(text),
        Value::Array(items) => items.iter_mut().for_each(|it| clean_json(it, redactor)),
        Value::Object(fields) => fields.values_mut().for_each(|it| clean_json(it, redactor)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Fills the lists at the beginning of `report`.
fn describe<S: Extension>(report: &mut Report, has_state: bool) {
    let name = |node: &AskedNode| match node.id {
        Some(id) => format!("node {id}"),
        None => node.addr.clone(),
    };
    let whole: Vec<_> = report.nodes.iter().filter(|it| it.report.is_some()).map(name).collect();
    if !whole.is_empty() {
        report.contains.push(format!(
            "Versions, settings, health, metrics, recent events and log lines of {}.",
            whole.join(", ")
        ));
    }
    let old = report.nodes.iter().filter(|it| it.status.is_some());
    report.contains.extend(old.map(|it| format!("Health and metrics of {}.", name(it))));
    report.contains.push("Addresses of nodes and clients, and the names of callers.".to_owned());
    let failed = report.nodes.iter().filter_map(|it| Some((it, it.failure.as_ref()?)));
    let failed = failed.map(|(node, why)| match node.status {
        Some(_) => format!("Settings, events and log lines of {}: {why}.", name(node)),
        None => format!("Everything of {}, which did not answer: {why}.", name(node)),
    });
    report.missing.splice(..0, failed.collect::<Vec<_>>());
    report.omits.push("Keys, certificates, tokens and idempotency keys.".to_owned());

    let commands = report.data.as_ref().map(|data| data.commands.len());
    report.contains.extend(commands.map(|count| {
        let what = if S::KNOWS_SECRETS {
            "The metadata, with the names of topics and users, its ACLs and its history,"
        } else {
            "The service's state WITH EVERY SECRET IN IT,"
        };
        format!(
            "{what} and the last {count} commands. \
             `{PROGRAM} inspect FILE --state` prints the state before them."
        )
    }));
    if S::KNOWS_SECRETS {
        report.omits.push(
            "Values of passwords and of unknown configs, credentials in URLs, SCRAM keys, and the \
             ids of delegation tokens."
                .to_owned(),
        );
    } else if !has_state {
        let text = "The service's state, commands, errors and own metrics. --with-state adds them.";
        report.omits.push(text.to_owned());
    }
}
