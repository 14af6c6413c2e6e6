//! The format of Java's `.properties` files.

use std::collections::BTreeMap;

/// The characters that separate a key from its value, besides `=` and `:`.
const BLANKS: [char; 3] = [' ', '\t', '\x0c'];

/// Reads a `.properties` file as Java's `Properties.load` does: in ISO 8859-1, with escapes and
/// continued lines. The last value of a key counts.
///
/// # Errors
///
/// When Java refuses the file, or silently loses settings because of its encoding. The message
/// quotes nothing, because the file may contain passwords.
pub(crate) fn parse_properties(bytes: &[u8]) -> Result<BTreeMap<String, String>, String> {
    Ok(numbered_properties(bytes)?.into_iter().map(|(key, (_, value))| (key, value)).collect())
}

/// Like [`parse_properties`], with the number of the line in which each setting begins.
pub fn numbered_properties(bytes: &[u8]) -> Result<BTreeMap<String, (usize, String)>, String> {
    if bytes.contains(&0) {
        return Err("the file is binary or in UTF-16, but Java reads ISO 8859-1".to_owned());
    }
    let bytes = match bytes.strip_prefix(b"\xef\xbb\xbf") {
        Some(rest @ [b'#' | b'!' | b'\r' | b'\n', ..]) => rest,
        Some(_) => {
            return Err("the file begins with a byte order mark, so Java misreads its first \
                        setting; save it without the mark"
                .to_owned());
        }
        None => bytes,
    };
    let text = bytes.iter().copied().map(char::from).collect::<String>().replace("\r\n", "\n");
    let (mut all, mut whole, mut first) = (BTreeMap::new(), String::new(), 0);
    // The empty line ends a continued last one.
    for (line, number) in text.split(['\r', '\n']).chain([""]).zip(1_usize..) {
        let line = line.trim_start_matches(BLANKS);
        if whole.is_empty() && (line.is_empty() || line.starts_with(['#', '!'])) {
            continue;
        }
        if whole.is_empty() {
            first = number;
        }
        whole.push_str(line);
        if line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1 {
            whole.pop();
            continue;
        }
        let (key, value) = split(&whole);
        let wrong =
            || format!(r"line {number}: \u needs four hexadecimal digits; write a backslash as \\");
        all.insert(unescape(key).ok_or_else(wrong)?, (first, unescape(value).ok_or_else(wrong)?));
        whole.clear();
    }
    Ok(all)
}

fn split(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.find(|c| {
        let ends = !is_escaped && (c == '=' || c == ':' || BLANKS.contains(&c));
        is_escaped = c == '\\' && !is_escaped;
        ends
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    (key, rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(BLANKS))
}

fn unescape(text: &str) -> Option<String> {
    let (mut chars, mut units) = (text.chars(), Vec::new());
    while let Some(c) = chars.next() {
        let unit = match if c == '\\' { chars.next() } else { None } {
            Some('u') => {
                (0..4).try_fold(0, |sum, _| Some(sum * 16 + chars.next()?.to_digit(16)?))?
            }
            Some('t') => '\t'.into(),
            Some('n') => '\n'.into(),
            Some('f') => '\x0c'.into(),
            Some('r') => '\r'.into(),
            other => other.unwrap_or(c).into(),
        };
        units.push(u16::try_from(unit).ok()?);
    }
    Some(String::from_utf16_lossy(&units))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_as_java_reads_them() {
        let cases: [(&[u8], &[(&str, &str)]); 11] = [
            (b"a=1\r\n b : 2\rc\t3\nd", &[("a", "1"), ("b", "2"), ("c", "3"), ("d", "")]),
            (b"a=1\na = = 2 # two ", &[("a", "= 2 # two ")]),
            (b"# a=1\\\nb=2\n ! c=3", &[("b", "2")]),
            (b"a=1,\\\r\n\t#2,\\\n\nb=3\\", &[("a", "1,#2,"), ("b", "3")]),
            (b"a=1\\\\\nb=2\\ \nc", &[("a", "1\\"), ("b", "2 "), ("c", "")]),
            (br"a\ b\=\:=C:\temp\kafka", &[("a b=:", "C:\tempkafka")]),
            (b"a=\xe4\xc3\xa4\x85", &[("a", "äÃ¤\u{85}")]),
            (b"a=\\u00E4\\ud83d\\ude00", &[("a", "ä😀")]),
            (b"a\\\n b=\\u00\\\n 41", &[("ab", "A")]),
            (b"\xef\xbb\xbf# a\nb=\"2\"", &[("b", "\"2\"")]),
            (b"=1", &[("", "1")]),
        ];
        for (bytes, expected) in cases {
            let all = parse_properties(bytes).unwrap();
            let all: Vec<_> = all.iter().map(|(key, value)| (&**key, &**value)).collect();
            assert_eq!(all, expected);
        }
    }

    #[test]
    fn a_file_that_java_refuses_or_misreads_is_refused() {
        for (bytes, cause) in [
            (&b"a=1\nb=C:\\users"[..], "line 2"),
            (b"\xff\xfea\0", "UTF-16"),
            (b"\xef\xbb\xbfa=1", "byte order mark"),
        ] {
            assert!(parse_properties(bytes).unwrap_err().contains(cause));
        }
    }
}
