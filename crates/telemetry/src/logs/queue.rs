//! The queue of lines for standard error.
//!
//! Logging never waits for the reader of the log: it adds a line to a bounded queue, and a thread
//! writes the lines. A full queue drops the line and counts it. The number is reported once the
//! queue has room again. Reports are rare enough for the limit of their call site, because a
//! suppressed report would lose its number. An ending process waits for its last lines for a
//! bounded time.
//!
//! Each class of lines has its own room in the queue, so a flood of one class drops no line of another.
//!
//! The crate `tracing-appender` has a similar writer. It was rejected: its queue is bounded in
//! lines and not in bytes, and it does not report dropped lines.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::time::Instant;
use tracing::Metadata;
use tracing_subscriber::fmt::MakeWriter;

use super::audit::LineClass;
use crate::limits::{
    AUDIT_CHANGES_WAITING_BYTES_MAX, DROPPED_REPORT_INTERVAL, LINES_WAITING_BYTES_MAX,
    LINES_WAITING_MAX,
};

/// See the module.
#[derive(Debug)]
pub(super) struct LineQueue {
    inner: Mutex<QueueInner>,
    changed: Condvar,
}

#[derive(Debug)]
struct QueueInner {
    lines: VecDeque<(LineClass, Vec<u8>)>,
    /// By [`LineClass`].
    classes: [ClassUsage; 3],
    /// Whether the thread is writing a line.
    writing: bool,
    /// The time of the last report.
    reported_at: Option<Instant>,
}

/// The waiting and the dropped lines of one class.
#[derive(Clone, Copy, Debug)]
struct ClassUsage {
    lines: usize,
    bytes: usize,
    dropped: u64,
    /// The reported part of `dropped`.
    reported: u64,
}

/// The lines that were dropped since the last report, by class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DroppedLines {
    pub ordinary: u64,
    pub decisions: u64,
    pub changes: u64,
}

impl DroppedLines {
    pub(super) fn total(self) -> u64 {
        self.ordinary + self.decisions + self.changes
    }
}

impl LineQueue {
    pub(super) const fn new() -> Self {
        let inner = QueueInner {
            lines: VecDeque::new(),
            classes: [ClassUsage { lines: 0, bytes: 0, dropped: 0, reported: 0 }; 3],
            writing: false,
            reported_at: None,
        };
        Self { inner: Mutex::new(inner), changed: Condvar::new() }
    }

    /// Adds a line, or drops it if its class has no room. Never waits.
    pub(super) fn push(&self, class: LineClass, line: &[u8]) {
        let mut inner = self.inner.lock();
        let (usage, (lines_max, bytes_max)) = (&mut inner.classes[class as usize], room_of(class));
        if usage.lines >= lines_max || usage.bytes + line.len() > bytes_max {
            usage.dropped += 1;
            return;
        }
        inner.add(class, line);
        self.changed.notify_all();
    }

    /// Adds the last line of a process, also to a full queue.
    pub(super) fn push_last(&self, line: &[u8]) {
        self.inner.lock().add(LineClass::Ordinary, line);
        self.changed.notify_all();
    }

    /// The number of dropped lines.
    pub(super) fn dropped(&self) -> u64 {
        self.inner.lock().classes.iter().map(|usage| usage.dropped).sum()
    }

    /// Waits until all lines are written, for at most `limit`.
    pub(super) fn flush(&self, limit: Duration) {
        let unwritten = |inner: &mut QueueInner| inner.writing || !inner.lines.is_empty();
        // The process ends now, whether they are written or not.
        self.changed.wait_while_for(&mut self.inner.lock(), unwritten, limit);
    }

    /// Writes lines until the process ends. `report` receives the number of dropped lines.
    pub(super) fn write_to(&self, mut sink: impl Write, report: impl Fn(DroppedLines)) {
        loop {
            let line = self.next();
            // An error has no place left to be reported.
            let _ = sink.write_all(&line).and_then(|()| sink.flush());
            if let Some(dropped) = self.line_written(Instant::now()) {
                report(dropped);
            }
        }
    }

    fn next(&self) -> Vec<u8> {
        let mut inner = self.inner.lock();
        self.changed.wait_while(&mut inner, |inner| inner.lines.is_empty());
        let (class, line) = inner.lines.pop_front().expect("the wait ends with a line");
        let usage = &mut inner.classes[class as usize];
        usage.lines -= 1;
        usage.bytes -= line.len();
        inner.writing = true;
        line
    }

    /// Records the end of a write. Returns the number of unreported dropped lines when a report is
    /// due: the queue has room for it, and the last one is old enough.
    fn line_written(&self, now: Instant) -> Option<DroppedLines> {
        let mut inner = self.inner.lock();
        inner.writing = false;
        self.changed.notify_all();
        let is_reported = inner.classes.iter().all(|usage| usage.dropped == usage.reported);
        let is_early = inner
            .reported_at
            .is_some_and(|at| now.saturating_duration_since(at) < DROPPED_REPORT_INTERVAL);
        if is_reported || is_early || !inner.has_room_for_a_report() {
            return None;
        }
        inner.reported_at = Some(now);
        let [ordinary, decisions, changes] = inner
            .classes
            .each_mut()
            .map(|usage| usage.dropped - std::mem::replace(&mut usage.reported, usage.dropped));
        Some(DroppedLines { ordinary, decisions, changes })
    }
}

impl QueueInner {
    /// Whether half of the room for the lines of a report is free, so that concurrent lines do not
    /// fill it before the report.
    fn has_room_for_a_report(&self) -> bool {
        [LineClass::Ordinary, LineClass::Change].into_iter().all(|class| {
            let (usage, (lines_max, bytes_max)) = (self.classes[class as usize], room_of(class));
            usage.lines <= lines_max / 2 && usage.bytes <= bytes_max / 2
        })
    }

    fn add(&mut self, class: LineClass, line: &[u8]) {
        let usage = &mut self.classes[class as usize];
        usage.lines += 1;
        usage.bytes += line.len();
        self.lines.push_back((class, line.to_vec()));
    }
}

/// The most waiting lines of a class, and their bytes.
const fn room_of(class: LineClass) -> (usize, usize) {
    match class {
        LineClass::Ordinary | LineClass::Decision => (LINES_WAITING_MAX, LINES_WAITING_BYTES_MAX),
        LineClass::Change => (usize::MAX, AUDIT_CHANGES_WAITING_BYTES_MAX),
    }
}

/// Gives `tracing-subscriber` the writer for each line.
pub(super) struct LineSinks(pub(super) &'static LineQueue);

impl MakeWriter<'_> for LineSinks {
    type Writer = LineSink;

    fn make_writer(&self) -> LineSink {
        LineSink { queue: self.0, class: LineClass::Ordinary, is_kept: false }
    }

    fn make_writer_for(&self, line: &Metadata<'_>) -> LineSink {
        let class = LineClass::of(line);
        let is_kept = class == LineClass::Ordinary && *line.level() <= tracing::Level::INFO;
        LineSink { queue: self.0, class, is_kept }
    }
}

/// The writer for `tracing-subscriber`, which makes one call per line.
pub(super) struct LineSink {
    queue: &'static LineQueue,
    class: LineClass,
    /// Whether the line is for debug bundles too.
    is_kept: bool,
}

impl Write for LineSink {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.queue.push(self.class, line);
        if self.is_kept {
            super::recent::keep(line);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;

    use super::*;
    use crate::logs::rate::CallSiteLimits;

    const LONG: Duration = Duration::from_secs(60);

    /// A reader that reads one line per permit.
    struct Reader {
        permits: mpsc::Receiver<()>,
        read: mpsc::Sender<Vec<u8>>,
    }

    impl Write for Reader {
        fn write(&mut self, line: &[u8]) -> io::Result<usize> {
            self.permits.recv().map_err(io::Error::other)?;
            self.read.send(line.to_vec()).map_err(io::Error::other)?;
            Ok(line.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn dropped_lines_are_reported_once_the_queue_has_room() {
        let queue: &'static LineQueue = Box::leak(Box::new(LineQueue::new()));
        let (permit, permits) = mpsc::channel();
        let (read, lines) = mpsc::channel();
        let (report, reported) = mpsc::channel();
        thread::spawn(move || {
            queue.write_to(Reader { permits, read }, |dropped| {
                report.send(dropped.total()).unwrap()
            });
        });
        let sent = LINES_WAITING_MAX + 100;
        for number in 0..sent {
            queue.push(LineClass::Ordinary, format!("{number}").as_bytes());
        }
        queue.push(LineClass::Ordinary, &vec![b'x'; LINES_WAITING_BYTES_MAX]);
        // The reader may have one line already.
        let dropped = queue.dropped();
        assert!((100..=101).contains(&dropped), "{dropped}");
        queue.flush(Duration::from_millis(1));

        queue.push_last(b"last");
        for _ in 0..=sent {
            permit.send(()).unwrap();
        }
        assert_eq!(reported.recv_timeout(LONG).unwrap(), dropped);
        queue.flush(LONG);
        let lines: Vec<_> = lines.try_iter().collect();
        assert_eq!(
            (lines[0].as_slice(), lines.last().unwrap().as_slice()),
            (&b"0"[..], &b"last"[..])
        );
        assert_eq!(lines.len() as u64, sent as u64 + 2 - dropped);
    }

    #[test]
    fn a_flood_of_denials_drops_neither_changes_nor_ordinary_lines() {
        let queue = LineQueue::new();
        for _ in 0..2 * LINES_WAITING_MAX {
            queue.push(LineClass::Decision, b"denied");
            queue.push(LineClass::Change, b"changed");
        }
        queue.push(LineClass::Ordinary, b"error");
        let lines: Vec<_> = (0..=3 * LINES_WAITING_MAX).map(|_| queue.next()).collect();
        assert_eq!(lines.iter().filter(|line| *line == b"changed").count(), 2 * LINES_WAITING_MAX);
        assert_eq!(lines.last().unwrap(), b"error");
        let dropped = DroppedLines { ordinary: 0, decisions: LINES_WAITING_MAX as u64, changes: 0 };
        assert_eq!(queue.line_written(Instant::now()), Some(dropped));
    }

    #[tokio::test(start_paused = true)]
    async fn the_limit_of_a_call_site_suppresses_no_report_of_dropped_lines() {
        let (queue, limits) = (LineQueue::new(), CallSiteLimits::default());
        let call_site = ("queue.rs", 1);
        let too_long = vec![b'x'; LINES_WAITING_BYTES_MAX + 1];
        let (mut dropped, mut reported, mut reports) = (0, 0, 0);
        for _ in 0..10_000 {
            queue.push(LineClass::Ordinary, &too_long);
            dropped += 1;
            tokio::time::advance(Duration::from_millis(7)).await;
            if let Some(number) = queue.line_written(Instant::now()).map(DroppedLines::total) {
                assert!(limits.permit_call_site(call_site).is_some(), "suppressed: {number} lines");
                reported += number;
                reports += 1;
            }
        }
        tokio::time::advance(DROPPED_REPORT_INTERVAL).await;
        reported += queue.line_written(Instant::now()).map_or(0, DroppedLines::total);
        assert_eq!(reported, dropped);
        assert!((60..=71).contains(&reports), "{reports} in 70 seconds");
    }
}
