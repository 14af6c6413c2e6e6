//! The certificates that make a super user: those of nodes, brokers and admins.

use yakt_base::access::AccessRole;

/// The organizational units of super users. That of a broker is followed by its id.
pub const SUPER_UNITS: [&str; 3] = ["yakt-node", "yakt-broker", "yakt-admin"];

/// Kafka's `super.users` has no wildcards. With these rules, a broker knows each such certificate by
/// its unit alone, as in `User:OU=yakt-broker`. So a new broker needs no change of the others.
pub const BROKER_MAPPING_RULES: &str =
    "RULE:^CN=[^,]+,(OU=yakt-(node|broker|admin))(-[0-9]+)?$/$1/,DEFAULT";

pub(in crate::kafka) fn is_super_unit(unit: &str) -> bool {
    SUPER_UNITS.contains(&unit) || matches!(AccessRole::of_unit(unit), Some(AccessRole::Broker(_)))
}

/// Whether a broker forwards the request of such a certificate, with or without those rules.
pub(in crate::kafka) fn has_super_unit(principal: &str) -> bool {
    let subject = principal.strip_prefix("User:").unwrap_or_default();
    let named = subject.strip_prefix("CN=").and_then(|rest| rest.split_once(','));
    let unit = named.filter(|(name, _)| !name.ends_with('\\')).map_or(subject, |(_, unit)| unit);
    unit.strip_prefix("OU=").is_some_and(is_super_unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_unit_of_a_node_a_broker_or_an_admin_makes_a_super_user() {
        for subject in ["OU=yakt-broker", "CN=broker-7,OU=yakt-broker-7", "CN=bob,OU=yakt-admin"] {
            assert!(has_super_unit(&format!("User:{subject}")), "{subject}");
        }
        for subject in [
            "yakt-admin",
            "CN=bob,OU=yakt-write",
            "CN=bob,OU=yakt-admin-2",
            "CN=bob\\,OU=yakt-admin",
            "CN=bob,OU=yakt-admin,O=other",
        ] {
            assert!(!has_super_unit(&format!("User:{subject}")), "{subject}");
        }
    }
}
