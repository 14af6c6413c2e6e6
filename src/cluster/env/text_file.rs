//! Small text files that an operator writes: settings, certificates and tokens.

#![expect(clippy::disallowed_methods, reason = "a simulated node is given these texts")]

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::UTF_8;

use super::named_file::name;

/// Largest size of such a file. A system's list of authorities has about 200 KB.
const BYTES_MAX: u64 = 4 << 20;

/// Reads a text file in UTF-8, or in the encoding that its byte order mark names.
///
/// # Errors
///
/// When the file cannot be read, has more than 4 MiB, or is no text. The error names the file,
/// unless that name looks like a secret.
pub fn read_text(path: &Path) -> io::Result<String> {
    let reason = "the file is not text in UTF-8 or UTF-16";
    decode(&read_bytes(path)?)
        .ok_or_else(|| name(path, io::Error::new(io::ErrorKind::InvalidData, reason)))
}

/// Like [`read_text`], without decoding.
pub fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    if is_secret(&path.to_string_lossy()) && !path.exists() {
        let reason = "expected the name of a file, but got a token or a PEM text";
        return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
    }
    if path == Path::new("-") && !path.exists() {
        let reason = "there is no file named -; for standard input, give /dev/stdin";
        return Err(io::Error::new(io::ErrorKind::NotFound, reason));
    }
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut bytes));
    let invalid = |what| name(path, io::Error::new(io::ErrorKind::InvalidData, what));
    if read.map_err(|error| name(path, error))? as u64 > BYTES_MAX {
        return Err(invalid("the file has more than 4 MiB"));
    }
    Ok(bytes)
}

/// Whether `name` contains a PEM text, or the 64 digits of a token.
fn is_secret(name: &str) -> bool {
    let digits = name.rsplit('_').next().unwrap_or_default().trim();
    name.contains("-----BEGIN")
        || (digits.len() == 64 && digits.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// The text in `bytes`, without its byte order mark. `None` if they are malformed.
pub fn decode(bytes: &[u8]) -> Option<String> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    (!is_malformed).then(|| text.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_encoding_of_windows_gives_the_same_text() {
        for bytes in [&b"\xef\xbb\xbfa\xc3\xa4"[..], b"\xff\xfea\0\xe4\0", b"\xfe\xff\0a\0\xe4"] {
            assert_eq!(decode(bytes).as_deref(), Some("aä"));
        }
    }

    #[test]
    fn no_character_is_replaced() {
        // ISO 8859-1, half a unit of UTF-16, and half a surrogate pair.
        for bytes in [&b"a\xe4"[..], b"\xff\xfea", b"\xff\xfe\0\xd8"] {
            assert_eq!(decode(bytes), None, "{bytes:?}");
        }
    }
}
