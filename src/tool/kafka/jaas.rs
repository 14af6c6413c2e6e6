//! Java's login configurations: the value of `sasl.jaas.config`, or a file with sections of them.
//!
//! Errors quote nothing, because any word may be a password.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

use self::Token::{Sign, Text};

const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

const SYNTAX: &str = r#"expected CLASS required NAME="VALUE" … and a semicolon"#;

/// One login module.
pub(super) struct Module {
    pub(super) class: String,
    pub(super) options: BTreeMap<String, String>,
}

#[derive(PartialEq, Eq)]
enum Token {
    Text(String),
    Sign(char),
}

/// The module in the value of a `sasl.jaas.config`.
pub(super) fn of_setting(text: &str) -> Result<Vec<Module>, String> {
    modules(&tokens(text)).filter(|all| all.len() == 1).ok_or_else(|| SYNTAX.to_owned())
}

/// The modules that a file has for the servers of `listener`.
pub(super) fn of_file(text: &str, listener: &str) -> Result<Vec<Module>, String> {
    let (tokens, mut sections) = (tokens(text), BTreeMap::new());
    for part in tokens.split(|it| *it == Sign('}')) {
        match part.strip_prefix(&[Sign(';')]).unwrap_or(part) {
            [] => {}
            [Text(name), Sign('{'), body @ ..] => drop(sections.insert(name.as_str(), body)),
            _ => return Err("expected sections such as KafkaServer { … };".to_owned()),
        }
    }
    let own =
        sections.get(format!("{listener}.KafkaServer").as_str()).or(sections.get("KafkaServer"));
    let all = modules(own.ok_or("there is no section KafkaServer")?).ok_or(SYNTAX)?;
    if all.iter().flat_map(|it| it.options.values()).any(|it| it.contains("${")) {
        return Err("a value contains ${…}; write its result into a copy of the file".to_owned());
    }
    Ok(all)
}

fn modules(tokens: &[Token]) -> Option<Vec<Module>> {
    let all = tokens.split_inclusive(|it| *it == Sign(';')).map(|part| {
        let [Text(class), Text(flag), options @ .., Sign(';')] = part else { return None };
        FLAGS.iter().find(|it| it.eq_ignore_ascii_case(flag))?;
        let options = options.chunks(3).map(|option| match option {
            [Text(name), Sign('='), Text(value)] => Some((name.clone(), value.clone())),
            _ => None,
        });
        Some(Module { class: class.clone(), options: options.collect::<Option<_>>()? })
    });
    all.collect()
}

/// Splits `text` as Java's `StreamTokenizer` does.
fn tokens(text: &str) -> Vec<Token> {
    let is_word = |c: &char| c.is_ascii_alphanumeric() || "-_$.*".contains(*c) || *c >= '\u{a0}';
    let (mut chars, mut all) = (text.chars().peekable(), Vec::new());
    while let Some(c) = chars.next() {
        match c {
            ..=' ' => {}
            '/' if chars.next_if_eq(&'*').is_some() => {
                while chars.next().is_some_and(|c| c != '*' || chars.next_if_eq(&'/').is_none()) {}
            }
            '/' => while chars.next_if(|c| !matches!(c, '\r' | '\n')).is_some() {},
            '"' | '\'' => all.push(Text(quoted(&mut chars, c))),
            _ if is_word(&c) => {
                let rest = std::iter::from_fn(|| chars.next_if(is_word));
                all.push(Text([c].into_iter().chain(rest).collect()));
            }
            _ => all.push(Sign(c)),
        }
    }
    all
}

/// The text up to `quote`, or up to the end of the line.
fn quoted(chars: &mut Peekable<Chars<'_>>, quote: char) -> String {
    let mut text = String::new();
    while let Some(c) = chars.next().filter(|c| ![quote, '\r', '\n'].contains(c)) {
        text.push(match chars.next_if(|_| c == '\\') {
            Some(first @ '0'..='7') => {
                let rest = std::iter::from_fn(|| chars.next_if(|c| c.is_digit(8)));
                let digits = [first].into_iter().chain(rest.take(if first <= '3' { 2 } else { 1 }));
                digits.fold(0, |sum, digit| sum * 8 + (digit as u8 - b'0')).into()
            }
            Some(letter) => {
                let mut controls = "abtnvfr".chars().zip('\x07'..);
                controls.find(|(it, _)| *it == letter).map_or(letter, |(_, control)| control)
            }
            None => c,
        });
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_the_quotes_escapes_and_comments_of_java() {
        let text =
            r#"a.B Required /* a="0"; */ a = "x;\"\\ //" user_b-1.c='\t\101\477' "z@"=w; // end"#;
        let options = of_setting(text).unwrap().remove(0).options;
        let all: Vec<_> = options.iter().map(|(name, value)| (&**name, &**value)).collect();
        assert_eq!(all, [("a", r#"x;"\ //"#), ("user_b-1.c", "\tA'7"), ("z@", "w")]);
        for text in ["", "B required", "B a=b;", "B required a=\"b;", "B required; C required;"] {
            assert!(of_setting(text).is_err(), "{text}");
        }
    }

    #[test]
    fn the_section_of_the_listener_comes_first() {
        let text =
            "KafkaServer {\r\n A required;\r\n};\r\nown.KafkaServer { B required a=\"}\"; };";
        assert_eq!(of_file(text, "own").unwrap()[0].class, "B");
        assert_eq!(of_file(text, "other").unwrap()[0].class, "A");
        assert!(of_file("KafkaClient { A required; };", "own").is_err());
        assert!(of_file("KafkaServer { A required user_a=\"${a}\"; };", "own").is_err());
    }
}
