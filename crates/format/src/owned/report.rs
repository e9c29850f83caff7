//! The status that a worker outside the cluster stores among its documents: an outbox relay, or an endpoint of steps.

use bytes::Bytes;
use ottla_model::TimestampMs;

use crate::codec::ByteReader;
use crate::wire_value::{WireValue as _, wire_enum, wire_struct};

/// The unit in which a worker counts its input.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ProgressUnit {
    /// Offsets of topics, or rows of a table.
    #[default]
    Records,
    /// Bytes of a database's log.
    Bytes,
    /// The numbers of steps.
    Steps,
}

wire_enum!(ProgressUnit, "unit of progress", {
    1 Records,
    2 Bytes,
    3 Steps,
});

/// The facts that only the worker knows. It stores them in the same change as its position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorkerReport {
    /// A random number that is drawn when the counts begin at 0.
    pub series: u64,
    /// The epoch of the writer. A worker of an earlier release raises the epoch, and leaves the report as it is.
    pub epoch: u64,
    /// Rises with each report, so that an idle worker's report is a change too.
    pub number: u64,
    /// The unit of `position` and `end`.
    pub unit: ProgressUnit,
    /// How far the worker has got.
    pub position: u64,
    /// How far its input reaches; `None` if the worker does not know that.
    pub end: Option<u64>,
    /// The worker's wall-clock time at the last change of `position`.
    pub progress_time: Option<TimestampMs>,
    /// The records that it has passed on.
    pub accepted: u64,
    /// The records that it has put aside, for example as dead letters.
    pub rejected: u64,
    /// The records that it has skipped or dropped.
    pub lost: u64,
    /// The reason why it cannot work.
    pub failure: Option<String>,
}

wire_struct!(WorkerReport {
    series,
    epoch,
    number,
    unit,
    position,
    end,
    progress_time,
    accepted,
    rejected,
    lost,
    failure
});

impl WorkerReport {
    /// The key of its document at an endpoint of steps. A relay stores the report as the note of its source.
    pub const KEY: &str = "report";

    /// The longest text of a failure.
    pub const FAILURE_BYTES_MAX: usize = 1_000;

    /// Tells a report from the note of an application's own source. The last byte is the version.
    const MAGIC: &[u8] = b"ottla-report\x01";

    /// The first report of a writer. It continues the counts of the stored report, or begins a series with a random number.
    pub fn continuing(stored: &[u8], epoch: u64, random: u64) -> Self {
        let earlier = Self::decode(stored).unwrap_or(Self { series: random, ..Self::default() });
        Self { epoch, end: None, failure: None, ..earlier }
    }

    /// Sets the position, and the time of the last progress if the position differs.
    pub fn advance(&mut self, position: u64, now: TimestampMs) {
        if position != self.position {
            self.position = position;
            self.progress_time = Some(now);
        }
    }

    /// Its stored bytes.
    pub fn encode(&self) -> Bytes {
        let mut bytes = Self::MAGIC.to_vec();
        self.clone().shortened().put(&mut bytes);
        bytes.into()
    }

    /// Reads those bytes; `None` for anything else. A later release may append fields.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = ByteReader::new(bytes.strip_prefix(Self::MAGIC)?);
        Self::read(&mut reader, "report of a worker").ok().map(Self::shortened)
    }

    fn shortened(mut self) -> Self {
        if let Some(failure) = &mut self.failure {
            failure.truncate(failure.floor_char_boundary(Self::FAILURE_BYTES_MAX));
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> WorkerReport {
        WorkerReport {
            series: 1,
            epoch: 2,
            number: 3,
            unit: ProgressUnit::Bytes,
            position: 4,
            end: Some(5),
            progress_time: Some(TimestampMs(6)),
            accepted: 7,
            rejected: 8,
            lost: 9,
            failure: Some("x".to_owned()),
        }
    }

    /// Version 1. These bytes never change.
    const GOLDEN: &[u8] =
        b"ottla-report\x01\x01\x02\x03\x02\x04\x01\x05\x01\x0c\x07\x08\x09\x01\x01x";

    #[test]
    fn version_1_keeps_its_bytes_and_a_part_of_them_is_no_report() {
        assert_eq!(sample().encode(), GOLDEN);
        assert_eq!(WorkerReport::decode(GOLDEN), Some(sample()));
        for length in 0..GOLDEN.len() {
            assert_eq!(WorkerReport::decode(&GOLDEN[..length]), None);
        }
    }

    #[test]
    fn a_new_writer_keeps_the_counts_and_forgets_the_failure() {
        let next = WorkerReport::continuing(GOLDEN, 20, 77);
        assert_eq!(next, WorkerReport { epoch: 20, end: None, failure: None, ..sample() });
        assert_eq!(WorkerReport::continuing(b"an application's note", 20, 77).series, 77);
    }
}
