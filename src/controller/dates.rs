//! Dates as the commands print them, and as people type them.
//!
//! A date without a zone is in UTC, like every date that YAKt prints.

use jiff::civil::DateTime;
use jiff::fmt::temporal::Pieces;
use yakt_base::machine::Timestamp;

const SECOND: i64 = 1_000_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// The time that a text stands for. `2026-03-02` is a whole day, and `2026-03-02 09:14` a minute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    pub first: Timestamp,
    pub last: Timestamp,
}

impl Period {
    pub const fn at(moment: Timestamp) -> Self {
        Self { first: moment, last: moment }
    }

    /// Reads a date of ISO 8601, such as `2026-03-02` or `2026-03-02T10:14+01:00`, or a printed one
    /// such as `2026-03-02 09:14:51 UTC`.
    pub fn of_date(text: &str) -> Option<Self> {
        let text = text.trim().to_ascii_uppercase();
        let printed = text.strip_suffix("UTC").map(str::trim_end);
        let text = printed.unwrap_or(&text);
        let pieces = Pieces::parse(text).ok()?;
        let offset = pieces.to_numeric_offset();
        // The program has no zone data for a name such as `[Europe/Berlin]`.
        if pieces.time_zone_annotation().is_some() || (printed.is_some() && offset.is_some()) {
            return None;
        }
        let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
        let first = i64::try_from(local.duration_since(EPOCH).as_micros()).ok()?
            - offset.map_or(0, |it| i64::from(it.seconds()) * SECOND);
        let stamp = |micros: i64| Timestamp::from_micros(micros.max(0).unsigned_abs());
        Some(Self { first: stamp(first), last: stamp(first + precision(text) - 1) })
    }
}

/// The microseconds that the last digit of a valid `date` counts.
fn precision(date: &str) -> i64 {
    let time = date.split_once(['T', ' ']).map_or("", |(_, time)| time);
    let digits =
        time.chars().take_while(|it| !matches!(it, '+' | '-')).filter(char::is_ascii_digit);
    match digits.count() {
        0 => DAY,
        2 => HOUR,
        4 => MINUTE,
        count => (6..count).fold(SECOND, |length, _| (length / 10).max(1)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-03-02 09:14:51 UTC.
    const MOMENT: i64 = 1_772_442_891 * SECOND;

    #[test]
    fn a_date_stands_for_the_period_of_its_last_digit() {
        let minute = MOMENT - 51 * SECOND;
        for (text, first, length) in [
            ("2026-03-02 09:14:51 UTC", MOMENT, SECOND),
            ("2026-03-02T09:14:51Z", MOMENT, SECOND),
            (" 2026-03-02 09:14:51 ", MOMENT, SECOND),
            ("2026-03-02T10:14:51+01:00", MOMENT, SECOND),
            ("2026-03-02T14:44:51+05:30", MOMENT, SECOND),
            ("2026-03-01 23:14:51-1000", MOMENT, SECOND),
            ("2026-03-02t11:14:51+02", MOMENT, SECOND),
            ("2026-03-02T09:14:51.25z", MOMENT + 250_000, 10_000),
            ("2026-03-02T09:14:51.123456789Z", MOMENT + 123_456, 1),
            ("2026-03-02 09:14", minute, MINUTE),
            ("2026-03-02T10:14+01:00", minute, MINUTE),
            ("2026-03-02T09Z", minute - 14 * MINUTE, HOUR),
            ("2026-03-02", minute - 9 * HOUR - 14 * MINUTE, DAY),
            ("2000-02-29 UTC", 951_782_400 * SECOND, DAY),
            ("1969-12-31", 0, 1),
            ("9999-12-31", 253_402_214_400 * SECOND, DAY),
        ] {
            let stamp = |micros: i64| Timestamp::from_micros(micros.unsigned_abs());
            let expected = Period { first: stamp(first), last: stamp(first + length - 1) };
            assert_eq!(Period::of_date(text), Some(expected), "{text}");
        }
    }

    #[test]
    fn a_doubtful_or_impossible_date_is_refused() {
        for text in [
            "",
            "2026-03",
            "02/03/2026",
            "26-03-02",
            "2026/3/2",
            "2026-03-02T14:44:51 05:30",
            "2026-03-02 11:14:51 UTC+2",
            "2026-03-02 11:14:51+02:00 UTC",
            "2026-03-02T09:14[Europe/Berlin]",
            "2100-02-29",
            "2026-13-01",
            "2026-00-01",
            "2026-03-00",
            "2026-03-02 9",
            "2026-03-02 24:00",
            "2026-03-02 09:14 51",
            "2026-03-02 09:14 CET",
            "2026-03-02 09:14 pm",
            "2026-03-02 09:14 +ää",
            "2026-03-02 09:14ä",
        ] {
            assert_eq!(Period::of_date(text), None, "{text}");
        }
    }
}
