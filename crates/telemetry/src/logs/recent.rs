//! The latest lines, for debug bundles.
//!
//! Lines below `info` and the audit log stay out: libraries log whole requests there, and a bundle leaves the company.

use std::collections::VecDeque;

use parking_lot::Mutex;

use crate::limits::RECENT_LINES_BYTES_MAX;

static RECENT: Mutex<VecDeque<u8>> = Mutex::new(VecDeque::new());

pub(super) fn keep(line: &[u8]) {
    let mut recent = RECENT.lock();
    while !recent.is_empty() && recent.len() + line.len() > RECENT_LINES_BYTES_MAX {
        while recent.pop_front().is_some_and(|byte| byte != b'\n') {}
    }
    recent.extend(line);
}

/// The latest lines of this process at `info` and above, the oldest first.
pub fn recent_lines() -> String {
    let mut recent = RECENT.lock();
    String::from_utf8_lossy(recent.make_contiguous()).into_owned()
}
