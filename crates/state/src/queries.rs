//! Queries of brokers and of the controller's own tasks.
//!
//! A leader keeps some values outside the state: sessions, the members' progress, reports of missing objects,
//! and the time that condemned objects have waited. The caller answers the queries about those.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::view::{ClusterView, PartitionSnapshot, TopicInfo};
use ottla_control_api::{
    BrokerInfo, GroupState, GroupSummary, OFFSETS_TOPIC_ID, OldOffsets, PartitionBounds,
    ProducerStatus, Query, QueryResult,
};
use ottla_format::command::{CommittedOffset, EntityConfigs};
use ottla_format::state::ProducerEntry;
use ottla_model::{
    BrokerAuthor, BrokerEpoch, GroupId, PartitionId, ProducerId, TimestampMs, TopicId,
};

use super::State;
use super::semantics::{FULL_OFFSETS_TOPIC_FROM, PRODUCER_ID_BAND, PRODUCER_IDS_SKIPPED};
use crate::limits::OLD_OFFSETS_MAX;

/// Whether the answer walks over much of the state. A server computes it off the threads that serve.
pub fn is_scan(query: &Query) -> bool {
    matches!(
        query,
        Query::OldOffsets { .. }
            | Query::OffsetsTopic(_)
            | Query::Standings(_)
            | Query::PlanMerge(_)
            | Query::NextMerge { .. }
            | Query::ExtentsIn(_)
            | Query::ExtentsAndIndexesIn(_)
            | Query::TrimsBehindLost(_)
            | Query::TopicStorage { .. }
            | Query::TopicCleanup(_)
            | Query::Transactions { .. }
            | Query::SurveyTopics(..)
            | Query::SurveyGroups(..)
            | Query::CrowdedTables
            | Query::CutOffsets(_)
            | Query::MirrorPositions(_)
            | Query::Point(_)
            | Query::TableLanes
            | Query::StorageCharges(_)
            | Query::ShareProgress(..)
    )
}

impl State {
    /// The result of a query; `None` when it needs a value that only a leader has.
    #[expect(clippy::too_many_lines, reason = "one arm per query")]
    pub fn answer(&self, query: &Query) -> Option<QueryResult> {
        let result = match query {
            Query::RenewSession(_)
            | Query::Quorum
            | Query::ProveStore
            | Query::SpareIds { .. }
            | Query::TopicSpareIds { .. }
            | Query::ReportProducers(_)
            | Query::ReportNamespaces(_)
            | Query::ReportJobHost(_)
            | Query::NamespaceUsage
            | Query::MetadataReport
            | Query::AdmitShareStart(..)
            | Query::AwaitArchive
            | Query::Archived(_)
            | Query::ArchivedUpTo(_)
            | Query::AssignMerge(_)
            | Query::MergeOverview
            | Query::PurgeProgress(_)
            | Query::Condemned { .. }
            | Query::ReportMissing(_)
            | Query::HolderStatus(_)
            | Query::JournalBatches(_)
            | Query::AwaitUploadCall(..)
            | Query::SettleStaged
            | Query::TakeMissingObjects => return None,
            Query::Applied => QueryResult::Applied(self.applied()),
            Query::PartitionBounds(id) => QueryResult::PartitionBounds(self.bounds(*id)),
            Query::FindExtents(find) => QueryResult::Extents(self.find_extents(find)),
            Query::LocateExtents(locate) => {
                QueryResult::ExtentPages(self.locate_extents(&locate.finds))
            }
            Query::FindTimestamp(partition, timestamp) => {
                QueryResult::Extents(self.find_timestamp(*partition, *timestamp))
            }
            Query::Group(group) => QueryResult::Group(self.group(group)),
            Query::GroupMetadata(group) => QueryResult::Group(self.group_metadata(group)),
            Query::GroupOffsetPage { group, after, max } => {
                QueryResult::GroupOffsets(self.group_offsets_after(group, *after, *max))
            }
            Query::GroupOffsets { group, partitions } => {
                QueryResult::GroupOffsets(self.group_offsets(group, partitions.as_deref()))
            }
            Query::OldOffsets { groups, after, age_ms } => {
                QueryResult::OldOffsets(self.old_offsets(groups, *after, *age_ms))
            }
            Query::FeatureLevel => QueryResult::FeatureLevel(self.feature_level()),
            Query::GroupsWithMembers { after, max } => {
                QueryResult::Groups(self.groups_with_members(after.as_ref(), *max))
            }
            Query::Groups { after, max } => {
                QueryResult::GroupSummaries(self.groups(after.as_ref(), *max))
            }
            Query::OffsetsTopic(reads) => QueryResult::OffsetsTopic(self.offsets_topic(reads)),
            Query::BucketHour => QueryResult::BucketHour(self.bucket_hour()),
            Query::Standings(names) => QueryResult::Standings(self.standings(names)),
            Query::Brokers => QueryResult::Brokers(self.living_brokers().collect()),
            Query::AbsentBrokers => QueryResult::AbsentBrokers(self.absent_brokers()),
            Query::PartitionsWithRecords => {
                let bounds = self.all_offsets().map(|partition| partition.bounds);
                let with_records = bounds.filter(|b| b.high_watermark > b.log_start).count();
                QueryResult::PartitionsWithRecords(with_records as u64)
            }
            Query::PlanMerge(request) => QueryResult::MergePlan(self.plan_merge(request)),
            Query::NextMerge { request, cursors, extents_max } => {
                QueryResult::MergeStep(self.next_merge(request, cursors.clone(), *extents_max))
            }
            Query::ExtentsIn(objects) => QueryResult::MergePlan(self.extents_in(objects)),
            Query::ExtentsAndIndexesIn(objects) => {
                QueryResult::MergePlan(self.extents_and_indexes_in(objects))
            }
            Query::PinnedObjects(index) => QueryResult::Objects(self.pinned_objects(*index)),
            Query::TrimsBehindLost(objects) => QueryResult::Trims(self.trims_behind_lost(objects)),
            Query::Objects { after, max } => QueryResult::Objects(self.known_objects(*after, *max)),
            Query::TopicStorage { after, extents_max } => {
                QueryResult::TopicStorage(self.topic_storage(*after, *extents_max))
            }
            Query::SurveyTopics(from, max) => {
                QueryResult::SurveyedTopics(self.survey_topics(*from, *max))
            }
            Query::SurveyGroups(from, max) => {
                QueryResult::SurveyedGroups(self.survey_groups(from, *max))
            }
            Query::TopicCleanup(topic) => QueryResult::TopicCleanup(self.topic_cleanup(*topic)),
            Query::PurgeBacklog => QueryResult::PurgeBacklog(self.purge_backlog()),
            Query::CrowdedTables => QueryResult::CrowdedTables(self.crowded_tables()),
            Query::SurveyObjects => QueryResult::SurveyedObjects(self.survey_objects()),
            Query::ShareCursors(group, partitions) => {
                QueryResult::ShareCursors(self.share_cursors(group, partitions))
            }
            Query::ShareProgress(group, after) => {
                QueryResult::ShareProgress(self.share_progress(group, *after))
            }
            Query::MemberRack(group, member) => {
                QueryResult::MemberRack(self.member_rack(group, member))
            }
            Query::DueLetters(groups, after) => {
                QueryResult::DueLetters(self.due_letters(groups, *after))
            }
            Query::Lease(job) => QueryResult::Lease(self.lease(*job)),
            Query::Documents(reads) => QueryResult::Documents(self.document_page(reads)),
            Query::MirrorPositions(topics) => {
                QueryResult::MirrorPositions(self.mirror_positions(topics))
            }
            Query::CutOffsets(topics) => {
                QueryResult::CutOffsets(self.offsets_at_once(topics.as_deref()))
            }
            Query::Point(query) => QueryResult::Point(self.point(query)),
            Query::TableLanes => QueryResult::TableLanes(self.table_lanes()),
            Query::StorageCharges(_) => QueryResult::StorageCharges(self.storage_charges()),
            Query::Jobs => QueryResult::Jobs(self.job_summaries()),
            Query::Job(job) => QueryResult::Job(self.job_status(*job)),
            Query::EntityConfigs => QueryResult::EntityConfigs(self.entity_configs()),
            Query::TopicSizes(topics) => QueryResult::TopicSizes(self.topic_sizes(topics)),
            Query::PartitionProducers { partition, max } => {
                QueryResult::PartitionProducers(self.partition_producers(*partition, *max))
            }
            Query::InlineExtents { after, bytes_max } => {
                QueryResult::InlineExtents(self.inline_extents(*after, *bytes_max))
            }
            Query::AppliedInlineExtents { after, .. } => {
                QueryResult::InlineExtents(self.inline_extents(*after, u64::MAX))
            }
            Query::FindProducers(ids) => QueryResult::Producers(self.find_producers(ids)),
            Query::Transactions { after, only_open } => {
                QueryResult::Transactions(self.transactions(after.as_ref(), *only_open))
            }
            Query::Transaction(id) => QueryResult::Transaction(self.transaction(id)),
            Query::OpenRanges(partition) => QueryResult::OpenRanges(self.open_ranges(*partition)),
            Query::PendingOffsets(group) => {
                QueryResult::PendingOffsets(self.transactions.pending_partitions(group))
            }
        };
        assert!(query.is_answered_by(&result), "{query:?} is declared with another result");
        Some(result)
    }

    /// The view of a broker with an interest in these partitions.
    pub fn view(&self, interest: impl IntoIterator<Item = PartitionId>) -> ClusterView {
        let stored = self.topics.iter().map(|topic| Arc::clone(topic.info()));
        ClusterView {
            applied: self.applied,
            brokers: self.brokers.infos().collect(),
            absent_brokers: self.absent_in_view(),
            leader_epoch: self.leader_epoch(),
            topics: stored.chain(self.offsets_topic.stored()).collect(),
            partitions: self.offsets(interest).collect(),
        }
    }

    /// A stored topic, or from feature level 9 on the offsets topic.
    pub(crate) fn topic_info(&self, topic: TopicId) -> Option<Arc<TopicInfo>> {
        if topic == OFFSETS_TOPIC_ID && self.feature_level() >= FULL_OFFSETS_TOPIC_FROM {
            return Some(self.offsets_topic.info());
        }
        self.topics.get(topic).map(|topic| Arc::clone(topic.info()))
    }

    /// The offsets of those partitions that exist.
    pub fn offsets(
        &self,
        partitions: impl IntoIterator<Item = PartitionId>,
    ) -> impl Iterator<Item = PartitionSnapshot> {
        let offsets =
            move |partition| Some(PartitionSnapshot { partition, bounds: self.bounds(partition)? });
        partitions.into_iter().filter_map(offsets)
    }

    /// The offsets of all partitions, in order.
    pub fn all_offsets(&self) -> impl Iterator<Item = PartitionSnapshot> {
        let partitions = self.topics.partitions();
        partitions.map(|(partition, state)| PartitionSnapshot { partition, bounds: state.bounds() })
    }

    /// A partition's offsets; `None` when it does not exist.
    pub fn bounds(&self, partition: PartitionId) -> Option<PartitionBounds> {
        self.topics.partition(partition).map(|partition| partition.bounds())
    }

    /// The bytes of each partition of these topics; none of a topic that does not exist.
    pub fn topic_sizes(&self, topics: &[TopicId]) -> Vec<Vec<u64>> {
        let sizes = |topic: &TopicId| {
            let partitions =
                self.topics.get(*topic).into_iter().flat_map(|topic| topic.partitions());
            partitions.map(|(_, partition)| partition.extents().bytes()).collect()
        };
        topics.iter().map(sizes).collect()
    }

    /// The `max` newest producers that a partition remembers; `None` when it does not exist.
    pub fn partition_producers(
        &self,
        partition: PartitionId,
        max: usize,
    ) -> Option<Vec<ProducerStatus>> {
        let producers = self.topics.partition(partition)?.producers();
        let newest = producers.iter().rev().take(max);
        Some(newest.map(|(id, entry)| self.producer_status(id, entry)).collect())
    }

    /// Producers as their partitions remember them, in order.
    pub fn find_producers(
        &self,
        producers: &[(PartitionId, ProducerId)],
    ) -> Vec<Option<ProducerStatus>> {
        let find = |(partition, id): &(PartitionId, ProducerId)| {
            let entry = self.topics.partition(*partition)?.producers().get(*id)?;
            Some(self.producer_status(*id, entry))
        };
        producers.iter().map(find).collect()
    }

    fn producer_status(&self, id: ProducerId, entry: &ProducerEntry) -> ProducerStatus {
        ProducerStatus {
            id,
            epoch: entry.epoch,
            last_sequence: entry.batches().last().map(|batch| batch.last_sequence),
            last_use: TimestampMs(entry.last_use.0.saturating_add(self.wall_offset_ms())),
        }
    }

    /// A group; `None` when it has neither members nor offsets.
    pub fn group(&self, group: &GroupId) -> Option<GroupState> {
        self.groups.get(group)
    }

    /// A group's metadata, with its first offset if it has any.
    pub fn group_metadata(&self, group: &GroupId) -> Option<GroupState> {
        self.groups.metadata(group)
    }

    /// The first `max` offsets of a group behind the partition `after`, in order.
    pub fn group_offsets_after(
        &self,
        group: &GroupId,
        after: Option<PartitionId>,
        max: usize,
    ) -> BTreeMap<PartitionId, CommittedOffset> {
        self.groups.offsets_after(group, after, max)
    }

    /// The offsets of a group in these partitions, or all of them.
    pub fn group_offsets(
        &self,
        group: &GroupId,
        partitions: Option<&[PartitionId]>,
    ) -> BTreeMap<PartitionId, CommittedOffset> {
        self.groups.offsets(group, partitions)
    }

    /// The first [`OLD_OFFSETS_MAX`] offsets of groups that were committed so many milliseconds ago, or earlier.
    /// Those of the first group begin behind the partition `after`.
    pub fn old_offsets(
        &self,
        groups: &[GroupId],
        mut after: Option<PartitionId>,
        age_ms: i64,
    ) -> OldOffsets {
        let until = TimestampMs(self.time().0.saturating_sub(age_ms));
        let (mut left, mut last) = (OLD_OFFSETS_MAX, None);
        let mut partitions = BTreeMap::new();
        for group in groups {
            let old = self.groups.old_offsets(group, after.take(), until, left);
            let Some(last_of_group) = old.last() else { continue };
            last = Some((group.clone(), *last_of_group));
            left -= old.len();
            partitions.insert(group.clone(), old);
            if left == 0 {
                break;
            }
        }
        OldOffsets { until, partitions, last: last.filter(|_| left == 0) }
    }

    /// The first `max` groups with members after the id `after`, in the order of their ids.
    pub fn groups_with_members(&self, after: Option<&GroupId>, max: usize) -> Vec<GroupId> {
        self.groups.with_members(after, max)
    }

    /// The first `max` groups with metadata or offsets after the id `after`, in the order of their ids.
    pub fn groups(&self, after: Option<&GroupId>, max: usize) -> Vec<GroupSummary> {
        self.groups.list(after, max)
    }

    /// The configs of all brokers and clients.
    pub fn entity_configs(&self) -> EntityConfigs {
        self.entity_configs.entry().cloned().unwrap_or_default()
    }

    /// Whether the author's broker epoch is fenced, or was never assigned.
    pub fn is_fenced(&self, author: BrokerAuthor) -> bool {
        self.brokers.unfenced(author).is_none()
    }

    /// The brokers whose epochs are not fenced, by their ids.
    pub fn living_brokers(&self) -> impl Iterator<Item = BrokerInfo> {
        self.brokers.infos()
    }

    /// The newest epoch of each broker, with the first of its objects that no command has decided.
    pub fn undecided_uploads(&self) -> impl Iterator<Item = (BrokerEpoch, ottla_model::ObjectSeq)> {
        self.brokers.iter().map(|(_, broker)| (broker.entry().epoch, broker.entry().next))
    }

    /// The name of an upload of a broker that is not fenced, unless a command has decided its object.
    pub fn undecided_upload(
        &self,
        author: BrokerAuthor,
        seq: ottla_model::ObjectSeq,
        attempt: ottla_model::Attempt,
    ) -> Option<ottla_model::ObjectName> {
        let entry = self.brokers.unfenced(author)?.entry();
        (seq >= entry.next).then(|| ottla_model::ObjectName::wal(author, entry.nonce, seq, attempt))
    }

    /// The brokers whose epochs are not fenced: each has a session.
    pub fn unfenced_brokers(&self) -> impl Iterator<Item = BrokerAuthor> {
        self.brokers.infos().map(|info| info.author)
    }

    /// How often entries were given up: each time skips more producer ids than are ever assigned.
    pub fn accepted_losses(&self) -> u32 {
        let losses =
            self.tracker.counters.next_producer_id.0 % PRODUCER_ID_BAND / PRODUCER_IDS_SKIPPED;
        u32::try_from(losses).unwrap_or_default()
    }

    /// The epoch that the next registration gets. No object of this state has it.
    pub fn next_broker_epoch(&self) -> BrokerEpoch {
        self.tracker.counters.next_broker_epoch
    }

    /// The number of the next committed object.
    pub fn next_object(&self) -> ottla_model::ObjectId {
        self.tracker.counters.next_object
    }

    /// Whether producers may have been last used at `until` or earlier. Checked before a command
    /// that expires them is proposed.
    pub fn has_producers_used_until(&self, until: TimestampMs) -> bool {
        self.topics.has_producers_used_until(until)
    }

    /// Whether a group has been without members and without a commit since `until` or longer.
    pub fn has_idle_groups(&self, until: TimestampMs) -> bool {
        self.groups.has_idle_since(until)
    }

    /// Whether no topic, object, group or transactional id exists: nothing that is kept has a time yet.
    pub fn is_without_times(&self) -> bool {
        self.topics.is_empty()
            && self.transactions.counts().0 == 0
            && self.objects.is_empty()
            && self.groups.by_number.is_empty()
    }
}
