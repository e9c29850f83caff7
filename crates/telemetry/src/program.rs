//! Facts that only the executable has: its commit and its allocator.
//!
//! The executable reports them, so that no library links an allocator or is rebuilt by a commit.

use std::sync::OnceLock;

static INSTALLED: OnceLock<Program> = OnceLock::new();

/// The executable that this process runs.
#[derive(Clone, Copy, Debug)]
pub struct Program {
    /// The commit that it was built from.
    pub commit: &'static str,
    /// Reads the values of `ottla_allocator_bytes`, by kind. Called at every scrape.
    pub allocator_bytes: fn() -> Vec<(&'static str, usize)>,
}

impl Program {
    /// Makes this the program that all metrics of the process report. Only the first call counts.
    pub fn install(self) {
        INSTALLED.get_or_init(|| self);
    }

    /// The installed program, or one with an unknown commit and no allocator values.
    pub fn current() -> Self {
        INSTALLED.get().copied().unwrap_or(Self { commit: "unknown", allocator_bytes: Vec::new })
    }
}
