//! The operations of the job that adds partitions to topics under load. They use stored names, and stay within the limits
//! of a tenant. A growth needs the rights and the quota with which the topic's owner could add the partitions by hand.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::PartitionBounds;
use ottla_control_api::namespace_limits::{NamespaceLimit, NamespaceMeasure};
use ottla_control_api::security::QuotaKind;
use ottla_control_api::topic_configs::{GROWTH_MOVES_KEYS, GrowthPolicy, TopicWork};
use ottla_control_api::view::TopicInfo;
use ottla_env::{compiled_once, spawn_blocking};
use ottla_format::limits::PARTITIONS_MAX;
use ottla_model::{
    GroupId, LEADER_EPOCH, NamespaceName, Offset, PartitionId, PartitionIndex, TopicId,
};
use ottla_storage::read::{FetchParams, FetchPartition, IsolationLevel, ReadError};
use ottla_telemetry::FaultKind;
use ottla_wire::batch::{self, BATCH_HEADER_BYTES};
use ottla_wire::decompress::{self, OutputLimits, Scratch};
use ottla_wire::records::records;
use tokio::time::{Instant, timeout};

use super::NewPartitions;
use super::grow::{grow, new_lists};
use crate::limits::{
    CHANGE_WAIT_MAX, KEY_SAMPLE_BYTES, KEY_SAMPLE_PARTITIONS_MAX, KEY_SAMPLE_WAIT,
    PARTITIONS_PER_TOPIC_MAX,
};
use crate::service::quotas::OPERATOR_PARTITIONS;
use crate::service::{Caller, Service, is_internal};
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

const CLIENT_ID: &str = "ottla-growth";

/// A batch that has a record with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyPosition {
    /// Its partition.
    pub partition: PartitionIndex,
    /// The offset of its first record.
    pub offset: Offset,
}

/// The operations of the job that adds partitions.
#[derive(Clone, Copy)]
pub struct GrowthService<'a>(&'a Service);

impl Service {
    /// The operations of the job that adds partitions.
    pub fn growth(&self) -> GrowthService<'_> {
        GrowthService(self)
    }

    /// Refuses configs with which a topic that has keys opts in to growth without the consent. The job looks for keys
    /// again before each growth, so a failed read refuses nothing.
    pub(in crate::service) async fn check_growth_consent(
        &self,
        topic: &TopicInfo,
        configs: &BTreeMap<String, String>,
    ) -> Result<(), ServiceError> {
        let lacks_consent = GrowthPolicy::of(configs).is_some_and(|policy| !policy.may_move_keys);
        if !lacks_consent || GrowthPolicy::of(&topic.configs).is_some() {
            return Ok(());
        }
        let found = timeout(KEY_SAMPLE_WAIT, self.growth().find_key(topic.id, &[])).await;
        let Ok(Ok(Some(KeyPosition { partition, offset }))) = found else { return Ok(()) };
        let message = format!(
            "the topic has records with keys (partition {}, near offset {offset}), and more \
             partitions send a key to another one, out of order with its earlier records: set \
             {GROWTH_MOVES_KEYS}=true to accept that",
            partition.0
        );
        Err(ServiceError::new(Kind::InvalidConfig, message))
    }
}

impl GrowthService<'_> {
    /// A number that changes with the topics of this broker's view.
    pub fn topics_revision(self) -> u64 {
        self.0.context.view.topics_revision()
    }

    /// The topics that have opted in.
    pub fn topics(self) -> Vec<Arc<TopicInfo>> {
        let mut topics = self.all_topics();
        topics.retain(|topic| GrowthPolicy::of(&topic.configs).is_some() && !is_internal(topic));
        topics
    }

    fn all_topics(self) -> Vec<Arc<TopicInfo>> {
        self.0.resolver(&self.0.own_caller(CLIENT_ID)).stored_topics()
    }

    /// The policy of a topic. A mirror has none until its promotion.
    pub fn policy(self, topic: &TopicInfo) -> Option<GrowthPolicy> {
        let settings = self.0.context.cluster.of_topic(topic);
        GrowthPolicy::of(&topic.configs).filter(|_| !settings.is_mirrored)
    }

    /// Checks that the owner of a topic's growth has ALTER on it, and room in its `controller_mutation_rate`. Returns that
    /// owner; `None` for a policy from before policies had owners.
    pub fn check_owner(self, topic: &TopicInfo) -> Result<Option<Caller>, ServiceError> {
        let owner = self.0.work_authority().owner_of(TopicWork::Growth, topic, CLIENT_ID)?;
        let Some(owner) = owner.map(|owner| owner.access().caller().clone()) else {
            return Ok(None);
        };
        if !self.0.quotas.pause(&owner, QuotaKind::ControllerMutationRate).is_zero() {
            let shown = owner.principal.local();
            let message = format!("its owner {shown} has used up its controller_mutation_rate");
            return Err(ServiceError::new(Kind::QuotaExceeded, message));
        }
        Ok(Some(owner))
    }

    /// Whether a topic is compacted. The defaults of all brokers can cause that after it has opted in.
    pub fn is_compacted(self, topic: &TopicInfo) -> bool {
        self.0.context.cluster.of_topic(topic).keys_required
    }

    /// Shows operators why topics cannot grow. `None` ends the finding.
    pub fn report_blocked(self, detail: Option<String>) {
        let faults = &self.0.context.metrics.faults;
        match detail {
            Some(detail) => faults.begin(FaultKind::GrowthBlocked, detail),
            None => faults.end(FaultKind::GrowthBlocked),
        }
    }

    /// Leaves that finding to the next broker with the job.
    pub fn hand_over(self) {
        self.0.context.metrics.faults.hand_over(FaultKind::GrowthBlocked);
    }

    /// The offsets and the stored bytes of each partition, from the leader. A deleted topic has none.
    pub async fn partitions(
        self,
        topic: TopicId,
    ) -> Result<Vec<(PartitionBounds, u64)>, ServiceError> {
        let surveyed = self.0.context.control.survey_topics(topic, 1).await?;
        let own = surveyed.into_iter().filter(|found| found.id == topic);
        Ok(own.flat_map(|found| found.partitions).collect())
    }

    /// The most partitions that a topic can have now, within the limits of the cluster and of its namespace.
    pub fn partitions_max(self, topic: &TopicInfo) -> i32 {
        let view = &self.0.context.view;
        let mut left =
            (PARTITIONS_MAX - OPERATOR_PARTITIONS).saturating_sub(view.partition_count()) as u64;
        let (namespace, _) = NamespaceName::split(topic.name.as_str());
        let tables = self.0.security().store.snapshot();
        let entry = tables.as_ref().and_then(|tables| tables.namespace(&namespace));
        let hard = NamespaceLimit::Hard(NamespaceMeasure::Partitions);
        if let Some(limit) = entry.and_then(|entry| hard.value_in(&entry.limits)) {
            let topics = self.all_topics().into_iter();
            let own =
                topics.filter(|other| NamespaceName::split(other.name.as_str()).0 == namespace);
            let used: u64 = own.map(|other| u64::from(other.partitions.unsigned_abs())).sum();
            left = left.min(limit.saturating_sub(used));
        }
        let left = i32::try_from(left).unwrap_or(i32::MAX);
        topic.partitions.saturating_add(left).min(PARTITIONS_PER_TOPIC_MAX)
    }

    /// A Streams group that `total` partitions in a topic would stop. `suspect` is the last answer.
    pub async fn streams_group_stopped_by(
        self,
        topic: TopicId,
        total: i32,
        suspect: Option<&GroupId>,
    ) -> Result<Option<GroupId>, ServiceError> {
        let found = self.0.context.groups.streams_group_stopped_by(topic, total, suspect).await;
        found.map_err(|error| ServiceError::new(Kind::Group(error), error.to_string()))
    }

    /// Looks for a key in a sample of a topic's records: the first and the last ones of its partitions, and those at
    /// these offsets. Each list has an offset for each partition.
    #[compiled_once]
    pub async fn find_key(
        self,
        topic: TopicId,
        offsets: &[Vec<Offset>],
    ) -> Result<Option<KeyPosition>, ServiceError> {
        let partitions = self.partitions(topic).await?;
        let mut filled: Vec<(i32, PartitionBounds)> =
            (0..).zip(partitions.into_iter().map(|(bounds, _)| bounds)).collect();
        filled.retain(|(_, bounds)| bounds.log_start < bounds.high_watermark);
        let stride = filled.len().div_ceil(KEY_SAMPLE_PARTITIONS_MAX).max(1);
        for (index, bounds) in filled.into_iter().step_by(stride) {
            let partition = PartitionId { topic, index: PartitionIndex(index) };
            let given = offsets.iter().filter_map(|list| list.get(index as usize).copied());
            let mut starts: Vec<Offset> =
                given.chain([bounds.log_start, bounds.high_watermark.plus(-1)]).collect();
            starts.retain(|start| (bounds.log_start..bounds.high_watermark).contains(start));
            starts.sort_unstable();
            let mut read_until = Offset::ZERO;
            for start in starts {
                if start < read_until {
                    continue;
                }
                let sample = self.sample(partition, start).await?;
                if let Some(offset) = sample.keyed {
                    return Ok(Some(KeyPosition { partition: partition.index, offset }));
                }
                read_until = sample.end;
            }
        }
        Ok(None)
    }

    async fn sample(self, partition: PartitionId, offset: Offset) -> Result<KeySample, Kind> {
        let wanted = FetchPartition { partition, offset, max_bytes: KEY_SAMPLE_BYTES };
        let fetch = FetchParams {
            max_wait: Duration::ZERO,
            min_bytes: 0,
            max_bytes: KEY_SAMPLE_BYTES,
            isolation: IsolationLevel::ReadUncommitted,
            record_epoch: LEADER_EPOCH,
            partitions: Arc::new([wanted].into_iter().collect()),
            served_come_last: false,
            memory: None,
        };
        let fetched = self.0.context.reader.fetch(fetch).await.pop().ok_or(Kind::Storage)?;
        // Retention may have passed the offset.
        if fetched.error.is_some_and(|error| error != ReadError::OffsetOutOfRange) {
            return Err(Kind::Storage);
        }
        let end = fetched.records.next_offset.unwrap_or(offset);
        let keyed = spawn_blocking(move || first_keyed(&fetched.records.pieces.concat())).await;
        Ok(KeySample { keyed: keyed.map_err(|_| Kind::ShuttingDown)?, end })
    }

    /// Grows a topic to `total` partitions. Returns `false` if its configs or partitions are no longer those of `topic`.
    pub async fn grow(self, topic: &TopicInfo, total: i32) -> Result<bool, ServiceError> {
        let service = self.0;
        let context = &*service.context;
        let caller = service.own_caller(CLIENT_ID);
        // First, so that a pause after the check withdraws the command.
        let control = service.control_for(&caller);
        context.reader.reach_leader().await.map_err(|_| Kind::TimedOut)?;
        let is_same = context.view.topic(topic.id).is_some_and(|present| {
            present.partitions == topic.partitions && present.configs == topic.configs
        });
        if !is_same {
            return Ok(false);
        }
        if let Some(owner) = self.check_owner(topic)? {
            service.admit_mutation(&owner, total - topic.partitions)?;
        }
        let requested =
            NewPartitions { name: topic.name.as_str(), count: total, assignments: None };
        let lists = new_lists(&context.placement(&caller.listener), topic, &requested)?;
        grow(context, &control, topic, total, Instant::now() + CHANGE_WAIT_MAX).await?;
        service.store_assignment(&caller, topic.id, lists).await?;
        Ok(true)
    }
}

struct KeySample {
    /// The first batch with a key.
    keyed: Option<Offset>,
    /// The offset after its last record.
    end: Offset,
}

/// The offset of the first batch with a key. A batch that cannot be decoded may have one. Markers have keys of their own.
fn first_keyed(mut batches: &[u8]) -> Option<Offset> {
    let mut scratch = Scratch::default();
    while let Ok(header) = batch::parse_head(batches) {
        let (whole, rest) = batches.split_at_checked(header.length as usize)?;
        let body = whole.get(BATCH_HEADER_BYTES..)?;
        batches = rest;
        if header.is_control() || body.is_empty() {
            continue;
        }
        let limits = OutputLimits::full(body.len());
        let codec = header.compression().ok();
        let plain =
            codec.and_then(|codec| decompress::plain(codec, body, limits, &mut scratch).ok());
        let is_without_keys = plain.is_some_and(|plain| {
            records(plain).all(|record| record.is_ok_and(|head| !head.has_key))
        });
        if !is_without_keys {
            return Some(Offset(header.base_offset));
        }
    }
    None
}
