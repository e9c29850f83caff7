//! Timestamps in requests and responses: milliseconds since 1970, or RFC 3339.

use ottla_schemas::calendar::{CalendarDate, date_of_days, days_of_date};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const DAY_MS: i64 = 86_400_000;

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
    let CalendarDate { year, month, day } = date_of_days(ms.div_euclid(DAY_MS));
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
    let days = i64::from(days_of_date(year as i32, month as i32, day as i32)?);
    let is_valid = hour < 24 && minute < 60 && second <= 60;
    if !is_valid || fraction.is_empty() || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let fraction_ms: i64 = format!("{fraction:0<3.3}").parse().ok()?;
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
