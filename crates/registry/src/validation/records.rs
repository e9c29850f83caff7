//! The passes over the records of a topic's batches. They block, and do no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use ottla_control_api::topic_configs::{SchemaChecks, SchemaValidation};
use ottla_schemas::framing::{self, RecordPart};
use ottla_service::{BatchRejection, ServiceError, ServiceErrorKind, TopicBatches};
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::FetchedRecord;
use ottla_wire::record_cursor::{ContentLimits, CursorRecord, FetchedBatchCursor};
use tokio::time::Instant;

use super::limits::{HEADERS_MAX, NAMED_SCHEMAS_MAX, REASON_CHARS_MAX, RECORD_BYTES_MAX};
use super::permit::{SchemaClaim, SchemaPermit};

/// The batches of a topic, and the parts of their records that are checked.
#[derive(Clone)]
pub struct ValidationScan {
    pub batches: Arc<TopicBatches>,
    pub checks: SchemaChecks,
    /// Whether `<topic>-key` has a live version.
    pub has_key_subject: bool,
    pub scope: ClaimScope,
}

/// The records whose schemas the first pass collects.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ClaimScope {
    /// The first of each batch. The second pass then leaves a batch at its first refusal.
    FirstRecords,
    AllRecords,
}

/// The result of the first pass.
pub struct SchemaClaims {
    pub named: BTreeSet<SchemaClaim>,
    /// True if every checked key and value names one of them.
    pub is_complete: bool,
}

/// The result of the second pass.
pub struct BatchVerdicts {
    pub results: Vec<Result<(), BatchRejection>>,
    /// True if a refusal rests on the state of the registry, and not on the record alone.
    pub may_be_stale: bool,
}

/// A key or a value that is checked, with its schema header.
#[derive(Clone, Copy)]
struct FramedData<'a> {
    side: RecordPart,
    data: &'a [u8],
    header: Option<&'a [u8]>,
}

struct RecordFault {
    reason: String,
    may_be_stale: bool,
}

impl ValidationScan {
    /// Collects the schemas that the records name.
    pub fn claims(&self) -> Result<SchemaClaims, ServiceError> {
        let reads_all = self.scope == ClaimScope::AllRecords;
        let mut claims = SchemaClaims { named: BTreeSet::new(), is_complete: reads_all };
        let mut scratch = Scratch::default();
        for batch in &self.batches.batches {
            self.each_record(batch, &mut scratch, |_, record| {
                claims.is_complete &= record.is_ok();
                for framed in record.into_iter().flat_map(|record| self.checked_data(record)) {
                    claims.is_complete &= framed.claim().is_ok_and(|claim| claims.add(claim));
                }
                if reads_all { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
        }
        Ok(claims)
    }

    /// Judges every record.
    pub fn verdicts(
        &self,
        permits: &BTreeMap<SchemaClaim, SchemaPermit>,
    ) -> Result<BatchVerdicts, ServiceError> {
        let mut verdicts = BatchVerdicts { results: Vec::new(), may_be_stale: false };
        let mut scratch = Scratch::default();
        let refused_max = match self.scope {
            ClaimScope::FirstRecords => 1,
            ClaimScope::AllRecords => self.batches.refused_max,
        };
        for batch in &self.batches.batches {
            let mut refused = Vec::new();
            self.each_record(batch, &mut scratch, |index, record| {
                let judged = record.map_err(RecordFault::of_record).and_then(|record| {
                    self.checked_data(record).try_for_each(|framed| self.judge(framed, permits))
                });
                if let Err(fault) = judged {
                    verdicts.may_be_stale |= fault.may_be_stale;
                    refused.push((index, fault.reason.chars().take(REASON_CHARS_MAX).collect()));
                }
                match refused.len() < refused_max {
                    true => ControlFlow::Continue(()),
                    false => ControlFlow::Break(()),
                }
            })?;
            verdicts.results.push(rejection(refused).map_or(Ok(()), Err));
        }
        Ok(verdicts)
    }

    fn judge(
        &self,
        framed: FramedData<'_>,
        permits: &BTreeMap<SchemaClaim, SchemaPermit>,
    ) -> Result<(), RecordFault> {
        let FramedData { side, data, header } = framed;
        let fault = |reason: &dyn std::fmt::Display| RecordFault {
            reason: format!("invalid {}: {reason}", side.name()),
            // The subject of the keys may have been deleted.
            may_be_stale: side == RecordPart::Key,
        };
        let claim = framed.claim().map_err(|error| fault(&error))?;
        let permit = permits.get(&claim).ok_or_else(|| {
            fault(&format_args!(
                "the request names over {NAMED_SCHEMAS_MAX} schemas; send smaller batches"
            ))
        })?;
        let schema = permit.parsed.as_deref();
        let is_covered = permit.covers_all_records
            || (schema.and_then(|schema| framing::record_name(schema, data, header)))
                .is_some_and(|name| permit.record_names.contains(&name));
        if !is_covered {
            return Err(RecordFault { may_be_stale: true, ..fault(&permit.refusal) });
        }
        if self.batches.topic.settings.schema_validation != SchemaValidation::Full {
            return Ok(());
        }
        let schema = schema.expect("at the level full, a permit that covers a record is parsed");
        framing::validate(schema, data, header)
            .map_err(|error| fault(&format_args!("it does not fit its schema: {error}")))
    }

    /// The key and the value. Unless a config demands the check of keys, a tombstone can delete a key of any form.
    fn checked_data<'a>(
        &self,
        record: &'a FetchedRecord<'a>,
    ) -> impl Iterator<Item = FramedData<'a>> {
        let framed = |side: RecordPart, data| {
            let header = record.headers.iter().rfind(|(name, _)| *name == side.schema_header());
            FramedData { side, data, header: header.and_then(|(_, value)| *value) }
        };
        let key = record.key.filter(|_| {
            self.checks.checks_all_keys
                || (self.checks.checks_keys_with_subject
                    && self.has_key_subject
                    && record.value.is_some())
        });
        let key = key.map(|data| framed(RecordPart::Key, data));
        let value = record.value.filter(|_| self.checks.checks_values);
        let value = value.map(|data| framed(RecordPart::Value, data));
        key.into_iter().chain(value)
    }

    /// Visits each record with its index, or with the reason why it cannot be read.
    fn each_record(
        &self,
        batch: &[u8],
        scratch: &mut Scratch,
        mut visit: impl FnMut(i32, Result<&FetchedRecord<'_>, String>) -> ControlFlow<()>,
    ) -> Result<(), ServiceError> {
        let bytes_max = RECORD_BYTES_MAX.max(batch.len());
        let limits = ContentLimits { bytes_max, headers_max: HEADERS_MAX };
        let unreadable = |error: std::io::Error| format!("it cannot be read: {error}");
        let mut cursor = match FetchedBatchCursor::new(batch, scratch) {
            Ok(cursor) => cursor,
            Err(error) => {
                _ = visit(0, Err(unreadable(error)));
                return Ok(());
            }
        };
        for index in 0..i32::MAX {
            if Instant::now() >= self.batches.deadline {
                let message = "the batch is not stored: schema validation has timed out";
                return Err(ServiceError::fixed(ServiceErrorKind::NotStored, message));
            }
            let flow = match cursor.next_record(limits, |_| true) {
                Ok(Some(CursorRecord::Whole(record))) => visit(index, Ok(&record)),
                Ok(Some(CursorRecord::TooLarge(_))) => visit(
                    index,
                    Err(format!("it has over {bytes_max} bytes or {HEADERS_MAX} headers")),
                ),
                Ok(None) => break,
                Err(error) => {
                    _ = visit(index, Err(unreadable(error)));
                    break;
                }
            };
            if flow.is_break() {
                break;
            }
        }
        Ok(())
    }
}

impl SchemaClaims {
    /// False if the claim is new and beyond the limit.
    fn add(&mut self, claim: SchemaClaim) -> bool {
        self.named.contains(&claim)
            || self.named.len() < NAMED_SCHEMAS_MAX && self.named.insert(claim)
    }
}

impl FramedData<'_> {
    fn claim(self) -> Result<SchemaClaim, ottla_schemas::PayloadError> {
        Ok(SchemaClaim { side: self.side, key: framing::key_of(self.data, self.header)? })
    }
}

impl RecordFault {
    fn of_record(reason: String) -> Self {
        Self { reason, may_be_stale: false }
    }
}

/// The rejection of a batch with these records at fault, if there is any.
fn rejection(records: Vec<(i32, String)>) -> Option<BatchRejection> {
    let (index, reason) = records.first()?;
    let message = format!("schema validation rejects record {index} of the batch: {reason}");
    let error = ServiceError::new(ServiceErrorKind::InvalidRecord, message);
    Some(BatchRejection { error, records, leader: None })
}
