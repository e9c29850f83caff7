//! Ordered appends without `async`.

use bytes::Bytes;
use ottla_appends::{AppendReceipt, SourcePosition, SourceSummary};

use super::SourceRecord;
use crate::blocking::{Ottla, wait};
use crate::error::Result;

/// See [`crate::OrderedSource`].
pub struct OrderedSource(super::OrderedSource);

impl Ottla {
    /// See [`crate::Ottla::open_source`].
    pub fn open_source(&self, name: &str) -> Result<OrderedSource> {
        wait(self.as_async().open_source(name)).map(OrderedSource)
    }

    /// See [`crate::Ottla::describe_source`].
    pub fn describe_source(&self, name: &str) -> Result<Option<SourceSummary>> {
        wait(self.as_async().describe_source(name))
    }

    /// See [`crate::Ottla::source_position`].
    pub fn source_position(&self, name: &str) -> Result<Option<SourcePosition>> {
        wait(self.as_async().source_position(name))
    }

    /// See [`crate::Ottla::archived_source_position`].
    pub fn archived_source_position(&self, name: &str) -> Result<Option<SourcePosition>> {
        wait(self.as_async().archived_source_position(name))
    }

    /// See [`crate::Ottla::sources`].
    pub fn sources(&self) -> Result<Vec<SourceSummary>> {
        wait(self.as_async().sources())
    }

    /// See [`crate::Ottla::delete_source`].
    pub fn delete_source(&self, name: &str) -> Result<()> {
        wait(self.as_async().delete_source(name))
    }
}

impl OrderedSource {
    /// See [`crate::OrderedSource::name`].
    pub fn name(&self) -> &str {
        self.0.name()
    }

    /// See [`crate::OrderedSource::epoch`].
    pub fn epoch(&self) -> u64 {
        self.0.epoch()
    }

    /// See [`crate::OrderedSource::position`].
    pub fn position(&self) -> Option<&SourcePosition> {
        self.0.position()
    }

    /// See [`crate::OrderedSource::note`].
    pub fn note(&self) -> &[u8] {
        self.0.note()
    }

    /// See [`crate::OrderedSource::set_note`].
    pub fn set_note(&mut self, note: impl Into<Bytes>) -> Result<()> {
        self.0.set_note(note)
    }

    /// See [`crate::OrderedSource::append`].
    pub fn append(&mut self, records: &[SourceRecord]) -> Result<AppendReceipt> {
        wait(self.0.append(records))
    }

    /// See [`crate::OrderedSource::append_if`].
    pub fn append_if(
        &mut self,
        expected: Option<&SourcePosition>,
        records: &[SourceRecord],
    ) -> Result<AppendReceipt> {
        wait(self.0.append_if(expected, records))
    }

    /// See [`crate::OrderedSource::advance`].
    pub fn advance(&mut self, position: impl Into<SourcePosition>) -> Result<AppendReceipt> {
        wait(self.0.advance(position))
    }
}
