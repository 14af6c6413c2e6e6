fn main() -> std::process::ExitCode {
    yakt::main::<locks::Locks>()
}

#[cfg(test)]
mod tests {
    use locks::{Command, Locks, Output};
    use yakt_sim::proptest::prelude::*;

    yakt_sim::check!(
        Locks,
        commands = prop_oneof![
            ("[a-c]", 0..5_u64).prop_map(|(name, seconds)| Command::Acquire { name, seconds }),
            (1..30_u64).prop_map(|token| Command::Release { token }),
        ],
        commands_from = |locks| {
            locks.held.values().map(|lease| Just(Command::Release { token: lease.token }))
        },
        queries = "[a-c]",
        always = |before, after| before.last_token <= after.last_token,
        // Only a free lock is granted, and its token is new.
        step = |before, _now, command, output, _after| match (command, output) {
            (Command::Acquire { name, .. }, Output::Granted { token }) =>
                !before.held.contains_key(name) && *token > before.last_token,
            _ => true,
        },
        // Each lease ends on time.
        eventually = |locks, now| locks.held.values().all(|lease| lease.until > now),
        // No token is granted twice.
        restored = |lost, after| lost.last_token <= after.last_token,
    );
}
