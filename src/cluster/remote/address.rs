//! The address of a node's HTTP API: `[http[s]://]HOST:PORT[/PREFIX][/]`.
//!
//! The prefix is the path under which a program has nested the routes. The cluster stores only
//! `HOST:PORT` for each member, so a client assumes that all members have the same prefix.

use hyper::Uri;

/// The parts of an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Address<'a> {
    /// `None` without a scheme.
    pub(crate) is_https: Option<bool>,
    /// `HOST:PORT`.
    pub(crate) authority: &'a str,
    /// Empty, or a path without a slash at its end.
    pub(crate) prefix: &'a str,
}

impl<'a> Address<'a> {
    pub(crate) fn parse(text: &'a str) -> Result<Self, String> {
        let wrong = || {
            format!("expected HOST:PORT or http://HOST:PORT, and perhaps /PREFIX, but got {text:?}")
        };
        let (is_https, rest) = match text.trim().split_once("://") {
            Some(("http", rest)) => (Some(false), rest),
            Some(("https", rest)) => (Some(true), rest),
            Some(_) => return Err(wrong()),
            None => (None, text.trim()),
        };
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let prefix = path.trim_end_matches('/');
        let is_path = |uri: Uri| uri.path() == prefix && !prefix.contains("//");
        if authority.is_empty() || !(prefix.is_empty() || prefix.parse().is_ok_and(is_path)) {
            return Err(wrong());
        }
        Ok(Self { is_https, authority, prefix })
    }
}

impl std::fmt::Display for Address<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let scheme =
            self.is_https.map_or("", |is_https| if is_https { "https://" } else { "http://" });
        write!(f, "{scheme}{}{}", self.authority, self.prefix)
    }
}

/// The address of the member at `authority`, with the scheme and the prefix of the address `known`.
pub fn of_member(authority: &str, known: &str) -> String {
    match Address::parse(known) {
        // A member without HTTP has an empty address.
        Ok(known) if !authority.is_empty() => Address { authority, ..known }.to_string(),
        _ => authority.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_read_as_people_type_it() {
        for (text, is_https, prefix) in [
            (" a:1", None, ""),
            ("http://a:1/", Some(false), ""),
            ("a:1/locks", None, "/locks"),
            ("https://a:1/api/locks/", Some(true), "/api/locks"),
        ] {
            assert_eq!(Address::parse(text), Ok(Address { is_https, authority: "a:1", prefix }));
        }
        for text in ["", "http://", "/p", "ftp://a:1", "a:1//p", "a:1/p q", "a:1/p?q", "a:1/#/p"] {
            assert!(Address::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_member_has_the_scheme_and_the_prefix_of_a_known_node() {
        assert_eq!(of_member("b:2", "https://a:1/locks/"), "https://b:2/locks");
        assert_eq!(of_member("b:2", "a:1"), "b:2");
        assert_eq!(of_member("", "a:1/locks"), "");
    }
}
