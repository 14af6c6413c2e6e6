//! `yakt key`: creates and replaces the key of a cluster.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use yakt_base::program_name::PROGRAM;
use yakt_cluster::env::{Env, TokioEnv, rt};
use yakt_cluster::transport::authority::{AuthorityError, Key};
use yakt_cluster::transport::cluster_key::ClusterKey;
use yakt_cluster::transport::read_pem;

use super::files::{PRIVATE, save, save_as_before};
use super::{Failure, print};

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Create a key. Its owner has full control of the cluster
    Create(File),
    /// Print the key's authority, with which clients check the nodes. It is no secret
    Ca(File),
    /// Replace the key, step 1: also trust a new authority
    Prepare(File),
    /// Replace the key, step 2: sign with the new authority
    Switch(File),
    /// Replace the key, step 3: trust only the new authority
    Finish(File),
}

#[derive(clap::Args)]
pub(crate) struct File {
    /// The file of the key
    #[arg(
        env = "YAKT_CLUSTER_KEY",
        hide_env_values = true,
        required_unless_present = "cluster_key"
    )]
    file: Option<PathBuf>,
    /// The same, as other commands take it
    #[arg(long, value_name = "FILE")]
    cluster_key: Option<PathBuf>,
}

impl Command {
    fn file(&self) -> PathBuf {
        let (Self::Create(it)
        | Self::Ca(it)
        | Self::Prepare(it)
        | Self::Switch(it)
        | Self::Finish(it)) = self;
        it.cluster_key.clone().or_else(|| it.file.clone()).unwrap_or_default()
    }
}

fn random() -> Result<ClusterKey, AuthorityError> {
    ClusterKey::create(
        rt::random_uuid::<TokioEnv>().as_fields().0,
        TokioEnv.wall_clock(),
        Key::Random,
    )
}

pub fn read(path: &Path) -> Result<ClusterKey, Failure> {
    ClusterKey::parse(&read_pem(path)?)
        .map_err(|error| format!("{}: {error}", path.display()).into())
}

/// Writes a new key to `path`, and creates its folder.
pub(super) fn create(path: &Path) -> Result<(), Failure> {
    if path.symlink_metadata().is_ok() {
        return Err(format!("{} exists, and is never overwritten", path.display()).into());
    }
    let (folder, text) = (path.parent().unwrap_or(path), random()?.text());
    let written = DirBuilder::new().recursive(true).mode(0o700).create(folder);
    let written = written.and_then(|()| save(path, text.expose().as_bytes(), PRIVATE));
    written.map_err(|error| format!("cannot write {}: {error}", path.display()).into())
}

pub(super) fn run(command: &Command) -> Result<(), Failure> {
    let file = &command.file();
    let (changed, next) = match command {
        Command::Create(_) => {
            create(file)?;
            return print::result(format_args!(
                "wrote {}; give it to each node with --cluster-key",
                file.display()
            ));
        }
        Command::Ca(_) => return print::result(read(file)?.authorities().trim_end()),
        Command::Prepare(_) => (
            read(file)?.prepare(random()?),
            format!(
                "Give all its other users the new authorities. Then run `{PROGRAM} key switch`."
            ),
        ),
        Command::Switch(_) => (
            read(file)?.switch(),
            format!("Give all its other users new certificates. Then run `{PROGRAM} key finish`."),
        ),
        Command::Finish(_) => (
            read(file)?.finish(),
            "Its other users trust the old key until you give them the authorities again."
                .to_owned(),
        ),
    };
    save_as_before(file, changed?.text().expose().as_bytes())
        .map_err(|error| format!("cannot write {}: {error}", file.display()))?;
    print::result(format_args!(
        "changed {}. Copy it to every node, and wait two seconds. {next}",
        file.display()
    ))
}
