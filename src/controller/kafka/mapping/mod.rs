//! Kafka's `ssl.principal.mapping.rules`: from the subject of a certificate to the name of a user.
//!
//! A rule has the result that it has in Kafka, or it is refused when it is read.

use std::str::FromStr;

use regex_lite::Regex;
use yakt_base::quote::quoted;

use self::replacement::Replacement;

mod pattern;
mod replacement;

/// A list such as `RULE:^CN=([^,]*),.*$/$1/L,DEFAULT`. The first rule that matches a whole subject
/// gives the name. `DEFAULT` gives the subject itself.
///
/// ```
/// use yakt_controller::kafka::PrincipalRules;
///
/// let rules: PrincipalRules = "RULE:^CN=([^,]*),OU=staff$/$1/U, DEFAULT".parse()?;
/// assert_eq!(rules.name("CN=alice,OU=staff").as_deref(), Some("ALICE"));
/// assert_eq!(rules.name("CN=bob").as_deref(), Some("CN=bob"));
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Debug)]
pub struct PrincipalRules {
    text: String,
    /// `None` stands for `DEFAULT`.
    rules: Vec<Option<Rule>>,
}

#[derive(Clone, Debug)]
struct Rule {
    whole: Regex,
    pattern: Regex,
    replacement: Replacement,
    case: Option<char>,
}

/// The text before the first `/` that no `\` precedes, and the text after it.
fn split_part(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    let end = text.find(|c| {
        let ends = c == '/' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        ends
    })?;
    Some((&text[..end], &text[end + 1..]))
}

impl Rule {
    /// The rule at the start of `text`, and the rest.
    fn parse(text: &str) -> Result<(Self, &str), String> {
        let wrong =
            || format!("expected DEFAULT or RULE:pattern/replacement/[LU] at {}", quoted(text));
        let (pattern, rest) = text.strip_prefix("RULE:").and_then(split_part).ok_or_else(wrong)?;
        let (replacement, rest) = split_part(rest).ok_or_else(wrong)?;
        let case = rest.chars().next().filter(|c| matches!(c, 'L' | 'U'));
        let of_pattern = |error| format!("the pattern {}: {error}", quoted(pattern));
        let (pattern, whole) = (
            pattern::compile(pattern).map_err(of_pattern)?,
            pattern::whole(pattern).map_err(of_pattern)?,
        );
        let replacement = Replacement::parse(replacement, &pattern)
            .map_err(|error| format!("the replacement {}: {error}", quoted(replacement)))?;
        let rule = Self { whole, pattern, replacement, case };
        Ok((rule, &rest[usize::from(case.is_some())..]))
    }

    fn apply(&self, subject: &str) -> Option<String> {
        self.whole.find(subject)?;
        let name = self.replacement.apply(&self.pattern, subject);
        Some(match self.case {
            Some('L') => name.to_lowercase(),
            Some(_) => name.to_uppercase(),
            None => name,
        })
    }
}

impl PrincipalRules {
    /// The name of the user whose certificate has `subject`. `None` if no rule matches. A
    /// subject with a line break has a name only if the first rule is `DEFAULT`.
    pub fn name(&self, subject: &str) -> Option<String> {
        if self.rules.first()?.is_some() && subject.contains(pattern::LINE_ENDS) {
            return None;
        }
        let name = |rule: &Option<Rule>| {
            rule.as_ref().map_or(Some(subject.into()), |it| it.apply(subject))
        };
        self.rules.iter().find_map(name)
    }
}

impl Default for PrincipalRules {
    fn default() -> Self {
        Self { text: "DEFAULT".to_owned(), rules: vec![None] }
    }
}

impl std::fmt::Display for PrincipalRules {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

impl FromStr for PrincipalRules {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (mut rules, mut rest) = (Vec::new(), text.trim());
        while rules.is_empty() || !rest.is_empty() {
            let (rule, after) = match rest.strip_prefix("DEFAULT") {
                Some(after) => (None, after),
                None => Rule::parse(rest).map(|(rule, after)| (Some(rule), after))?,
            };
            rules.push(rule);
            let after = after.trim_start();
            let next = after.strip_prefix(',').or(after.is_empty().then_some(""));
            rest =
                next.ok_or_else(|| format!("expected a comma at {}", quoted(after)))?.trim_start();
        }
        Ok(Self { text: text.to_owned(), rules })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(rules: &str, subject: &str) -> Option<String> {
        rules.parse::<PrincipalRules>().unwrap().name(subject)
    }

    #[test]
    fn named_groups_and_empty_matches_are_replaced_as_in_java() {
        for (rule, expected) in [
            ("RULE:^CN=(?<name>[^,]+).*$/${name}/", "alice"),
            ("RULE:(?i)cn=(?<a>\\w+)(?:,ou=\\w+)*/${a}1$1\\$/", "alice1alice$"),
            ("RULE:.*/x/", "xx"),
            ("RULE:CN=(.*?)/$1/", "alice,OU=staff"),
        ] {
            assert_eq!(name(rule, "CN=alice,OU=staff").as_deref(), Some(expected), "{rule}");
        }
        assert_eq!(name("RULE:CN=(a).*/$1/,DEFAULT", "CN=a\u{2028}b"), None);
    }

    #[test]
    fn rules_that_java_reads_differently_are_refused() {
        let patterns = r"(.*+)a a{2}+ [[:alpha:]] [--a] \<a a\b \v (?U)\w+ (?iu)é (?x)a (?m)^a (.*)+ (?:(a)b)* (?P<a>a) (?<a_b>a) \p{L} (?=a)a \Qa\E [a&&b]";
        let rules = patterns.split(' ').map(|it| format!("RULE:{it}/x/"));
        let replacements = ["(a)/${b}", "(a)/$b", "(a)/$", "(a)/${1}", "a/$1", "(a)/$2$3"];
        for rule in rules.chain(replacements.map(|it| format!("RULE:{it}/"))) {
            assert!(rule.parse::<PrincipalRules>().is_err(), "{rule}");
        }
    }

    #[test]
    fn rules_have_the_results_of_java() {
        let rules = "RULE:^CN=(.*?),OU=(\\w+)$/$1a@$2$3/L, RULE:^CN=a\\/(b)$/\\/$11/,";
        assert_eq!(name(rules, "CN=Duke,OU=Soft").as_deref(), Some("dukea@soft$3"));
        assert_eq!(name(rules, "CN=a/b").as_deref(), Some("/b1"));
        assert_eq!(name(rules, "CN=other"), None);
        assert_eq!(name("RULE:CN=a/x/", "CN=ab"), None, "a rule must match the whole subject");
        for bad in ["", "default", "RULE:a/b", "RULE:(/b/", "RULE:a/b/X", "DEFAULT,,DEFAULT"] {
            assert!(bad.parse::<PrincipalRules>().is_err(), "{bad}");
        }
    }
}
