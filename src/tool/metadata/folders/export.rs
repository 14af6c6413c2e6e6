//! `yakt kafka export`: writes a log directory for each of Kafka's own controllers.

use std::path::PathBuf;

use serde_json::{Value, json};
use yakt_base::machine::Replicated;
use yakt_cli::{Failure, print};
use yakt_cluster::recovery::Backup;
use yakt_cluster::remote::Remote;
use yakt_controller::client::{Client, ClientError};
use yakt_controller::kafka::folder::{Controller, Export, escape_property};
use yakt_metadata::{ListenerName, State};

use super::sources::{Lost, Sources, has_acls};
use super::target::Target;
use crate::tool::kafka;
use crate::tool::metadata::{Common, jobs};

/// Write the metadata for Kafka's own controllers, which the running brokers then follow
///
/// The command first freezes the cluster. It then refuses all changes and elects no partition leaders,
/// so start the controllers soon. `yakt kafka thaw` lifts the freeze of an unused export.
#[derive(clap::Args)]
#[group(id = "export")]
#[command(mut_arg("lost", |it| it.requires("from")))]
pub(crate) struct Args {
    /// The directory in which each controller gets its log directory, DIR/ID
    dir: PathBuf,
    /// The new controllers
    #[arg(long, value_name = "ID@HOST:PORT,…", value_delimiter = ',', required = true)]
    controllers: Vec<Controller>,
    /// Their controller.listener.names [default: the present one]
    #[arg(long, value_name = "NAME")]
    listener_name: Option<ListenerName>,
    /// Write a static quorum. Every broker's controller.quorum.voters must equal --controllers
    #[arg(long = "static")]
    is_static: bool,
    /// Allow the id of a broker, whose node then needs both roles
    #[arg(long = "combined")]
    allows_combined: bool,
    /// Ask no running cluster, but rescue the newest of these: log directories of Kafka, directories
    /// of stopped nodes, or backups
    #[arg(long, value_name = "DIR|FILE", num_args = 1..)]
    from: Vec<PathBuf>,
    #[command(flatten)]
    lost: Lost,
    /// The Kafka cluster id, for folders without their meta.properties
    #[arg(long, value_name = "ID", requires = "from", allow_hyphen_values = true, value_parser = kafka::cluster_id)]
    cluster_id: Option<String>,
}

pub(in crate::tool::metadata) async fn run(common: &Common, args: Args) -> Result<(), Failure> {
    let target = Target::new(&args.dir, &args.controllers);
    if args.from.is_empty() {
        args.freeze(common, &target).await
    } else {
        args.rescue(common, &target).await
    }
}

impl Args {
    async fn freeze(&self, common: &Common, target: &Target<'_>) -> Result<(), Failure> {
        let remote = common.remote.open()?;
        let (node, _) = remote.first_node().await;
        // This also shows that the backup after the freeze is allowed and readable.
        let before = download(&node).await.map_err(|error| match error.downcast_ref() {
            Some(ClientError::NoAnswer(_)) => {
                format!("{error}; give --addr, or --from if the nodes are lost").into()
            }
            _ => error,
        })?;
        let export = self.plan(&before)?;
        target.check(&export.of_frozen(&before).unwrap_or_default())?;
        Client::of(node).validating_only().freeze_kafka(&export.request()).await?;
        let is_second = export.replaces_another(&before);
        if is_second {
            print::notice("This replaces an earlier export, which would be a second quorum.\n");
        }
        if !common.dry_run {
            if is_second {
                // No check sees a stopped controller.
                common.confirm_loss("Is the earlier export unused and deleted?")?;
            } else {
                common.confirm(
                    "Freeze the cluster, so that it refuses all changes, and export it?",
                )?;
            }
            target.prepare()?;
            let finish = async {
                Client::of(remote.any_node()).freeze_kafka(&export.request()).await?;
                let files = export.of_frozen(&*download(&remote.first_node().await.0).await?);
                target.write(&files.ok_or("another command has changed the freeze")?)
            };
            finish.await.map_err(|error| {
                format!(
                    "{error}\nThe cluster may be frozen. \
                 Repeat the export, or run `yakt kafka thaw`."
                )
            })?;
        }
        let advice = "The cluster is frozen. Start the controllers now; stop a node first if one takes \
            its id or address.\nNodes that keep running become a shadow, and lead the brokers to \
            the controllers. Keep them until the brokers' files name the controllers.\n\
            To cancel before any controller has started, delete the export and run \
            `yakt kafka thaw`.";
        self.report(common, target, &before, &Value::Null, advice)
    }

    async fn rescue(&self, common: &Common, target: &Target<'_>) -> Result<(), Failure> {
        target.check(&[])?;
        let sources =
            Sources::read(&self.from, self.cluster_id.as_deref(), None, &self.dir).await?;
        let (rescue, state) = sources.choose(common, false)?;
        let export = self.plan(state)?;
        let harm = "deletes the topics that the export lacks";
        sources.check_complete(rescue.newest, &self.lost, harm)?;
        if !common.dry_run {
            common.confirm(format_args!("Export {}?", sources.name(rescue.newest)))?;
            target.write(&export.of_rescue(&rescue))?;
        }
        let advice = "Never start a former controller or node on its old folder again.\n\
            Brokers look for the controllers only at the addresses in their files.";
        self.report(common, target, state, &sources.json(rescue.newest), advice)
    }

    fn plan(&self, state: &State) -> Result<Export, Failure> {
        // A plain broker exits when it hears that its own id leads.
        let known = Controller::known_in(state);
        let clash = self.combined(state).find(|new| known.iter().all(|old| old.0.id != new.id));
        if let Some(Controller { id, .. }) = clash.filter(|_| !self.allows_combined) {
            return Err(
                format!("{id} is the id of a broker; choose another, or give --combined").into()
            );
        }
        jobs::warn_of_ending_cordons(&state.jobs().cordoned_brokers().collect::<Vec<_>>());
        Ok(Export::plan(state, &self.controllers, &self.listener(state).parse()?, self.is_static)?)
    }

    /// The controllers that have the id of a broker.
    fn combined(&self, state: &State) -> impl Iterator<Item = &Controller> {
        self.controllers
            .iter()
            .filter(|new| state.brokers().any(|it| it.fields.broker_id == new.id))
    }

    fn listener(&self, state: &State) -> String {
        let name =
            self.listener_name.clone().or_else(|| Controller::known_in(state).pop().map(|it| it.1));
        name.as_ref().map_or("CONTROLLER", ListenerName::as_str).to_ascii_uppercase()
    }

    fn report(
        &self,
        common: &Common,
        target: &Target<'_>,
        state: &State,
        rescue: &Value,
        advice: &str,
    ) -> Result<(), Failure> {
        let folders: Vec<_> = target.folders.iter().map(|it| it.to_string_lossy()).collect();
        let answer = json!({ "directories": folders, "rescue": rescue });
        if common.dry_run {
            return common
                .print_change(&answer, format_args!("{} can be written", folders.join(", ")));
        }
        let mut lines =
            vec![format!("wrote {}", folders.join(", ")), self.settings(state, target)?];
        if has_acls(state) {
            lines.push(
                "The cluster has ACLs. Without an authorizer, the controllers allow every change."
                    .to_owned(),
            );
        }
        lines.extend(self.combined(state).map(|Controller { id, .. }| {
            format!(
                "Node {id} is also a broker. Stop it, set its __cluster_metadata-0 aside, and \
                 start it with both roles and the export as metadata.log.dir."
            )
        }));
        lines.push(advice.to_owned());
        common.print_answer(&answer, lines.join("\n"))
    }

    /// The properties of the first controller.
    fn settings(&self, state: &State, target: &Target<'_>) -> Result<String, Failure> {
        let (key, form): (_, fn(&Controller) -> String) = if self.is_static {
            ("voters", Controller::to_string)
        } else {
            ("bootstrap.servers", Controller::addr)
        };
        let quorum = self.controllers.iter().map(form).collect::<Vec<_>>().join(",");
        let (id, addr, name) =
            (self.controllers[0].id, self.controllers[0].addr(), self.listener(state));
        let folder = escape_property(&std::path::absolute(&target.folders[0])?.to_string_lossy());
        Ok(format!(
            "Do not format them. Each controller needs the cluster's security, its topic defaults, \
             and lines like these:\n  \
             process.roles=controller\n  \
             node.id={id}\n  \
             log.dirs={folder}\n  \
             listeners={name}://{addr}\n  \
             controller.listener.names={name}\n  \
             controller.quorum.{key}={quorum}"
        ))
    }
}

/// The current state. A snapshot for brokers could be older.
async fn download(node: &Remote<()>) -> Result<Replicated<State>, Failure> {
    Ok(Backup::read(node.backup(|_, _| {}).await?)?.state()?)
}
