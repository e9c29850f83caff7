//! A broker id with its newest broker epoch, and the outcomes of its objects.

use std::sync::Arc;

use ottla_model::{BrokerEpoch, BrokerProfile, ObjectSeq, Offset, ProcessNonce, TimestampMs};

use crate::codec::{ByteReader, DecodeError, Result, put_flag, put_varint, put_zigzag};
use crate::command::{
    BatchOutcome, BatchRefusal, ObjectOutcome, profile_version, put_profile, read_profile,
};
use crate::stored_value::{StoredValue, put_value};

/// The status of a broker epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrokerStatus {
    /// Registered, and in the metadata that clients get.
    Live,
    /// Shutting down: not in the metadata that clients get, but still committing its buffered
    /// batches.
    Draining,
    /// Ended: its commands are refused.
    Fenced,
    /// Ended while it was draining. Its process drains on when it registers again.
    FencedDraining,
    /// It cannot do its work for now, and has left the metadata that clients get by itself.
    Aside,
}

impl BrokerStatus {
    /// Whether the epoch has ended.
    pub fn is_fenced(self) -> bool {
        matches!(self, Self::Fenced | Self::FencedDraining)
    }
}

/// A process that was replaced by a newer registration of its broker id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplacedProcess {
    /// The nonce of the process.
    pub nonce: ProcessNonce,
    /// Its last broker epoch; 0 when the cluster's feature level did not allow to keep it.
    pub epoch: BrokerEpoch,
}

/// A broker id with its newest broker epoch. All older epochs are fenced.
///
/// ```text
/// epoch varint · nonce u64 · profile · status u8 · next varint · frontier varint · list of replaced
/// · [forgotten varint]            only from version 2 on
/// replaced   nonce u64 · [epoch varint]   only from version 2 on
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerEntry {
    /// The newest broker epoch.
    pub epoch: BrokerEpoch,
    /// The nonce of the process with this epoch.
    pub nonce: ProcessNonce,
    /// Its zone, addresses and software.
    pub profile: Arc<BrokerProfile>,
    /// The status of the epoch.
    pub status: BrokerStatus,
    /// The lowest undecided object sequence.
    pub next: ObjectSeq,
    /// The broker knows the outcomes of all lower sequences. Never above `next`.
    pub frontier: ObjectSeq,
    /// The processes with this broker id that were replaced last, oldest first.
    pub replaced: Vec<ReplacedProcess>,
    /// The last broker epoch of the replaced processes that are not in the list any more.
    pub forgotten: BrokerEpoch,
}

const LIVE: u8 = 0;
const DRAINING: u8 = 1;
const FENCED: u8 = 2;
/// Only in version 3.
const FENCED_DRAINING: u8 = 3;
/// Only in version 4.
const ASIDE: u8 = 4;

impl BrokerEntry {
    /// Appends the value's bytes.
    pub fn put(&self, out: &mut Vec<u8>) {
        put_value(out, self);
    }
}

impl StoredValue for BrokerEntry {
    fn version(&self) -> u8 {
        const NONE: BrokerEpoch = BrokerEpoch(0);
        match self.status {
            BrokerStatus::Aside => return 4,
            BrokerStatus::FencedDraining => return 3,
            BrokerStatus::Live | BrokerStatus::Draining | BrokerStatus::Fenced => {}
        }
        let has_epochs =
            self.forgotten != NONE || self.replaced.iter().any(|process| process.epoch != NONE);
        if has_epochs { 2 } else { profile_version(&self.profile) }
    }

    fn put_body(&self, version: u8, out: &mut Vec<u8>) {
        put_varint(out, self.epoch.0);
        out.extend_from_slice(&self.nonce.0.to_le_bytes());
        put_profile(out, &self.profile, version);
        out.push(match self.status {
            BrokerStatus::Live => LIVE,
            BrokerStatus::Draining => DRAINING,
            BrokerStatus::Fenced => FENCED,
            BrokerStatus::FencedDraining => FENCED_DRAINING,
            BrokerStatus::Aside => ASIDE,
        });
        put_varint(out, self.next.0);
        put_varint(out, self.frontier.0);
        put_varint(out, self.replaced.len() as u64);
        for process in &self.replaced {
            out.extend_from_slice(&process.nonce.0.to_le_bytes());
            if version >= 2 {
                put_varint(out, process.epoch.0);
            }
        }
        if version >= 2 {
            put_varint(out, self.forgotten.0);
        }
    }

    fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let read_epoch = |r: &mut ByteReader<'_>, what| {
            if version < 2 { Ok(BrokerEpoch(0)) } else { r.varint(what).map(BrokerEpoch) }
        };
        Ok(Self {
            epoch: BrokerEpoch(r.varint("broker epoch")?),
            nonce: ProcessNonce(r.u64("broker nonce")?),
            profile: read_profile(r, version)?.into(),
            status: match r.u8("broker status")? {
                LIVE => BrokerStatus::Live,
                DRAINING => BrokerStatus::Draining,
                FENCED => BrokerStatus::Fenced,
                FENCED_DRAINING if version >= 3 => BrokerStatus::FencedDraining,
                ASIDE if version >= 4 => BrokerStatus::Aside,
                other => {
                    let value = i128::from(other);
                    return Err(DecodeError::Invalid { what: "broker status", value });
                }
            },
            next: ObjectSeq(r.varint("broker next sequence")?),
            frontier: ObjectSeq(r.varint("broker frontier")?),
            replaced: (0..r.count(8, "replaced count")?)
                .map(|_| {
                    let nonce = ProcessNonce(r.u64("replaced nonce")?);
                    Ok(ReplacedProcess { nonce, epoch: read_epoch(r, "replaced epoch")? })
                })
                .collect::<Result<_>>()?,
            forgotten: read_epoch(r, "forgotten epoch")?,
        })
    }
}

const COMMITTED: u8 = 0;
const ABANDONED: u8 = 1;

const APPENDED: u8 = 0;
const DUPLICATE: u8 = 1;
const UNKNOWN_PARTITION: u8 = 2;
const OUT_OF_ORDER_SEQUENCE: u8 = 3;
const STALE_PRODUCER_EPOCH: u8 = 4;
const DUPLICATE_SEQUENCE: u8 = 5;
const UNKNOWN_TRANSACTION: u8 = 6;
const OUTSIDE_TRANSACTION: u8 = 7;
const TRANSACTIONS_FULL: u8 = 8;

/// A kept outcome.
///
/// ```text
/// outcome   00 · list of batch  (committed)    01  (abandoned)
/// batch     00 or 01 · base offset zigzag · option append time zigzag · log start zigzag
///           (appended, duplicate), or 02, 03, 04, from version 2 on 05 (refused)
/// ```
///
/// Only the outcomes of committed and abandoned objects are kept. The other outcomes say that
/// nothing changed, and no caller writes them.
impl StoredValue for ObjectOutcome {
    fn version(&self) -> u8 {
        let ObjectOutcome::Committed(batches) = self else { return 1 };
        let version = |batch: &BatchOutcome| match batch {
            BatchOutcome::Refused(
                BatchRefusal::UnknownTransaction
                | BatchRefusal::OutsideTransaction
                | BatchRefusal::TransactionsFull,
            ) => 3,
            BatchOutcome::Refused(BatchRefusal::DuplicateSequence) => 2,
            _ => 1,
        };
        batches.iter().map(version).max().unwrap_or(1)
    }

    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        let ObjectOutcome::Committed(batches) = self else {
            debug_assert_eq!(*self, ObjectOutcome::Abandoned, "only decided outcomes are kept");
            out.push(ABANDONED);
            return;
        };
        out.push(COMMITTED);
        put_varint(out, batches.len() as u64);
        for batch in batches.iter() {
            match batch {
                BatchOutcome::Appended { base_offset, append_time, log_start } => {
                    out.push(APPENDED);
                    put_stored(out, *base_offset, *append_time, *log_start);
                }
                BatchOutcome::Duplicate { base_offset, append_time, log_start } => {
                    out.push(DUPLICATE);
                    put_stored(out, *base_offset, *append_time, *log_start);
                }
                BatchOutcome::Refused(refusal) => out.push(match refusal {
                    BatchRefusal::UnknownPartition => UNKNOWN_PARTITION,
                    BatchRefusal::OutOfOrderSequence => OUT_OF_ORDER_SEQUENCE,
                    BatchRefusal::StaleProducerEpoch => STALE_PRODUCER_EPOCH,
                    BatchRefusal::DuplicateSequence => DUPLICATE_SEQUENCE,
                    BatchRefusal::UnknownTransaction => UNKNOWN_TRANSACTION,
                    BatchRefusal::OutsideTransaction => OUTSIDE_TRANSACTION,
                    BatchRefusal::TransactionsFull => TRANSACTIONS_FULL,
                }),
            }
        }
    }

    fn read_body(_version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        match r.u8("outcome kind")? {
            ABANDONED => return Ok(ObjectOutcome::Abandoned),
            COMMITTED => {}
            other => {
                let value = i128::from(other);
                return Err(DecodeError::Invalid { what: "outcome kind", value });
            }
        }
        let count = r.count(1, "batch outcome count")?;
        // An outcome is larger in memory than its fewest bytes: a claimed count must not reserve
        // memory.
        let mut batches = Vec::new();
        for _ in 0..count {
            batches.push(read_batch_outcome(r)?);
        }
        Ok(ObjectOutcome::Committed(Arc::from(batches)))
    }
}

/// The last inline flush of a broker epoch, with the outcomes that its writer may still ask for.
///
/// `seq varint · outcome · in version 3: list of earlier outcomes`. Version 1 has an outcome of version 2, and the later
/// ones have outcomes of version 3.
#[derive(Clone, Debug, PartialEq)]
pub struct InlineFlushEntry {
    /// The number of the flush.
    pub seq: ObjectSeq,
    /// Committed, or abandoned: declined.
    pub outcome: ObjectOutcome,
    /// The outcomes of the flushes right before it, the oldest first.
    pub earlier: Vec<ObjectOutcome>,
}

impl StoredValue for InlineFlushEntry {
    fn version(&self) -> u8 {
        if self.earlier.is_empty() { self.outcome.version().max(2) - 1 } else { 3 }
    }

    fn put_body(&self, version: u8, out: &mut Vec<u8>) {
        put_varint(out, self.seq.0);
        self.outcome.put_body(2, out);
        if version >= 3 {
            put_varint(out, self.earlier.len() as u64);
            self.earlier.iter().for_each(|outcome| outcome.put_body(2, out));
        }
    }

    fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let seq = ObjectSeq(r.varint("inline flush sequence")?);
        let outcome = ObjectOutcome::read_body(2, r)?;
        let count = if version >= 3 { r.count(1, "earlier outcome count")? } else { 0 };
        let earlier = (0..count).map(|_| ObjectOutcome::read_body(2, r)).collect::<Result<_>>()?;
        Ok(Self { seq, outcome, earlier })
    }
}

fn put_stored(out: &mut Vec<u8>, base: Offset, append_time: Option<TimestampMs>, start: Offset) {
    put_zigzag(out, base.0);
    put_flag(out, append_time.is_some());
    if let Some(time) = append_time {
        put_zigzag(out, time.0);
    }
    put_zigzag(out, start.0);
}

fn read_batch_outcome(r: &mut ByteReader<'_>) -> Result<BatchOutcome> {
    let kind = r.u8("batch outcome kind")?;
    Ok(match kind {
        APPENDED | DUPLICATE => {
            let base_offset = Offset(r.zigzag("outcome base offset")?);
            let append_time = if r.flag("outcome append time")? {
                Some(TimestampMs(r.zigzag("outcome append time")?))
            } else {
                None
            };
            let log_start = Offset(r.zigzag("outcome log start")?);
            if kind == APPENDED {
                BatchOutcome::Appended { base_offset, append_time, log_start }
            } else {
                BatchOutcome::Duplicate { base_offset, append_time, log_start }
            }
        }
        UNKNOWN_PARTITION => BatchOutcome::Refused(BatchRefusal::UnknownPartition),
        OUT_OF_ORDER_SEQUENCE => BatchOutcome::Refused(BatchRefusal::OutOfOrderSequence),
        STALE_PRODUCER_EPOCH => BatchOutcome::Refused(BatchRefusal::StaleProducerEpoch),
        DUPLICATE_SEQUENCE => BatchOutcome::Refused(BatchRefusal::DuplicateSequence),
        UNKNOWN_TRANSACTION => BatchOutcome::Refused(BatchRefusal::UnknownTransaction),
        OUTSIDE_TRANSACTION => BatchOutcome::Refused(BatchRefusal::OutsideTransaction),
        TRANSACTIONS_FULL => BatchOutcome::Refused(BatchRefusal::TransactionsFull),
        other => {
            let value = i128::from(other);
            return Err(DecodeError::Invalid { what: "batch outcome kind", value });
        }
    })
}
