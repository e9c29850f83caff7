//! The operations of links on mirrored topics.
//!
//! The right is on the cluster, and is checked once. So they take stored names, and need no ACL of a topic or a group. An ACL
//! that denies the caller a topic still wins, and the copies count towards the caller's quotas.
//! Links are part of the namespace `default`, and see no topic of another one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_authorizer::AccessDecision;
use ottla_control_api::topic_configs::{self, TopicConfig};
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{
    CallError, JobStatus, LINK_JOB_KIND, LINK_PART_SEPARATOR, MirrorConfigs, MirrorPosition,
    OpError, SHARE_PAGE, TopicCommands as _, TypedCalls as _, commands, queries, retry,
};
use ottla_format::command::{
    AppendCopies, ChangeTopicConfigs, CreatePartitions, CreateTopic, Fenced, MirrorChange,
    MirrorRefusal, PartitionTrim,
};
use ottla_format::feature_level::{FeatureLevel, MIRRORS_FROM};
use ottla_model::{
    AclOperation, GroupId, JobId, LEADER_EPOCH, LeaderEpoch, NamespaceName, Offset, PartitionId,
    ResourceType, TopicId, TopicName,
};
use ottla_storage::read::{FetchParams, FetchPartition, FetchedPartition, IsolationLevel};
use tokio::time::{Instant, timeout};

use super::{Caller, Service, ServiceError, ServiceErrorKind as Kind, random_uuid};
use crate::configs::topic::{TopicChange, has_level};
use crate::limits::CHANGE_WAIT_MAX;
use crate::service_error::NamedBy;

/// The most partitions whose positions one query returns, unless one topic has more.
const POSITIONS_PER_QUERY: i32 = 10_000;

/// The mirrored topics, on behalf of an administrator. Cheap to clone.
#[derive(Clone)]
pub struct MirrorService {
    /// Without ACLs.
    service: Service,
    /// With them.
    guarded: Service,
    caller: Caller,
}

impl Service {
    /// The operations on mirrors, for a caller with this right on the cluster: ALTER unless it only reads.
    pub fn mirrors(
        &self,
        caller: &Caller,
        right: AclOperation,
    ) -> Result<MirrorService, ServiceError> {
        self.access(caller).cluster(right).map_err(ServiceError::explained)?;
        Ok(MirrorService {
            service: self.without_acls(),
            guarded: self.clone(),
            caller: caller.clone(),
        })
    }
}

impl MirrorService {
    /// The service without ACLs, and the caller for it.
    pub fn unrestricted(&self) -> (&Service, &Caller) {
        (&self.service, &self.caller)
    }

    /// Whether this cluster checks ACLs.
    pub fn has_authorizer(&self) -> bool {
        self.guarded.acls_version().is_some()
    }

    /// Fails if an ACL denies the caller an operation on a topic.
    fn check_not_denied(
        &self,
        operation: AclOperation,
        name: &TopicName,
    ) -> Result<(), ServiceError> {
        let access = self.guarded.access(&self.caller).of_stored();
        let decision = access.decision(operation, ResourceType::Topic, name.as_str());
        if decision != Some(AccessDecision::DeniedByAcl) {
            return Ok(());
        }
        let message = format!(
            "an ACL denies {} {operation} on the topic {name}: delete that ACL, or leave the topic out of the link",
            self.caller.principal
        );
        Err(ServiceError::new(Kind::TopicDenied, message))
    }

    /// Waits until the caller may store these copies, and charges them as a produce. `note_wait` is called in each second
    /// of the wait.
    ///
    /// # Errors
    /// When an ACL denies the caller WRITE on one of the topics.
    pub async fn admit_copies(
        &self,
        append: &AppendCopies,
        note_wait: impl Fn(),
    ) -> Result<(), ServiceError> {
        let extents = &append.output.extents;
        let ids: BTreeSet<TopicId> = extents.iter().map(|extent| extent.partition.topic).collect();
        for topic in ids.into_iter().filter_map(|id| self.service.context.view.topic(id)) {
            self.check_not_denied(AclOperation::Write, &topic.name)?;
        }
        let bytes = extents.iter().map(|extent| extent.length as usize).sum();
        let mut admitted = Box::pin(self.service.meter_produce(&self.caller, &[], bytes));
        while timeout(Duration::from_secs(1), &mut admitted).await.is_err() {
            note_wait();
        }
        Ok(())
    }

    /// Fails below the feature level of mirrors.
    pub async fn check_level(&self) -> Result<(), ServiceError> {
        let text = "links need a higher feature level: run `ottla cluster upgrade finalize`";
        let is_supported = self.has_level(MIRRORS_FROM).await?;
        is_supported.then_some(()).ok_or(ServiceError::fixed(Kind::Unsupported, text))
    }

    /// Whether the cluster has reached a feature level.
    pub async fn has_level(&self, level: FeatureLevel) -> Result<bool, ServiceError> {
        has_level(&self.service.context, level).await
    }

    /// The jobs of all links, or of the one with this name.
    pub async fn links(&self, name: Option<&str>) -> Result<Vec<(JobId, JobStatus)>, ServiceError> {
        self.jobs(|job| !job.contains(LINK_PART_SEPARATOR) && name.is_none_or(|name| job == name))
            .await
    }

    /// The further jobs of a link that is spread over several brokers.
    pub async fn parts(&self, link: &str) -> Result<Vec<(JobId, JobStatus)>, ServiceError> {
        self.jobs(|job| job.split_once(LINK_PART_SEPARATOR).is_some_and(|(name, _)| name == link))
            .await
    }

    async fn jobs(
        &self,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Vec<(JobId, JobStatus)>, ServiceError> {
        let mut jobs = Vec::new();
        for listed in self.service.stored_jobs().await? {
            if *listed.kind == *LINK_JOB_KIND && is_wanted(&listed.name) {
                let status =
                    self.call(|| self.service.context.control.ask(queries::job(listed.job)));
                jobs.extend(status.await?.map(|status| (listed.job, status)));
            }
        }
        Ok(jobs)
    }

    /// The number of brokers that can run a part of a link.
    pub fn broker_count(&self) -> usize {
        let brokers = self.service.context.view.brokers();
        brokers.iter().filter(|broker| broker.profile.serves_clients() && !broker.draining).count()
    }

    /// The offsets that a group has committed here, among some partitions.
    pub async fn group_offsets(
        &self,
        group: &GroupId,
        partitions: Vec<PartitionId>,
    ) -> Result<BTreeMap<PartitionId, Offset>, ServiceError> {
        let query = || self.service.context.control.group_offsets(group, partitions.clone());
        Ok(self
            .call(query)
            .await?
            .into_iter()
            .map(|(id, committed)| (id, committed.offset))
            .collect())
    }

    /// The partitions of a topic in which key compaction may have removed records.
    pub async fn compacted_partitions(&self, topic: &TopicInfo) -> Result<Vec<bool>, ServiceError> {
        let query = || self.service.context.control.ask(queries::topic_cleanup(topic.id));
        let partitions = self.call(query).await?.into_iter();
        let is_compacted = partitions.map(|partition| {
            topic.settings.keys_required
                || partition.clean_until.is_some_and(|until| until > partition.bounds.log_start)
        });
        Ok(is_compacted.collect())
    }

    /// Whether a partition is still a mirror, as far as this broker knows.
    fn is_mirror(&self, partition: PartitionId) -> bool {
        self.service
            .context
            .view
            .topic(partition.topic)
            .is_some_and(|topic| topic.settings.is_mirrored)
    }

    /// Moves the log starts of mirrors forward.
    pub async fn trim(&self, mut trims: Vec<PartitionTrim>) -> Result<(), ServiceError> {
        trims.retain(|trim| self.is_mirror(trim.partition));
        for trim in &trims {
            if let Some(topic) = self.service.context.view.topic(trim.partition.topic) {
                self.check_not_denied(AclOperation::Delete, &topic.name)?;
            }
        }
        if !trims.is_empty() {
            self.call(|| self.service.context.control.trim_partitions(trims.clone())).await?;
        }
        Ok(())
    }

    /// Stores start offsets of a share group in mirrors. `replaces` needs a group without members. Without it, only
    /// partitions that have no start offset get one.
    pub async fn copy_share_starts(
        &self,
        group: &GroupId,
        mut starts: Vec<(PartitionId, Offset)>,
        replaces: bool,
    ) -> Result<(), ServiceError> {
        starts.retain(|(partition, _)| self.is_mirror(*partition));
        for page in starts.chunks(SHARE_PAGE) {
            Box::pin(self.service.copy_share_starts(group, page.to_vec(), replaces)).await?;
        }
        Ok(())
    }

    /// The topics of `default`, as of this call or later.
    pub async fn topics(&self) -> Result<Vec<Arc<TopicInfo>>, ServiceError> {
        let context = &self.service.context;
        let late = |_| ServiceError::fixed(Kind::TimedOut, "no controller has answered in time");
        context.reader.reach_leader().await.map_err(late)?;
        let mut topics = self.service.resolver(&self.caller).stored_topics();
        topics.retain(|topic| NamespaceName::split(topic.name.as_str()).0.is_default());
        Ok(topics)
    }

    /// The ends of all partitions of these topics, without those of deleted ones.
    pub async fn positions(
        &self,
        topics: &[Arc<TopicInfo>],
    ) -> Result<BTreeMap<PartitionId, MirrorPosition>, ServiceError> {
        let mut positions = BTreeMap::new();
        let mut rest = topics;
        while !rest.is_empty() {
            let mut partitions = 0;
            let fitting = rest.iter().take_while(|topic| {
                partitions += topic.partitions;
                partitions <= POSITIONS_PER_QUERY
            });
            let page = rest.split_off(..fitting.count().max(1)).unwrap_or_default();
            let ids: Vec<TopicId> = page.iter().map(|topic| topic.id).collect();
            let query = || self.service.context.control.ask(queries::mirror_positions(ids.clone()));
            positions.extend(self.call(query).await?.into_iter().map(|one| (one.partition, one)));
        }
        Ok(positions)
    }

    /// The value that a topic with these configs has for one.
    pub fn config_value(
        &self,
        topic: &str,
        set: &BTreeMap<String, String>,
        config: &TopicConfig,
    ) -> String {
        self.service.inherited_configs().value_in(topic, set, config).0
    }

    /// The leader epoch of all partitions.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.service.context.view.leader_epoch()
    }

    /// A new id for a topic.
    pub fn new_topic_id(&self) -> TopicId {
        TopicId(random_uuid(self.service.random()).as_u128())
    }

    /// Creates a mirrored topic. Its configs name the link.
    pub async fn create(
        &self,
        name: TopicName,
        partitions: i32,
        mut configs: BTreeMap<String, String>,
    ) -> Result<(), ServiceError> {
        assert!(configs.contains_key(MirrorConfigs::LINK), "a link creates only mirrors");
        self.check_not_denied(AclOperation::Create, &name)?;
        Box::pin(self.guarded.own_new_topic(&self.caller, &name, &mut configs)).await?;
        let refuse = |message| ServiceError::new(Kind::InvalidConfig, message);
        topic_configs::check_together(&configs).map_err(refuse)?;
        let access = self.service.access(&self.caller);
        let entry = access.audit("CreateTopics", ResourceType::Topic, name.as_str());
        let entry =
            entry.with("partitions", partitions).with("link", &configs[MirrorConfigs::LINK]);
        let replication_factor = self.service.options().default_replication_factor;
        let id = self.new_topic_id();
        let command = CreateTopic { id, name, partitions, replication_factor, configs };
        let created = self.service.control_for(&self.caller).create_topic(command).await;
        entry.finish(&created);
        created.map(drop).map_err(of_operation)
    }

    /// Adds partitions to a mirrored topic.
    pub async fn grow(&self, topic: TopicId, total: i32) -> Result<(), ServiceError> {
        if let Some(topic) = self.service.context.view.topic(topic) {
            self.check_not_denied(AclOperation::Alter, &topic.name)?;
        }
        let control = self.service.control_for(&self.caller);
        control.create_partitions(CreatePartitions { topic, total }).await.map_err(of_operation)
    }

    /// Sets configs of a topic, unless its link has lost it meanwhile.
    pub async fn configure(
        &self,
        topic: &TopicInfo,
        values: BTreeMap<String, String>,
    ) -> Result<(), ServiceError> {
        let changes = values.into_iter().map(|(name, value)| (name, Some(value))).collect();
        self.change_configs(topic, changes).await
    }

    /// The same for a change that can also remove configs.
    pub async fn change_configs(
        &self,
        topic: &TopicInfo,
        values: BTreeMap<String, Option<String>>,
    ) -> Result<(), ServiceError> {
        if values.keys().any(|name| !MirrorConfigs::ALL.contains(&name.as_str())) {
            self.check_not_denied(AclOperation::AlterConfigs, &topic.name)?;
        }
        let link = topic.configs.get(MirrorConfigs::LINK).cloned();
        let mut change = TopicChange {
            changes: values.clone(),
            expected: [(MirrorConfigs::LINK.to_owned(), link)].into(),
        };
        Box::pin(self.guarded.own_topic_change(&self.caller, topic, &mut change)).await?;
        let access = self.service.access(&self.caller);
        let entry = access.audit("AlterConfigs", ResourceType::Topic, topic.name.as_str());
        let entry =
            entry.with_configs("configs", values.iter().map(|(key, new)| (key, new.as_ref())));
        let TopicChange { changes, expected } = change;
        let command = ChangeTopicConfigs { topic: topic.id, changes, expected };
        let changed = self.service.control_for(&self.caller).change_configs(command).await;
        entry.finish(&changed);
        match changed {
            Ok(()) | Err(OpError::Refused(_)) => Ok(()),
            Err(OpError::Call(error)) => Err(error.into()),
        }
    }

    /// Commits an object of a link. `false`: some partition has not taken its part, or an earlier call has.
    pub async fn append(&self, append: AppendCopies) -> Result<bool, OpError<Fenced>> {
        let control = &self.service.context.control;
        let applied = self.call(|| control.apply(commands::append_copies(append.clone())));
        applied.await?.reply.map_err(OpError::Refused)
    }

    /// Applies a change. A switch and a reversal are dangerous to undo, so [`Self::confirm`] follows them.
    pub async fn change(&self, change: MirrorChange) -> Result<(), ServiceError> {
        let audited = match &change {
            MirrorChange::Switch { link, topic, .. } => Some(("SwitchMirror", link, *topic)),
            MirrorChange::Reverse { link, reversal } => {
                Some(("ReverseMirror", link, reversal.topic))
            }
            MirrorChange::CopyOffsets { .. } | MirrorChange::FollowEpoch(_) => None,
        };
        let entry = audited.and_then(|(action, link, topic)| {
            let topic = self.service.context.view.topic(topic)?;
            let access = self.service.access(&self.caller);
            Some(access.audit(action, ResourceType::Topic, topic.name.as_str()).with("link", link))
        });
        let control = self.service.control_for(&self.caller);
        let applied = self.call(|| control.apply(commands::change_mirror(change.clone()))).await;
        let result = applied.map_err(ServiceError::from).and_then(|one| one.reply.map_err(refusal));
        entry.into_iter().for_each(|entry| entry.finish(&result));
        result
    }

    /// Waits until a restore would keep all changes so far.
    pub async fn confirm(&self) -> Result<(), ServiceError> {
        self.service.confirmed(Ok(())).await
    }

    /// Reads whole batches from an offset on, at least one.
    pub async fn read(
        &self,
        partition: PartitionId,
        offset: Offset,
        max_bytes: usize,
        isolation: IsolationLevel,
    ) -> Result<FetchedPartition, ServiceError> {
        let wanted = FetchPartition { partition, offset, max_bytes };
        let params = FetchParams {
            max_wait: Duration::ZERO,
            min_bytes: 0,
            max_bytes,
            isolation,
            record_epoch: LEADER_EPOCH,
            partitions: Arc::new([wanted].into_iter().collect()),
            served_come_last: false,
            memory: None,
        };
        let fetched = self.service.context.reader.fetch(params).await.remove(0);
        match &fetched.error {
            None => Ok(fetched),
            Some(error) => {
                Err(ServiceError::new(Kind::of_read(error, NamedBy::Id), error.to_string()))
            }
        }
    }

    /// Repeats a call while the control plane has no leader.
    pub(super) async fn call<T, F: Future<Output = Result<T, CallError>>>(
        &self,
        call: impl FnMut() -> F,
    ) -> Result<T, CallError> {
        retry(self.service.random(), Some(Instant::now() + CHANGE_WAIT_MAX), call).await
    }
}

/// The error of a client that changes the records or the partitions of a mirrored topic.
pub(super) fn refused_by_mirror(topic: &TopicInfo) -> ServiceError {
    let link = topic.configs.get(MirrorConfigs::LINK).map_or("", String::as_str);
    let message = format!(
        "the topic is a read-only mirror of link {link}: change its source, or run `ottla link promote {link}` \
         (`failover` without the link or its source)"
    );
    ServiceError::new(Kind::PolicyViolation, message)
}

fn of_operation<R: Into<ServiceError> + std::fmt::Debug>(error: OpError<R>) -> ServiceError {
    match error {
        OpError::Refused(refusal) => refusal.into(),
        OpError::Call(error) => error.into(),
    }
}

fn refusal(refusal: MirrorRefusal) -> ServiceError {
    let (kind, message) = match refusal {
        MirrorRefusal::UnknownTopic => (Kind::UnknownTopic, "the topic does not exist"),
        MirrorRefusal::OtherLink => (Kind::InvalidRequest, "another link mirrors the topic"),
        MirrorRefusal::NameTaken => {
            (Kind::TopicExists, "the name for its saved records is in use: repeat the command")
        }
        MirrorRefusal::TooManyPartitions => (
            Kind::PolicyViolation,
            "the cluster has no room for the partitions of its saved records: delete a topic",
        ),
    };
    ServiceError::fixed(kind, message)
}
