//! The values of `--since` and `--until`.

use std::ops::Range;
use std::time::Duration;

use yakt_base::machine::Timestamp;
use yakt_cli::config::parse_duration;
use yakt_cli::recovery::date;
use yakt_controller::dates::Period;

const DAY: Duration = Duration::from_hours(24);

/// The seconds from 2001 to 2286. A number outside of them is a year, or has another unit.
const SECONDS: Range<f64> = 1e9..1e10;

/// Reads an age, a date, a time of today or yesterday, or seconds since 1970.
pub(super) fn parse(text: &str, now: Timestamp) -> Result<Period, String> {
    let lower = text.trim().to_ascii_lowercase();
    let ago = |age| Timestamp::ZERO + now.saturating_since(Timestamp::ZERO).saturating_sub(age);
    let on_day =
        |age, time: &str| Period::of_date(&format!("{} {time}", date(ago(age)).split(' ').next()?));
    let age = text.trim().trim_start_matches('-').trim_end_matches("ago");
    let found = match lower.split_once(' ').unwrap_or((&lower, "")) {
        ("now", "") => Some(Period::at(now)),
        ("today", time) => on_day(Duration::ZERO, time),
        ("yesterday", time) => on_day(DAY, time),
        (time, _) if time.contains(':') && time.find(':') < Some(3) => {
            on_day(Duration::ZERO, &lower)
        }
        _ => Period::of_date(&lower).or_else(|| since_1970(&lower).map(Period::at)),
    };
    found.or_else(|| parse_duration(age).ok().map(|age| Period::at(ago(age)))).ok_or_else(|| {
        format!(
            "{text:?} is not a time; give an age such as 2h or 7d (the units are w, d, h, m, s and \
             ms), seconds since 1970 (not milliseconds), or a date such as 2026-03-02, \
             \"2026-03-02 09:14:51 UTC\" or 2026-03-02T10:14+01:00 (no space before the offset)"
        )
    })
}

fn since_1970(text: &str) -> Option<Timestamp> {
    Timestamp::from_seconds_f64(text.parse().ok().filter(|it| SECONDS.contains(it))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_are_read_as_people_type_them() {
        let now = Timestamp::from_micros(1_772_442_891_000_000);
        for (text, first) in [
            (&*date(now), "2026-03-02 09:14:51"),
            ("now", "2026-03-02 09:14:51"),
            ("2h", "2026-03-02 07:14:51"),
            ("-2h", "2026-03-02 07:14:51"),
            ("2 days ago", "2026-02-28 09:14:51"),
            ("Today", "2026-03-02 00:00:00"),
            ("yesterday 23:30", "2026-03-01 23:30:00"),
            ("08:05 UTC", "2026-03-02 08:05:00"),
            ("1772442891.5", "2026-03-02 09:14:51"),
            ("08:05:30", "2026-03-02 08:05:30"),
            ("9999w", "1970-01-01 00:00:00"),
        ] {
            assert_eq!(parse(text, now).map(|it| date(it.first)), Ok(format!("{first} UTC")));
        }
        for text in [
            "",
            "7",
            "2026",
            "1M",
            "tomorrow",
            "02/03/2026",
            "25:00",
            "8:05:30",
            "1772442891000",
            "1772442891000000",
        ] {
            assert!(parse(text, now).is_err(), "{text}");
        }
    }
}
