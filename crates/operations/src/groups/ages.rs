//! The timestamps of the first unread records of groups.
//!
//! Kafka has no request for the timestamp at an offset, so the records are fetched. One fetch asks for a few bytes of
//! many partitions, each from its lowest wanted offset on. All groups of a partition share it.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::cluster::{ClusterClient, is_transient};
use ottla_client::failure::Failure;
use ottla_client::limits::{AGE_FETCH_BYTES_MIN, AGE_PARTITIONS_MAX, FETCH_BYTES};
use ottla_client::reader::{READ_UNCOMMITTED, fetch};
use ottla_client::topics::{NamedPartition, follow_leader, partition_refusal};
use ottla_wire::batch;
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::{PlainBatch, end_of};

/// The search in one partition.
#[derive(Debug, Default)]
pub struct TimestampSearch {
    /// The offsets without an answer.
    pub wanted: BTreeSet<i64>,
    /// The timestamp of the first record at or after each offset; -1 if it has none.
    pub found: BTreeMap<i64, i64>,
    /// The end of the batches so far. Batches without records leave an offset unanswered.
    searched_to: i64,
}

impl TimestampSearch {
    fn next_offset(&self) -> Option<i64> {
        self.wanted.first().map(|first| self.searched_to.max(*first))
    }

    /// Answers offsets from fetched batches. `None` if one cannot be read.
    fn read(&mut self, batches: &[u8], scratch: &mut Scratch) -> Option<()> {
        for batch in batch::walk(batches) {
            let (header, bytes) = batch.ok()?;
            if self.wanted.first().is_some_and(|first| *first < end_of(&header)) {
                for record in PlainBatch::new(bytes, scratch).ok()?.records_within(0) {
                    let record = record?;
                    while self.wanted.first().is_some_and(|first| *first <= record.offset) {
                        self.found.insert(self.wanted.pop_first()?, record.timestamp);
                    }
                }
            }
            self.searched_to = end_of(&header);
        }
        Some(())
    }
}

/// Answers the searches. They keep their answers after a failure or a cancellation.
pub async fn find_timestamps(
    client: &mut ClusterClient,
    searches: &mut BTreeMap<NamedPartition, TimestampSearch>,
) -> Result<(), Failure> {
    let (mut bytes, mut scratch) = (AGE_FETCH_BYTES_MIN, Scratch::default());
    let mut retries = client.retries();
    let mut failure = None;
    loop {
        let open =
            searches.iter().filter_map(|(one, search)| Some((one.clone(), search.next_offset()?)));
        let wanted: Vec<_> = open.take(AGE_PARTITIONS_MAX).collect();
        if wanted.is_empty() {
            return failure.map_or(Ok(()), Err);
        }
        let (mut is_starved, mut refused) = (false, None);
        for (partition, data) in fetch(client, &wanted, bytes, READ_UNCOMMITTED).await? {
            let Some(search) = searches.get_mut(&partition) else { continue };
            let batches = data.records.unwrap_or_default();
            match data.error_code {
                0 if !batches.is_empty() => {
                    if search.read(&batches, &mut scratch).is_none() {
                        search.wanted.clear();
                    }
                }
                // Only batches without records were left.
                0 if search.searched_to >= data.high_watermark => search.wanted.clear(),
                0 => is_starved = true,
                code if is_transient(code) => refused = Some((partition, code)),
                code => {
                    search.wanted.clear();
                    failure = Some(partition_refusal(&partition, code, None));
                }
            }
        }
        if is_starved {
            bytes = FETCH_BYTES.min(bytes * 2);
        }
        if let Some((partition, code)) = refused {
            retries.pause(partition_refusal(&partition, code, None)).await?;
            follow_leader(client, &partition).await?;
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::{Bytes, BytesMut};
    use kafka_protocol::records::{Compression, Record, RecordBatchEncoder, RecordEncodeOptions};
    use ottla_wire::fetched::plain_record;

    use super::*;

    #[test]
    fn one_fetch_answers_every_offset_up_to_its_last_record() {
        let records = [10, 11, 14].map(|offset| Record {
            offset,
            sequence: offset as i32,
            ..plain_record(None, Bytes::new(), offset * 100)
        });
        let (mut batches, options) =
            (BytesMut::new(), RecordEncodeOptions { version: 2, compression: Compression::None });
        RecordBatchEncoder::encode(&mut batches, &records, &options).unwrap();
        let mut search = TimestampSearch { wanted: [11, 12, 40].into(), ..Default::default() };
        assert_eq!(search.read(&batches, &mut Scratch::default()), Some(()));
        assert_eq!(search.found, [(11, 1_100), (12, 1_400)].into());
        assert_eq!(search.next_offset(), Some(40));
    }
}
