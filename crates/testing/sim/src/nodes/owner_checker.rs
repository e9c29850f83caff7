//! I-OWNER: no acknowledged record is lost or deleted, whichever process has acknowledged it.
//!
//! The other checkers follow the state of one control plane. An operator's mistake creates a second one, and either may
//! become the owner of the bucket. So this checker reads no state. It sees acknowledgements, the bytes in the cluster's
//! bucket, and the batches that a last reader gets from the cluster that is left.
//!
//! It covers the topic that is never deleted. A batch may go once a client has trimmed it, or once the group has read it
//! where records expire. With the inline route a batch can be acknowledged before the bucket has it, and must arrive there.

use std::collections::{BTreeMap, BTreeSet};

use ottla_format::command::{BatchOutcome, BatchRefusal};
use ottla_format::object::decode_object;
use ottla_model::{Offset, PartitionIndex};
use ottla_wire::batch::walk;

use super::client::ClientEvent;
use super::producer::{NEXT_PRODUCER, writes_short_lived};
use super::reader::FIRST_READER;
use crate::protocol::batch::{BatchIdentity, read};
use crate::protocol::bucket::Bucket;
use crate::protocol::checker::{ProducerKind, Violation};

/// A batch as its application knows it: the same in all sends, and in all epochs of its producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BatchName {
    producer: u64,
    number: u64,
}

#[derive(Clone, Copy, Debug)]
struct AcknowledgedBatch {
    partition: PartitionIndex,
    /// `None`: the response had none.
    offset: Option<Offset>,
    kind: ProducerKind,
}

/// The batches that were acknowledged at some moment.
pub struct AcknowledgedMark(BTreeSet<BatchName>);

/// See the module.
#[derive(Debug, Default)]
pub struct OwnerChecker {
    /// The sends without a response.
    in_flight: BTreeMap<u64, (BatchIdentity, ProducerKind)>,
    acknowledged: BTreeMap<BatchName, AcknowledgedBatch>,
    /// The batches in each object, by its key.
    objects: BTreeMap<String, Vec<BatchName>>,
    /// The number of copies of each batch in the bucket.
    copies: BTreeMap<BatchName, u32>,
    /// The highest offset of each partition before which a client has deleted records.
    trimmed: BTreeMap<PartitionIndex, Offset>,
    /// The batches that members of the group have read; `None` when records do not expire.
    consumed: Option<BTreeSet<BatchName>>,
    /// The offsets at which the last reader has found each batch; `None` before it starts.
    found: Option<BTreeMap<BatchName, BTreeSet<Offset>>>,
    /// Acknowledged batches that the bucket lacks; `None` while none may be inline.
    unmoved: Option<BTreeSet<BatchName>>,
    /// The number of batches that were among those.
    pub inline: u64,
    /// The number of evaluations.
    pub evaluated: u64,
}

fn name(batch: &BatchIdentity) -> BatchName {
    BatchName { producer: batch.producer % NEXT_PRODUCER, number: batch.number }
}

/// The batches in an object. Anything else has none, and neither has a truncated upload.
fn batches_in(bytes: &[u8]) -> Vec<BatchName> {
    let runs = decode_object(bytes).map(|(_, runs)| runs).unwrap_or_default();
    let runs = runs.iter().map(|run| &bytes[run.position.0 as usize..][..run.length as usize]);
    let batches = runs.flat_map(|run| walk(run).map_while(Result::ok));
    let batches = batches.filter(|(header, _)| !header.is_transactional());
    batches.filter_map(|(_, bytes)| read(bytes).ok()).map(|batch| name(&batch)).collect()
}

impl OwnerChecker {
    /// A checker of a run in which records expire, or do not.
    pub fn new(records_expire: bool) -> Self {
        Self { consumed: records_expire.then(BTreeSet::new), ..Self::default() }
    }

    /// Checks the changed objects and the events of a turn. A change may be shown more than once.
    pub fn check_turn(&mut self, bucket: &Bucket, events: &[ClientEvent]) -> Result<(), Violation> {
        for key in &bucket.changed {
            self.add_object(key, bucket);
        }
        events.iter().try_for_each(|event| self.observe(event))?;
        for key in bucket.changed.iter().filter(|key| bucket.get(key).is_none()) {
            for batch in self.objects.remove(key).unwrap_or_default() {
                self.copies.entry(batch).and_modify(|copies| *copies -= 1);
                self.check_copy(batch, || format!("its last copy is deleted with {key}"))?;
            }
        }
        Ok(())
    }

    fn add_object(&mut self, key: &str, bucket: &Bucket) {
        let Some(bytes) = bucket.get(key).filter(|_| !self.objects.contains_key(key)) else {
            return;
        };
        let batches = batches_in(bytes);
        batches.iter().for_each(|batch| *self.copies.entry(*batch).or_default() += 1);
        if let Some(unmoved) = &mut self.unmoved {
            batches.iter().for_each(|batch| _ = unmoved.remove(batch));
        }
        if !batches.is_empty() {
            self.objects.insert(key.to_owned(), batches);
        }
    }

    fn observe(&mut self, event: &ClientEvent) -> Result<(), Violation> {
        match event {
            ClientEvent::Sent(batch, kind, _) if !writes_short_lived(batch.producer) => {
                self.in_flight.insert(batch.send, (*batch, *kind));
            }
            ClientEvent::Responded(send, outcome) => {
                let Some((batch, kind)) = self.in_flight.remove(send) else { return Ok(()) };
                let offset = match outcome {
                    Ok(BatchOutcome::Appended { base_offset, .. }) => Some(*base_offset),
                    Ok(BatchOutcome::Refused(BatchRefusal::DuplicateSequence)) => None,
                    _ => return Ok(()),
                };
                let partition = batch.partition.index;
                self.acknowledged
                    .insert(name(&batch), AcknowledgedBatch { partition, offset, kind });
                self.check_copy(name(&batch), || "the cluster's bucket lacks it".to_owned())?;
            }
            ClientEvent::Read { reader, batch, .. } if *reader < FIRST_READER => {
                if let Some(consumed) = &mut self.consumed {
                    consumed.insert(name(batch));
                }
            }
            ClientEvent::Read { offset, batch, .. } => {
                if let Some(found) = &mut self.found {
                    found.entry(name(batch)).or_default().insert(*offset);
                }
            }
            ClientEvent::Trims(partition, offset) => {
                let highest = self.trimmed.entry(*partition).or_insert(*offset);
                *highest = (*offset).max(*highest);
            }
            _ => {}
        }
        Ok(())
    }

    /// Whether a batch is acknowledged, and no client has allowed its deletion.
    fn must_stay(&self, batch: BatchName) -> bool {
        let Some(acknowledged) = self.acknowledged.get(&batch) else { return false };
        let is_trimmed = acknowledged.offset < self.trimmed.get(&acknowledged.partition).copied();
        !is_trimmed && !self.consumed.as_ref().is_some_and(|consumed| consumed.contains(&batch))
    }

    fn check_copy(
        &mut self,
        batch: BatchName,
        otherwise: impl FnOnce() -> String,
    ) -> Result<(), Violation> {
        self.evaluated += 1;
        if self.copies.get(&batch).is_some_and(|copies| *copies > 0) || !self.must_stay(batch) {
            return Ok(());
        }
        if let Some(unmoved) = &mut self.unmoved {
            self.inline += u64::from(unmoved.insert(batch));
            return Ok(());
        }
        Err(format!("I-OWNER: {batch:?} is acknowledged, and {}", otherwise()))
    }

    /// Batches may be inline from now on.
    pub fn expect_inline(&mut self) {
        self.unmoved.get_or_insert_default();
    }

    /// Fails while the bucket lacks an acknowledged batch.
    pub fn all_are_moved(&self) -> Result<(), Violation> {
        match self.unmoved.iter().flatten().find(|batch| self.must_stay(**batch)) {
            Some(batch) => Err(format!("I-OWNER: {batch:?} is acknowledged, and in no object")),
            None => Ok(()),
        }
    }

    /// The operator has replaced the content of the bucket. The cluster is not to blame for what it lacks.
    pub fn expect_other_content(&mut self, bucket: &Bucket) {
        self.objects.clear();
        self.copies.clear();
        bucket.objects.keys().for_each(|key| self.add_object(key, bucket));
    }

    /// The operator accepts the loss of all batches so far.
    pub fn accept_loss(&mut self) {
        self.acknowledged.clear();
    }

    /// Marks the batches that are acknowledged now.
    pub fn mark(&self) -> AcknowledgedMark {
        AcknowledgedMark(self.acknowledged.keys().copied().collect())
    }

    /// The operator accepts the loss of the batches that were acknowledged after a mark.
    pub fn accept_loss_since(&mut self, mark: &AcknowledgedMark) {
        self.acknowledged.retain(|batch, _| mark.0.contains(batch));
    }

    /// I-ONE: the last reader has found each acknowledged batch at the offset of its response.
    pub fn all_are_in_place(&self) -> Result<(), Violation> {
        for (batch, offsets) in self.found.iter().flatten() {
            let offset = self.acknowledged.get(batch).and_then(|acknowledged| acknowledged.offset);
            if let Some(offset) = offset.filter(|offset| !offsets.contains(offset)) {
                return Err(format!(
                    "I-ONE: {batch:?} was acknowledged at {offset}, and is at {offsets:?}"
                ));
            }
        }
        Ok(())
    }

    /// Readers that start from now on must find every acknowledged batch.
    pub fn expect_last_reader(&mut self) {
        self.found = Some(BTreeMap::new());
    }

    /// Fails while the last reader lacks an acknowledged batch.
    pub fn all_are_found(&self) -> Result<(), Violation> {
        let is_found = |batch| self.found.as_ref().is_some_and(|found| found.contains_key(&batch));
        let batches = self.acknowledged.keys().copied();
        let lost: Vec<_> = batches.filter(|at| !is_found(*at) && self.must_stay(*at)).collect();
        let Some(first) = lost.first() else { return Ok(()) };
        let (lost, all) = (lost.len(), self.acknowledged.len());
        Err(format!(
            "I-OWNER: {lost} of {all} acknowledged batches cannot be read, first {first:?}"
        ))
    }

    /// D4 across epochs: the last reader has found no acknowledged batch of an idempotent producer twice. It holds
    /// only while no batch with an unknown outcome is sent again under a new epoch.
    pub fn none_is_found_twice(&self) -> Result<(), Violation> {
        for (batch, offsets) in self.found.iter().flatten().filter(|(_, at)| at.len() > 1) {
            if self.acknowledged.get(batch).is_some_and(|at| at.kind == ProducerKind::Idempotent) {
                return Err(format!("D4: {batch:?} is stored at {offsets:?}"));
            }
        }
        Ok(())
    }

    /// The number of acknowledged batches.
    pub fn acknowledged(&self) -> usize {
        self.acknowledged.len()
    }

    /// The number of acknowledged batches, once all that are in flight now are among them.
    pub fn acknowledged_or_in_flight(&self) -> usize {
        self.acknowledged.len() + self.in_flight.len()
    }
}
