//! Timestamps in requests and responses: milliseconds since 1970, or RFC 3339.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const DAY_MS: i64 = 86_400_000;

/// The days from 1 March of the year 0 to 1 January 1970.
const EPOCH_DAYS: i64 = 719_468;

/// The days of 400 years, after which the calendar repeats.
const ERA_DAYS: i64 = 146_097;

/// A timestamp as a client sends it.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected milliseconds since 1970, or a time in RFC 3339")]
pub enum SentTimestamp {
    /// Milliseconds since 1970.
    Milliseconds(i64),
    /// A time such as 2027-01-31T12:00:00Z.
    Text(String),
}

impl SentTimestamp {
    /// Its milliseconds, which are not negative.
    pub fn milliseconds(&self) -> Result<i64, &'static str> {
        let parsed = match self {
            Self::Milliseconds(ms) => Some(*ms),
            Self::Text(text) => text.parse().ok().or_else(|| from_rfc3339(text)),
        };
        parsed.filter(|ms| *ms >= 0).ok_or(
            "a timestamp is milliseconds since 1970, or a later time such as 2027-01-31T12:00:00Z",
        )
    }
}

/// A time in UTC. As in Java, whole seconds have no fraction.
pub fn to_rfc3339(ms: i64) -> String {
    let days = ms.div_euclid(DAY_MS) + EPOCH_DAYS;
    let day_of_era = days.rem_euclid(ERA_DAYS);
    let year_of_era =
        (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let months_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * months_from_march + 2) / 5 + 1;
    let month = (months_from_march + 2) % 12 + 1;
    let year = days.div_euclid(ERA_DAYS) * 400 + year_of_era + i64::from(month <= 2);
    let seconds = ms.rem_euclid(DAY_MS) / 1_000;
    let time = format!("{:02}:{:02}:{:02}", seconds / 3_600, seconds / 60 % 60, seconds % 60);
    match ms.rem_euclid(1_000) {
        0 => format!("{year:04}-{month:02}-{day:02}T{time}Z"),
        fraction => format!("{year:04}-{month:02}-{day:02}T{time}.{fraction:03}Z"),
    }
}

/// The milliseconds of a time with any offset from UTC.
pub fn from_rfc3339(text: &str) -> Option<i64> {
    let (date, rest) = text.split_once(['T', 't'])?;
    let (time, zone) = rest.split_at(rest.find(['Z', 'z', '+', '-'])?);
    let (time, fraction) = time.split_once('.').unwrap_or((time, "0"));
    let [year, month, day] = numbers(date, '-', [4, 2, 2])?;
    let [hour, minute, second] = numbers(time, ':', [2, 2, 2])?;
    let zone_minutes = match zone.split_at(1) {
        ("Z" | "z", "") => 0,
        (sign @ ("+" | "-"), distance) => {
            let [hours, minutes] = numbers(distance, ':', [2, 2])?;
            (hours * 60 + minutes) * if sign == "-" { -1 } else { 1 }
        }
        _ => return None,
    };
    let is_leap_year = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    let month_days = match month {
        2 => 28 + i64::from(is_leap_year),
        4 | 6 | 9 | 11 => 30,
        1..=12 => 31,
        _ => return None,
    };
    let is_valid = (1..=month_days).contains(&day) && hour < 24 && minute < 60 && second <= 60;
    if !is_valid || fraction.is_empty() || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let fraction_ms: i64 = format!("{fraction:0<3.3}").parse().ok()?;
    let year_from_march = year - i64::from(month <= 2);
    let year_of_era = year_from_march.rem_euclid(400);
    let day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    let day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
    let days = year_from_march.div_euclid(400) * ERA_DAYS + day_of_era - EPOCH_DAYS;
    let seconds = (hour * 60 + minute - zone_minutes) * 60 + second;
    Some(days * DAY_MS + seconds * 1_000 + fraction_ms)
}

/// Numbers with exactly these counts of digits.
fn numbers<const N: usize>(text: &str, separator: char, widths: [usize; N]) -> Option<[i64; N]> {
    let mut parts = text.split(separator);
    let mut numbers = [0; N];
    for (number, width) in numbers.iter_mut().zip(widths) {
        let part = parts.next().filter(|part| part.len() == width)?;
        *number = part.parse().ok().filter(|_| part.bytes().all(|byte| byte.is_ascii_digit()))?;
    }
    parts.next().is_none().then_some(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_convert_in_both_directions() {
        let cases = [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_400_001, "2000-02-29T00:00:00.001Z"),
            (1_798_761_599_999, "2026-12-31T23:59:59.999Z"),
        ];
        for (ms, text) in cases {
            assert_eq!(to_rfc3339(ms), text);
            assert_eq!(from_rfc3339(text), Some(ms));
        }
        assert_eq!(from_rfc3339("1970-01-01T01:30:00.5+01:30"), Some(500));
        assert_eq!(from_rfc3339("1969-12-31t23:00:00.123456-01:00"), Some(123));
    }

    #[test]
    fn other_texts_are_no_times() {
        for text in ["", "2027-02-29T00:00:00Z", "2027-01-01T00:00:00", "2027-01-01T00:00:00.éZ"] {
            assert_eq!(from_rfc3339(text), None, "{text}");
        }
    }
}
