//! Sizes and durations as people type them.

use std::time::Duration;

use bytesize::ByteSize;
use jiff::SpanRelativeTo;
use jiff::fmt::friendly::SpanParser;

/// Parses a size such as `512M`, `2GiB`, `1.5 GB` or `1048576`.
pub fn parse_size(text: &str) -> Result<u64, String> {
    // A bare `M` is binary, as in Java's and systemd's settings. bytesize would read it as `MB`.
    let text = text.trim().to_ascii_lowercase();
    let binary = if text.ends_with(['k', 'm', 'g', 't', 'p', 'e']) { "i" } else { "" };
    let size = format!("{text}{binary}").parse::<ByteSize>().ok();
    // An overflow gives the largest number.
    let bytes = size.map(|size| size.as_u64()).filter(|bytes| (1..u64::MAX).contains(bytes));
    bytes.ok_or_else(|| {
        "expected a size above 0 and below 16EiB, such as 512M or 2GiB; the units are K, M, G, T \
         and KiB to TiB (powers of 1024), and kB to TB (powers of 1000)"
            .to_owned()
    })
}

/// Parses a duration such as `7d`, `1.5h`, `1h30m` or `500ms`. A number needs its unit.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    // jiff would read `1,500ms` as 1.5 ms, and the time of day `8:05:00` as eight hours.
    let span =
        SpanParser::new().parse_span(text.trim()).ok().filter(|_| !text.contains([',', ':']));
    let signed = span.and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()).ok());
    signed.and_then(|signed| signed.try_into().ok()).ok_or_else(|| {
        "expected a duration such as 7d, 1.5h or 1h30m; the units are w, d, h, m, s and ms, in \
         lower case and in this order; only the last one may have a fraction, and days and weeks \
         must be whole"
            .to_owned()
    })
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
            ("50mb", 50_000_000),
            ("2.01kB", 2_010),
            (".5K", 512),
            ("1.9", 1),
            (" 7 B ", 7),
            ("1T", 1 << 40),
            ("1TB", 1_000_000_000_000),
        ] {
            assert_eq!(parse_size(text), Ok(bytes), "{text}");
        }
        for text in ["", "0", "M", "-1G", "1,5G", "1.2.3G", "1e9", "5 X", "1GG", "99999999999T"] {
            assert!(parse_size(text).is_err(), "{text}");
        }
    }

    #[test]
    fn durations_are_read_as_people_type_them() {
        for (text, millis) in [
            ("9ms", 9),
            ("0s", 0),
            ("1.5 s", 1_500),
            ("+2sec", 2_000),
            ("90 seconds", 90_000),
            ("15m", 900_000),
            ("1min", 60_000),
            ("1.5h", 5_400_000),
            ("1h30m", 5_400_000),
            (" 1 hour 30 minutes ", 5_400_000),
            ("36h", 129_600_000),
            ("7d", 604_800_000),
            ("2 weeks", 1_209_600_000),
            ("1w1d1h1m1s1ms", 694_861_001),
            ("36500days", 3_153_600_000_000),
        ] {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(millis)), "{text}");
        }
    }

    #[test]
    fn a_doubtful_duration_is_refused_with_the_rule_that_it_breaks() {
        for (texts, rule) in [
            (&["", "7", "d", "-1d", "1h ago", "99999999999999999w"][..], "such as 7d"),
            (&["1,500ms", "8:05:00", ".5s", "P1D"], "such as 7d, 1.5h"),
            (&["1h30", "1y", "1mo"], "the units are"),
            (&["1M", "7D", "1.5 S"], "lower case"),
            (&["30m1h", "1h1h"], "in this order"),
            (&["1.5h30m"], "only the last one"),
            (&["1.5d", "0.5w"], "must be whole"),
        ] {
            for text in texts {
                assert!(parse_duration(text).is_err_and(|why| why.contains(rule)), "{text}");
            }
        }
    }
}
