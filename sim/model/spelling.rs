//! The meaning of stored config values, which Kafka's controllers keep as people type them.

/// The plain spelling of the `stored` value of the config `name`. The model knows only the digits
/// of ASCII.
pub(super) fn meaning(name: &str, stored: String) -> String {
    // Kafka's controller does not trim this one.
    let is_padding = |c| c <= ' ' && name != "unclean.leader.election.enable";
    let plain = stored.trim_matches(is_padding).to_ascii_lowercase();
    match (plain.as_str(), plain.parse::<i64>()) {
        (_, Ok(number)) => number.to_string(),
        ("true" | "false", _) => plain,
        _ => stored,
    }
}
