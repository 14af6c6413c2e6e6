//! The handler of a service's effects: its settings, and its thread.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};
use tokio::runtime::{Builder, Handle};
use tokio::task::AbortHandle;
use yakt_base::caught::panic_message;
use yakt_cluster::app::effects::outbox;
use yakt_cluster::app::{Effects, run_effects};
use yakt_cluster::env::TokioEnv;
use yakt_cluster::node::{AnyNode, Node};

use super::Failure;

/// The commands that take the handler's settings.
const COMMANDS: [&str; 3] = ["node", "config", "up"];

/// Pause between two looks for effects without a handler.
const WATCH_PAUSE: Duration = Duration::from_secs(1);

/// For the commands that found a cluster from old data.
pub(super) const WARNING: &str = "warning: the new cluster will run the effects that are pending in \
    this data, with their old keys; for a rehearsal, give its nodes a harmless receiver";

/// Adds the flags of `settings` to the commands that start nodes.
pub(super) fn add_flags(all: Command, settings: &Command) -> Command {
    COMMANDS.into_iter().fold(all, |all, name| {
        all.mut_subcommand(name, |command| {
            settings.get_arguments().for_each(|flag| check_name(flag, &command));
            let flags = settings.get_arguments().map(|it| it.clone().help_heading("Effects"));
            let is_free = |id: &clap::Id| command.get_groups().all(|group| group.get_id() != id);
            let groups = settings.get_groups().filter(|group| is_free(group.get_id()));
            let groups: Vec<_> = groups.cloned().collect();
            command.args(flags).groups(groups)
        })
    })
}

/// clap checks this only with debug assertions.
fn check_name(flag: &Arg, command: &Command) {
    let (id, name) = (flag.get_id(), command.get_name());
    assert!(flag.get_long().is_some(), "the setting `{id}` needs `#[arg(long)]`");
    let is_same = |other: &Arg| {
        other.get_id() == id
            || other.get_long() == flag.get_long()
            || (flag.get_short().is_some() && other.get_short() == flag.get_short())
    };
    let taken = command.get_arguments().find(|other| is_same(other)).map(Arg::get_long);
    assert!(
        taken.is_none(),
        "the setting `{id}` has the name or the letter of `{name} --{}`; change it",
        taken.flatten().unwrap_or_default()
    );
}

/// The flags of `settings` in `given`, for the nodes of `up`.
pub(super) fn given_flags(settings: &Command, given: &ArgMatches) -> Vec<String> {
    let mut flags = Vec::new();
    for flag in settings.get_arguments() {
        let (id, long) = (flag.get_id().as_str(), flag.get_long().unwrap_or_default());
        if given.value_source(id) != Some(ValueSource::CommandLine) {
            continue;
        }
        if flag.get_action().takes_values() {
            let values = given.get_raw(id).into_iter().flatten();
            flags.extend(values.map(|value| format!("--{long}={}", value.display())));
        } else {
            flags.push(format!("--{long}"));
        }
    }
    flags
}

/// Makes `node` run its effects on a thread of their own. A handler that blocks would otherwise
/// stop Raft's heartbeats, and each new leader would be deposed in turn.
pub(super) fn attach<A, S, F, X>(
    node: &Node<TokioEnv, A>,
    settings: S,
    handler: impl Fn(Arc<S>, String, A::Effect) -> F + Send + Sync + 'static,
) -> Result<(), Failure>
where
    A: Effects,
    S: Send + Sync + 'static,
    F: Future<Output = Result<A::Reply, X>> + Send + 'static,
    X: Into<Failure>,
{
    let (thread, settings, handler) = (start_thread()?, Arc::new(settings), Arc::new(handler));
    run_effects(node, move |key, effect| {
        let (settings, handler) = (Arc::clone(&settings), Arc::clone(&handler));
        let task = thread.spawn(async move {
            handler(settings, key, effect).await.map_err(Into::<Failure>::into)
        });
        let abort = AbortOnDrop(task.abort_handle());
        async move {
            let _abort = abort;
            task.await.map_err(|error| match error.try_into_panic() {
                Ok(panic) => format!("the handler has panicked: {}", panic_message(&*panic)),
                Err(error) => error.to_string(),
            })?
        }
    });
    Ok(())
}

/// Reports a problem if `node` adds an effect, and has no handler.
pub(super) async fn watch_for_effects(node: AnyNode<TokioEnv>) {
    while !outbox::IS_USED.load(Relaxed) || !node.is_ready() {
        tokio::time::sleep(WATCH_PAUSE).await;
    }
    // `App::routes` may have set one.
    if node.runs_effects() {
        return;
    }
    let problem =
        "the service has effects, but its program has no handler; call `Program::effects`";
    tracing::error!("{problem}");
    node.note_stuck_effect(Some((problem.to_owned(), String::new())));
}

/// Starts a runtime that ends with the process.
fn start_thread() -> Result<Handle, Failure> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    let run = move || runtime.block_on(std::future::pending::<()>());
    std::thread::Builder::new().name("effects".to_owned()).spawn(run)?;
    Ok(handle)
}

/// Ends an attempt after its timeout, and with the leadership.
struct AbortOnDrop(AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}
