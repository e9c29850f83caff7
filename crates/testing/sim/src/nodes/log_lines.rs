//! The log lines of the nodes, as lines of the trace. A scenario can wait for one, to act at that very moment.

use std::cell::Cell;
use std::fmt::{self, Write as _};
use std::net::IpAddr;

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Event, Level, Metadata, Subscriber};

use super::trace::Trace;

thread_local! {
    /// The machine whose turn it is.
    static SPEAKER: Cell<Option<IpAddr>> = const { Cell::new(None) };
    /// A part of the line that the world waits for, until a node has logged it.
    static AWAITED: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// Begins to wait for a line with this text.
pub fn await_line(text: &'static str) {
    AWAITED.set(Some(text));
}

/// Whether the awaited line is still missing.
pub fn is_line_awaited() -> bool {
    AWAITED.get().is_some()
}

/// The machine that writes the next lines.
pub fn set_speaker(address: IpAddr) {
    SPEAKER.set(Some(address));
}

/// Writes what an operator sees. Spans are not shown.
pub struct LogLines(pub Trace);

/// Collects the message and the fields of an event.
#[derive(Default)]
struct Line(String);

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a string does not fail.
        let _ = match field.name() {
            "message" => write!(self.0, " {value:?}"),
            name => write!(self.0, " {name}={value:?}"),
        };
    }
}

impl Subscriber for LogLines {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        let is_shown = *metadata.level() <= Level::INFO && metadata.target().starts_with("ottla");
        if is_shown { Interest::sometimes() } else { Interest::never() }
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        (self.0.is_written() || is_line_awaited()) && metadata.target().starts_with("ottla")
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        let mut line = Line::default();
        event.record(&mut line);
        AWAITED.set(AWAITED.get().filter(|text| !line.0.contains(text)));
        if let Some(speaker) = SPEAKER.get() {
            self.0.note(format_args!("{speaker} {}{}", event.metadata().level(), line.0));
        }
    }

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
