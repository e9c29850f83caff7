//! Records, options, cuts and errors.

use std::sync::Arc;
use std::time::Duration;

use ottla::{
    AppendReceipt, Bytes, Codec, Cut, CutOptions, Error, ErrorKind, Fault, Header, PartitionRange,
    Position, ProducerOptions, ReadOptions, Record, SourcePosition, SourceRecord, SourceSummary,
    Split, Start, StoredRecord, Topic, Verdict,
};

const _: fn(bytes::Bytes) -> Bytes = |bytes| bytes;
const _: fn(Header) -> (Bytes, Option<Bytes>) = |header| header;

fields! { Record {
    key: Option<Bytes>, value: Option<Bytes>, headers: Vec<(Bytes, Option<Bytes>)>,
    timestamp: Option<i64>, partition: Option<i32>, ..
} }
signatures! { Record {
    fn new(value: impl Into<Bytes>) -> Record;
    fn tombstone(key: impl Into<Bytes>) -> Record;
    fn with_key(this: Record, key: impl Into<Bytes>) -> Record;
    fn with_header(this: Record, name: impl Into<Bytes>, value: impl Into<Bytes>) -> Record;
    fn with_timestamp(this: Record, milliseconds: i64) -> Record;
    fn with_partition(this: Record, partition: i32) -> Record;
} }

fields! { StoredRecord {
    topic: Arc<str>, partition: i32, offset: i64, timestamp: i64, key: Option<Bytes>,
    value: Option<Bytes>, headers: Vec<(Bytes, Option<Bytes>)>, delivery_count: u16, ..
} }
signatures! { StoredRecord {
    fn position(this: &StoredRecord) -> Position;
} }

fields! { Position { topic: Arc<str>, partition: i32, offset: i64 } }

fields! { Topic { name: String, partitions: i32, .. } }

fields! { PartitionRange { partition: i32, start: i64, end: i64, .. } }

signatures! { ProducerOptions {
    fn transactional(id: impl Into<String>) -> ProducerOptions;
    fn compression(this: ProducerOptions, codec: Codec) -> ProducerOptions;
    fn transaction_timeout(this: ProducerOptions, transaction_timeout: Duration) -> ProducerOptions;
} }

signatures! { ReadOptions {
    fn partition(this: ReadOptions, partition: i32) -> ReadOptions;
    fn uncommitted(this: ReadOptions) -> ReadOptions;
} }

const _: [Start; 2] = [Start::Earliest, Start::Latest];
const _: [fn(i64) -> Start; 2] = [Start::Offset, Start::Time];

discriminants! { Codec { None = 0, Gzip = 1, Snappy = 2, Lz4 = 3, Zstd = 4 } }
discriminants! { Verdict { Accept = 1, Release = 2, Reject = 3, Renew = 4 } }

// A program may match all verdicts, so there can be no further one.
const _: fn(Verdict) = |(Verdict::Accept | Verdict::Release | Verdict::Reject | Verdict::Renew)| {};

signatures! { SourcePosition {
    fn number(number: u64) -> SourcePosition;
    fn pair(first: u64, second: u64) -> SourcePosition;
    fn from_bytes(bytes: &[u8]) -> Option<SourcePosition>;
    fn as_number(this: &SourcePosition) -> Option<u64>;
    fn as_pair(this: &SourcePosition) -> Option<(u64, u64)>;
    fn as_bytes(this: &SourcePosition) -> &[u8];
} }

fields! { SourceRecord { position: SourcePosition, topic: Arc<str>, record: Record, .. } }
signatures! { SourceRecord {
    fn new(
        position: impl Into<SourcePosition>, topic: impl Into<Arc<str>>, record: Record
    ) -> SourceRecord;
} }

fields! { SourceSummary {
    name: String, position: Option<SourcePosition>, epoch: u64, note: Bytes, ..
} }

fields! { AppendReceipt { appended: usize, skipped: usize, position: Option<SourcePosition>, .. } }

signatures! { CutOptions {
    fn new() -> CutOptions;
    fn topic(this: CutOptions, name: impl Into<String>) -> CutOptions;
    fn hold(this: CutOptions, time: Duration) -> CutOptions;
    fn hold_from(this: CutOptions, cut: impl Into<String>) -> CutOptions;
} }

signatures! { Cut {
    fn name(this: &Cut) -> &str;
    fn created(this: &Cut) -> i64;
    fn held_until(this: &Cut) -> Option<i64>;
    fn topics(this: &Cut) -> Vec<&str>;
    fn offsets(this: &Cut, topic: &str) -> Result<Vec<PartitionRange>, Error>;
    fn has_exact_offsets(this: &Cut) -> bool;
    fn only(this: &Cut, topics: &[&str]) -> Result<Cut, Error>;
    fn splits(this: &Cut, since: Option<&Cut>, count: usize) -> Result<Vec<Split>, Error>;
} }

signatures! { Split {
    fn offset_count(this: &Split) -> u64;
    fn to_bytes(this: &Split) -> Vec<u8>;
    fn from_bytes(bytes: &[u8]) -> Result<Split, Error>;
} }

signatures! { Fault {
    fn delay(time: Duration) -> Fault;
    fn error(code: i16) -> Fault;
    fn drop_request() -> Fault;
    fn drop_response() -> Fault;
    fn on(this: Fault, api: impl Into<String>) -> Fault;
    fn times(this: Fault, count: u32) -> Fault;
    fn always(this: Fault) -> Fault;
} }

signatures! { Error {
    fn new(kind: ErrorKind, message: impl Into<String>) -> Error;
    fn kind(this: &Error) -> ErrorKind;
    fn kafka_code(this: &Error) -> Option<i16>;
    fn stored(this: &Error) -> &[Option<Position>];
    fn refused_record(this: &Error) -> Option<usize>;
    fn exceeds_quota(this: &Error) -> bool;
} }

discriminants! { ErrorKind {
    Invalid = 0, NotFound = 1, AlreadyExists = 2, Denied = 3, Unavailable = 4, Busy = 5, Fenced = 6,
    Abort = 7, Closed = 8, Other = 9, Conflict = 10
} }
