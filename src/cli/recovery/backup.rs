//! `yakt backup`: copies the state of a running cluster to a file.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use indicatif::{HumanBytes, ProgressBar, ProgressStyle};
use yakt::recovery::Backup;

use super::{about, date};
use crate::cli::{Failure, addr, ask_node, needs_newer_node, print};

/// Copy the state of a running cluster to a file.
///
/// The backup contains every change that was acknowledged before this command began. Writes continue
/// meanwhile. The file appears only when it is complete and verified.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The file to write
    file: PathBuf,
    /// The HTTP address of any node
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:5011", value_parser = addr::http)]
    addr: String,
    /// Replace the file if it exists
    #[arg(long)]
    force: bool,
}

pub(crate) async fn run(Args { file, addr, force }: Args) -> Result<(), Failure> {
    match fs::metadata(&file) {
        Ok(found) if !found.is_file() => return Err(about(&file, "this is not a regular file")),
        Ok(_) if !force => {
            return Err(about(&file, "the file exists; choose another, or give --force"));
        }
        _ => {}
    }
    let style = ProgressStyle::with_template("{wide_bar} {bytes} of {total_bytes}, {eta} left")?;
    let bar = ProgressBar::no_length().with_style(style);
    let show = |received, total| {
        bar.set_length(Option::unwrap_or(total, received));
        bar.set_position(received);
    };
    let downloaded = ask_node(addr.clone()).backup(show).await;
    bar.finish_and_clear();
    let bytes = downloaded.map_err(|error| needs_newer_node(error, &addr))?;
    let backup = Backup::read(bytes.clone()).map_err(|error| format!("{addr}: {error}"))?;
    save(&file, &bytes).map_err(|error| about(&file, error))?;
    let (summary, size) = (backup.summary(), HumanBytes(bytes.len() as u64));
    print::result(format_args!(
        "wrote {}: {size}, cluster {} up to index {}, {}",
        file.display(),
        summary.cluster_id,
        summary.last.index,
        date(summary.time)
    ))
}

/// Writes `file` whole or not at all, and syncs it. Only its owner may read it.
fn save(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let partial = file.with_added_extension(format!("partial-{}", std::process::id()));
    let mut out = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&partial)?;
    let written = out.write_all(bytes).and_then(|()| out.sync_all());
    if let Err(error) = written.and_then(|()| fs::rename(&partial, file)) {
        if let Err(kept) = fs::remove_file(&partial) {
            print::notice(format_args!("cannot remove {}: {kept}\n", partial.display()));
        }
        return Err(error);
    }
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty());
    File::open(folder.unwrap_or(Path::new(".")))?.sync_all()
}
