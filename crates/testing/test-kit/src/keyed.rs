//! Uncompressed batches of records with keys and headers. As [`crate::batch`], they are independent of `ottla-wire`.

use bytes::{Buf as _, Bytes};
use ottla_model::varint;

use crate::batch::with_header;

/// A record without its offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyedRecord {
    /// Its timestamp.
    pub time: i64,
    /// Its key.
    pub key: Option<String>,
    /// `None`: it is a tombstone.
    pub value: Option<String>,
    /// In order. Names may repeat.
    pub headers: Vec<(String, Option<String>)>,
}

/// A batch as a producer sends it.
#[must_use]
pub fn encode(records: &[KeyedRecord]) -> Bytes {
    let mut body = Vec::new();
    for (delta, KeyedRecord { time, key, value, headers }) in (0..).zip(records) {
        let mut record = vec![0];
        varint::put_signed(&mut record, time - records[0].time);
        varint::put_signed(&mut record, delta);
        push_string(&mut record, key.as_deref());
        push_string(&mut record, value.as_deref());
        varint::put_signed(&mut record, headers.len() as i64);
        for (name, value) in headers {
            push_string(&mut record, Some(name));
            push_string(&mut record, value.as_deref());
        }
        varint::put_signed(&mut body, record.len() as i64);
        body.extend(record);
    }
    let times: Vec<(i64, &[u8])> = records.iter().map(|record| (record.time, &[][..])).collect();
    with_header(&times, 0, body).into()
}

/// The records of fetched batches from `position` on, with their offsets. Moves the position as a consumer does.
pub fn decode(mut batches: &[u8], position: &mut i64) -> Vec<(i64, KeyedRecord)> {
    let mut found = Vec::new();
    while !batches.is_empty() {
        let (base, length) = (batches.get_i64(), batches.get_u32() as usize);
        let mut batch = &batches.split_off(..length).expect("a whole batch")[5..];
        assert_eq!(batch.get_u32(), crc32c::crc32c(batch), "the checksum of the batch at {base}");
        assert_eq!(batch.get_u16(), 0, "the attributes of the batch at {base}");
        let (last, first_time) = (base + i64::from(batch.get_i32()), batch.get_i64());
        assert!(last >= *position, "a batch up to {last} for position {position}");
        batch.advance(22);
        for _ in 0..batch.get_i32() {
            let length = varint::take_signed(&mut batch).expect("a whole number") as usize;
            let record = &mut &batch.split_off(..length).expect("a whole record")[1..];
            let time = first_time + varint::take_signed(record).expect("a whole number");
            let offset = base + varint::take_signed(record).expect("a whole number");
            let (key, value) = (string(record), string(record));
            let headers = (0..varint::take_signed(record).expect("a whole number"))
                .map(|_| (string(record).expect("a name"), string(record)))
                .collect();
            assert!(record.is_empty() && offset <= last, "the record at {offset}");
            found.extend(
                (offset >= *position)
                    .then_some((offset, KeyedRecord { time, key, value, headers })),
            );
        }
        assert!(batch.is_empty(), "the record count of the batch at {base}");
        *position = last + 1;
    }
    found
}

fn push_string(out: &mut Vec<u8>, string: Option<&str>) {
    varint::put_signed(out, string.map_or(-1, |string| string.len() as i64));
    out.extend_from_slice(string.unwrap_or_default().as_bytes());
}

fn string(bytes: &mut &[u8]) -> Option<String> {
    let length = usize::try_from(varint::take_signed(bytes).expect("a whole number")).ok()?;
    Some(
        String::from_utf8(bytes.split_off(..length).expect("a whole field").to_vec())
            .expect("UTF-8"),
    )
}
