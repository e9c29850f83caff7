//! The job of a link: loops that run side by side while one node has the lease.
//!
//! | Module | Loop |
//! | --- | --- |
//! | `topics`, `resumption` | creates, grows, configures, stops and resumes mirrors; publishes the topics to copy |
//! | `copier`, `partition`, `fetcher`, `memory` | copies records |
//! | `tombstones` | checks compacted mirrors that the source's key compaction has overtaken |
//! | `offsets` | copies the offsets of groups, and the log starts |
//! | `gate` | none: lets the transactions of an Ottla wait for the points that `offsets` reads |
//! | `spread` | gives slices of a busy link's partitions to further jobs |
//! | `extras` | copies ACLs, quotas and schemas |
//! | `lag` | measures the distance from the source |
//! | `health` | stores the lag and the problems as the job's checkpoint |
//!
//! An error of the source ends no loop: each repeats its round, and the checkpoint has the reason. An error of this cluster
//! in the copier ends the step, and the next one begins from the committed ends.

mod copier;
mod extras;
mod fetcher;
mod gate;
mod health;
mod lag;
mod memory;
mod offsets;
mod partition;
mod resumption;
mod spread;
mod tombstones;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::{LINK_JOB_KIND, LINK_PART_SEPARATOR};
use ottla_format::command::{JobDefinition, WorkOwner};
use ottla_jobs::{
    Job, JobError, JobKind, JobMemoryAccount, JobProgress, JobRun, JobStep, JobTerms,
};
use ottla_model::{AclOperation, HostPort, TopicId};
use ottla_service::{MirrorService, Service};
use ottla_storage::merge::{MergeLease, MergeParts};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use self::copier::Copier;
use self::extras::SchemaBarrier;
use self::gate::MarkerGate;
use self::health::HealthBoard;
pub use self::spread::delete_parts;
use self::spread::{CopiedSlices, LinkPart};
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
    /// The mirrors whose markers can wait for points: those of an Ottla, from feature level 16 on.
    gated: BTreeSet<TopicId>,
    /// The topics that have a mirror, and that the source does not list.
    missing: Vec<String>,
    /// A time before the source listed its topics, unless some of them are about to get a mirror or further partitions.
    complete_at: Option<Instant>,
    /// Whether the source writes all markers of a transaction at once, as Ottla does.
    has_atomic_markers: bool,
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
    schemas: SchemaBarrier,
    gate: MarkerGate,
    slices: watch::Sender<Arc<CopiedSlices>>,
    /// The bytes that the copier has got since the spread has last looked.
    fetched_bytes: AtomicUsize,
    /// Each fetch and each check of tombstones has a separate account beside this one.
    memory: JobMemoryAccount,
}

#[async_trait]
impl Job for LinkJob {
    async fn step(&mut self, run: &mut JobRun) -> Result<JobStep, JobError> {
        let job = run.job();
        let own = run.definition().expect("a link is a stored job");
        let mut definition = JobDefinition::clone(own);
        let mut part = None;
        if let Some((link, _)) = own.name.split_once(LINK_PART_SEPARATOR) {
            let decoded = *part.insert(LinkPart::decode(&own.spec)?);
            let mirrors = mirrors_of(&self.service, &owner_of(own)?)?;
            definition =
                JobDefinition::clone(&decoded.link(&mirrors, link, job).await?.entry.definition);
        }
        let link = StoredLink::decode(&definition.spec)?.open(&definition.name, &self.secret)?;
        let shared = LinkRun {
            link: Arc::new(link),
            service: Weak::clone(&self.service),
            owner: owner_of(&definition)?,
            plan: watch::Sender::default(),
            is_plan_stale: Notify::new(),
            board: HealthBoard::new(
                LinkCheckpoint::decode(run.checkpoint()),
                self.parts.random.u64(),
            ),
            unchecked: UncheckedMirrors::default(),
            schemas: SchemaBarrier::default(),
            gate: MarkerGate::default(),
            slices: watch::Sender::new(Arc::new(
                part.map_or_else(CopiedSlices::all, LinkPart::slices),
            )),
            fetched_bytes: AtomicUsize::new(0),
            memory: run.memory(),
        };
        shared.mirrors()?;
        let lease = MergeLease::of_run(run, &mut self.lease).ok_or(JobError::LeaseOver)?;
        let copier = Copier::new(&shared, &self.parts, &self.progress, lease);
        let duties = async {
            match part {
                Some(part) => part.until_unwanted(&shared, job).await,
                None => tokio::select! {
                    biased;
                    never = Box::pin(spread::manage(&shared, job)) => never,
                    never = Box::pin(lag::measure(&shared)) => never,
                    never = Box::pin(offsets::follow(&shared)) => never,
                    never = Box::pin(tombstones::check(&shared)) => never,
                },
            }
        };
        tokio::select! {
            biased;
            error = Box::pin(health::report(&shared, run)) => Err(error),
            never = Box::pin(topics::follow(&shared)) => never,
            error = Box::pin(duties) => Err(error),
            never = Box::pin(extras::follow(&shared)) => never,
            error = Box::pin(copier.run()) => Err(error),
        }
    }
}

impl LinkRun {
    /// The operations on this cluster, while the link's owner is its administrator.
    fn mirrors(&self) -> LinkResult<MirrorService> {
        mirrors_of(&self.service, &self.owner)
    }
}

fn owner_of(definition: &JobDefinition) -> LinkResult<WorkOwner> {
    definition.owner.clone().ok_or(LinkError::invalid("the link has no owner"))
}

fn mirrors_of(service: &Weak<Service>, owner: &WorkOwner) -> LinkResult<MirrorService> {
    let service = service.upgrade().ok_or(LinkError::invalid("the node stops"))?;
    let caller = service.caller_for(owner, LINK_JOB_KIND)?;
    service.mirrors(&caller, AclOperation::Alter).map_err(|_| {
        LinkError::invalid(format!(
            "its owner {} lacks ALTER on the cluster: create it again with --replace",
            owner.principal
        ))
    })
}

/// The pause after a round that has begun at this time.
fn pause_after(began: Instant, interval: Duration) -> Duration {
    interval.max(began.elapsed() * PAUSE_PER_WORK).min(interval * 30)
}
