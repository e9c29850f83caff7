//! Places in a partition, as users of Kafka's scripts, rpk and kcat write them.
//!
//! A plain number is always an offset, and a time since 1970 has an `@`. No text has two readings.

use clap::Args;
use ottla_config::parse_duration;
use ottla_env::Clock;
use ottla_model::TimestampMs;
use ottla_model::position::Position;
use ottla_node::parse_time;

const TIME_FORMS: &str = "a time such as 2026-12-23T14:00:00Z, an age such as 15m, or @ and the \
                          seconds or milliseconds since 1970";

/// The flags that name the target of a move. The later ones are those of `kafka-consumer-groups`.
#[derive(Clone, Debug, Args)]
#[group(id = "position", multiple = false)]
pub struct PositionFlags {
    /// Target position: `start`, `end`, an offset, `-N` (N before the end), a time such as
    /// `2026-12-23T14:00:00Z`, or an age such as `15m`.
    #[arg(
        long,
        value_name = "POSITION",
        value_parser = position,
        allow_hyphen_values = true,
        aliases = ["before", "offset"]
    )]
    to: Option<Position>,
    /// Same as `--to end`.
    #[arg(long)]
    to_latest: bool,
    /// Same as `--to OFFSET`.
    #[arg(
        long,
        value_name = "OFFSET",
        value_parser = clap::value_parser!(i64).range(0..),
        alias = "before-offset"
    )]
    to_offset: Option<i64>,
    /// Same as `--to TIME`. A time without a zone is in UTC.
    #[arg(
        long,
        value_name = "TIME",
        value_parser = time,
        aliases = ["to-time", "to-timestamp", "before-time", "before-timestamp"]
    )]
    to_datetime: Option<Position>,
}

impl PositionFlags {
    /// The position, if a flag names one.
    pub fn position(&self) -> Option<Position> {
        let end = self.to_latest.then_some(Position::End);
        self.to.or(end).or(self.to_offset.map(Position::Offset)).or(self.to_datetime)
    }
}

/// Parses any position.
pub fn position(text: &str) -> Result<Position, String> {
    position_at(text, Clock::system().now())
        .ok_or_else(|| format!("expected start, end, an offset, -N, {TIME_FORMS}"))
}

/// Parses a time or an age.
pub fn time(text: &str) -> Result<Position, String> {
    let time = time_at(text.trim(), Clock::system().now());
    time.map(Position::Time).ok_or_else(|| format!("expected {TIME_FORMS}"))
}

fn position_at(text: &str, now: TimestampMs) -> Option<Position> {
    let text = text.trim();
    match (text.to_ascii_lowercase().as_str(), text.parse::<i64>()) {
        ("start" | "earliest" | "beginning" | "oldest", _) => Some(Position::Start),
        ("end" | "latest" | "newest", _) => Some(Position::End),
        (_, Ok(count)) if text.starts_with('-') => count.checked_neg().map(Position::BeforeEnd),
        (_, Ok(offset)) => Some(Position::Offset(offset)),
        (_, Err(_)) => time_at(text, now).map(Position::Time),
    }
}

/// Reads a time, which is never negative: those numbers have other meanings in a request.
fn time_at(text: &str, now: TimestampMs) -> Option<TimestampMs> {
    let ms = if let Some(ms) = text.strip_prefix("s@") {
        // kcat's form.
        ms.parse().ok().filter(|ms| *ms >= 0)?
    } else {
        let text = text.strip_prefix('@').unwrap_or(text);
        match text.parse::<i64>() {
            Ok(number) => since_1970(number)?,
            Err(_) if text.as_bytes().get(4) == Some(&b'-') => calendar_time(text)?,
            Err(_) => {
                let age = text.strip_prefix('-').or(text.strip_suffix(" ago")).unwrap_or(text);
                // A bare `0` is a duration too, but `-0` or `0 ago` is no age.
                let age = parse_duration(age).ok().filter(|_| age.parse::<f64>().is_err())?;
                now.0.saturating_sub(i64::try_from(age.as_millis()).ok()?)
            }
        }
    };
    Some(TimestampMs(ms.max(0)))
}

/// The milliseconds of a number whose size shows its unit. Others, such as the date 20261223, are refused.
fn since_1970(number: i64) -> Option<i64> {
    match number.checked_ilog10().map(|log| log + 1) {
        Some(10) => Some(number * 1_000),
        Some(13) => Some(number),
        Some(16) => Some(number / 1_000),
        Some(19) => Some(number / 1_000_000),
        _ => (number == 0).then_some(0),
    }
}

/// The milliseconds of an ISO 8601 date with an optional time and zone.
fn calendar_time(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase();
    let (date, clock) = text.split_once(['T', ' ']).unwrap_or((&text, "00:00"));
    let (clock, east_ms) = match clock.find(['+', '-']) {
        Some(at) => (&clock[..at], zone_ms(&clock[at..])?),
        None => (clock.strip_suffix('Z').or(clock.strip_suffix("UTC")).unwrap_or(clock), 0),
    };
    let clock = clock.trim_end().replace(',', ".");
    let seconds = if clock.len() == "14:00".len() { ":00" } else { "" };
    if !clock.bytes().all(|byte| byte.is_ascii_digit() || b":.".contains(&byte)) {
        return None;
    }
    let time = parse_time(&format!("{date}T{clock}{seconds}Z"), TimestampMs(0)).ok()?;
    Some(time.0 - east_ms)
}

/// The distance of a zone such as `+02:00`, `-0530` or `+02` from UTC.
fn zone_ms(zone: &str) -> Option<i64> {
    let digits = zone[1..].replacen(':', "", 1);
    let number = i64::from(digits.parse::<u16>().ok()?);
    let (hours, minutes) = match digits.len() {
        2 => (number, 0),
        4 => (number / 100, number % 100),
        _ => return None,
    };
    let sign = if zone.starts_with('-') { -1 } else { 1 };
    (hours < 24 && minutes < 60).then_some(sign * (hours * 60 + minutes) * 60_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2025-12-23T14:00:00Z.
    const NOW: i64 = 1_766_498_400_000;

    fn read(text: &str) -> Option<Position> {
        position_at(text, TimestampMs(NOW))
    }

    #[test]
    fn words_and_numbers_are_those_of_other_tools() {
        for (texts, expected) in [
            (&["start", "Earliest", "beginning"][..], Position::Start),
            (&["end", "LATEST"], Position::End),
            (&["0"], Position::Offset(0)),
            (&["1766498400"], Position::Offset(1_766_498_400)),
            (&["-5"], Position::BeforeEnd(5)),
        ] {
            for text in texts {
                assert_eq!(read(text), Some(expected), "{text}");
            }
        }
    }

    #[test]
    fn every_spelling_of_a_time_is_the_same_instant() {
        for text in [
            "2025-12-23T00:00:00Z",
            "2025-12-23T00:00:00.000",
            "2025-12-23 00:00",
            "2025-12-23 00:00:00 UTC",
            "2025-12-23t00:00:00,000z",
            "2025-12-23",
            "2025-12-23T02:00:00+02:00",
            "2025-12-23 01:00:00 +0100",
            "2025-12-22T18:30:00.000-05:30",
            "@2025-12-23",
            "@1766448000",
            "@1766448000000",
            "@1766448000000000000",
            "s@1766448000000",
            "14h",
            "13h60m",
            "-14h",
            "@-14h",
            "14 hours ago",
            "PT14H",
        ] {
            assert_eq!(
                read(text),
                Some(Position::Time(TimestampMs(NOW - 14 * 3_600_000))),
                "{text}"
            );
        }
    }

    #[test]
    fn a_typo_is_no_position() {
        for text in [
            "",
            "strat",
            "--yes",
            "2025-13-01",
            "2025-02-30",
            "2025-12-23T25:00",
            "2025-12-23T14",
            "2025-12-23T14:00:00+2",
            "2025-12-23T14:00:00 CET",
            "23.12.2025",
            "12/23/2025",
            "14:00",
            "@20251223",
            "@-1",
            "s@-2",
            "1.5",
            "forever",
            "99999999999999999999",
            "-9223372036854775808",
            "2025-12-23T14:00+é",
        ] {
            assert_eq!(read(text), None, "{text}");
        }
        assert!(time("5").is_err(), "an offset is no time");
    }

    #[test]
    fn a_time_before_1970_is_never_one_of_kafkas_special_timestamps() {
        for text in ["30000d", "1970-01-01T00:00:00+01:00"] {
            assert_eq!(read(text), Some(Position::Time(TimestampMs(0))), "{text}");
        }
    }

    #[test]
    fn only_an_explicit_offset_leaves_the_range() {
        let time = Position::Time(TimestampMs(NOW));
        for (position, by_time, expected) in [
            (Position::BeforeEnd(3), None, 17),
            (Position::BeforeEnd(i64::MAX), None, 10),
            (Position::Offset(99), None, 99),
            (time, Some(12), 12),
            (time, Some(-1), 20),
            (time, Some(21), 20),
        ] {
            assert_eq!(position.within(&(10..20), by_time), expected, "{position:?}");
        }
    }
}
