//! Dates as the commands print them, and as people type them.
//!
//! A date without a zone is in UTC, like every date that YAKt prints.

use crate::machine::Timestamp;

const SECOND: i64 = 1_000_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

/// The time that a text stands for. `2026-03-02` is a whole day, and `2026-03-02 09:14` a minute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Period {
    pub(crate) first: Timestamp,
    pub(crate) last: Timestamp,
}

impl Period {
    pub(crate) const fn at(moment: Timestamp) -> Self {
        Self { first: moment, last: moment }
    }

    /// Reads a date such as `2026-03-02`, `2026-03-02 09:14:51 UTC` or `2026-03-02T10:14+01:00`.
    pub(crate) fn of_date(text: &str) -> Option<Self> {
        let text = text.trim().to_ascii_lowercase();
        let (day, rest) = split_where(&text, |it| !it.is_ascii_digit() && !"-/".contains(it));
        let rest = rest.strip_prefix(['t', '_', ',']).unwrap_or(rest).trim_start();
        let (time, zone) = split_where(rest, |it| !it.is_ascii_digit() && !":.".contains(it));
        let (since_midnight, length) = if time.is_empty() { (0, DAY) } else { time_of_day(time)? };
        let first = days_since_1970(day)? * DAY + since_midnight - offset(zone)?;
        let stamp = |micros: i64| Timestamp::from_micros(micros.max(0).unsigned_abs());
        Some(Self { first: stamp(first), last: stamp(first + length - 1) })
    }
}

fn split_where(text: &str, is_end: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(is_end).unwrap_or(text.len()))
}

/// One or two digits, with a value below `end`.
fn below(end: i64, digits: &str) -> Option<i64> {
    let is_plain = digits.len() <= 2 && digits.bytes().all(|it| it.is_ascii_digit());
    digits.parse().ok().filter(|number| is_plain && *number < end)
}

/// The year must come first, because `02/03/2026` has two readings.
fn days_since_1970(text: &str) -> Option<i64> {
    let [year, month, day] = text.split(['-', '/']).collect::<Vec<_>>()[..] else { return None };
    let year: i64 = year.parse().ok().filter(|_| year.len() == 4)?;
    let leap_days_before = |year: i64| (year - 1) / 4 - (year - 1) / 100 + (year - 1) / 400;
    let february = 28 + leap_days_before(year + 1) - leap_days_before(year);
    let lengths = [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    let month = usize::try_from(below(13, month)? - 1).ok()?;
    let day = below(lengths[month] + 1, day).filter(|day| *day > 0)?;
    let years = 365 * (year - 1970) + leap_days_before(year) - leap_days_before(1970);
    Some(years + lengths[..month].iter().sum::<i64>() + day - 1)
}

/// The microseconds since midnight, and those of the last digit.
fn time_of_day(text: &str) -> Option<(i64, i64)> {
    let (clock, fraction) = text.split_once('.').unwrap_or((text, ""));
    let (hour, minute, second, mut length) = match clock.split(':').collect::<Vec<_>>()[..] {
        [hour, minute] if fraction.is_empty() => (hour, minute, "0", MINUTE),
        [hour, minute, second] => (hour, minute, second, SECOND),
        _ => return None,
    };
    let mut micros = below(24, hour)? * HOUR + below(60, minute)? * MINUTE;
    micros += below(60, second)? * SECOND;
    for digit in fraction.chars() {
        micros += i64::from(digit.to_digit(10)?) * (length / 10);
        length = (length / 10).max(1);
    }
    Some((micros, length))
}

/// The microseconds by which a zone is ahead of UTC.
fn offset(zone: &str) -> Option<i64> {
    let named = ["utc", "gmt", "z"].iter().find_map(|name| zone.trim_start().strip_prefix(name));
    let rest = named.unwrap_or(zone);
    let (sign, digits) = match rest.trim_start().split_at_checked(1) {
        None if rest.is_empty() => return Some(0),
        Some(("+", digits)) => (1, digits),
        Some(("-", digits)) => (-1, digits),
        // The query of a URL turns a plus into a space.
        _ => (1, rest.strip_prefix(' ').filter(|it| it.len() >= 4)?),
    };
    let compact =
        || if digits.len() == 4 { digits.split_at_checked(2) } else { Some((digits, "0")) };
    let (hours, minutes) = digits.split_once(':').or_else(compact)?;
    Some(sign * (below(15, hours)? * HOUR + below(60, minutes)? * MINUTE))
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
            (" 2026/3/2 9:14:51 ", MOMENT, SECOND),
            ("2026-03-02T10:14:51+01:00", MOMENT, SECOND),
            ("2026-03-02T14:44:51 05:30", MOMENT, SECOND),
            ("2026-03-01 23:14:51 -1000", MOMENT, SECOND),
            ("2026-03-02 11:14:51 UTC+2", MOMENT, SECOND),
            ("2026-03-02T09:14:51.25z", MOMENT + 250_000, 10_000),
            ("2026-03-02T09:14:51.123456789Z", MOMENT + 123_456, 1),
            ("2026-03-02 09:14", minute, MINUTE),
            ("2026-03-02", minute - 9 * HOUR - 14 * MINUTE, DAY),
            ("2000-02-29 UTC", 951_782_400 * SECOND, DAY),
            ("1969-12-31", 0, 1),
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
