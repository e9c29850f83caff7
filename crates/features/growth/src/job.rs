//! The job that gives each topic with a growth policy its turn. The failure of one topic delays no other.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use async_trait::async_trait;
use ottla_control_api::topic_configs::{GROWTH_MOVES_KEYS, GrowthPolicy};
use ottla_control_api::view::TopicInfo;
use ottla_jobs::{Job, JobError, JobKind, JobProgress, JobRun, JobStep, JobTerms};
use ottla_model::{GroupId, TopicId};
use ottla_service::{KeyPosition, Service, ServiceError};
use tokio::time::Instant;

use crate::cooldowns::GrowthCooldowns;
use crate::limits::STEP_INTERVAL;
use crate::load::LoadWindow;

/// The kind of the job.
pub const GROWTH_JOB_KIND: &str = "growth";

/// The job that adds partitions, on a broker. It exists only while a topic has opted in.
pub fn growth_job(service: Weak<Service>) -> JobKind {
    let demand = GrowthDemand {
        service: service.clone(),
        revision: AtomicU64::new(u64::MAX),
        is_needed: AtomicBool::new(false),
    };
    let new_worker = move |progress| GrowthJob {
        service: service.clone(),
        progress,
        revision: None,
        topics: BTreeMap::new(),
    };
    JobKind::new(JobTerms::new(GROWTH_JOB_KIND, STEP_INTERVAL), new_worker)
        .on_demand(move || demand.is_needed())
}

/// Whether a topic has opted in, as of a revision of the broker's view.
struct GrowthDemand {
    service: Weak<Service>,
    revision: AtomicU64,
    is_needed: AtomicBool,
}

impl GrowthDemand {
    fn is_needed(&self) -> bool {
        let Some(service) = self.service.upgrade() else { return false };
        let revision = service.growth().topics_revision();
        if self.revision.swap(revision, Ordering::Relaxed) != revision {
            self.is_needed.store(!service.growth().topics().is_empty(), Ordering::Relaxed);
        }
        self.is_needed.load(Ordering::Relaxed)
    }
}

struct GrowthJob {
    service: Weak<Service>,
    progress: JobProgress,
    /// The revision of the view from which `topics` are.
    revision: Option<u64>,
    topics: BTreeMap<TopicId, GrowingTopic>,
}

struct GrowingTopic {
    info: Arc<TopicInfo>,
    load: LoadWindow,
    /// The topic counts as keyed while it has this batch, which a later sample could miss.
    key: Option<KeyPosition>,
    /// The Streams group that the last growth would have stopped.
    streams_group: Option<GroupId>,
    /// The reason why it does not grow, while its load asks for that. Each is logged once.
    obstacle: Option<String>,
}

#[async_trait]
impl Job for GrowthJob {
    fn stand_by(&mut self) {
        self.revision = None;
        self.topics.clear();
        if let Some(service) = self.service.upgrade() {
            service.growth().hand_over();
        }
    }

    async fn step(&mut self, run: &mut JobRun) -> Result<JobStep, JobError> {
        let Some(service) = self.service.upgrade() else { return Ok(JobStep::Idle) };
        let later = "a later release has written the checkpoint: upgrade this node";
        let mut cooldowns = GrowthCooldowns::decode(run.checkpoint())
            .ok_or_else(|| JobError::Failed(later.to_owned()))?;
        let has_cooldowns = cooldowns.retain_running(service.now());
        self.follow_topics(&service);
        service.growth().report_blocked(self.blocked_topics());
        if self.topics.is_empty() && !has_cooldowns {
            run.delete_job().await?;
        }
        for topic in self.topics.values_mut() {
            self.progress.note();
            let Some(policy) = service.growth().policy(&topic.info) else {
                topic.load = LoadWindow::default();
                topic.obstacle = None;
                continue;
            };
            if !topic.load.wants_sample(policy.window, Instant::now()) {
                continue;
            }
            let sampled = service.growth().partitions(topic.info.id).await;
            let sampled = sampled.map_err(|error| JobError::Failed(error.to_string()))?;
            topic.load.add(sampled, Instant::now());
            let needed = topic.load.needed_partitions(&policy).min(policy.partitions_max);
            if needed <= topic.info.partitions {
                topic.obstacle = None;
                continue;
            }
            if !cooldowns.allows(topic.info.id, policy.cooldown, service.now()) {
                continue;
            }
            let total = Box::pin(topic.new_total(&service, &policy, needed)).await;
            let Some(total) = total else { continue };
            cooldowns.begin(topic.info.id, policy.cooldown, service.now());
            run.save(cooldowns.encode()).await?;
            Box::pin(topic.grow(&service, total)).await;
        }
        Ok(JobStep::Idle)
    }
}

impl Drop for GrowthJob {
    fn drop(&mut self) {
        self.stand_by();
    }
}

impl GrowthJob {
    /// The first topic that cannot grow with its reason, and the number of the others.
    fn blocked_topics(&self) -> Option<String> {
        let topics = self.topics.values();
        let mut blocked =
            topics.filter_map(|topic| Some((&topic.info.name, topic.obstacle.as_ref()?)));
        let (name, obstacle) = blocked.next()?;
        Some(match blocked.count() {
            0 => format!("{name}: {obstacle}"),
            others => format!("{name} (and {others} more in the log): {obstacle}"),
        })
    }

    fn follow_topics(&mut self, service: &Service) {
        let revision = Some(service.growth().topics_revision());
        if std::mem::replace(&mut self.revision, revision) == revision {
            return;
        }
        let mut earlier = std::mem::take(&mut self.topics);
        for info in service.growth().topics() {
            let topic = match earlier.remove(&info.id) {
                Some(known) => GrowingTopic { info, ..known },
                None => GrowingTopic {
                    info,
                    load: LoadWindow::default(),
                    key: None,
                    streams_group: None,
                    obstacle: None,
                },
            };
            self.topics.insert(topic.info.id, topic);
        }
    }
}

impl GrowingTopic {
    /// The partitions that the topic should get now; `None` if it stays as it is.
    async fn new_total(
        &mut self,
        service: &Service,
        policy: &GrowthPolicy,
        needed: i32,
    ) -> Option<i32> {
        let total = needed.min(service.growth().partitions_max(&self.info));
        let obstacle = if service.growth().is_compacted(&self.info) {
            "log.cleanup.policy makes it compacted, so its keys must not move".to_owned()
        } else if let Err(error) = service.growth().check_owner(&self.info) {
            error.to_string()
        } else if total <= self.info.partitions {
            "its namespace or the cluster is at its limit of partitions: raise it, or delete topics"
                .to_owned()
        } else if let Some(obstacle) = self.obstacle_of_streams(service, total).await {
            obstacle
        } else if policy.may_move_keys {
            return Some(total);
        } else {
            match self.has_keys(service).await {
                Ok(false) => return Some(total),
                Ok(true) => format!("it has keys: set {GROWTH_MOVES_KEYS}=true if they may move"),
                Err(error) => format!("its records cannot be checked for keys: {error}"),
            }
        };
        self.report(obstacle);
        None
    }

    /// The consent to moved keys does not cover an application that stops.
    async fn obstacle_of_streams(&mut self, service: &Service, total: i32) -> Option<String> {
        let suspect = self.streams_group.as_ref();
        match service.growth().streams_group_stopped_by(self.info.id, total, suspect).await {
            Ok(found) => self.streams_group = found,
            Err(error) => return Some(format!("the streams groups cannot be read: {error}")),
        }
        let group = self.streams_group.as_ref()?;
        Some(format!(
            "streams group {group} would stop, because its other topics keep their partitions"
        ))
    }

    async fn has_keys(&mut self, service: &Service) -> Result<bool, ServiceError> {
        let is_stored = |key: &KeyPosition| {
            let log_start = self.load.log_start(key.partition.0 as usize);
            log_start.is_some_and(|log_start| log_start <= key.offset)
        };
        if !self.key.as_ref().is_some_and(is_stored) {
            self.key = service.growth().find_key(self.info.id, &self.load.starts()).await?;
        }
        Ok(self.key.is_some())
    }

    async fn grow(&mut self, service: &Service, total: i32) {
        match service.growth().grow(&self.info, total).await {
            Ok(true) => {
                self.obstacle = None;
                tracing::info!(
                    topic = %self.info.name, before = self.info.partitions, after = total,
                    "added partitions for the load of a topic"
                );
            }
            Ok(false) => {}
            Err(error) => self.report(error.to_string()),
        }
    }

    fn report(&mut self, obstacle: String) {
        if self.obstacle.as_ref() != Some(&obstacle) {
            tracing::warn!(topic = %self.info.name, "a topic needs more partitions, but {obstacle}");
            self.obstacle = Some(obstacle);
        }
    }
}
