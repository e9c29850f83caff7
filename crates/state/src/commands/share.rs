//! The commands of share groups. `crate::share` has the rules within a partition.
//!
//! The state keeps the [replies](super::window) to a broker's commands in flight. Without its reply, a repetition would
//! acquire records that nobody receives, or release those of a later delivery.

use std::ops::Range;
use std::sync::Arc;

use ottla_control_api::view::MovedCursor;
use ottla_format::command::{
    ChangeDeliveries, DeliveryCursor, ExpiredLocks, Fenced, GroupFence, GroupKind, GroupMetadata,
    PutGroup, RecordExchange, ShareOperation, ShareOutcome, ShareRefusal, ShareResult,
};
use ottla_format::state::{DeliveryEntry, LetterPlan, RecordLock, ShareReplyEntry};
use ottla_model::{
    BrokerAuthor, GroupEpoch, GroupId, GroupNumber, Offset, PartitionId, ProducerEpoch,
    ProducerIdAndEpoch,
};

use super::window::{KeptReplies, SequenceTurn, turn_of};
use crate::State;
use crate::semantics::SHARE_PARTITIONS_MAX;
use crate::share::{RecordDemand, SharePartition};
use crate::tables::deliveries::ShareKey;
use crate::view_changes::ViewChanges;

impl State {
    pub(super) fn change_deliveries(
        &mut self,
        change: &ChangeDeliveries,
        changes: &mut ViewChanges,
    ) -> Result<Vec<ShareResult>, Fenced> {
        let ChangeDeliveries { author, sequence, follows, ref operations } = *change;
        self.check_not_fenced(author)?;
        let last = self.deliveries.replies.get(&author.broker);
        let kept = last.filter(|last| last.epoch == author.epoch).map(|last| KeptReplies {
            sequence: last.sequence,
            last: &last.results,
            earlier: &last.earlier,
        });
        let is_first = kept.is_none();
        let earlier = match turn_of(kept, sequence, follows) {
            SequenceTurn::Next { earlier } => earlier,
            SequenceTurn::Repeated(results) => return Ok(results),
            SequenceTurn::Forgotten | SequenceTurn::Early { .. } => return Err(Fenced),
        };
        if is_first {
            self.forget_fenced_replies();
        }
        let results: Vec<_> = operations
            .iter()
            .map(|(group, operation)| self.operate(author, group, operation, changes))
            .collect();
        let reply =
            ShareReplyEntry { epoch: author.epoch, sequence, results: results.clone(), earlier };
        self.deliveries.keep_reply(author.broker, Some(reply), &mut self.tracker);
        Ok(results)
    }

    pub(super) fn expire_locks(&mut self, expired: &[ExpiredLocks], changes: &mut ViewChanges) {
        for ExpiredLocks { group, partition, until } in expired {
            let Some(key) = self.share_group(group).map(|group| (group, *partition)) else {
                continue;
            };
            let Some(mut partition) = self.share_partition(key) else { continue };
            partition.release(|lock| lock.since <= *until || self.is_fenced(lock.author));
            self.store_deliveries(key, partition, changes);
        }
    }

    /// Forgets the deliveries of a group that ceases to be a share group.
    pub(super) fn forget_deliveries(&mut self, group: &GroupId, changes: &mut ViewChanges) {
        let Some(group) = self.share_group(group) else { return };
        for (key, _) in self.deliveries.clone().of_group(group, None) {
            self.deliveries.remove(key, &mut self.tracker);
            self.show_cursor(key, None, changes);
        }
    }

    /// Shows the cursors of a share group to the brokers, or withdraws them.
    pub(super) fn show_cursors_of(
        &self,
        group: &GroupId,
        is_shown: bool,
        changes: &mut ViewChanges,
    ) {
        let Some(group) = self.share_group(group) else { return };
        for (key, _) in self.deliveries.of_group(group, None) {
            let partition = self.share_partition(key).filter(|_| is_shown);
            self.show_cursor(key, partition.map(|partition| partition.cursor()), changes);
        }
    }

    fn forget_fenced_replies(&mut self) {
        for (&broker, reply) in &self.deliveries.replies.clone() {
            if self.is_fenced(BrokerAuthor { broker, epoch: reply.epoch }) {
                self.deliveries.keep_reply(broker, None, &mut self.tracker);
            }
        }
    }

    fn operate(
        &mut self,
        author: BrokerAuthor,
        id: &GroupId,
        operation: &ShareOperation,
        changes: &mut ViewChanges,
    ) -> ShareResult {
        if matches!(operation, ShareOperation::Reset(offsets) if offsets.iter().any(|(_, start)| start.is_some()))
            && self.is_open(id.as_str())
        {
            self.create_share_group(author, id);
        }
        let group = self.share_group(id).ok_or(ShareRefusal::UnknownGroup)?;
        let mut outcome = ShareOutcome::default();
        match operation {
            ShareOperation::Exchange(exchange) => {
                outcome = self.exchange(author, group, exchange, changes)
            }
            ShareOperation::Close { member, connection } => {
                for key in self.deliveries.clone().busy_of(group, None) {
                    let Some(mut partition) = self.share_partition(key) else { continue };
                    partition.release(|lock| {
                        (&lock.member, lock.author) == (member, author)
                            && connection.is_none_or(|one| one == lock.connection)
                    });
                    self.store_deliveries(key, partition, changes);
                }
            }
            ShareOperation::Arrive { member, partitions } => {
                for key in partitions.iter().map(|id| (group, *id)) {
                    let Some(mut partition) = self.share_partition(key) else { continue };
                    partition.release(|lock| lock.member == *member && lock.author != author);
                    self.store_deliveries(key, partition, changes);
                }
            }
            ShareOperation::Start(offsets) => {
                for &(id, start) in offsets {
                    match self.share_partition((group, id)) {
                        Some(started) => outcome.cursors.push((id, Some(started.cursor()))),
                        None => self.set_start((group, id), Some(start), &mut outcome, changes),
                    }
                }
            }
            ShareOperation::Reset(_) if self.groups.by_number[&group].entry.has_members() => {
                return Err(ShareRefusal::NotEmpty);
            }
            ShareOperation::Reset(offsets) => {
                offsets.iter().for_each(|&(id, start)| {
                    self.set_start((group, id), start, &mut outcome, changes)
                });
            }
            ShareOperation::PlanLetters { source, offsets, target } => {
                outcome.producer =
                    Some(self.plan_letters((group, *source), offsets, *target, changes)?);
            }
        }
        Ok(outcome)
    }

    /// Creates an empty share group, unless clients see a group with the id. A coordinator that has loaded the id is fenced.
    fn create_share_group(&mut self, author: BrokerAuthor, id: &GroupId) {
        if self
            .groups
            .numbers
            .get(id)
            .is_some_and(|number| self.groups.by_number[number].is_listed())
        {
            return;
        }
        let (kind, fence) = (GroupKind::Share, Some(GroupFence::start(GroupEpoch(self.applied.0))));
        let metadata = GroupMetadata {
            generation: 0,
            protocol_type: kind.name().into(),
            protocol: None,
            leader: None,
            members: Vec::new(),
            application: bytes::Bytes::new(),
        };
        self.groups
            .put(&PutGroup { author, group: id.clone(), kind, metadata, fence }, &mut self.tracker);
    }

    fn exchange(
        &mut self,
        author: BrokerAuthor,
        group: GroupNumber,
        exchange: &RecordExchange,
        changes: &mut ViewChanges,
    ) -> ShareOutcome {
        let RecordExchange { connection, records_max, is_strict, .. } = *exchange;
        let lock = Arc::new(RecordLock {
            member: exchange.member.clone(),
            author,
            connection,
            since: self.time(),
        });
        let mut outcome = ShareOutcome::default();
        for (id, acknowledgements) in &exchange.acknowledgements {
            let mut partition = self.share_partition((group, *id));
            let result = partition.as_mut().map_or(Err(ShareRefusal::UnknownPartition), |one| {
                one.acknowledge(&lock, acknowledgements)
            });
            outcome.refused.extend(result.err().map(|refusal| (*id, refusal)));
            outcome.cursors.push((
                *id,
                partition.map(|one| self.store_deliveries((group, *id), one, changes)),
            ));
        }
        let turn = self.member_turn(group, &exchange.member);
        let mut demand =
            RecordDemand { lock, left: records_max.into(), is_strict, has_records: false, turn };
        for (id, offer) in &exchange.offers {
            let mut partition = self.share_partition((group, *id));
            let is_stored = self
                .topics
                .partition(*id)
                .is_some_and(|stored| offer.offsets.end <= stored.next_offset);
            let offered = partition.as_mut().filter(|_| is_stored);
            let acquired =
                offered.and_then(|shared| self.acquire_in_turn(group, shared, offer, &mut demand));
            outcome.acquired.extend(acquired.map(|ranges| (*id, ranges)));
            outcome.cursors.push((
                *id,
                partition.map(|one| self.store_deliveries((group, *id), one, changes)),
            ));
        }
        outcome
    }

    /// Replaces the state of a share partition by a start offset, or deletes it.
    fn set_start(
        &mut self,
        key @ (_, id): ShareKey,
        start: Option<Offset>,
        outcome: &mut ShareOutcome,
        changes: &mut ViewChanges,
    ) {
        let is_new = self.deliveries.get(key).is_none();
        match (self.topics.partition(id), start) {
            (_, None) if !is_new => self.deliveries.remove(key, &mut self.tracker),
            (None, _) | (_, None) => {
                return outcome.refused.push((id, ShareRefusal::UnknownPartition));
            }
            _ if is_new && self.deliveries.count() >= SHARE_PARTITIONS_MAX => {
                return outcome.refused.push((id, ShareRefusal::Full));
            }
            (Some(stored), Some(start)) => {
                let end = start.clamp(stored.log_start, stored.next_offset);
                self.deliveries.put(
                    key,
                    DeliveryEntry { end, ..DeliveryEntry::default() },
                    &mut self.tracker,
                );
            }
        }
        let cursor = self.share_partition(key).map(|partition| partition.cursor());
        self.show_cursor(key, cursor, changes);
        outcome.cursors.push((id, cursor));
    }

    /// Returns the producer of these dead letters. An unfinished plan stays, unless the group has another topic now.
    fn plan_letters(
        &mut self,
        key: ShareKey,
        offsets: &[Range<Offset>],
        target: PartitionId,
        changes: &mut ViewChanges,
    ) -> Result<ProducerIdAndEpoch, ShareRefusal> {
        let found = self.share_partition(key).zip(self.topics.partition(target));
        let (mut partition, stored) = found.ok_or(ShareRefusal::UnknownPartition)?;
        let last = partition.entry.letters.take().filter(|last| last.target.topic == target.topic);
        if let Some(open) = last.as_ref().filter(|last| !last.offsets.is_empty()) {
            return (open.target == target && open.offsets == offsets)
                .then_some(open.producer)
                .ok_or(ShareRefusal::WrongState);
        }
        if !offsets.iter().all(|offsets| partition.are_all(offsets, SharePartition::is_dead)) {
            return Err(ShareRefusal::WrongState);
        }
        let next = last.and_then(|LetterPlan { producer, .. }| {
            // After a restore, the target can have batches whose plans are lost.
            let used = stored
                .producers
                .get(producer.id)
                .map_or(producer.epoch, |one| one.epoch.max(producer.epoch));
            Some(ProducerIdAndEpoch { epoch: ProducerEpoch(used.0.checked_add(1)?), ..producer })
        });
        let producer = next.unwrap_or_else(|| ProducerIdAndEpoch {
            id: self.new_producer_id(),
            epoch: ProducerEpoch(0),
        });
        partition.entry.letters = Some(LetterPlan { target, producer, offsets: offsets.to_vec() });
        self.store_deliveries(key, partition, changes);
        Ok(producer)
    }

    fn store_deliveries(
        &mut self,
        key: ShareKey,
        partition: SharePartition,
        changes: &mut ViewChanges,
    ) -> DeliveryCursor {
        let cursor = partition.cursor();
        if self.deliveries.get(key) != Some(&partition.entry) {
            self.deliveries.put(key, partition.entry, &mut self.tracker);
            self.show_cursor(key, Some(cursor), changes);
        }
        cursor
    }

    fn show_cursor(
        &self,
        (group, partition): ShareKey,
        cursor: Option<DeliveryCursor>,
        changes: &mut ViewChanges,
    ) {
        let group = self.groups.by_number[&group].entry.id.clone();
        changes.push_cursor(MovedCursor { group, partition, applied: self.applied, cursor });
    }
}
