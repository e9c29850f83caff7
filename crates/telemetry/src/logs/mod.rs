//! Logs. The binary initialises them once, and all code writes them through `tracing`.
//!
//! Logs go to standard error, and results of commands to standard output. The text format is for
//! people: time, level, target, message, fields. The level has a colour on a terminal unless
//! `NO_COLOR` is set. The JSON format has one object per line. Payloads never appear in logs.
//!
//! Clients can cause lines and choose words in them. So a line never waits for its reader
//! (`queue`), every call site has a limit (`rate`), and values are truncated and escaped (`line`).
//! Callers of `tracing` need no care. Lines of the audit log have their own rules (`audit`).

mod audit;
mod filter;
mod line;
mod moved_targets;
mod queue;
mod rate;
mod recent;

use std::io::{self, IsTerminal, Write as _};
use std::panic::PanicHookInfo;
use std::sync::atomic::{AtomicBool, Ordering};

use tracing_subscriber::EnvFilter;
use tracing_subscriber::util::SubscriberInitExt;

pub use self::audit::{AUDIT_ACCESS_TARGET, AUDIT_CHANGE_TARGET};
pub use self::filter::{check_override, current_filter, expire_override, override_filter};
use self::line::LineFormat;
use self::queue::{DroppedLines, LineQueue, LineSinks};
pub use self::recent::recent_lines;
use crate::limits::FLUSH_MAX;

static LINES: LineQueue = LineQueue::new();
static IS_INITIALISED: AtomicBool = AtomicBool::new(false);

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogEncoding {
    /// For people.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// The reason why logs could not be initialised.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The filter is invalid: the filter and the problem.
    #[error("log filter {0:?} is not valid: {1}")]
    Filter(String, String),
    /// Logs are initialised already.
    #[error("logging is already initialized")]
    Twice,
    /// The process has not initialised these logs.
    #[error("the program that embeds this node owns its logs")]
    NotOwned,
    /// The thread for writing could not be started.
    #[error("cannot start the log writer thread: {0}")]
    Thread(io::Error),
}

/// Checks a filter for [`init`].
pub fn check_filter(filter: &str) -> Result<(), LogError> {
    parse_filter(filter).map(drop)
}

/// Sends logs to standard error, and panics to the logs.
///
/// `filter` is a comma-separated list of levels, for everything or by target: `info`,
/// `warn,ottla_broker=debug`. The audit log is written unless the filter names its target.
pub fn init(format: LogEncoding, filter: &str) -> Result<(), LogError> {
    check_filter(filter)?;
    let subscriber = tracing_subscriber::fmt()
        .with_env_filter(parse_filter(&audit::added_to(filter))?)
        .with_ansi(has_colour())
        .with_writer(LineSinks(&LINES))
        .event_format(LineFormat::new(format))
        .with_filter_reloading();
    let handle = subscriber.reload_handle();
    subscriber.finish().try_init().map_err(|_| LogError::Twice)?;
    // A reload fails only after the end of the subscriber.
    filter::install(filter, Box::new(move |filter| drop(handle.reload(filter))));
    let thread = std::thread::Builder::new().name("log".to_owned());
    thread.spawn(|| LINES.write_to(io::stderr(), report_dropped)).map_err(LogError::Thread)?;
    IS_INITIALISED.store(true, Ordering::Release);
    std::panic::set_hook(Box::new(log_panic));
    Ok(())
}

/// Waits until all lines are written, for at most a second. Called before the process ends.
pub fn flush() {
    LINES.flush(FLUSH_MAX);
}

/// Writes the last line of a process behind all others, and waits for them as [`flush`] does.
pub fn write_last_line(line: &str) {
    if IS_INITIALISED.load(Ordering::Acquire) {
        LINES.push_last(format!("{line}\n").as_bytes());
        flush();
    } else {
        // An error has no place left to be reported.
        let _ = writeln!(io::stderr().lock(), "{line}");
    }
}

/// The number of lines that were dropped because standard error was not read.
pub(crate) fn dropped_lines() -> u64 {
    LINES.dropped()
}

fn report_dropped(lines: DroppedLines) {
    let dropped = lines.total();
    tracing::warn!(dropped, "log lines were dropped: nothing was reading standard error");
    audit::report_dropped(lines.decisions, lines.changes);
}

fn parse_filter(filter: &str) -> Result<EnvFilter, LogError> {
    EnvFilter::try_new(moved_targets::with_moved_targets(filter))
        .map_err(|e| LogError::Filter(filter.to_owned(), e.to_string()))
}

/// Whether levels have colours: on a terminal, unless `NO_COLOR` is set (<https://no-color.org>).
fn has_colour() -> bool {
    let is_refused = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    std::io::stderr().is_terminal() && !is_refused
}

/// Logs a panic as an error with its location. The runtime catches it, so it ends only its task.
fn log_panic(panic: &PanicHookInfo<'_>) {
    let message = panic.payload_as_str().unwrap_or("(no message)");
    let place = panic.location().map(ToString::to_string).unwrap_or_default();
    let thread = std::thread::current().name().unwrap_or_default().to_owned();
    tracing::error!(target: "ottla::panic", place, thread, "panic: {message}");
    // The process ends with this thread.
    if thread == "main" {
        flush();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_filter_is_in_the_error() {
        assert!(check_filter("warn,ottla_broker=debug").is_ok());
        let error = check_filter("ottla=lou d").unwrap_err().to_string();
        assert!(error.starts_with(r#"log filter "ottla=lou d" is not valid"#), "{error}");
    }
}
