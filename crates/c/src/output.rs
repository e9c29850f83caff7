//! The structs of the header, and the results that own what they point to.

use std::ffi::{CStr, CString, c_char};
use std::ops::Range;
use std::ptr::null;

use ottla_library::{ErrorKind, PartitionRange, Position, Result, StoredRecord, Topic};
use ottla_steps::StepEvent;

use crate::table::{HandleTarget, TableAccess};

/// `ottla_bytes`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct CBytes {
    pub data: *const u8,
    pub length: i64,
}

/// `ottla_header`.
#[repr(C)]
pub struct CHeader {
    pub name: CBytes,
    pub value: CBytes,
}

/// `ottla_record`.
#[repr(C)]
pub struct CRecord {
    pub topic: CBytes,
    pub key: CBytes,
    pub value: CBytes,
    pub headers: *const CHeader,
    pub header_count: i64,
    pub partition: i64,
    pub offset: i64,
    pub timestamp: i64,
    pub delivery_count: i64,
}

/// `ottla_topic`.
#[repr(C)]
struct CTopic {
    name: CBytes,
    partitions: i64,
}

/// `ottla_range`.
#[repr(C)]
struct CRange {
    partition: i64,
    start: i64,
    end: i64,
}

/// `ottla_result`.
#[repr(C)]
pub struct CResult {
    error: i64,
    kafka_code: i64,
    message: *const c_char,
    handle: u64,
    count: i64,
    records: *const CRecord,
    topics: *const CTopic,
    ranges: *const CRange,
    /// The cluster id, and the four addresses.
    description: [*const c_char; 5],
    event: i64,
    appended: i64,
    discarded: i64,
    position: i64,
    notes: *const *const c_char,
    refused_record: i64,
}

// SAFETY: nothing is written through its pointers.
unsafe impl Sync for CResult {}

pub static RELEASED: CResult = CResult::closed(c"this call of Ottla is released");
pub static FORKED: CResult = CResult::closed(
    c"Ottla cannot run in the child of a fork whose parent was using it: spawn the process, or fork before opening",
);

impl CResult {
    const EMPTY: Self = Self {
        error: 0,
        kafka_code: 0,
        message: null(),
        handle: 0,
        count: 0,
        records: null(),
        topics: null(),
        ranges: null(),
        description: [null(); 5],
        event: 0,
        appended: 0,
        discarded: 0,
        position: 0,
        notes: null(),
        refused_record: -1,
    };

    const fn closed(message: &'static CStr) -> Self {
        Self { error: code_of(ErrorKind::Closed), message: message.as_ptr(), ..Self::EMPTY }
    }
}

const fn code_of(kind: ErrorKind) -> i64 {
    match kind {
        ErrorKind::Invalid => 1,
        ErrorKind::NotFound => 2,
        ErrorKind::AlreadyExists => 3,
        ErrorKind::Denied => 4,
        ErrorKind::Unavailable => 5,
        ErrorKind::Busy => 6,
        ErrorKind::Fenced => 7,
        ErrorKind::Abort => 8,
        ErrorKind::Closed => 9,
        ErrorKind::Conflict => 11,
        _ => 10,
    }
}

impl CBytes {
    const NULL: Self = Self { data: null(), length: 0 };

    fn of(bytes: &[u8]) -> Self {
        // An empty slice has no valid address, which some languages read all the same.
        let data = if bytes.is_empty() { c"".as_ptr().cast() } else { bytes.as_ptr() };
        Self { data, length: bytes.len() as i64 }
    }

    fn or_null(bytes: Option<&[u8]>) -> Self {
        bytes.map_or(Self::NULL, Self::of)
    }
}

impl CRecord {
    fn at(position: Option<&Position>) -> Self {
        Self {
            topic: CBytes::or_null(position.map(|position| position.topic.as_bytes())),
            key: CBytes::NULL,
            value: CBytes::NULL,
            headers: null(),
            header_count: 0,
            partition: position.map_or(-1, |position| position.partition.into()),
            offset: position.map_or(-1, |position| position.offset),
            timestamp: -1,
            delivery_count: 0,
        }
    }

    fn of(record: &StoredRecord, headers: &[CHeader]) -> Self {
        Self {
            topic: CBytes::of(record.topic.as_bytes()),
            key: CBytes::or_null(record.key.as_deref()),
            value: CBytes::or_null(record.value.as_deref()),
            headers: if headers.is_empty() { null() } else { headers.as_ptr() },
            header_count: headers.len() as i64,
            partition: record.partition.into(),
            offset: record.offset,
            timestamp: record.timestamp,
            delivery_count: record.delivery_count.into(),
        }
    }
}

/// The outcome of an operation that has succeeded.
pub enum CallValue {
    Nothing,
    Handle(HandleTarget),
    Records(Vec<StoredRecord>),
    Positions(Vec<Position>),
    Topics(Vec<Topic>),
    Ranges(Vec<PartitionRange>),
    Steps(Range<u64>),
    Event(Option<StepEvent>),
    Report(CallReport),
}

/// The numbers and texts that sources and step endpoints return.
#[derive(Default)]
pub struct CallReport {
    pub appended: usize,
    pub discarded: usize,
    pub position: i64,
    pub notes: Vec<String>,
}

/// A result with the memory behind its pointers. That is all on the heap, so the result may move.
pub struct OwnedResult {
    pub view: CResult,
    texts: Vec<CString>,
    notes: Vec<*const c_char>,
    headers: Vec<CHeader>,
    records: Vec<CRecord>,
    topics: Vec<CTopic>,
    ranges: Vec<CRange>,
    _outcome: Option<Result<CallValue>>,
}

// SAFETY: its pointers lead into memory that it owns, and that nobody changes.
unsafe impl Send for OwnedResult {}
// SAFETY: as above.
unsafe impl Sync for OwnedResult {}

impl OwnedResult {
    pub fn of(outcome: Result<CallValue>, table: &TableAccess) -> Self {
        let mut result = Self {
            view: CResult::EMPTY,
            texts: Vec::new(),
            notes: Vec::new(),
            headers: Vec::new(),
            records: Vec::new(),
            topics: Vec::new(),
            ranges: Vec::new(),
            _outcome: None,
        };
        match &outcome {
            Ok(value) => result.add(value, table),
            Err(error) => {
                result.view.error = code_of(error.kind());
                result.view.kafka_code = error.kafka_code().unwrap_or(0).into();
                result.view.message = result.keep(&error.to_string());
                result.view.refused_record =
                    error.refused_record().map_or(-1, |index| index as i64);
                result.records =
                    error.stored().iter().map(|one| CRecord::at(one.as_ref())).collect();
            }
        }
        result.view.count =
            (result.records.len() + result.topics.len() + result.ranges.len()) as i64;
        result.view.records = first(&result.records);
        result.view.topics = first(&result.topics);
        result.view.ranges = first(&result.ranges);
        // A handle belongs to the table alone, so that its release closes it.
        result._outcome = Some(outcome).filter(|one| !matches!(one, Ok(CallValue::Handle(_))));
        result
    }

    fn add(&mut self, value: &CallValue, table: &TableAccess) {
        match value {
            CallValue::Nothing => {}
            CallValue::Handle(target) => {
                if let HandleTarget::Instance(one) = target {
                    let description = [
                        Some(one.cluster_id()),
                        one.bootstrap_servers(),
                        one.registry_url(),
                        one.rest_url(),
                        one.admin_url(),
                    ];
                    self.view.description =
                        description.map(|text| text.map_or(null(), |text| self.keep(text)));
                }
                self.view.handle = table.insert(target.clone());
            }
            CallValue::Records(records) => self.add_records(records),
            CallValue::Positions(positions) => {
                self.records = positions.iter().map(|one| CRecord::at(Some(one))).collect();
            }
            CallValue::Topics(topics) => {
                let view = |topic: &Topic| CTopic {
                    name: CBytes::of(topic.name.as_bytes()),
                    partitions: topic.partitions.into(),
                };
                self.topics = topics.iter().map(view).collect();
            }
            CallValue::Ranges(ranges) => {
                let view = |range: &PartitionRange| CRange {
                    partition: range.partition.into(),
                    start: range.start,
                    end: range.end,
                };
                self.ranges = ranges.iter().map(view).collect();
            }
            CallValue::Steps(Range { start, end }) => {
                self.ranges = vec![CRange { partition: 0, start: *start as i64, end: *end as i64 }];
            }
            CallValue::Event(event) => self.add_event(event.as_ref()),
            CallValue::Report(report) => self.add_report(report),
        }
    }

    fn add_event(&mut self, event: Option<&StepEvent>) {
        self.view.event = match event {
            Some(StepEvent::Records(records)) => {
                self.add_records(records);
                1
            }
            Some(StepEvent::Full) => 2,
            Some(StepEvent::End) => 3,
            Some(StepEvent::Durable) => 4,
            _ => 0,
        };
    }

    fn add_report(&mut self, report: &CallReport) {
        self.view.appended = report.appended as i64;
        self.view.discarded = report.discarded as i64;
        self.view.position = report.position;
        self.notes = report.notes.iter().map(|note| self.keep(note)).chain([null()]).collect();
        self.view.notes = self.notes.as_ptr();
    }

    fn add_records(&mut self, records: &[StoredRecord]) {
        let headers = records.iter().flat_map(|record| &record.headers).map(|(name, value)| {
            CHeader { name: CBytes::of(name), value: CBytes::or_null(value.as_deref()) }
        });
        self.headers = headers.collect();
        let mut rest = &self.headers[..];
        for record in records {
            let (own, others) = rest.split_at(record.headers.len());
            self.records.push(CRecord::of(record, own));
            rest = others;
        }
    }

    fn keep(&mut self, text: &str) -> *const c_char {
        self.texts.push(CString::new(text.replace('\0', "\\0")).unwrap_or_default());
        self.texts[self.texts.len() - 1].as_ptr()
    }
}

fn first<T>(items: &[T]) -> *const T {
    items.first().map_or(null(), std::ptr::from_ref)
}
