//! Times as operators write and read them.

use std::time::{Duration, UNIX_EPOCH};

use ottla_model::TimestampMs;

/// The last time with a year of four digits, in milliseconds since 1970.
const LAST_MS: i64 = 253_402_300_799_999;

/// A time in UTC: `2026-12-23T14:00:00.000Z`. Times outside of the years 1970 to 9999 are shown as their ends.
pub fn utc(time: TimestampMs) -> String {
    let since = Duration::from_millis(time.0.clamp(0, LAST_MS).unsigned_abs());
    humantime::format_rfc3339_millis(UNIX_EPOCH + since).to_string()
}

/// Reads a time: one in UTC, or how long ago it was (`10m`).
///
/// # Errors
/// For another text. The error shows both forms.
pub fn parse_time(text: &str, now: TimestampMs) -> Result<TimestampMs, String> {
    let ms = |time: Duration| i64::try_from(time.as_millis()).ok();
    let at = humantime::parse_rfc3339_weak(text).ok();
    let at = at.and_then(|at| ms(at.duration_since(UNIX_EPOCH).ok()?));
    let ago = humantime::parse_duration(text).ok().and_then(ms);
    let time = at.or_else(|| now.0.checked_sub(ago?)).map(TimestampMs);
    time.ok_or_else(|| {
        format!(
            "invalid time '{text}': expected UTC such as 2026-12-23T14:00:00Z, or an age such as \
             10m"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_they_are_written() {
        let now = TimestampMs(1_766_498_400_123);
        assert_eq!(utc(now), "2025-12-23T14:00:00.123Z");
        assert_eq!(utc(TimestampMs(i64::MAX)), "9999-12-31T23:59:59.999Z");
        assert_eq!(utc(TimestampMs(-1)), "1970-01-01T00:00:00.000Z");
        assert_eq!(parse_time(&utc(now), TimestampMs(0)), Ok(now));
        assert_eq!(parse_time("2025-12-23 14:00:00", now), Ok(TimestampMs(1_766_498_400_000)));
        assert_eq!(parse_time("10m", now), Ok(TimestampMs(now.0 - 600_000)));
        assert!(parse_time("yesterday", now).unwrap_err().contains("10m"));
        assert!(parse_time("1969-01-01T00:00:00Z", now).is_err());
    }
}
