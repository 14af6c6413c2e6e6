//! Runs a test in network and mount namespaces of its own, so that it cannot change the machine.

use std::process::Command;

/// Holds the mount namespace of the process that started this one.
const OUTSIDE: &str = "YAKT_TEST_OUTSIDE";

/// Proof that this process has its own namespaces. Functions that mount or add devices ask for it.
pub(crate) struct Namespaces(());

impl Namespaces {
    /// Runs the calling test again, in a process with new namespaces, and asserts that it passes.
    /// Returns `Some` in that process, and `None` here after it has ended.
    pub(crate) fn enter() -> Option<Self> {
        let own = std::fs::read_link("/proc/self/ns/mnt").expect("Linux");
        if let Some(outside) = std::env::var_os(OUTSIDE) {
            assert_ne!(own, outside, "the mount namespace is still the machine's");
            return Some(Self(()));
        }
        // The test harness names each thread after its test.
        let thread = std::thread::current();
        let output = Command::new("unshare")
            .args(["--net", "--mount", "--propagation", "private"])
            .args(["sh", "-c", r#"ip link set lo up && exec "$@""#, "sh"])
            .arg(std::env::current_exe().expect("the test program"))
            .args(["--ignored", "--exact", thread.name().expect("the test's name")])
            .env(OUTSIDE, own)
            .output()
            .expect("unshare exists");
        let printed = String::from_utf8_lossy(&output.stdout);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && printed.contains(" 1 passed"), "{printed}{errors}");
        None
    }
}
