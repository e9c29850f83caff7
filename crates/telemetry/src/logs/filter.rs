//! The filter of a running process.
//!
//! An override follows the configured filter, so it replaces only the levels that it names. It always expires, and
//! never reaches the audit log.

use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::EnvFilter;

use super::{AUDIT_ACCESS_TARGET, AUDIT_CHANGE_TARGET, LogError, audit, parse_filter};
use crate::limits::{FILTER_BYTES_MAX, FILTER_TIME_MAX};

static INSTALLED: Mutex<Option<InstalledFilter>> = Mutex::new(None);

struct InstalledFilter {
    configured: String,
    /// The override and its end.
    added: Option<(String, Instant)>,
    reload: Box<dyn Fn(EnvFilter) + Send>,
}

pub(super) fn install(configured: &str, reload: Box<dyn Fn(EnvFilter) + Send>) {
    *lock() = Some(InstalledFilter { configured: configured.to_owned(), added: None, reload });
}

/// The filter in force, and the remaining time of its override. `None`: another program owns the logs.
pub fn current_filter() -> Option<(String, Option<Duration>)> {
    lock().as_ref().map(|InstalledFilter { configured, added, .. }| match added {
        Some((added, end)) => (format!("{configured},{added}"), Some(*end - Instant::now())),
        None => (configured.clone(), None),
    })
}

/// Checks an override: levels and `module=level`, comma-separated. An empty one is valid.
pub fn check_override(filter: &str) -> Result<(), LogError> {
    let invalid = |problem: &str| {
        Err(LogError::Filter(filter.chars().take(FILTER_BYTES_MAX).collect(), problem.to_owned()))
    };
    if filter.len() > FILTER_BYTES_MAX {
        return invalid(&format!("it is longer than {FILTER_BYTES_MAX} bytes"));
    }
    for directive in filter.split(',').filter(|_| !filter.is_empty()) {
        let (module, level) = directive.split_once('=').unwrap_or(("_", directive));
        let is_module = module.chars().all(|one| one.is_ascii_alphanumeric() || "_:".contains(one));
        if module.is_empty()
            || level.is_empty()
            || !is_module
            || level.parse::<LevelFilter>().is_err()
        {
            return invalid("expected off, error, warn, info, debug or trace, or MODULE=LEVEL");
        }
        // The longest module wins, and every filter begins with that of the audit log.
        let is_audit = |target: &str| target.starts_with(module) && module.contains("audit");
        if is_audit(AUDIT_ACCESS_TARGET) || is_audit(AUDIT_CHANGE_TARGET) {
            return invalid("only the setting log.filter changes the audit log");
        }
    }
    Ok(())
}

/// Replaces the override, for at most a day. An empty one restores the configured filter.
pub fn override_filter(filter: &str, time: Duration) -> Result<(), LogError> {
    check_override(filter)?;
    let end = Instant::now() + time.min(FILTER_TIME_MAX);
    let added = (!filter.is_empty()).then(|| (filter.to_owned(), end));
    lock().as_mut().ok_or(LogError::NotOwned)?.set(added)
}

/// Ends an override whose time is over.
pub fn expire_override() {
    if let Some(installed) = lock().as_mut()
        && installed.added.as_ref().is_some_and(|(_, end)| *end <= Instant::now())
    {
        installed.set(None).expect("the configured filter was valid at the start");
    }
}

impl InstalledFilter {
    fn set(&mut self, added: Option<(String, Instant)>) -> Result<(), LogError> {
        let filter = match &added {
            Some((added, _)) => format!("{},{added}", self.configured),
            None => self.configured.clone(),
        };
        let parsed = parse_filter(&audit::added_to(&filter))?;
        tracing::info!(filter, "changing the log filter");
        (self.reload)(parsed);
        self.added = added;
        Ok(())
    }
}

fn lock() -> MutexGuard<'static, Option<InstalledFilter>> {
    INSTALLED.lock()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_override_has_levels_and_spares_the_audit_log() {
        for valid in ["", "debug", "warn,ottla_broker::group=trace", "ottla=off"] {
            assert!(check_override(valid).is_ok(), "{valid}");
        }
        let invalid = "debgu a= =info , a[{b=c}]=info ottla::audit=off ottla::audit::ch=off";
        for invalid in invalid.split(' ') {
            assert!(check_override(invalid).is_err(), "{invalid}");
        }
    }
}
