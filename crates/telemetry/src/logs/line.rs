//! The formatting of an event as one line.
//!
//! Clients choose some values. So each value is truncated to a bounded length, and characters that
//! are not printable are escaped. No value can begin a new line, move the cursor or hide the text
//! behind it. Spans are not printed, because the product has none.

use std::fmt::{self, Debug, Write as _};

use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use super::LogEncoding;
use super::audit::{self, LineClass};
use super::rate::CallSiteLimits;
use crate::limits::VALUE_CHARS_MAX;

/// The mark of a truncated value.
const TRUNCATED: &str = "…";

/// Formats events, within the limits of their call sites.
pub(super) struct LineFormat {
    format: LogEncoding,
    limits: CallSiteLimits,
}

impl LineFormat {
    pub(super) fn new(format: LogEncoding) -> Self {
        Self { format, limits: CallSiteLimits::default() }
    }
}

impl<S, N> FormatEvent<S, N> for LineFormat
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        if LineClass::of(event.metadata()) != LineClass::Ordinary {
            return audit::write_line(writer, event);
        }
        // An empty text is no line.
        let Some(suppressed) = self.limits.permit(event.metadata()) else { return Ok(()) };
        let mut fields =
            EventFields { format: self.format, message: String::new(), fields: Vec::new() };
        event.record(&mut fields);
        if suppressed > 0 {
            fields.fields.push(("suppressed", FieldValue::Plain(suppressed.to_string())));
        }
        match self.format {
            LogEncoding::Text => fields.write_text(writer, event),
            LogEncoding::Json => fields.write_json(writer, event),
        }
    }
}

/// The message and the fields of an event.
struct EventFields {
    format: LogEncoding,
    message: String,
    fields: Vec<(&'static str, FieldValue)>,
}

enum FieldValue {
    /// A number or a boolean.
    Plain(String),
    /// Any other value, truncated and escaped.
    Text(String),
}

impl EventFields {
    fn write_text(self, mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        SystemTime.format_time(&mut writer)?;
        let (level, target) = (*event.metadata().level(), event.metadata().target());
        if writer.has_ansi_escapes() {
            write!(writer, " \x1b[{}m{level:>5}\x1b[0m", colour(level))?;
        } else {
            write!(writer, " {level:>5}")?;
        }
        write!(writer, " {target}: {}", self.message)?;
        for (name, value) in self.fields {
            let (FieldValue::Plain(value) | FieldValue::Text(value)) = value;
            write!(writer, " {name}={value}")?;
        }
        writeln!(writer)
    }

    fn write_json(self, mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let (level, target) = (event.metadata().level(), event.metadata().target());
        write!(writer, "{{\"timestamp\":\"")?;
        SystemTime.format_time(&mut writer)?;
        write!(writer, "\",\"level\":\"{level}\",\"message\":{}", JsonString(&self.message))?;
        for (name, value) in self.fields {
            match value {
                FieldValue::Plain(value) => write!(writer, ",\"{name}\":{value}")?,
                FieldValue::Text(value) => write!(writer, ",\"{name}\":{}", JsonString(&value))?,
            }
        }
        writeln!(writer, ",\"target\":{}}}", JsonString(target))
    }

    fn add(&mut self, field: &Field, value: FieldValue) {
        match (field.name(), value) {
            ("message", FieldValue::Plain(text) | FieldValue::Text(text)) => self.message = text,
            // A raw identifier appears without its prefix.
            (name, value) => self.fields.push((name.trim_start_matches("r#"), value)),
        }
    }
}

impl Visit for EventFields {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.add(field, FieldValue::Text(EscapedText::of(format_args!("{value:?}"), false)));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        // In the text format a string has quotation marks, because it may contain spaces.
        let quoted = self.format == LogEncoding::Text && field.name() != "message";
        let mut text = EscapedText::of(format_args!("{value}"), quoted);
        if quoted {
            text = format!("\"{text}\"");
        }
        self.add(field, FieldValue::Text(text));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, FieldValue::Plain(value.to_string()));
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, FieldValue::Plain(value.to_string()));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, FieldValue::Plain(value.to_string()));
    }
}

/// A text of bounded length in which characters that are not printable are escaped.
struct EscapedText {
    text: String,
    chars: usize,
    /// Whether quotation marks and backslashes are escaped as well.
    quoted: bool,
}

impl EscapedText {
    fn of(text: fmt::Arguments<'_>, quoted: bool) -> String {
        let mut escaped = Self { text: String::new(), chars: 0, quoted };
        if escaped.write_fmt(text).is_err() {
            escaped.text.push_str(TRUNCATED);
        }
        escaped.text
    }
}

impl fmt::Write for EscapedText {
    /// Fails at the largest length, which stops the formatter.
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for char in text.chars() {
            if self.chars == VALUE_CHARS_MAX {
                return Err(fmt::Error);
            }
            self.chars += 1;
            match char {
                '"' | '\'' | '\\' if !self.quoted => self.text.push(char),
                '\'' => self.text.push(char),
                _ => self.text.extend(char.escape_debug()),
            }
        }
        Ok(())
    }
}

/// An escaped text as a JSON string.
struct JsonString<'a>(&'a str);

impl fmt::Display for JsonString<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_char('"')?;
        for char in self.0.chars() {
            if matches!(char, '"' | '\\') {
                f.write_char('\\')?;
            }
            f.write_char(char)?;
        }
        f.write_char('"')
    }
}

/// The ANSI code of a level's colour.
fn colour(level: Level) -> u8 {
    match level {
        Level::ERROR => 31,
        Level::WARN => 33,
        Level::INFO => 32,
        Level::DEBUG => 34,
        Level::TRACE => 35,
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::{Arc, Mutex};

    use super::*;
    use crate::limits::LINES_PER_CALL_SITE_MAX;

    #[derive(Clone, Default)]
    struct Lines(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Lines {
        fn write(&mut self, line: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().extend_from_slice(line);
            Ok(line.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn lines(format: LogEncoding, log: impl FnOnce()) -> Vec<String> {
        let written = Lines::default();
        let writer = written.clone();
        let subscriber = tracing_subscriber::fmt()
            .with_ansi(false)
            .with_writer(move || writer.clone())
            .event_format(LineFormat::new(format))
            .finish();
        tracing::subscriber::with_default(subscriber, log);
        let text = String::from_utf8(written.0.lock().unwrap().clone()).unwrap();
        text.lines().map(str::to_owned).collect()
    }

    fn log_hostile_text() {
        let client_id = "evil\n\u{1b}[2J\u{202e}\"x\"\\";
        tracing::warn!(client_id, reason = %client_id, count = 7u64, seen = true, "closing {client_id}");
    }

    #[test]
    fn text_is_escaped_and_on_one_line() {
        let lines = lines(LogEncoding::Text, log_hostile_text);
        let expected = concat!(
            " WARN ottla_telemetry::logs::line::tests: closing evil\\n\\u{1b}[2J\\u{202e}\"x\"\\",
            " client_id=\"evil\\n\\u{1b}[2J\\u{202e}\\\"x\\\"\\\\\"",
            " reason=evil\\n\\u{1b}[2J\\u{202e}\"x\"\\ count=7 seen=true",
        );
        assert!(lines.len() == 1 && lines[0].ends_with(expected), "{lines:?}");
    }

    #[test]
    fn json_is_one_object_per_line_with_numbers_as_numbers() {
        let lines = lines(LogEncoding::Json, log_hostile_text);
        let text = r#""evil\\n\\u{1b}[2J\\u{202e}\"x\"\\""#;
        let expected = format!(
            r#"","level":"WARN","message":"closing {},"client_id":{text},"reason":{text},"count":7,"seen":true,"target":"ottla_telemetry::logs::line::tests"}}"#,
            &text[1..]
        );
        assert!(lines.len() == 1 && lines[0].ends_with(&expected), "{lines:?}\n{expected}");
        assert!(lines[0].starts_with(r#"{"timestamp":"20"#), "{lines:?}");
    }

    #[test]
    fn long_values_are_truncated_with_a_mark() {
        let long = "ü".repeat(100_000);
        let lines = lines(LogEncoding::Text, || tracing::info!(%long, "{long}"));
        let cut = format!("{}{TRUNCATED}", "ü".repeat(VALUE_CHARS_MAX));
        assert!(lines[0].ends_with(&format!(": {cut} long={cut}")), "{}", lines[0].len());
    }

    #[test]
    fn audit_lines_are_whole_json_in_every_format_and_have_no_limit() {
        let long = "x".repeat(2 * VALUE_CHARS_MAX);
        for format in [LogEncoding::Text, LogEncoding::Json] {
            let lines = lines(format, || {
                for _ in 0..100 {
                    tracing::info!(target: audit::AUDIT_CHANGE_TARGET, "{{\"a\":\"\\n{long}\"}}");
                }
            });
            let end =
                format!(r#"","level":"INFO","a":"\n{long}","target":"ottla::audit::change"}}"#);
            assert_eq!(lines.len(), 100);
            assert!(lines[0].starts_with(r#"{"timestamp":"20"#), "{}", lines[0]);
            assert!(lines[0].ends_with(&end), "{}", lines[0]);
        }
    }

    #[test]
    fn the_lines_of_a_call_site_are_limited() {
        let lines = lines(LogEncoding::Text, || {
            for number in 0..1_000 {
                tracing::error!(number, "again");
            }
        });
        assert_eq!(lines.len(), LINES_PER_CALL_SITE_MAX as usize);
    }
}
