//! Sizes and durations as people type them.

use std::time::Duration;

/// The units of a duration, with their milliseconds.
const TIME_UNITS: [(&[&str], u128); 6] = [
    (&["ms"], 1),
    (&["s", "sec", "second", "seconds"], 1_000),
    (&["m", "min", "minute", "minutes"], 60_000),
    (&["h", "hour", "hours"], 3_600_000),
    (&["d", "day", "days"], 86_400_000),
    (&["w", "week", "weeks"], 604_800_000),
];

/// Parses a size such as `512M`, `2GiB`, `1.5 GB` or `1048576`.
pub fn parse_size(text: &str) -> Result<u64, String> {
    let bytes = bytes(text).filter(|bytes| *bytes > 0);
    bytes.ok_or_else(|| {
        "expected a size above 0, such as 512M or 2GiB; the units are K, M, G, T and KiB to TiB \
         (powers of 1024), and kB to TB (powers of 1000)"
            .to_owned()
    })
}

fn bytes(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit = match unit.as_bytes() {
        [] | [b'b'] => 1,
        [prefix, rest @ ..] => {
            let (power, _) = (1..).zip(b"kmgt").find(|(_, known)| *known == prefix)?;
            match rest {
                b"" | b"i" | b"ib" => 1_024_u128.pow(power),
                b"b" => 1_000_u128.pow(power),
                _ => return None,
            }
        }
    };
    times(number, unit)
}

/// `number`, which may have a fraction, times `unit`.
fn times(number: &str, unit: u128) -> Option<u64> {
    let number = number.trim();
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let scale = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
    (digits.checked_mul(unit)? / scale).try_into().ok()
}

/// Parses a duration such as `7d`, `1.5h`, `1h30m` or `500ms`. A number needs its unit.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    if text.split(|c: char| !c.is_alphabetic()).any(|unit| unit == "M") {
        return Err("M could be minutes or months; write m, or a number of days".to_owned());
    }
    let wrong = || "expected a duration such as 7d or 1h30m; the units are ms, s, m, h, d and w";
    millis(&text.to_ascii_lowercase()).map(Duration::from_millis).ok_or_else(|| wrong().to_owned())
}

fn millis(text: &str) -> Option<u64> {
    let (number, rest) = text.split_at(text.find(char::is_alphabetic)?);
    let (unit, rest) = rest.split_at(rest.find(|c: char| !c.is_alphabetic()).unwrap_or(rest.len()));
    let (_, unit) = TIME_UNITS.iter().find(|(names, _)| names.contains(&unit))?;
    times(number, *unit)?.checked_add(if rest.trim().is_empty() { 0 } else { millis(rest)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_as_people_type_them() {
        for (text, bytes) in [
            ("1000", 1_000),
            ("64k", 64 << 10),
            ("512M", 512 << 20),
            ("512Mi", 512 << 20),
            ("2GiB", 2 << 30),
            ("1.5 g", 3 << 29),
            ("500MB", 500_000_000),
            ("1T", 1 << 40),
        ] {
            assert_eq!(parse_size(text), Ok(bytes), "{text}");
        }
        for text in ["", "0", "M", "-1G", "1,5G", "1.2.3G", "1e9", "5 X", "1GG", "99999999999T"] {
            assert!(parse_size(text).is_err(), "{text}");
        }
    }

    #[test]
    fn durations_are_read_as_people_type_them() {
        for (text, millis) in
            [("7d", 604_800_000), ("1h 30m", 5_400_000), ("1.5 S", 1_500), ("9ms", 9)]
        {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        for text in ["", "7", "d", "-1d", "1h30", "1y", "1M", "99999999999999999w"] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }
}
