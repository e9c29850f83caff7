//! The node's part in all jobs.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::{
    ControlPlane, JobHostReport, JobHosts, JobLeases, JobSummary, TypedCalls as _, commands,
    queries,
};
use ottla_env::{Random, StoppableTask, delay};
use ottla_format::command::{JobChange, JobDefinition};
use ottla_model::{BrokerAuthor, JobId};
use ottla_telemetry::Metrics;
use tokio::sync::watch;

use crate::limits::LIST_INTERVAL;
use crate::placement::{JobPlace, JobSpreader};
use crate::run::JobSlot;
use crate::supervisor::supervise;
use crate::{JobKind, JobMemory};

/// The node that runs jobs. Cheap to clone.
#[derive(Clone)]
pub struct JobHost {
    /// Grants the leases.
    pub leases: Arc<dyn JobLeases>,
    /// The node's present registration, which holds them.
    pub author: watch::Receiver<BrokerAuthor>,
    /// Whether the node's broker has stepped aside; `None` without a broker.
    pub is_aside: Option<watch::Receiver<bool>>,
    /// Draws nonces.
    pub random: Random,
    /// The metrics.
    pub metrics: Arc<Metrics>,
    /// The budget that all its stored jobs share.
    pub memory: JobMemory,
}

/// A job with a supervisor on this node.
struct SupervisedJob {
    slot: Arc<JobSlot>,
    task: StoppableTask,
}

impl JobHost {
    /// Starts this node's worker of a built-in job.
    pub fn start(&self, job: JobId, kind: JobKind) -> StoppableTask {
        self.supervised(job, kind, None).task
    }

    /// Keeps a worker for each stored job of these kinds that is not paused.
    pub fn start_stored(&self, table: Arc<dyn ControlPlane>, kinds: Vec<JobKind>) -> StoppableTask {
        let host = self.clone();
        StoppableTask::start("the stored jobs", |stopped| async move {
            let mut running = BTreeMap::new();
            tokio::select! {
                biased;
                _ = stopped => {}
                () = host.follow(&table, &kinds, &mut running) => {}
            }
            for job in running.into_values() {
                job.task.stop().await;
            }
        })
    }

    async fn follow(
        &self,
        table: &Arc<dyn ControlPlane>,
        kinds: &[JobKind],
        running: &mut BTreeMap<JobId, SupervisedJob>,
    ) {
        let kind_of = |summary: &JobSummary| {
            let kind = kinds.iter().find(|kind| *kind.terms.kind == *summary.kind)?;
            (!summary.is_paused).then_some((summary.job, kind))
        };
        let mut spreader = JobSpreader::default();
        loop {
            match table.ask(queries::jobs()).await {
                Ok(listed) => {
                    let wanted: BTreeMap<JobId, &JobKind> =
                        listed.iter().filter_map(kind_of).collect();
                    // A dropped task stops.
                    running.retain(|job, _| wanted.contains_key(job));
                    // Before new workers start, so that they know their places at their first step.
                    let hosts = self.report(&**table, kinds, running).await;
                    for (job, kind) in wanted {
                        let start = || self.supervised(job, kind.clone(), Some(Arc::clone(table)));
                        running.entry(job).or_insert_with(start);
                    }
                    let places = running
                        .iter()
                        .map(|(job, supervised)| (*job, &supervised.slot.place))
                        .collect();
                    let own = self.author.borrow().broker;
                    spreader.follow(own, &listed, &hosts, &places);
                    create_needed(&**table, kinds, &listed).await;
                }
                // A leader of an earlier version has none, and the session reports one that is away.
                Err(error) => tracing::debug!(%error, "cannot list the stored jobs"),
            }
            delay(LIST_INTERVAL).await;
        }
    }

    /// Offers this node to the leader, and returns its lists. They are empty if it is away or has an earlier version.
    async fn report(
        &self,
        table: &dyn ControlPlane,
        kinds: &[JobKind],
        running: &BTreeMap<JobId, SupervisedJob>,
    ) -> JobHosts {
        let Some(author) = self.holder() else { return JobHosts::default() };
        let declined = running.iter().filter(|(_, supervised)| supervised.slot.place.is_declined());
        let report = JobHostReport {
            author,
            kinds: kinds.iter().map(|kind| kind.name().into()).collect(),
            declined: declined.map(|(job, _)| *job).collect(),
        };
        table.ask(queries::report_job_host(report)).await.unwrap_or_else(|error| {
            tracing::debug!(%error, "cannot list the nodes that run stored jobs");
            JobHosts::default()
        })
    }

    fn supervised(
        &self,
        job: JobId,
        kind: JobKind,
        table: Option<Arc<dyn ControlPlane>>,
    ) -> SupervisedJob {
        let slot = Arc::new(JobSlot {
            host: self.clone(),
            job,
            terms: kind.terms,
            table,
            requested: Default::default(),
            place: JobPlace::default(),
        });
        let supervisor = |stopped| supervise(Arc::clone(&slot), kind, stopped);
        SupervisedJob { task: StoppableTask::start("the supervisor of a job", supervisor), slot }
    }

    /// The registration that may hold leases now; `None` while the broker has stepped aside.
    pub(crate) fn holder(&self) -> Option<BrokerAuthor> {
        let is_aside = self.is_aside.as_ref().is_some_and(|is_aside| *is_aside.borrow());
        (!is_aside).then(|| *self.author.borrow())
    }
}

/// Creates the missing jobs of the kinds that run on demand. Every node does so; the change is idempotent.
async fn create_needed(table: &dyn ControlPlane, kinds: &[JobKind], listed: &[JobSummary]) {
    for kind in kinds {
        let is_missing = || listed.iter().all(|job| *job.kind != *kind.name());
        if !kind.is_needed.as_ref().is_some_and(|is_needed| is_missing() && is_needed()) {
            continue;
        }
        let name: Arc<str> = kind.name().into();
        let definition =
            JobDefinition { kind: Arc::clone(&name), name, spec: Bytes::new(), owner: None };
        let created = table.apply(commands::change_job(JobChange::Create(definition.into()))).await;
        let reply = created.map(|applied| applied.reply);
        tracing::debug!(kind = kind.name(), ?reply, "asked for a job that runs on demand");
    }
}
