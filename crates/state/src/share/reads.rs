//! The queries about share groups.

use std::sync::Arc;

use ottla_control_api::{
    DueLetters, SHARE_PAGE, ShareConfigs, ShareCursors, ShareNumber, ShareProgress,
};
use ottla_format::command::{CommandBody, ConsumerSubscription, ExpiredLocks, GroupKind};
use ottla_format::state::{DeliveryEntry, DeliveryState};
use ottla_model::{GroupId, GroupNumber, Offset, PartitionId, TimestampMs};

use super::{DeliveryTerms, SharePartition, length};
use crate::State;
use crate::ages::ClockObservations;
use crate::limits::{LETTER_PARTITIONS, LETTER_RANGES, LOCKS_EXPIRED_MAX};
use crate::semantics::{DELIVERY_RANGES_MAX, DELIVERY_SPAN_MAX};
use crate::tables::deliveries::ShareKey;

impl State {
    /// The number of the share group with this id.
    pub(crate) fn share_group(&self, group: &GroupId) -> Option<GroupNumber> {
        let number = *self.groups.numbers.get(group)?;
        (self.groups.by_number[&number].entry.kind == GroupKind::Share).then_some(number)
    }

    fn share_configs(&self, group: GroupNumber) -> ShareConfigs<'_> {
        let id = &self.groups.by_number[&group].entry.id;
        let of_entities =
            self.entity_configs.entry().map(|all| ShareConfigs::new(all, id.as_str()));
        of_entities.unwrap_or_default().with_entry(self.security.group_configs(id))
    }

    pub(super) fn delivery_limit(&self, group: GroupNumber) -> u16 {
        self.share_configs(group).number(ShareNumber::DELIVERY_LIMIT) as u16
    }

    /// A share partition after the trims, config changes and dead letters since it was stored.
    pub(crate) fn share_partition(&self, key @ (group, id): ShareKey) -> Option<SharePartition> {
        let (entry, configs) = (self.deliveries.get(key)?.clone(), self.share_configs(group));
        let topic = self.topics.get(id.topic)?.info().name.as_str();
        let span =
            if self.deliveries.ranges() < DELIVERY_RANGES_MAX { DELIVERY_SPAN_MAX } else { 1 };
        let terms = DeliveryTerms {
            lock_ms: configs.number(ShareNumber::LOCK),
            delivery_limit: self.delivery_limit(group),
            window: i64::from(configs.number(ShareNumber::WINDOW)).min(span),
            span,
            is_committed: configs.is(ShareConfigs::ISOLATION, "read_committed"),
            may_renew: !configs.is(ShareConfigs::RENEW, "false"),
            // A group that consumes its own dead letters would multiply them.
            has_letters: configs.text(ShareConfigs::LETTER_TOPIC).is_some_and(|name| name != topic),
        };
        let mut partition = SharePartition { entry, terms };
        if self.are_letters_stored(&partition.entry) {
            partition.finish_letters();
        }
        partition.trim(self.topics.partition(id)?.log_start);
        Some(partition)
    }

    fn are_letters_stored(&self, entry: &DeliveryEntry) -> bool {
        entry.letters.as_ref().filter(|plan| !plan.offsets.is_empty()).is_some_and(|plan| {
            let stored = self
                .topics
                .partition(plan.target)
                .and_then(|target| target.producers.get(plan.producer.id));
            stored.is_some_and(|stored| {
                stored.epoch >= plan.producer.epoch && stored.behind_skipped().is_none()
            })
        })
    }

    /// The offset before which a group of any kind needs no record.
    pub(crate) fn consumed(&self, group: &GroupId, partition: PartitionId) -> Option<Offset> {
        match self.share_group(group) {
            Some(number) => self.deliveries.get((number, partition)).map(DeliveryEntry::start),
            None => self.groups.committed(group, partition),
        }
    }

    pub(crate) fn share_cursors(
        &self,
        group: &GroupId,
        partitions: &[PartitionId],
    ) -> Option<ShareCursors> {
        let group = self.share_group(group)?;
        let cursor = |id: &PartitionId| Some(self.share_partition((group, *id))?.cursor());
        Some(ShareCursors {
            applied: self.applied,
            cursors: partitions.iter().take(SHARE_PAGE).map(cursor).collect(),
        })
    }

    pub(crate) fn share_progress(
        &self,
        group: &GroupId,
        after: Option<PartitionId>,
    ) -> Vec<ShareProgress> {
        let keys = self
            .share_group(group)
            .into_iter()
            .flat_map(|group| self.deliveries.of_group(group, after));
        let progress = keys.filter_map(|(key @ (_, partition), _)| {
            let entry = self.share_partition(key)?.entry;
            let records = |has: fn(&DeliveryState) -> bool| -> u64 {
                entry
                    .ranges
                    .iter()
                    .filter(|range| has(&range.state))
                    .map(|range| length(&range.offsets))
                    .sum()
            };
            Some(ShareProgress {
                partition,
                start: entry.start(),
                lag: records(|_| true)
                    + length(&(entry.end..self.topics.partition(partition)?.next_offset)),
                acquired: records(|state| matches!(state, DeliveryState::Acquired(_))),
                dead: records(SharePartition::is_dead),
                redelivered: entry.redelivered,
                failed: entry.failed,
            })
        });
        progress.take(SHARE_PAGE).collect()
    }

    pub(crate) fn member_rack(&self, group: &GroupId, member: &str) -> Option<Arc<str>> {
        let members =
            &self.groups.by_number[&self.share_group(group)?].entry.metadata.as_ref()?.members;
        let at = members.binary_search_by(|one| (*one.member_id).cmp(member)).ok()?;
        ConsumerSubscription::decode(&members[at].protocols.first()?.1).ok()?.rack
    }

    pub(crate) fn due_letters(
        &self,
        groups: &[GroupId],
        mut after: Option<PartitionId>,
    ) -> Vec<DueLetters> {
        let keys = groups.iter().flat_map(|id| {
            let after = after.take();
            self.share_group(id)
                .into_iter()
                .flat_map(move |group| self.deliveries.busy_of(group, after))
        });
        let due = keys.filter_map(|key @ (group, source)| {
            let (partition, configs) = (self.share_partition(key)?, self.share_configs(group));
            let plan = partition.entry.letters.as_ref().filter(|plan| !plan.offsets.is_empty());
            let dead =
                partition.entry.ranges.iter().filter(|range| SharePartition::is_dead(&range.state));
            let ranges: Vec<_> = match plan {
                Some(plan) => plan
                    .offsets
                    .iter()
                    .flat_map(|offsets| partition.within(offsets.clone()))
                    .collect(),
                None => dead.take(LETTER_RANGES).cloned().collect(),
            };
            Some(DueLetters {
                ranges: Some(ranges).filter(|ranges| !ranges.is_empty())?,
                group: self.groups.by_number[&group].entry.id.clone(),
                source,
                topic: configs.text(ShareConfigs::LETTER_TOPIC)?.to_owned(),
                copies: configs.is(ShareConfigs::LETTER_COPY, "true"),
                planned: plan.map(|plan| plan.target),
            })
        });
        due.take(LETTER_PARTITIONS).collect()
    }

    /// The command for the share partitions with ended locks or stored dead letters.
    pub fn expired_locks(
        &self,
        now: TimestampMs,
        clocks: &ClockObservations,
    ) -> Option<CommandBody> {
        let expired = self.deliveries.busy().filter_map(|key @ (group, partition)| {
            let entry = self.deliveries.get(key)?;
            // Replicated time can pass faster than real time.
            let lock_ms =
                clocks.replicated_ms(self.share_configs(group).number(ShareNumber::LOCK).into());
            let until = TimestampMs(now.0.saturating_sub(lock_ms));
            let locks = entry.ranges.iter().filter_map(|range| match &range.state {
                DeliveryState::Acquired(lock) => Some(lock),
                _ => None,
            });
            let has_ended = locks
                .chain(&entry.reserved)
                .any(|lock| lock.since <= until || self.is_fenced(lock.author));
            let group = &self.groups.by_number[&group].entry.id;
            (has_ended || self.are_letters_stored(entry)).then(|| ExpiredLocks {
                group: group.clone(),
                partition,
                until,
            })
        });
        let expired: Vec<_> = expired.take(LOCKS_EXPIRED_MAX).collect();
        (!expired.is_empty()).then_some(CommandBody::ExpireLocks(expired))
    }
}
