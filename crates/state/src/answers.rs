//! The result of each query that a state answers by itself.
//!
//! A leader keeps some values outside the state: sessions, the members' progress, reports of missing objects,
//! and the time that condemned objects have waited. The caller answers the queries about those.

use ottla_control_api::{Query, QueryResult};

use super::State;

/// Whether the answer walks over much of the state. A server computes it off the threads that serve.
pub fn is_scan(query: &Query) -> bool {
    matches!(
        query,
        Query::OldOffsets { .. }
            | Query::OffsetsTopic(_)
            | Query::Standings(_)
            | Query::PlanMerge(_)
            | Query::ExtentsIn(_)
            | Query::TrimsBehindLost(_)
            | Query::TopicStorage { .. }
    )
}

impl State {
    /// The result of a query; `None` when it needs a value that only a leader has.
    pub fn answer(&self, query: &Query) -> Option<QueryResult> {
        Some(match query {
            Query::RenewSession(_)
            | Query::Quorum
            | Query::Condemned { .. }
            | Query::ReportMissing(_)
            | Query::TakeMissingObjects => return None,
            Query::Applied => QueryResult::Applied(self.applied()),
            Query::PartitionBounds(id) => QueryResult::PartitionBounds(self.bounds(*id)),
            Query::FindExtents(find) => QueryResult::Extents(self.find_extents(find)),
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
            Query::PartitionsWithRecords => {
                let bounds = self.all_offsets().map(|partition| partition.bounds);
                let with_records = bounds.filter(|b| b.high_watermark > b.log_start).count();
                QueryResult::PartitionsWithRecords(with_records as u64)
            }
            Query::PlanMerge(request) => QueryResult::MergePlan(self.plan_merge(request)),
            Query::ExtentsIn(objects) => QueryResult::MergePlan(self.extents_in(objects)),
            Query::TrimsBehindLost(objects) => QueryResult::Trims(self.trims_behind_lost(objects)),
            Query::Objects { after, max } => QueryResult::Objects(self.known_objects(*after, *max)),
            Query::TopicStorage { after, extents_max } => {
                QueryResult::TopicStorage(self.topic_storage(*after, *extents_max))
            }
            Query::Lease(job) => QueryResult::Lease(self.lease(*job)),
            Query::EntityConfigs => QueryResult::EntityConfigs(self.entity_configs()),
            Query::TopicSizes(topics) => QueryResult::TopicSizes(self.topic_sizes(topics)),
            Query::PartitionProducers { partition, max } => {
                QueryResult::PartitionProducers(self.partition_producers(*partition, *max))
            }
            Query::FindProducers(ids) => QueryResult::Producers(self.find_producers(ids)),
        })
    }
}
