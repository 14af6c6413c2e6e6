//! Turns the bytes of a PEM file into text.

use std::io;
use std::path::Path;

use encoding_rs::UTF_8;

use super::pem::{BEGIN, OTHER_FORMATS};
use crate::env::text_file::read_bytes;

/// Reads a PEM file in any encoding that includes ASCII, or in UTF-16 with a byte order mark.
///
/// # Errors
///
/// When the file cannot be read, or has another format, such as PKCS#12.
pub fn read_pem(path: &Path) -> io::Result<String> {
    pem_text(&read_bytes(path)?).map_err(|why| {
        io::Error::new(io::ErrorKind::InvalidData, format!("{}: {why}", path.display()))
    })
}

/// The text in `bytes`. It is blank, or has at least one BEGIN marker.
pub fn pem_text(bytes: &[u8]) -> Result<String, String> {
    // The objects are ASCII, so a character that is replaced between them does no harm.
    let (text, ..) = UTF_8.decode(bytes);
    let markers = text.matches(BEGIN).count();
    // PowerShell's `>>` appends UTF-16 to a file in UTF-8. Such a part is decoded as noise, and to
    // skip it could undo revocations.
    let ascii = bytes.iter().copied().filter(|byte| (1..0x80).contains(byte)).map(char::from);
    if ascii.collect::<String>().matches(BEGIN).count() > markers {
        return Err("the file or a part is in another encoding; save all of it as UTF-8".to_owned());
    }
    if markers == 0 && !text.trim().is_empty() {
        return Err(format!("the file is not PEM; {OTHER_FORMATS}"));
    }
    Ok(text.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "-----BEGIN X509 CRL-----\r\nAAAA\r\n-----END X509 CRL-----\r\n";

    fn wide(text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    #[test]
    fn a_file_in_one_encoding_keeps_its_objects() {
        let marked = format!("\u{feff}{ONE}");
        let latin = [b"friendlyName: m\xfcller\n", ONE.as_bytes()].concat();
        for bytes in [wide(&marked), marked.into_bytes(), latin] {
            assert!(pem_text(&bytes).unwrap().lines().any(|line| line.starts_with(BEGIN)));
        }
    }

    #[test]
    fn a_part_in_another_encoding_is_not_skipped() {
        let (narrow, marked) = (ONE.as_bytes(), &*wide(&format!("\u{feff}{ONE}")));
        for bytes in [[narrow, marked].concat(), [marked, narrow].concat(), wide(ONE)] {
            assert!(pem_text(&bytes).unwrap_err().contains("another encoding"));
        }
    }
}
