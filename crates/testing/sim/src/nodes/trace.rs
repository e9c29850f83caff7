//! The trace of a run, line by line. Two runs of one seed must have the same lines.

use std::fmt::Arguments;
use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::sync::{Arc, Mutex};

use super::lock;

/// Cheap to clone; clones write the same trace.
#[derive(Clone, Debug)]
pub struct Trace {
    /// `None`: nobody reads the trace. Formatting it would take a tenth of the time of a run.
    lines: Option<Arc<Mutex<Lines>>>,
}

#[derive(Debug)]
struct Lines {
    now_ms: u64,
    file: BufWriter<File>,
}

impl Trace {
    /// A trace in a file, if there is one.
    pub fn new(file: Option<File>) -> Self {
        let lines = |file| Arc::new(Mutex::new(Lines { now_ms: 0, file: BufWriter::new(file) }));
        Self { lines: file.map(lines) }
    }

    /// Whether anybody reads the lines.
    pub fn is_written(&self) -> bool {
        self.lines.is_some()
    }

    /// Sets the time of the next lines.
    pub fn set_now(&self, now_ms: u64) {
        if let Some(lines) = &self.lines {
            lock(lines).now_ms = now_ms;
        }
    }

    /// Adds a line.
    pub fn note(&self, what: Arguments<'_>) {
        if let Some(lines) = &self.lines {
            let mut lines = lock(lines);
            let now_ms = lines.now_ms;
            writeln!(lines.file, "{now_ms:>9} {what}").expect("the trace can be written");
        }
    }

    /// Writes the lines that are not in the file yet, unless one is being added: for the last moment of a
    /// process.
    pub fn flush(&self) {
        if let Some(lines) = &self.lines
            && let Ok(mut lines) = lines.try_lock()
        {
            // The process ends anyway.
            let _ = lines.file.flush();
        }
    }
}
