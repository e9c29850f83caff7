//! The record of a schedule: the points that it passed, and its events when they are wanted.

use std::collections::BTreeMap;

use crate::protocol::world::World;

/// See the module.
#[derive(Debug)]
pub(crate) struct Trace {
    /// How often each point was passed.
    pub visits: BTreeMap<&'static str, u64>,
    /// `None`: events are not recorded.
    pub events: Option<Vec<String>>,
}

impl Trace {
    pub(crate) fn new(with_events: bool) -> Self {
        Self { visits: BTreeMap::new(), events: with_events.then(Vec::new) }
    }
}

impl World {
    pub(crate) fn visit(&mut self, point: &'static str) {
        *self.trace.visits.entry(point).or_default() += 1;
    }

    /// Records an event with the time.
    pub(crate) fn note(&mut self, event: impl FnOnce() -> String) {
        let now = self.time.now_ms;
        if let Some(events) = &mut self.trace.events {
            events.push(format!("{now:>7} {}", event()));
        }
    }
}
