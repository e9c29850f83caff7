//! The job of one lane: gives each of its tables a turn when that is due, and deletes the dropped ones.
//!
//! The tables of one namespace take their turns one after the other. Each turn is a task of its own, so a namespace never
//! waits in a lane for another one. The failure of a table goes into its document, and delays no other table.

mod documents;
mod dropped;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::{TABLE_JOB_KIND, TableLane, TableRecord};
use ottla_iceberg_format::IcebergResult;
use ottla_jobs::{
    Job, JobError, JobKind, JobMemoryAccount, JobProgress, JobRun, JobStep, JobTenant, JobTerms,
};
use ottla_model::{NamespaceName, TopicName};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use self::dropped::DroppedTable;
use crate::limits::{DOCUMENTS_INTERVAL, LANE_INTERVAL};
use crate::node::{TableJobParts, TableNode, TopicReadPath};
use crate::writer::{TableTurn, TableWriter};

/// The job of tables, on a compactor.
pub fn table_job(parts: TableJobParts) -> JobKind {
    let terms = JobTerms {
        back_off_max: Duration::from_secs(10),
        lease_min: Duration::from_secs(60),
        // Each turn reserves its own memory.
        step_bytes: 0,
        ..JobTerms::new(TABLE_JOB_KIND, LANE_INTERVAL)
    };
    let node = Arc::new(TableNode::new(parts));
    JobKind::new(terms, move |progress| LaneJob {
        node: Arc::clone(&node),
        progress,
        running: None,
    })
}

struct LaneJob {
    node: Arc<TableNode>,
    progress: JobProgress,
    /// `None` without the lease.
    running: Option<RunningLane>,
}

struct RunningLane {
    lane: TableLane,
    node: Arc<TableNode>,
    source: Arc<TopicReadPath>,
    progress: JobProgress,
    memory: JobMemoryAccount,
    namespaces: BTreeMap<NamespaceName, NamespaceTables>,
    /// At most one for each namespace. Each returns its table. They are cancelled with the lane.
    turns: JoinSet<LaneTable>,
    /// The time of the next read of the documents.
    documents_due: Instant,
    /// The topics with a table mode, as of a revision of the view.
    wanted: Vec<TopicName>,
    revision: Option<u64>,
}

/// The tables of one namespace in one lane.
#[derive(Default)]
struct NamespaceTables {
    /// The next one first.
    waiting: VecDeque<LaneTable>,
    /// The id of the table whose turn is running, or waits for the node.
    in_turn: Option<u64>,
    /// Whether the log already says that the namespace cannot begin a table.
    is_refusal_logged: bool,
}

enum LaneTable {
    Written(Box<TableWriter>),
    Dropped(Box<DroppedTable>),
}

impl LaneTable {
    fn record(&self) -> &TableRecord {
        match self {
            Self::Written(writer) => writer.record(),
            Self::Dropped(dropped) => dropped.record(),
        }
    }

    async fn is_due(&mut self, node: &TableNode, source: &TopicReadPath) -> bool {
        match self {
            Self::Written(writer) => writer.is_due(node, &source.view).await,
            Self::Dropped(dropped) => dropped.is_due(),
        }
    }
}

#[async_trait]
impl Job for LaneJob {
    fn stand_by(&mut self) {
        self.running = None;
    }

    async fn step(&mut self, run: &mut JobRun) -> Result<JobStep, JobError> {
        let name = &run.definition().expect("a lane is a stored job").name;
        let lane = TableLane::all().find(|lane| *lane.name() == **name);
        let lane = lane.ok_or_else(|| JobError::BadInput(format!("there is no lane {name}")))?;
        let running = self.running.get_or_insert_with(|| RunningLane {
            lane,
            node: Arc::clone(&self.node),
            source: self.node.source(),
            progress: self.progress.clone(),
            memory: run.memory(),
            namespaces: BTreeMap::new(),
            turns: JoinSet::new(),
            documents_due: Instant::now(),
            wanted: Vec::new(),
            revision: None,
        });
        Box::pin(running.step()).await.map_err(|error| JobError::Failed(error.message))
    }
}

impl RunningLane {
    /// Starts the due turns, and keeps doing so for one interval while turns end. Turns continue between the steps.
    async fn step(&mut self) -> IcebergResult<JobStep> {
        if self.note_topics() || Instant::now() >= self.documents_due {
            self.follow_documents().await?;
            self.documents_due = Instant::now() + DOCUMENTS_INTERVAL;
        }
        let until = Instant::now() + LANE_INTERVAL;
        loop {
            self.start_turns().await;
            let ended = match timeout_at(until, self.turns.join_next()).await {
                Ok(None) => return Ok(JobStep::Idle),
                Ok(Some(ended)) => ended,
                Err(_) => return Ok(JobStep::More),
            };
            let table = match ended {
                Ok(table) => table,
                Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                // The runtime shuts down.
                Err(_) => return Ok(JobStep::Idle),
            };
            let tables = self.namespaces.entry(table.record().namespace()).or_default();
            assert_eq!(tables.in_turn.take(), Some(table.record().id), "one turn at a time");
            tables.waiting.push_back(table);
            if Instant::now() >= until {
                return Ok(JobStep::More);
            }
        }
    }

    /// Starts the turn of the next due table of each namespace that has none running.
    async fn start_turns(&mut self) {
        let idle = self.namespaces.iter_mut().filter(|(_, tables)| tables.in_turn.is_none());
        for (namespace, tables) in idle {
            let Some(mut table) = tables.next_due(&self.node, &self.source).await else { continue };
            tables.in_turn = Some(table.record().id);
            let node = Arc::clone(&self.node);
            let source = Arc::clone(&self.source);
            let memory = self.memory.for_tenant(JobTenant::of_namespace(namespace.clone()));
            let namespace = namespace.clone();
            self.turns.spawn(async move {
                let _slot = node.turns.acquire(&namespace).await;
                match &mut table {
                    LaneTable::Written(writer) => {
                        let turn = TableTurn { node: &node, source: &source, memory: &memory };
                        writer.take_turn(turn).await;
                    }
                    LaneTable::Dropped(dropped) => dropped.take_turn(&node).await,
                }
                table
            });
        }
        // Each turn has its own time limit, so a long queue is no hang of the job.
        self.progress.note();
    }
}

impl NamespaceTables {
    async fn next_due(&mut self, node: &TableNode, source: &TopicReadPath) -> Option<LaneTable> {
        for _ in 0..self.waiting.len() {
            if self.waiting.front_mut()?.is_due(node, source).await {
                return self.waiting.pop_front();
            }
            self.waiting.rotate_left(1);
        }
        None
    }
}
