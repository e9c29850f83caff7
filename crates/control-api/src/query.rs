//! Queries: read-only questions to the leader. They write no log.
//!
//! One row declares a query: its number between nodes, its fields in the order of their bytes, its
//! constructor and its result. A released row never changes. A query needs no feature level: a leader of an earlier
//! version answers an unknown one with [`CallError::Internal`](crate::CallError::Internal).

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_format::command::{CommittedOffset, EntityConfigs, Fenced, PartitionTrim};
use ottla_format::cut::OffsetsAtOnce;
use ottla_format::point::{ClusterPoint, PointQuery};
use ottla_format::staged::StagedBatch;
use ottla_format::wire_value::{TypedRequest, wire_messages, wire_replies};
use ottla_model::{
    AppliedIndex, BrokerAuthor, BrokerId, FeatureLevel, GroupId, JobId, ObjectId, ObjectName,
    ObjectSeq, Offset, PartitionId, ProducerId, TopicId, TransactionalId,
};

use crate::namespace_limits::{MetadataReport, NamespaceGrants, NamespaceReport, NamespaceUsage};
use crate::{
    AbsentBroker, AssignMerge, BrokerInfo, BucketHour, CondemnedPage, CrowdedTable, DocumentPage,
    DocumentRead, DueLetters, ExtentPage, ExtentPages, FindExtents, GroupState, GroupSummary,
    HeldLease, HolderStatus, InlinePage, JobHostReport, JobHosts, JobStatus, JobSummary,
    JournalPage, KnownObject, LocateExtents, MergeAssignment, MergeCursors, MergeOverview,
    MergePlan, MergeStep, MirrorPosition, ObjectStanding, OffsetsTopicPage, OffsetsTopicRead,
    OldOffsets, OpenRange, PartitionBounds, PartitionCleanup, PlanMerge, ProducerStatus,
    PurgeBacklog, PurgeProgress, QuorumStatus, Session, ShareCursors, ShareProgress, SurveyedGroup,
    SurveyedObjects, SurveyedTopic, TimestampQuery, TopicStorage, TransactionDescription,
    TransactionSummary,
};

crate::query_rows::declare_queries! {
    /// [`BrokerSessions::renew_session`](crate::BrokerSessions::renew_session). Changes only the
    /// leader's own list of sessions.
    1 RenewSession(author: BrokerAuthor) as renew_session -> Session;

    /// [`ExtentQueries::partition_bounds`](crate::ExtentQueries::partition_bounds).
    2 PartitionBounds(partition: PartitionId) as partition_bounds -> PartitionBounds;

    /// [`ExtentQueries::find_extents`](crate::ExtentQueries::find_extents).
    3 FindExtents(find: FindExtents) as find_extents -> Extents;

    /// [`ExtentQueries::find_timestamp`](crate::ExtentQueries::find_timestamp).
    4 FindTimestamp(partition: PartitionId, timestamp: TimestampQuery) as find_timestamp -> Extents;

    /// A group with all its offsets, for brokers of an earlier version.
    5 Group(group: GroupId) as group -> Group;

    /// [`GroupStore::groups_with_members`](crate::GroupStore::groups_with_members).
    6 GroupsWithMembers {
        /// Only groups behind this one.
        after: Option<GroupId>,
        /// The most groups of the result.
        max: usize,
    } as groups_with_members -> Groups;

    /// [`SweepControl::condemned`](crate::SweepControl::condemned).
    7 Condemned {
        /// The most objects of the result.
        max: usize,
    } as condemned -> Condemned;

    /// [`SweepControl::standings`](crate::SweepControl::standings).
    8 Standings(names: Vec<ObjectName>) as standings -> Standings;

    /// [`ExtentQueries::applied`](crate::ExtentQueries::applied).
    9 Applied as applied -> Applied;

    /// The brokers that are registered and not fenced.
    10 Brokers as brokers -> Brokers;

    /// The lease of a job that a process holds now.
    11 Lease(job: JobId) as lease -> Lease;

    /// The number of partitions with records.
    12 PartitionsWithRecords as partitions_with_records -> PartitionsWithRecords;

    /// [`GroupStore::groups`](crate::GroupStore::groups).
    13 Groups {
        /// Only groups behind this one.
        after: Option<GroupId>,
        /// The most groups of the result.
        max: usize,
    } as groups -> GroupSummaries;

    /// [`MergeControl::plan_merge`](crate::MergeControl::plan_merge).
    14 PlanMerge(request: PlanMerge) as plan_merge -> MergePlan;

    /// The objects of the cluster, in the order of their numbers.
    15 Objects {
        /// Only objects behind this one.
        after: Option<ObjectId>,
        /// The most objects of the result.
        max: usize,
    } as objects -> Objects;

    /// The live extents in these objects, as a merge of them would have them. Objects without any are
    /// left out.
    16 ExtentsIn(objects: Vec<ObjectId>) as extents_in -> MergePlan;

    /// Where the records of topics are stored, in the order of the topics' ids.
    17 TopicStorage {
        /// Only topics behind this one.
        after: Option<TopicId>,
        /// The result ends with the topic that reaches this number of extents.
        extents_max: u64,
    } as topic_storage -> TopicStorage;

    /// [`Inspection::quorum`](crate::Inspection::quorum).
    18 Quorum as quorum -> Quorum;

    /// [`Inspection::topic_sizes`](crate::Inspection::topic_sizes).
    19 TopicSizes(topics: Vec<TopicId>) as topic_sizes -> TopicSizes;

    /// [`Inspection::partition_producers`](crate::Inspection::partition_producers).
    20 PartitionProducers {
        /// The partition.
        partition: PartitionId,
        /// The most producers of the result.
        max: usize,
    } as partition_producers -> PartitionProducers;

    /// [`Inspection::entity_configs`](crate::Inspection::entity_configs).
    21 EntityConfigs as entity_configs -> EntityConfigs;

    /// [`ObjectCommits::find_producers`](crate::ObjectCommits::find_producers).
    22 FindProducers(producers: Vec<(PartitionId, ProducerId)>) as find_producers -> Producers;

    /// [`SweepControl::bucket_hour`](crate::SweepControl::bucket_hour).
    23 BucketHour as bucket_hour -> BucketHour;

    /// [`ExtentQueries::report_missing`](crate::ExtentQueries::report_missing). Changes only the leader's own list.
    24 ReportMissing(object: ObjectId) as report_missing -> Applied;

    /// [`SweepControl::take_missing_objects`](crate::SweepControl::take_missing_objects).
    25 TakeMissingObjects as take_missing_objects -> Objects;

    /// [`GroupStore::group_offsets`](crate::GroupStore::group_offsets).
    26 GroupOffsets {
        /// The group.
        group: GroupId,
        /// `None`: all that have an offset, for brokers of an earlier version.
        partitions: Option<Vec<PartitionId>>,
    } as group_offsets -> GroupOffsets;

    /// [`GroupStore::old_offsets`](crate::GroupStore::old_offsets).
    27 OldOffsets {
        /// The groups.
        groups: Vec<GroupId>,
        /// The offsets of the first group begin behind this partition.
        after: Option<PartitionId>,
        /// The least age.
        age_ms: i64,
    } as old_offsets -> OldOffsets;

    /// [`Inspection::feature_level`](crate::Inspection::feature_level).
    28 FeatureLevel as feature_level -> FeatureLevel;

    /// Trims of partitions that begin with records in these objects: some at a time, until all are applied.
    29 TrimsBehindLost(objects: Vec<ObjectId>) as trims_behind_lost -> Trims;

    /// [`GroupStore::group`](crate::GroupStore::group).
    30 GroupMetadata(group: GroupId) as group_metadata -> Group;

    /// All offsets of a group, in the order of their partitions.
    31 GroupOffsetPage {
        /// The group.
        group: GroupId,
        /// Only partitions behind this one.
        after: Option<PartitionId>,
        /// The most offsets of the result.
        max: usize,
    } as group_offset_page -> GroupOffsets;

    /// [`OffsetsTopicQueries::read_offsets_topic`](crate::OffsetsTopicQueries::read_offsets_topic).
    32 OffsetsTopic(reads: Vec<OffsetsTopicRead>) as offsets_topic -> OffsetsTopic;

    /// [`Inspection::absent_brokers`](crate::Inspection::absent_brokers).
    33 AbsentBrokers as absent_brokers -> AbsentBrokers;

    /// The leader writes a new claim to its object store, and names it. A caller that finds it has the same store.
    34 ProveStore as prove_store -> StoreProof;

    /// [`MoveControl::inline_extents`](crate::MoveControl::inline_extents).
    35 InlineExtents {
        /// Only extents behind this partition and base offset.
        after: Option<(PartitionId, Offset)>,
        /// The result ends with the extent that reaches this.
        bytes_max: u64,
    } as inline_extents -> InlineExtents;

    /// [`Query::TopicSpareIds`] without topics, for brokers of an earlier version.
    36 SpareIds {
        /// A hash of the client's identity.
        client: u64,
        /// Whether it gets them, or keeps them for longer.
        are_needed: bool,
    } as spare_ids -> SpareIds;

    /// [`MoveControl::await_archive`](crate::MoveControl::await_archive).
    37 AwaitArchive as await_archive -> Applied;

    /// [`TransactionControl::transactions`](crate::TransactionControl::transactions).
    38 Transactions {
        /// Only ids behind this one.
        after: Option<TransactionalId>,
        /// Only ids with an open transaction.
        only_open: bool,
    } as transactions -> Transactions;

    /// [`TransactionControl::transaction`](crate::TransactionControl::transaction).
    39 Transaction(id: TransactionalId) as transaction -> Transaction;

    /// [`TransactionControl::open_ranges`](crate::TransactionControl::open_ranges).
    40 OpenRanges(partition: PartitionId) as open_ranges -> OpenRanges;

    /// [`GroupStore::pending_offsets`](crate::GroupStore::pending_offsets).
    41 PendingOffsets(group: GroupId) as pending_offsets -> PendingOffsets;

    /// One step of the planner of levels from the caller's cursors. It assigns nothing.
    42 NextMerge {
        /// The objects that may be merged.
        request: PlanMerge,
        /// Those of the previous step.
        cursors: MergeCursors,
        /// The most extents of a range of partitions. The leader has a bound of its own.
        extents_max: usize,
    } as next_merge -> MergeStep;

    /// [`MergeControl::assign_merge`](crate::MergeControl::assign_merge). Changes only the leader's own list.
    43 AssignMerge(request: AssignMerge) as assign_merge -> MergeAssignment;

    /// [`MergeControl::merge_overview`](crate::MergeControl::merge_overview).
    44 MergeOverview as merge_overview -> MergeOverview;

    /// The progress of a purge. The leader renews its archive until that starts at this entry or later.
    45 PurgeProgress(archive_start: AppliedIndex) as purge_progress -> PurgeProgress;

    /// [`Surveys::survey_topics`](crate::Surveys::survey_topics).
    46 SurveyTopics(from: TopicId, max: usize) as survey_topics -> SurveyedTopics;

    /// [`Surveys::survey_groups`](crate::Surveys::survey_groups).
    47 SurveyGroups(from: GroupId, max: usize) as survey_groups -> SurveyedGroups;

    /// [`Surveys::survey_objects`](crate::Surveys::survey_objects).
    48 SurveyObjects as survey_objects -> SurveyedObjects;

    /// [`ShareControl::share_cursors`](crate::ShareControl::share_cursors).
    49 ShareCursors(group: GroupId, partitions: Vec<PartitionId>) as share_cursors -> ShareCursors;

    /// [`ShareControl::share_progress`](crate::ShareControl::share_progress).
    50 ShareProgress(group: GroupId, after: Option<PartitionId>) as share_progress -> ShareProgress;

    /// [`ShareControl::member_rack`](crate::ShareControl::member_rack).
    51 MemberRack(group: GroupId, member: Arc<str>) as member_rack -> MemberRack;

    /// [`ShareControl::due_letters`](crate::ShareControl::due_letters).
    52 DueLetters(groups: Vec<GroupId>, after: Option<PartitionId>) as due_letters -> DueLetters;

    /// One wait of [`confirm_archived`](crate::confirm_archived) for an entry; `None`: the last command so far.
    53 Archived(entry: Option<AppliedIndex>) as archived -> Archived;

    /// The entry up to which the archive lacks only ticks. The leader ships its log at once if that is before `wanted`.
    54 ArchivedUpTo(wanted: AppliedIndex) as archived_up_to -> Applied;

    /// The progress of retention and key compaction in each partition of a topic.
    55 TopicCleanup(topic: TopicId) as topic_cleanup -> TopicCleanup;

    /// The ages of the oldest deletions that are not purged.
    56 PurgeBacklog as purge_backlog -> PurgeBacklog;

    /// [`Surveys::crowded_tables`](crate::Surveys::crowded_tables).
    57 CrowdedTables as crowded_tables -> CrowdedTables;

    /// All stored jobs, the oldest first.
    58 Jobs as jobs -> Jobs;

    /// A stored job.
    59 Job(job: JobId) as job -> Job;

    /// [`Query::InlineExtents`] for any controller that has applied an entry, or does so within a moment.
    60 AppliedInlineExtents {
        /// That entry.
        applied: AppliedIndex,
        /// Only extents behind this partition and base offset.
        after: Option<(PartitionId, Offset)>,
    } as applied_inline_extents -> InlineExtents;

    /// [`BrokerSessions::report_producers`](crate::BrokerSessions::report_producers). Changes only the leader's memory.
    61 ReportProducers(broker: BrokerId) as report_producers -> InlineRate;

    /// [`BrokerSessions::has_spare_ids`](crate::BrokerSessions::has_spare_ids).
    62 TopicSpareIds {
        /// A hash of the client's identity for each of its topics.
        keys: Vec<u64>,
        /// Whether it gets them, or keeps them for longer.
        are_needed: bool,
    } as topic_spare_ids -> SpareIds;

    /// A page of documents.
    63 Documents(reads: Vec<DocumentRead>) as documents -> Documents;

    /// The end of each partition of these topics.
    64 MirrorPositions(topics: Vec<TopicId>) as mirror_positions -> MirrorPositions;

    /// The lanes that have a table, or a topic that needs one.
    65 TableLanes as table_lanes -> TableLanes;

    /// The offsets of these topics, or of all, from one state.
    66 CutOffsets(topics: Option<Vec<TopicId>>) as cut_offsets -> CutOffsets;

    /// A broker's use of the limits of namespaces. Changes only the leader's memory.
    67 ReportNamespaces(report: NamespaceReport) as report_namespaces -> NamespaceGrants;

    /// The use of all namespaces, in the measures that version 0.4.0 knows; empty in a cluster without any.
    68 NamespaceUsage as namespace_usage -> NamespaceUsage;
    /// The same in all measures, with the crowded shares. Only the leader's own observer asks for it.
    75 MetadataReport as metadata_report -> MetadataReport;
    /// Fails with `OverLimit` if the group's namespace has no room for these share partitions. The caller ignores any
    /// other error, such as that of an earlier leader.
    76 AdmitShareStart(group: GroupId, partitions: Vec<PartitionId>) as admit_share_start -> Applied;

    /// The tables and holds that count towards the `stored.bytes` of these namespaces, or of all.
    74 StorageCharges(namespaces: Option<Vec<Arc<str>>>) as storage_charges -> StorageCharges;

    /// [`ExtentQueries::locate_extents`](crate::ExtentQueries::locate_extents).
    69 LocateExtents(locate: LocateExtents) as locate_extents -> ExtentPages;

    /// [`Query::ExtentsIn`], with the indexed extents of the index objects that pin these objects.
    70 ExtentsAndIndexesIn(objects: Vec<ObjectId>) as extents_and_indexes_in -> MergePlan;

    /// The objects that an index object pins. Their live bytes are those of its lists.
    71 PinnedObjects(index: ObjectId) as pinned_objects -> Objects;

    /// A node's offer to run stored jobs. Changes only the leader's memory.
    72 ReportJobHost(report: JobHostReport) as report_job_host -> JobHosts;

    /// A page of the present point.
    77 Point(query: PointQuery) as point -> Point;
    /// The asked controller, whether it leads or not, as a holder for a broker.
    78 HolderStatus(broker: BrokerId) as holder_status -> HolderStatus;
    /// Batches from the journal of the asked controller.
    79 JournalBatches(batches: Vec<StagedBatch>) as journal_batches -> JournalPage;
    /// [`ObjectCommits::await_upload_call`](crate::ObjectCommits::await_upload_call).
    80 AwaitUploadCall(author: BrokerAuthor, first: ObjectSeq) as await_upload_call -> UploadCall;
    /// Waits until no extent that is staged now is staged any more.
    81 SettleStaged as settle_staged -> Applied;
}

wire_replies! {
    /// The leader's result for a [`Query`].
    pub enum QueryResult as "query result" in mod results;

    /// To [`Query::RenewSession`].
    1 Session(session: Result<Session, Fenced>);
    /// To [`Query::PartitionBounds`]; `None`: no such partition.
    2 PartitionBounds(bounds: Option<PartitionBounds>);
    /// To [`Query::FindExtents`] and [`Query::FindTimestamp`].
    3 Extents(extents: ExtentPage);
    /// To [`Query::Group`] and [`Query::GroupMetadata`].
    4 Group(group: Option<GroupState>);
    /// To [`Query::GroupsWithMembers`].
    5 Groups(groups: Vec<GroupId>);
    /// To [`Query::Condemned`].
    6 Condemned(page: CondemnedPage);
    /// To [`Query::Standings`].
    7 Standings(standings: Vec<ObjectStanding>);
    /// To [`Query::Applied`] and [`Query::ReportMissing`].
    8 Applied(applied: AppliedIndex);
    /// To [`Query::Brokers`], in the order of their ids.
    9 Brokers(brokers: Vec<BrokerInfo>);
    /// To [`Query::Lease`]; `None`: no process holds it.
    10 Lease(lease: Option<HeldLease>);
    /// To [`Query::PartitionsWithRecords`].
    11 PartitionsWithRecords(partitions: u64);
    /// To [`Query::Groups`].
    12 GroupSummaries(groups: Vec<GroupSummary>);
    /// To [`Query::PlanMerge`] and [`Query::ExtentsIn`].
    13 MergePlan(plan: MergePlan);
    /// To [`Query::Objects`] and [`Query::TakeMissingObjects`].
    14 Objects(objects: Vec<KnownObject>);
    /// To [`Query::TopicStorage`].
    15 TopicStorage(topics: Vec<TopicStorage>);
    /// To [`Query::Quorum`].
    16 Quorum(status: QuorumStatus);
    /// To [`Query::TopicSizes`].
    17 TopicSizes(sizes: Vec<Vec<u64>>);
    /// To [`Query::PartitionProducers`]; `None`: no such partition.
    18 PartitionProducers(producers: Option<Vec<ProducerStatus>>);
    /// To [`Query::EntityConfigs`].
    19 EntityConfigs(configs: EntityConfigs);
    /// To [`Query::FindProducers`], in its order; `None`: unknown there.
    20 Producers(producers: Vec<Option<ProducerStatus>>);
    /// To [`Query::BucketHour`].
    21 BucketHour(hour: Option<BucketHour>);
    /// To [`Query::GroupOffsets`] and [`Query::GroupOffsetPage`].
    22 GroupOffsets(offsets: BTreeMap<PartitionId, CommittedOffset>);
    /// To [`Query::OldOffsets`].
    23 OldOffsets(offsets: OldOffsets);
    /// To [`Query::FeatureLevel`].
    24 FeatureLevel(level: FeatureLevel);
    /// To [`Query::TrimsBehindLost`].
    25 Trims(trims: Vec<PartitionTrim>);
    /// To [`Query::OffsetsTopic`].
    26 OffsetsTopic(page: OffsetsTopicPage);
    /// To [`Query::AbsentBrokers`], in the order of their ids.
    27 AbsentBrokers(brokers: Vec<AbsentBroker>);
    /// To [`Query::ProveStore`]: the claim's number and holder; `None`: this leader has no store.
    28 StoreProof(claim: Option<(u64, u64)>);
    /// To [`Query::InlineExtents`].
    29 InlineExtents(page: InlinePage);
    /// To [`Query::SpareIds`].
    30 SpareIds(are_shown: bool);
    /// To [`Query::Transactions`].
    31 Transactions(ids: Vec<TransactionSummary>);
    /// To [`Query::Transaction`]; `None`: no such id.
    32 Transaction(description: Option<TransactionDescription>);
    /// To [`Query::OpenRanges`].
    33 OpenRanges(open: Vec<OpenRange>);
    /// To [`Query::PendingOffsets`].
    34 PendingOffsets(partitions: Vec<PartitionId>);
    /// To [`Query::NextMerge`].
    35 MergeStep(step: MergeStep);
    /// To [`Query::AssignMerge`].
    36 MergeAssignment(assignment: Result<MergeAssignment, Fenced>);
    /// To [`Query::MergeOverview`].
    37 MergeOverview(overview: MergeOverview);
    /// To [`Query::PurgeProgress`].
    38 PurgeProgress(progress: PurgeProgress);
    /// To [`Query::SurveyTopics`].
    39 SurveyedTopics(topics: Vec<SurveyedTopic>);
    /// To [`Query::SurveyGroups`].
    40 SurveyedGroups(groups: Vec<SurveyedGroup>);
    /// To [`Query::SurveyObjects`].
    41 SurveyedObjects(objects: SurveyedObjects);
    /// To [`Query::ShareCursors`].
    42 ShareCursors(cursors: Option<ShareCursors>);
    /// To [`Query::ShareProgress`].
    43 ShareProgress(progress: Vec<ShareProgress>);
    /// To [`Query::MemberRack`].
    44 MemberRack(rack: Option<Arc<str>>);
    /// To [`Query::DueLetters`].
    45 DueLetters(letters: Vec<DueLetters>);
    /// To [`Query::Archived`]: the entry, if the archive still lacks it.
    46 Archived(missing: Option<AppliedIndex>);
    /// To [`Query::TopicCleanup`], in the order of the partitions; empty: no such topic.
    47 TopicCleanup(partitions: Vec<PartitionCleanup>);
    /// To [`Query::PurgeBacklog`].
    48 PurgeBacklog(backlog: PurgeBacklog);
    /// To [`Query::CrowdedTables`].
    49 CrowdedTables(tables: Vec<CrowdedTable>);
    /// To [`Query::Jobs`].
    50 Jobs(jobs: Vec<JobSummary>);
    /// To [`Query::Job`]; `None`: no such job.
    51 Job(status: Option<JobStatus>);
    /// To [`Query::ReportProducers`], in bytes per second.
    52 InlineRate(rate: u64);
    /// To [`Query::Documents`].
    53 Documents(page: DocumentPage);
    /// To [`Query::MirrorPositions`].
    54 MirrorPositions(positions: Vec<MirrorPosition>);
    /// To [`Query::TableLanes`]: the sum of [`TableLane::bit`](crate::TableLane::bit).
    55 TableLanes(lanes: u64);
    /// To [`Query::CutOffsets`]; `None`: they are too many for a cut.
    56 CutOffsets(offsets: Option<OffsetsAtOnce>);
    /// To [`Query::ReportNamespaces`].
    57 NamespaceGrants(grants: NamespaceGrants);
    /// To [`Query::NamespaceUsage`].
    58 NamespaceUsage(usage: NamespaceUsage);
    /// To [`Query::StorageCharges`].
    74 StorageCharges(charges: crate::ChargesByNamespace);
    /// To [`Query::MetadataReport`].
    65 MetadataReport(report: MetadataReport);
    /// To [`Query::LocateExtents`].
    59 ExtentPages(pages: ExtentPages);
    /// To [`Query::ReportJobHost`].
    60 JobHosts(hosts: JobHosts);
    /// To [`Query::Point`]; `None`: it is too large.
    77 Point(page: Option<ClusterPoint>);
    /// To [`Query::HolderStatus`].
    78 HolderStatus(status: HolderStatus);
    /// To [`Query::JournalBatches`].
    79 JournalPage(page: JournalPage);
    /// To [`Query::AwaitUploadCall`].
    80 UploadCall(last_flush: Option<ObjectSeq>);
}
