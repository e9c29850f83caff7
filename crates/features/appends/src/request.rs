//! An append, and the choice of its new records.

use bytes::Bytes;

use crate::error::{BrokenRecord, SourceRefusal};
use crate::position::SourcePosition;

/// A record of an append.
#[derive(Clone, Copy, Debug)]
pub struct PositionedRecord<'a> {
    /// Its place in the source.
    pub position: &'a SourcePosition,
    /// The name of its topic.
    pub topic: &'a str,
    /// `None` is null.
    pub key: Option<&'a [u8]>,
    /// `None` is a tombstone.
    pub value: Option<&'a [u8]>,
    /// Names and values, in order.
    pub headers: &'a [(Bytes, Option<Bytes>)],
    /// In milliseconds since 1970; `None`: the present time.
    pub timestamp: Option<i64>,
    /// `None`: by its key, as in the Java client. The records without a key share a partition.
    pub partition: Option<i32>,
}

/// The position that a source must have.
#[derive(Clone, Copy, Debug, Default)]
pub enum AppendCondition<'a> {
    /// Any.
    #[default]
    Always,
    /// This one, or none.
    At(Option<&'a SourcePosition>),
}

/// Records that are stored together, or not at all.
#[derive(Clone, Copy, Debug, Default)]
pub struct OrderedAppend<'a> {
    /// In the order of their positions.
    pub records: &'a [PositionedRecord<'a>],
    /// The source reaches at least this position, with or without records.
    pub advance_to: Option<&'a SourcePosition>,
    /// The condition of all this.
    pub condition: AppendCondition<'a>,
}

/// The outcome of an append.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AppendReceipt {
    /// The number of records that it has stored.
    pub appended: usize,
    /// The number of records whose positions the source already had.
    pub skipped: usize,
    /// The position of the source afterwards.
    pub position: Option<SourcePosition>,
}

impl OrderedAppend<'_> {
    /// The indexes of the records that a source at `stored` lacks.
    ///
    /// A new position below an earlier one is an error, and so is one of another kind: to skip it would lose a record.
    pub(crate) fn new_records(
        &self,
        stored: Option<&SourcePosition>,
    ) -> Result<Vec<usize>, BrokenRecord> {
        let position_of = |index: &usize| self.records[*index].position;
        let mut new: Vec<usize> = Vec::new();
        for (index, record) in self.records.iter().enumerate() {
            self.check_kind(record.position, stored)
                .map_err(|refusal| BrokenRecord { index, refusal })?;
            if Some(record.position) <= stored {
                continue;
            }
            match new.last().map(position_of).filter(|last| record.position <= *last) {
                None => new.push(index),
                Some(_) if new.binary_search_by_key(&record.position, position_of).is_ok() => {}
                Some(last) => {
                    let refusal = SourceRefusal::OutOfOrder(last.clone());
                    return Err(BrokenRecord { index, refusal });
                }
            }
        }
        Ok(new)
    }

    /// Checks that a position has the kind of the source. The first record decides that of a new source.
    pub(crate) fn check_kind(
        &self,
        found: &SourcePosition,
        stored: Option<&SourcePosition>,
    ) -> Result<(), SourceRefusal> {
        match stored.or(self.records.first().map(|first| first.position)) {
            Some(other) if other.kind() != found.kind() => {
                Err(SourceRefusal::MixedPositions { found: found.clone(), other: other.clone() })
            }
            _ => Ok(()),
        }
    }

    /// The outcome once the records `new` are stored.
    pub(crate) fn receipt(&self, stored: Option<&SourcePosition>, new: &[usize]) -> AppendReceipt {
        let last = new.last().map(|index| self.records[*index].position);
        AppendReceipt {
            appended: new.len(),
            skipped: self.records.len() - new.len(),
            position: stored.max(last).max(self.advance_to).cloned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn new_records(stored: Option<u64>, numbers: &[u64]) -> Result<Vec<usize>, usize> {
        let positions: Vec<_> = numbers.iter().copied().map(SourcePosition::number).collect();
        let record = |position| PositionedRecord {
            position,
            topic: "t",
            key: None,
            value: None,
            headers: &[],
            timestamp: None,
            partition: None,
        };
        let records: Vec<_> = positions.iter().map(record).collect();
        let append = OrderedAppend { records: &records, ..OrderedAppend::default() };
        append
            .new_records(stored.map(SourcePosition::number).as_ref())
            .map_err(|broken| broken.index)
    }

    #[test]
    fn known_positions_are_skipped_also_within_an_append() {
        assert_eq!(new_records(None, &[0, 5, 9]), Ok(vec![0, 1, 2]));
        assert_eq!(new_records(Some(5), &[4, 5, 6]), Ok(vec![2]));
        assert_eq!(new_records(None, &[1, 2, 2, 3, 1, 2, 4]), Ok(vec![0, 1, 3, 6]));
        assert_eq!(new_records(Some(5), &[7, 3, 8]), Ok(vec![0, 2]));
    }

    #[test]
    fn a_new_position_below_its_predecessor_is_refused() {
        assert_eq!(new_records(None, &[1, 3, 2]), Err(2));
        assert_eq!(new_records(Some(1), &[3, 2]), Err(1));
    }
}
