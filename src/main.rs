//! The `yakt` command. Its code is in `src/tool`, which extends the crate in `src/cli`.

use std::process::ExitCode;

mod tool;

/// Compared with glibc's allocator, mimalloc saves about 7 % of a busy node's processor time. It
/// costs an idle node 1 MiB of memory.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    tool::main()
}
