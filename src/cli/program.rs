//! The program of an [`App`].

use std::convert::Infallible;
use std::error::Error;
use std::fmt;
use std::marker::PhantomData;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use axum::Router;
use clap::{ArgMatches, Args, Command, FromArgMatches, Subcommand};
use futures_util::future::LocalBoxFuture;
use utoipa::ToSchema;
use utoipa::openapi::OpenApi;
use yakt_base::access::AccessRole;
use yakt_base::program_name::PROGRAM;
use yakt_cluster::app::{self, App, Effects, Events};
use yakt_cluster::env::TokioEnv;
use yakt_cluster::node::{AnyNode, Node, RunError};
use yakt_cluster::remote::Remote;

use super::command::{self, Commands, Parsed};
use super::report;
use super::{Failure, Service, calls, handler, health, help, node, print, recovery, remote};

/// Runs the command line of the service `A`, and returns its exit code.
///
/// The program has the general commands of `yakt`, such as `node`, `up`, `health` and `backup`. Its
/// commands `propose` and `query` call the service with JSON. [`Program`] adds further commands.
///
/// ```no_run
/// # use yakt_cli::yakt;
/// # #[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
/// # struct Counter(u64);
/// # impl yakt::machine::Machine for Counter {
/// #     type Command = u64;
/// #     type Output = u64;
/// #     fn apply(&mut self, _: yakt::machine::Timestamp, add: &u64) -> u64 { self.0 += add; self.0 }
/// # }
/// # impl yakt::App for Counter {
/// #     type Query = ();
/// #     type Answer = u64;
/// #     fn query(&self, (): &()) -> u64 { self.0 }
/// # }
/// fn main() -> std::process::ExitCode {
///     yakt::main::<Counter>()
/// }
/// ```
///
/// # Panics
///
/// Inside of a tokio runtime, because it starts its own.
#[must_use = "return the exit code from `main`"]
pub fn main<A: App>() -> ExitCode {
    Program::<A>::new().run()
}

/// The command line of the service `A`, with its own name, version and commands. See [`main`].
///
/// ```no_run
/// # use yakt_cli::yakt;
/// # #[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
/// # struct Counter(u64);
/// # impl yakt::machine::Machine for Counter {
/// #     type Command = u64;
/// #     type Output = u64;
/// #     fn apply(&mut self, _: yakt::machine::Timestamp, add: &u64) -> u64 { self.0 += add; self.0 }
/// # }
/// # impl yakt::App for Counter {
/// #     type Query = ();
/// #     type Answer = u64;
/// #     fn query(&self, (): &()) -> u64 { self.0 }
/// # }
/// #[derive(clap::Subcommand)]
/// enum Own {
///     /// Add a number, and print the sum
///     Add { number: u64 },
/// }
///
/// fn main() -> std::process::ExitCode {
///     yakt::Program::<Counter>::new()
///         .version(env!("CARGO_PKG_VERSION"))
///         .about("A replicated counter")
///         .commands(async |Own::Add { number }, remote| {
///             println!("{}", remote.propose(&number).await?);
///             Ok(())
///         })
///         .run()
/// }
/// ```
#[must_use = "call `run`"]
pub struct Program<A> {
    name: Option<&'static str>,
    version: Option<&'static str>,
    about: &'static str,
    /// The commands of each call of `commands`, as the subcommands of a nameless one.
    own: Vec<(Command, Handler<A>)>,
    /// The settings of the handler of effects, as the flags of a nameless command.
    settings: Option<Command>,
    additions: Vec<Addition>,
    has_events: bool,
    /// Adds the type of the events to a description.
    pub(super) describe: fn(OpenApi) -> OpenApi,
}

/// A [`node::Addition`] that also gets the flags of `node`. The type `Program<A>` is released
/// without a bound on `A`, so its fields cannot name a node of `A`.
type Addition = Box<dyn FnOnce(&AnyNode<TokioEnv>, &ArgMatches) -> Result<Router, Failure>>;

type Handler<A> =
    Box<dyn FnOnce(ArgMatches, Remote<A>) -> LocalBoxFuture<'static, Result<(), Box<dyn Error>>>>;

impl<A: App> Program<A> {
    /// A program with the general commands.
    pub fn new() -> Self {
        let (own, additions, settings) = (Vec::new(), Vec::new(), None);
        let (about, describe) = ("A replicated service", std::convert::identity);
        Self {
            name: None,
            version: None,
            about,
            own,
            settings,
            additions,
            has_events: false,
            describe,
        }
    }

    /// Sets the name in help and messages. The default is the name by which the program was started.
    pub fn name(self, name: &'static str) -> Self {
        Self { name: Some(name), ..self }
    }

    /// Sets the version that `--version` prints before that of YAKt.
    pub fn version(self, version: &'static str) -> Self {
        Self { version: Some(version), ..self }
    }

    /// Sets the first line of the help.
    pub fn about(self, about: &'static str) -> Self {
        Self { about, ..self }
    }

    /// Makes each node describe its API at `/openapi.json` and `/docs`, without asking for
    /// credentials. `own` gives the title and the version: see [`app::openapi_router`].
    pub fn openapi(mut self, own: OpenApi) -> Self
    where
        A: App<Command: ToSchema, Output: ToSchema, Query: ToSchema, Answer: ToSchema>,
    {
        let own = (self.describe)(own);
        self.additions
            .push(Box::new(|node, _| Ok(app::openapi_router(node.with_machine::<A>(), own))));
        self
    }

    /// Adds the commands `C`. Each gets the flags of a connection, such as `--addr`, and `handler`
    /// gets a client for that connection. Its error is printed, and the exit code is then 1.
    ///
    /// The names of `C` take precedence. A command replaces a general one with its name. If it has a
    /// flag such as `--token`, that of the connection becomes `--remote-token`.
    pub fn commands<C: Subcommand + 'static>(
        mut self,
        handler: impl AsyncFnOnce(C, Remote<A>) -> Result<(), Box<dyn Error>> + 'static,
    ) -> Self {
        let handler: Handler<A> = Box::new(|matches, remote| {
            Box::pin(async move { handler(C::from_arg_matches(&matches)?, remote).await })
        });
        self.own.push((C::augment_subcommands(Command::new("")), handler));
        self
    }

    /// Makes the leader run the [`Effects`] of `A` with `handler`. The handler gets the settings
    /// `S`, the key of an effect, and the effect. After an error, it is called again.
    ///
    /// The flags of `S` become options of `node`, `config` and `up`. So they can also be variables,
    /// or keys in a node's file. Use `()` if you need no settings.
    ///
    /// Handlers run on a tokio runtime with its own thread. One that blocks delays only the others.
    ///
    /// ```no_run
    /// # use yakt_cli::yakt;
    /// use std::{io, process::ExitCode, sync::Arc};
    ///
    /// #[derive(clap::Args)]
    /// struct Settings {
    ///     /// The folder for letters
    ///     #[arg(long)]
    ///     letters: std::path::PathBuf,
    /// }
    ///
    /// async fn write(settings: Arc<Settings>, key: String, text: String) -> io::Result<()> {
    ///     std::fs::write(settings.letters.join(key), text)
    /// }
    ///
    /// fn run<A: yakt::app::Effects<Effect = String, Reply = ()>>() -> ExitCode {
    ///     yakt::Program::<A>::new().effects(write).run()
    /// }
    /// ```
    ///
    /// # Panics
    ///
    /// [`run`](Self::run) panics if a setting has the name of a general flag, or no long name.
    pub fn effects<S, F, X>(
        mut self,
        handler: impl Fn(Arc<S>, String, A::Effect) -> F + Send + Sync + 'static,
    ) -> Self
    where
        A: Effects,
        S: Args + Send + Sync + 'static,
        F: Future<Output = Result<A::Reply, X>> + Send + 'static,
        X: Into<Box<dyn Error + Send + Sync>>,
    {
        self.settings = Some(S::augment_args(Command::new("")));
        self.additions.push(Box::new(|node, flags| {
            handler::attach(&node.with_machine::<A>(), S::from_arg_matches(flags)?, handler)?;
            Ok(Router::new())
        }));
        self
    }

    /// Publishes the [`Events`] of `A`: nodes serve `GET /events`, and the command `events` prints
    /// them. [`program!`](crate::program!) calls this by itself.
    pub fn events(mut self) -> Self
    where
        A: Events,
    {
        if std::mem::replace(&mut self.has_events, true) {
            return self;
        }
        self.additions.push(Box::new(|node, _| Ok(app::event_router(node.with_machine::<A>()))));
        self.commands(async |command, remote| {
            calls::events(command, remote).await.map_err(|it| it as Box<dyn Error>)
        })
    }

    /// Runs the command line of this process, and returns its exit code. After wrong flags or
    /// `--help`, it ends the process, as clap does.
    ///
    /// # Panics
    ///
    /// Inside of a tokio runtime, because it starts its own.
    #[must_use = "return the exit code from `main`"]
    pub fn run(self) -> ExitCode {
        if let Some(name) = self.name.map(str::to_owned).or_else(called_name) {
            PROGRAM.set(name);
        }
        let own = self.version.map(|it| format!("{it} ")).unwrap_or_default();
        let release = format!("{own}on YAKt {}", env!("CARGO_PKG_VERSION"));
        let general = adapt(command::define::<Of<A>>(&release, self.about));
        let general = self.settings.iter().fold(general, handler::add_flags);
        let own = self.own.iter().flat_map(|(commands, _)| commands.get_subcommands());
        let parsed = Parsed::with(own.fold(general, add));
        command::finish(command::one_thread(), self.dispatch(parsed))
    }

    async fn dispatch(self, parsed: Parsed) -> Result<(), Box<dyn Error>> {
        if let Some((name, flags)) = parsed.matches.subcommand()
            && let Some((_, handler)) =
                self.own.into_iter().rfind(|(it, _)| it.find_subcommand(name).is_some())
        {
            let remote = calls::open(&remote::Flags::from_arg_matches(flags)?).await;
            return handler(parsed.matches, remote.map_err(|it| it as Box<dyn Error>)?).await;
        }
        let mut own = command::Own::default();
        match (parsed.matches.subcommand(), &self.settings) {
            (Some(("up", flags)), Some(settings)) => {
                own.node_flags = handler::given_flags(settings, flags);
            }
            (Some(("restore" | "recover", _)), Some(_)) => {
                print::notice(format_args!("{}\n", handler::WARNING));
            }
            (Some(("node", flags)), settings) => {
                if settings.is_none() {
                    own.additions.push(Box::new(|node| {
                        tokio::spawn(handler::watch_for_effects(node.erased()));
                        Ok(Router::new())
                    }));
                }
                for add in self.additions {
                    let flags = flags.clone();
                    own.additions.push(Box::new(move |node| add(&node.erased(), &flags)));
                }
            }
            _ => {}
        }
        parsed.run::<Of<A>>(own).await
    }
}

impl<A: App> Default for Program<A> {
    fn default() -> Self {
        Self::new()
    }
}

impl<A> fmt::Debug for Program<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Program").field("name", &self.name).finish_non_exhaustive()
    }
}

fn called_name() -> Option<String> {
    Some(Path::new(&std::env::args_os().next()?).file_name()?.to_string_lossy().into_owned())
}

/// Gives the general commands the name of this program, and the roles of a service.
fn adapt(general: Command) -> Command {
    let role = |text: &str| match text.parse() {
        Ok(AccessRole::Broker(_)) | Err(_) => Err("expected read, write or admin"),
        Ok(role) => Ok(role),
    };
    let with_role = |it: Command| it.mut_arg("role", |arg| arg.required(true).value_parser(role));
    help::reword(general, &[("`yakt ", &format!("`{PROGRAM} "))])
        .bin_name(PROGRAM.as_str())
        .mut_subcommand("cert", |cert| cert.mut_subcommand("client", with_role))
        .mut_subcommand("tokens", |tokens| tokens.mut_subcommand("create", with_role))
        // An own command may have a field `version`.
        .propagate_version(false)
}

/// Adds the command `own` to `all`, with the flags of a connection.
fn add(all: Command, own: &Command) -> Command {
    let connection = remote::Flags::augment_args(Command::new(""));
    let flags = connection.get_arguments().cloned().map(|flag| {
        if !has_flag(own, flag.get_long()) {
            return flag;
        }
        let id = flag.get_id().to_string();
        flag.long(&*id.leak())
    });
    let whole = own.clone().args(flags).display_order(all.get_subcommands().count());
    if all.get_subcommands().any(|it| it.get_name() == own.get_name()) {
        all.mut_subcommand(own.get_name(), |_| whole)
    } else {
        all.subcommand(whole)
    }
}

fn has_flag(command: &Command, long: Option<&str>) -> bool {
    command.get_arguments().any(|it| it.get_long() == long)
        || command.get_subcommands().any(|it| has_flag(it, long))
}

/// The service `A`. It extends no general command.
struct Of<A>(PhantomData<A>);

impl<A: App> Service for Of<A> {
    type Machine = A;
}

impl<A: App> node::Extension for Of<A> {
    type NodeFlags = ();
    type Listener = ();

    async fn serve(
        node: Node<TokioEnv, A>,
        http: &str,
        (): (),
        added: Vec<Router>,
    ) -> Result<(), RunError> {
        let router = added.into_iter().fold(app::router(node.clone()), Router::merge);
        yakt_cluster::server::serve(node, http, router).await
    }
}

impl<A: App> health::Extension for Of<A> {}

impl<A: App> recovery::Extension for Of<A> {
    type InspectFlags = ();
}

impl<A: App> report::Extension for Of<A> {
    type ReportFlags = report::ServiceFlags;
    type Redaction = report::Unredacted<Self>;

    fn has_state(flags: &report::ServiceFlags) -> bool {
        flags.with_state
    }
}

impl<A: App> Commands for Of<A> {
    type Up = ();
    type Cert = Infallible;
    type Further = calls::Command;

    async fn run_further(command: calls::Command) -> Result<(), Failure> {
        calls::run::<A>(command).await
    }
}
