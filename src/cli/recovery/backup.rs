//! `yakt backup`: copies the state of a running cluster to a file.

use std::path::PathBuf;

use bytesize::ByteSize;
use indicatif::{ProgressBar, ProgressStyle};
use yakt_base::codec::Encoded;
use yakt_base::program_name::PROGRAM;
use yakt_cluster::recovery::Backup;

use super::target::Target;
use super::{about, date, named};
use crate::{Failure, Service, print, remote};

/// Copy the state of a running cluster to a file.
///
/// The backup contains every change that was acknowledged before this command began. Writes continue
/// meanwhile. The file appears only when it is complete and verified.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The file to write, or - for standard output
    file: PathBuf,
    #[command(flatten)]
    remote: remote::Flags,
    /// Replace the file if it exists
    #[arg(long)]
    force: bool,
}

pub(crate) async fn run<S: Service>(Args { file, remote, force }: Args) -> Result<(), Failure> {
    let name = named(&file, "standard output");
    let mut target = Target::open(&file, force, "backup").map_err(|error| about(name, error))?;
    let style = ProgressStyle::with_template("{wide_bar} {bytes} of {total_bytes}, {eta} left")?;
    let bar = ProgressBar::no_length().with_style(style);
    let show = |received, total| {
        bar.set_length(Option::unwrap_or(total, received));
        bar.set_position(received);
    };
    let remote = remote.open()?.verified().await?;
    let (node, addr) = remote.first_node().await;
    let downloaded = node.backup(show).await;
    bar.finish_and_clear();
    let bytes = downloaded?;
    let backup = Backup::read(bytes.clone()).map_err(|error| format!("{addr}: {error}"))?;
    let (summary, state) = (backup.summary().clone(), backup.state_within(bytes.len()));
    let size = ByteSize(bytes.len() as u64);
    drop(backup);
    let check = |state: Encoded<'_>| {
        let refusal = PROGRAM.is_of_service().then(|| Backup::decode::<S::Machine>(state).err());
        refusal.flatten().map_or(Ok(()), |reason| {
            let text = format!("nothing was written, as {PROGRAM} could not restore it: {reason}");
            Err(std::io::Error::other(text))
        })
    };
    target.write(bytes, state, check).map_err(|error| about(name, error))?;
    let wrote = format!(
        "wrote {}: {size}, cluster {} up to index {}, {}",
        name.display(),
        summary.cluster_id,
        summary.last.index,
        date(summary.time)
    );
    if matches!(target, Target::File(_)) {
        return print::result(wrote);
    }
    print::notice(format_args!("{wrote}\n"));
    Ok(())
}
