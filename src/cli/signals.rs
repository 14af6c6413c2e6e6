//! The requests to stop a process.

use tokio::io::AsyncReadExt;

/// Completes when the process is asked to stop, by Ctrl-C, SIGTERM or SIGHUP.
pub async fn asked_to_stop() -> std::io::Result<()> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let hangup = async {
        if ignores_hangup() {
            return std::future::pending().await;
        }
        signal(SignalKind::hangup())?.recv().await;
        std::io::Result::Ok(())
    };
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
        listened = hangup => listened?,
    }
    Ok(())
}

/// Whether SIGHUP was ignored when this process started, as `nohup` arranges. Installing a handler
/// would defeat `nohup`.
fn ignores_hangup() -> bool {
    // Signal N is bit N - 1 of the hexadecimal mask, and SIGHUP is 1. Only Linux has this file.
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .is_some_and(|mask| mask & 1 == 1)
}

/// Completes at the end of standard input, or never unless `is_wanted`.
pub async fn end_of_stdin(is_wanted: bool) {
    if !is_wanted {
        std::future::pending::<()>().await;
    }
    let mut sink = [0; 64];
    while matches!(tokio::io::stdin().read(&mut sink).await, Ok(1..)) {}
}
