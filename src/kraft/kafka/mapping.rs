//! Kafka's `ssl.principal.mapping.rules`: from the subject of a certificate to the name of a user.

use std::str::FromStr;

use regex_lite::{Captures, Regex};

use crate::quote::quoted;

/// A list such as `RULE:^CN=([^,]*),.*$/$1/L,DEFAULT`. The first rule that matches a whole subject
/// gives the name. `DEFAULT` gives the subject itself.
///
/// ```
/// use yakt::kraft::kafka::PrincipalRules;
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
    replacement: String,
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
        let compiled =
            |it: &str| Regex::new(it).map_err(|error| format!("{}: {error}", quoted(pattern)));
        let (pattern, whole) = (compiled(pattern)?, compiled(&format!("^(?:{pattern})$"))?);
        let rule = Self { whole, pattern, replacement: replacement.to_owned(), case };
        Ok((rule, &rest[usize::from(case.is_some())..]))
    }

    /// The replacement by Java's rules: `$1a` is group 1 and a letter. A group that the pattern lacks
    /// stays as text.
    fn expand(&self, groups: &Captures<'_>) -> String {
        let (mut name, mut chars) = (String::new(), self.replacement.chars().peekable());
        while let Some(c) = chars.next() {
            let mut group = None;
            while c == '$'
                && let Some(digit) = chars.peek().and_then(|digit| digit.to_digit(10))
                && let longer = group.unwrap_or(0) * 10 + digit as usize
                && longer < groups.len()
            {
                group = chars.next().map(|_| longer);
            }
            match (c, group) {
                (_, Some(group)) => name.push_str(groups.get(group).map_or("", |it| it.as_str())),
                ('\\', _) => name.extend(chars.next()),
                _ => name.push(c),
            }
        }
        name
    }

    fn apply(&self, subject: &str) -> Option<String> {
        self.whole.find(subject)?;
        let name = self.pattern.replace_all(subject, |groups: &Captures<'_>| self.expand(groups));
        Some(match self.case {
            Some('L') => name.to_lowercase(),
            Some(_) => name.to_uppercase(),
            None => name.into_owned(),
        })
    }
}

impl PrincipalRules {
    /// The name of the user whose certificate has `subject`. `None` if no rule matches.
    pub fn name(&self, subject: &str) -> Option<String> {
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
