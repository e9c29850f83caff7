//! The lines of the audit log.
//!
//! The message of such an event is one JSON object, which its writer has bounded and escaped. Its members become
//! those of the line, in both formats. The limit of call sites does not apply, and neither does a filter that only
//! sets a level.

use std::fmt::{self, Debug};

use tracing::field::Field;
use tracing::{Event, Metadata};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};

/// The target of decisions about access.
pub const AUDIT_ACCESS_TARGET: &str = "ottla::audit::access";

/// The target of administrative changes.
pub const AUDIT_CHANGE_TARGET: &str = "ottla::audit::change";

/// The lines that share a part of the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LineClass {
    Ordinary,
    Decision,
    Change,
}

impl LineClass {
    pub(super) fn of(line: &Metadata<'_>) -> Self {
        match line.target() {
            AUDIT_ACCESS_TARGET => Self::Decision,
            AUDIT_CHANGE_TARGET => Self::Change,
            _ => Self::Ordinary,
        }
    }
}

/// A filter that also enables the audit log. A later directive for the same target replaces an earlier one.
pub(super) fn added_to(filter: &str) -> String {
    format!("ottla::audit=info,{filter}")
}

pub(super) fn write_line(mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
    let mut object = String::new();
    event.record(&mut |_: &Field, message: &dyn Debug| object = format!("{message:?}"));
    let members = object.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
    let (level, target) = (event.metadata().level(), event.metadata().target());
    write!(writer, "{{\"timestamp\":\"")?;
    SystemTime.format_time(&mut writer)?;
    let members = members.ok_or(fmt::Error)?;
    writeln!(writer, "\",\"level\":\"{level}\",{members},\"target\":\"{target}\"}}")
}

/// Records a gap in the audit log itself.
pub(super) fn report_dropped(decisions: u64, changes: u64) {
    if decisions + changes > 0 {
        tracing::warn!(
            target: AUDIT_CHANGE_TARGET,
            r#"{{"event":"lines_dropped","decisions":{decisions},"changes":{changes}}}"#
        );
    }
}

#[cfg(test)]
mod tests {
    use tracing::Level;
    use tracing_subscriber::EnvFilter;

    use super::*;

    /// Whether changes, denials and allowed operations are logged.
    fn enabled(filter: &str) -> [bool; 3] {
        let filter = EnvFilter::try_new(added_to(filter)).unwrap();
        let subscriber = tracing_subscriber::fmt().with_env_filter(filter).finish();
        tracing::subscriber::with_default(subscriber, || {
            [
                tracing::enabled!(target: AUDIT_CHANGE_TARGET, Level::INFO),
                tracing::enabled!(target: AUDIT_ACCESS_TARGET, Level::INFO),
                tracing::enabled!(target: AUDIT_ACCESS_TARGET, Level::DEBUG),
            ]
        })
    }

    #[test]
    fn only_a_filter_that_names_the_audit_log_changes_it() {
        for filter in ["info", "error", "off", "debug", "warn,ottla=error", ""] {
            assert_eq!(enabled(filter), [true, true, false], "{filter}");
        }
        assert_eq!(enabled("info,ottla::audit=off"), [false; 3]);
        assert_eq!(enabled("info,ottla::audit=debug"), [true; 3]);
        assert_eq!(enabled("info,ottla::audit::access=off"), [true, false, false]);
    }
}
