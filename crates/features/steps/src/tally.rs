//! The count and the digest of a sequence of records. Neither depends on how the sequence is divided into batches.
//!
//! Documents store digests, so the calculation is a format: see `docs/formats/steps.md`.

use ottla_library::{Header, Record, StoredRecord};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The bytes of a batch's header and a record's lengths.
const RECORD_OVERHEAD_BYTES: usize = 70;

/// The records so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecordTally {
    pub count: u64,
    pub digest: u64,
}

impl RecordTally {
    pub fn add_read(&mut self, record: &StoredRecord) {
        self.mix_number(record.offset);
        self.mix_number(record.timestamp);
        self.add(record.key.as_deref(), record.value.as_deref(), &record.headers);
    }

    pub fn add_written(&mut self, record: &Record) {
        self.mix_number(record.partition.map_or(-1, i64::from));
        self.mix_number(record.timestamp.unwrap_or(-1));
        self.add(record.key.as_deref(), record.value.as_deref(), &record.headers);
    }

    fn add(&mut self, key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header]) {
        self.count += 1;
        self.mix_nullable(key);
        self.mix_nullable(value);
        self.mix_number(headers.len() as i64);
        for (name, value) in headers {
            self.mix(name);
            self.mix_nullable(value.as_deref());
        }
    }

    fn mix_nullable(&mut self, bytes: Option<&[u8]>) {
        match bytes {
            Some(bytes) => self.mix(bytes),
            None => self.digest = !self.digest,
        }
    }

    fn mix_number(&mut self, number: i64) {
        self.mix(&number.to_be_bytes());
    }

    fn mix(&mut self, bytes: &[u8]) {
        self.digest = xxh3_64_with_seed(bytes, self.digest);
    }
}

/// An estimate of the bytes that a fetch of these records returns.
pub(crate) fn fetched_bytes(records: &[StoredRecord]) -> u64 {
    let bytes_of = |record: &StoredRecord| {
        let headers = record.headers.iter().flat_map(|(name, value)| [Some(name), value.as_ref()]);
        let parts = headers.chain([record.key.as_ref(), record.value.as_ref()]).flatten();
        RECORD_OVERHEAD_BYTES + parts.map(|part| part.len()).sum::<usize>()
    };
    records.iter().map(bytes_of).sum::<usize>() as u64
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn digest_of(records: &[Record]) -> u64 {
        let mut tally = RecordTally::default();
        records.iter().for_each(|record| tally.add_written(record));
        tally.digest
    }

    #[test]
    fn every_field_and_the_order_change_the_digest() {
        let plain = || Record::new("v");
        let sequences = [
            vec![plain()],
            vec![Record::new("")],
            vec![Record::default()],
            vec![Record::tombstone("v")],
            vec![plain().with_key("")],
            vec![plain().with_header("a", "b")],
            vec![plain().with_header("ab", "")],
            vec![plain().with_partition(0)],
            vec![plain().with_timestamp(0)],
            vec![plain(), Record::new("w")],
            vec![Record::new("w"), plain()],
        ];
        let digests: BTreeSet<u64> = sequences.iter().map(|records| digest_of(records)).collect();
        assert_eq!(digests.len(), sequences.len());
    }

    #[test]
    fn the_digest_is_that_of_the_format() {
        let records =
            [Record::new("v").with_key("k").with_header("a", "b"), Record::tombstone("k")];
        assert_eq!(digest_of(&records), 0x3508_a74b_72b4_ae4d);
    }
}
