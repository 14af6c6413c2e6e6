//! Parsing and formatting of durations and numbers.

use std::time::Duration;

use jiff::fmt::friendly::{FractionalUnit, SpanParser, SpanPrinter};

/// Parses a duration such as `90s` or `1h30m`.
pub fn duration(text: &str) -> Result<Duration, String> {
    // jiff would read `1,500ms` as 1.5 ms.
    let parsed =
        SpanParser::new().parse_unsigned_duration(text).ok().filter(|_| !text.contains(','));
    parsed.ok_or_else(|| "expected a number and ms, s, m or h, such as 90s".to_owned())
}

/// Formats `duration` with the precision that a reader needs.
pub(crate) fn rough(duration: Duration) -> String {
    let printer = SpanPrinter::new();
    match duration.as_secs() {
        0..60 => {
            let printer = printer.fractional(Some(FractionalUnit::Second)).precision(Some(1));
            printer.unsigned_duration_to_string(&duration)
        }
        seconds => printer.unsigned_duration_to_string(&Duration::from_secs(seconds)),
    }
}

/// Formats `number` with commas between groups of three digits.
pub(crate) fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// `text` with `indent` before every line.
pub(crate) fn indented(text: &str, indent: &str) -> String {
    text.lines().flat_map(|line| [indent, line, "\n"]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read() {
        assert_eq!(duration("1500ms"), Ok(Duration::from_millis(1_500)));
        assert_eq!(duration("90s"), Ok(Duration::from_secs(90)));
        assert_eq!(duration("10m"), Ok(Duration::from_mins(10)));
        assert_eq!(duration("2h"), Ok(Duration::from_hours(2)));
        for wrong in
            ["", "5", "m", "1M", "-1s", "1,500ms", "99999999999999999999s", "9999999999999999999h"]
        {
            assert!(duration(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn durations_are_written_roughly() {
        assert_eq!(rough(Duration::from_millis(1_520)), "1.5s");
        assert_eq!(rough(Duration::from_secs(125)), "2m 5s");
        assert_eq!(rough(Duration::from_secs(7_300)), "2h 1m 40s");
    }

    #[test]
    fn thousands_are_separated() {
        let numbers = [0, 999, 1_000, 1_234_567].map(grouped);
        assert_eq!(numbers, ["0", "999", "1,000", "1,234,567"]);
    }
}
