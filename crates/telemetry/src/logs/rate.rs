//! The limit of log lines per call site.
//!
//! Clients can cause log lines. So every call site has the same limit per period, and its next line
//! has the number of suppressed ones. A single line is always written. The levels debug and trace
//! have no limit, because they are only enabled for a search.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::{Level, Metadata};

use crate::limits::{LINES_PER_CALL_SITE_MAX, LINES_PERIOD};

/// File and line of a call site.
type CallSite = (&'static str, u32);

/// The lines of every call site in its present period.
#[derive(Debug, Default)]
pub(super) struct CallSiteLimits(Mutex<BTreeMap<CallSite, Window>>);

#[derive(Debug)]
struct Window {
    since: Instant,
    lines: u32,
    suppressed: u64,
}

impl CallSiteLimits {
    /// Returns the number of lines that were suppressed since the last one, or `None` to suppress
    /// this line.
    pub(super) fn permit(&self, line: &Metadata<'static>) -> Option<u64> {
        if *line.level() > Level::INFO {
            return Some(0);
        }
        self.permit_call_site((
            line.file().unwrap_or(line.target()),
            line.line().unwrap_or_default(),
        ))
    }

    pub(super) fn permit_call_site(&self, call_site: CallSite) -> Option<u64> {
        let now = Instant::now();
        let mut call_sites = self.0.lock();
        let window =
            call_sites.entry(call_site).or_insert(Window { since: now, lines: 0, suppressed: 0 });
        if now.duration_since(window.since) >= LINES_PERIOD {
            window.since = now;
            window.lines = 0;
        }
        if window.lines >= LINES_PER_CALL_SITE_MAX {
            window.suppressed = window.suppressed.saturating_add(1);
            return None;
        }
        window.lines += 1;
        Some(std::mem::take(&mut window.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn suppressed_lines_are_counted_for_each_call_site() {
        let limits = CallSiteLimits::default();
        let (here, there) = (("a.rs", 1), ("a.rs", 2));
        for _ in 0..LINES_PER_CALL_SITE_MAX {
            assert_eq!(limits.permit_call_site(here), Some(0));
        }
        assert_eq!(limits.permit_call_site(here), None);
        assert_eq!(limits.permit_call_site(here), None);
        assert_eq!(limits.permit_call_site(there), Some(0));
        tokio::time::advance(LINES_PERIOD).await;
        assert_eq!(limits.permit_call_site(here), Some(2));
        assert_eq!(limits.permit_call_site(here), Some(0));
    }
}
