//! Takes secrets out of the texts of a report.

use std::collections::BTreeSet;

use bytes::Bytes;

/// Stands in the place of a secret.
pub const HIDDEN: &str = "[hidden]";

/// A shorter secret is not sought in other texts, where it would match ordinary words.
const SOUGHT_BYTES_MIN: usize = 8;

/// The text after a name with one of these endings and a `=` is a secret.
const SECRET_NAMES: [&str; 6] = ["password", "passphrase", "secret", "token", "key", "credentials"];

/// The secrets of the machine `M`.
pub trait Redaction<M> {
    /// Replaces the secrets in `state`, and tells them to `redactor`.
    fn state(state: &mut M, redactor: &mut Redactor);

    /// The same for the bytes of a command. Also returns the command as text.
    fn command(command: &Bytes, redactor: &mut Redactor) -> Result<(Bytes, String), String>;
}

/// Cleans texts. It remembers the secrets that were taken out of the state and the commands.
#[derive(Debug, Default)]
pub struct Redactor {
    secrets: BTreeSet<String>,
}

impl Redactor {
    /// Hides `secret` in all texts from now on.
    pub fn learn(&mut self, secret: &str) {
        if secret.len() >= SOUGHT_BYTES_MIN {
            self.secrets.insert(secret.to_owned());
        }
    }

    /// `text` without the known secrets, and without words that look like secrets.
    pub fn clean(&self, text: &str) -> String {
        let known = self.secrets.iter().filter(|secret| text.contains(*secret));
        let mut known: Vec<_> = known.collect();
        // A secret may be a part of a longer one.
        known.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        let text = known.iter().fold(text.to_owned(), |text, it| text.replace(*it, HIDDEN));
        without_credentials(&text)
    }
}

/// `text` without tokens, without the users and queries of URLs, and without the rest of the text
/// after `password=` and the like. That value may contain spaces.
pub fn without_credentials(text: &str) -> String {
    let lower = text.to_ascii_lowercase();
    let is_secret_name = |at: &usize| {
        let name = lower[..*at].trim_end();
        SECRET_NAMES.iter().any(|ending| name.ends_with(ending))
    };
    let assigned = lower.match_indices('=').map(|(at, _)| at).find(is_secret_name);
    let words = text[..assigned.unwrap_or(text.len())].split_inclusive(char::is_whitespace);
    let mut clean: String = words.map(clean_word).collect();
    if assigned.is_some() && !clean.ends_with(HIDDEN) {
        clean.extend(["=", HIDDEN]);
    }
    clean
}

fn clean_word(whole: &str) -> String {
    let word = whole.trim_end();
    let space = &whole[word.len()..];
    let is_token = |(at, prefix): &(usize, &str)| {
        word[at + prefix.len()..].bytes().take_while(u8::is_ascii_hexdigit).count() >= 32
    };
    if let Some((at, _)) = word.match_indices(crate::access::TOKEN_PREFIX).find(is_token) {
        return format!("{}{HIDDEN}{space}", clean_word(&word[..at]));
    }
    let Some((scheme, rest)) = word.split_once("://") else { return whole.to_owned() };
    // A password may contain any character, so the last `@` counts.
    let (user, rest) = rest.rsplit_once('@').map_or(("", rest), |(_, rest)| ("[hidden]@", rest));
    let (place, query) = rest.split_once('?').map_or((rest, ""), |(it, _)| (it, "?[hidden]"));
    format!("{scheme}://{user}{place}{query}{space}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_leave_a_text_and_the_rest_stays() {
        let token = format!("yakt_{}", "0a".repeat(32));
        let mut redactor = Redactor::default();
        redactor.learn("correct horse");
        redactor.learn("true");
        for (text, clean) in [
            ("at https://bob:p@s/s@idp.example/x now", "at https://[hidden]@idp.example/x now"),
            ("https://idp.example/x?sig=abc failed", "https://idp.example/x?[hidden] failed"),
            ("https://idp.example/x?key=abc", "https://idp.example/x?[hidden]"),
            (
                "Login required user=\"a\" Password = \"b c\";",
                "Login required user=\"a\" Password =[hidden]",
            ),
            (&format!("GET /{token} is unknown"), "GET /[hidden] is unknown"),
            ("it is correct horse, true", "it is [hidden], true"),
            ("INTERNAL://:9092,yakt_raft_term é=1", "INTERNAL://:9092,yakt_raft_term é=1"),
        ] {
            assert_eq!(redactor.clean(text), clean);
        }
    }
}
