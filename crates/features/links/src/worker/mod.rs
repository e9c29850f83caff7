//! The job of a link: loops that run side by side while one node has the lease.
//!
//! | Module | Loop |
//! | --- | --- |
//! | `topics` | creates, grows, configures and stops mirrors; publishes the topics to copy |
//! | `copier`, `partition`, `fetcher`, `memory` | copies records |
//! | `tombstones` | checks compacted mirrors that the source's key compaction has overtaken |
//! | `offsets` | copies the offsets of groups |
//! | `extras` | copies ACLs, quotas and schemas |
//! | `lag` | measures the distance from the source |
//! | `health` | stores the lag and the problems as the job's checkpoint |
//!
//! An error of the source ends no loop: each repeats its round, and the checkpoint has the reason. An error of this cluster
//! in the copier ends the step, and the next one begins from the committed ends.

mod copier;
mod extras;
mod fetcher;
mod health;
mod lag;
mod memory;
mod offsets;
mod partition;
mod tombstones;
mod topics;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::LINK_JOB_KIND;
use ottla_format::command::WorkOwner;
use ottla_jobs::{
    Job, JobError, JobKind, JobMemoryAccount, JobProgress, JobRun, JobStep, JobTerms,
};
use ottla_model::{AclOperation, HostPort};
use ottla_service::{MirrorService, Service};
use ottla_storage::merge::{MergeLease, MergeParts};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use self::copier::Copier;
use self::health::HealthBoard;
use self::tombstones::UncheckedMirrors;
use crate::checkpoint::LinkCheckpoint;
use crate::error::{LinkError, LinkResult};
use crate::inventory::MirroredTopic;
use crate::limits::PAUSE_PER_WORK;
use crate::sealing::LinkSecret;
use crate::settings::{CheckedLink, StoredLink};

/// The job of links, on a node with a broker.
pub fn link_job(service: Weak<Service>, parts: MergeParts, secret: LinkSecret) -> JobKind {
    let terms = JobTerms {
        back_off_max: Duration::from_secs(10),
        lease_min: Duration::from_secs(60),
        writes_objects: true,
        step_bytes: 0,
        ..JobTerms::new(LINK_JOB_KIND, Duration::from_millis(500))
    };
    JobKind::new(terms, move |progress| LinkJob {
        service: Weak::clone(&service),
        parts: parts.clone(),
        secret: secret.clone(),
        progress,
        lease: None,
    })
}

struct LinkJob {
    service: Weak<Service>,
    parts: MergeParts,
    secret: LinkSecret,
    progress: JobProgress,
    lease: Option<MergeLease>,
}

/// The topics to copy, and the brokers that lead them.
#[derive(Debug, Default)]
struct CopyPlan {
    brokers: BTreeMap<i32, HostPort>,
    topics: Vec<MirroredTopic>,
    /// The topics that have a mirror, and that the source does not list.
    missing: Vec<String>,
}

impl CopyPlan {
    /// Differs when a mirror or a partition is added or removed. Topic ids are random.
    fn hash(&self) -> u64 {
        let mirrors = self.topics.iter().map(|topic| &topic.local);
        let parts = mirrors.map(|topic| (topic.id.0 as u64).wrapping_mul(topic.partitions as u64));
        parts.fold(1, u64::wrapping_add)
    }
}

/// The parts that the loops of one step share.
struct LinkRun {
    link: Arc<CheckedLink>,
    service: Weak<Service>,
    owner: WorkOwner,
    plan: watch::Sender<Arc<CopyPlan>>,
    /// Asks for the next plan now.
    is_plan_stale: Notify,
    board: HealthBoard,
    unchecked: UncheckedMirrors,
    /// Each fetch and each check of tombstones has a separate account beside this one.
    memory: JobMemoryAccount,
}

#[async_trait]
impl Job for LinkJob {
    async fn step(&mut self, run: &mut JobRun) -> Result<JobStep, JobError> {
        let definition = run.definition().expect("a link is a stored job");
        let link = StoredLink::decode(&definition.spec)?.open(&definition.name, &self.secret)?;
        let shared = LinkRun {
            link: Arc::new(link),
            service: Weak::clone(&self.service),
            owner: definition.owner.clone().ok_or(LinkError::invalid("the link has no owner"))?,
            plan: watch::Sender::default(),
            is_plan_stale: Notify::new(),
            board: HealthBoard::new(
                LinkCheckpoint::decode(run.checkpoint()),
                self.parts.random.u64(),
            ),
            unchecked: UncheckedMirrors::default(),
            memory: run.memory(),
        };
        shared.mirrors()?;
        let lease = MergeLease::of_run(run, &mut self.lease).ok_or(JobError::LeaseOver)?;
        let copier = Copier::new(&shared, &self.parts, &self.progress, lease);
        tokio::select! {
            biased;
            error = Box::pin(health::report(&shared, run)) => Err(error),
            never = Box::pin(topics::follow(&shared)) => never,
            never = Box::pin(lag::measure(&shared)) => never,
            never = Box::pin(offsets::follow(&shared)) => never,
            never = Box::pin(tombstones::check(&shared)) => never,
            never = Box::pin(extras::follow(&shared)) => never,
            error = Box::pin(copier.run()) => Err(error),
        }
    }
}

impl LinkRun {
    /// The operations on this cluster, while the link's owner is its administrator.
    fn mirrors(&self) -> LinkResult<MirrorService> {
        let service = self.service.upgrade().ok_or(LinkError::invalid("the node stops"))?;
        let caller = service.caller_for(&self.owner, LINK_JOB_KIND)?;
        service.mirrors(&caller, AclOperation::Alter).map_err(|_| {
            LinkError::invalid(format!(
                "its owner {} lacks ALTER on the cluster: create it again with --replace",
                self.owner.principal
            ))
        })
    }
}

/// The pause after a round that has begun at this time.
fn pause_after(began: Instant, interval: Duration) -> Duration {
    interval.max(began.elapsed() * PAUSE_PER_WORK).min(interval * 30)
}
