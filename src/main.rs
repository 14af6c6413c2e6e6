//! The `yakt` command. Its code is in the library, in `src/cli`.

use std::process::ExitCode;

/// Compared with glibc's allocator, mimalloc saves about 7 % of a busy node's processor time. It
/// costs an idle node 1 MiB of memory.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    yakt::main_of_yakt()
}
