//! The job of one lane: gives each of its tables a turn when that is due, and deletes the dropped ones.
//!
//! The failure of a table goes into its document, and delays no other table.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::topic_configs::TableMode;
use ottla_control_api::{TABLE_JOB_KIND, TableLane, TableRecord, TableStatus};
use ottla_env::delay;
use ottla_format::command::DocumentRange;
use ottla_iceberg_format::{IcebergError, IcebergResult};
use ottla_jobs::{Job, JobError, JobKind, JobProgress, JobRun, JobStep, JobTerms};
use ottla_model::{NamespaceName, TopicName};
use tokio::time::Instant;

use crate::folder::{TableFolder, TableRole};
use crate::limits::{
    BACK_OFF, DOCUMENTS_INTERVAL, HANDICAP_PER_LANE, LANE_INTERVAL, NAMESPACE_TABLES_PER_LANE_MAX,
};
use crate::node::{TableJobParts, TableNode, TopicReadPath};
use crate::writer::{TableTurn, TableWriter, commit_documents};

/// The job of tables, on a compactor.
pub fn table_job(parts: TableJobParts) -> JobKind {
    let terms = JobTerms {
        back_off_max: Duration::from_secs(10),
        lease_min: Duration::from_secs(60),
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
    /// By the ids of their tables.
    writers: BTreeMap<u64, TableWriter>,
    /// The dropped tables, each with the time of its next deletion.
    deletions: BTreeMap<u64, Instant>,
    /// The time of the next read of the documents.
    documents_due: Instant,
    /// The topics with a table mode, as of a revision of the view.
    wanted: Vec<TopicName>,
    revision: Option<u64>,
}

impl Drop for RunningLane {
    fn drop(&mut self) {
        self.node.lanes.fetch_sub(1, Ordering::Relaxed);
    }
}

#[async_trait]
impl Job for LaneJob {
    async fn acquire(&mut self, run: &mut JobRun) -> Result<bool, JobError> {
        if run.lease().is_none() {
            // Lanes that start together would all see no others.
            delay(self.node.parts.random.jitter(HANDICAP_PER_LANE)).await;
            delay(HANDICAP_PER_LANE * self.node.lanes.load(Ordering::Relaxed)).await;
        }
        Ok(run.acquire(run.job()).await?.lease().is_some())
    }

    fn stand_by(&mut self) {
        self.running = None;
    }

    async fn step(&mut self, run: &mut JobRun) -> Result<JobStep, JobError> {
        let name = &run.definition().expect("a lane is a stored job").name;
        let lane = TableLane::all().find(|lane| *lane.name() == **name);
        let lane = lane.ok_or_else(|| JobError::BadInput(format!("there is no lane {name}")))?;
        let running = self.running.get_or_insert_with(|| RunningLane::new(lane, &self.node));
        let step = Box::pin(running.step(&self.progress)).await;
        step.map_err(|error| JobError::Failed(error.message))
    }
}

/// Whether the namespace of a topic may have one more table beside these.
fn has_room<'a>(name: &TopicName, records: impl Iterator<Item = &'a TableRecord>) -> bool {
    let (namespace, _) = NamespaceName::split(name.as_str());
    let own = records.filter(|record| record.namespace() == namespace);
    let has_room = namespace.is_default() || own.count() < NAMESPACE_TABLES_PER_LANE_MAX;
    if !has_room {
        tracing::warn!(table = %name, "its namespace has too many tables: drop unused ones");
    }
    has_room
}

impl RunningLane {
    fn new(lane: TableLane, node: &Arc<TableNode>) -> Self {
        node.lanes.fetch_add(1, Ordering::Relaxed);
        Self {
            lane,
            node: Arc::clone(node),
            source: node.source(),
            writers: BTreeMap::new(),
            deletions: BTreeMap::new(),
            documents_due: Instant::now(),
            wanted: Vec::new(),
            revision: None,
        }
    }

    async fn step(&mut self, progress: &JobProgress) -> IcebergResult<JobStep> {
        if self.note_topics() || Instant::now() >= self.documents_due {
            self.follow_documents(progress).await?;
            self.documents_due = Instant::now() + DOCUMENTS_INTERVAL;
        }
        let mut step = JobStep::Idle;
        for writer in self.writers.values_mut() {
            if writer.is_due(&self.node, &self.source.view).await {
                let _turn = self.node.turn(progress).await;
                writer
                    .take_turn(TableTurn { node: &self.node, source: &self.source, progress })
                    .await;
                step = JobStep::More;
            }
        }
        Ok(step)
    }

    /// Returns whether the topics with a table mode have changed.
    fn note_topics(&mut self) -> bool {
        let revision = Some(self.source.view.topics_revision());
        if std::mem::replace(&mut self.revision, revision) == revision {
            return false;
        }
        let topics = self.source.view.topics().into_iter().filter(|topic| {
            TableMode::of(&topic.configs).is_some()
                && TableLane::of(topic.name.as_str()) == self.lane
        });
        let wanted: Vec<TopicName> = topics.map(|topic| topic.name.clone()).collect();
        std::mem::replace(&mut self.wanted, wanted) != self.wanted
    }

    /// Begins the missing tables, and deletes the dropped ones.
    async fn follow_documents(&mut self, progress: &JobProgress) -> IcebergResult<()> {
        let node = Arc::clone(&self.node);
        let mut documents = node.documents();
        let found =
            documents.read(vec![self.lane.documents()]).await.map_err(IcebergError::unavailable)?;
        // A drop ends the mode first, so a view that is as new never brings a dropped table back.
        self.source.view.reached(documents.read_at()).await.map_err(IcebergError::unavailable)?;
        self.note_topics();
        let later =
            || IcebergError::invalid("a later release has written a table: upgrade this node");
        let records = found.iter().flatten().map(|entry| TableRecord::decode(&entry.value));
        let records: Vec<TableRecord> = records.collect::<Option<_>>().ok_or_else(later)?;
        let (dropped, mut records): (Vec<_>, Vec<_>) =
            records.into_iter().partition(|record| record.dropped_at.is_some());
        let known = records.len();
        for name in &self.wanted {
            if records[..known].binary_search_by(|record| record.name.cmp(name)).is_err()
                && has_room(name, records.iter().chain(&dropped))
            {
                records.extend(self.new_record(name));
            }
        }
        if records.len() > known {
            for record in &records[known..] {
                documents.write(record.key(), Some(record.encode()));
            }
            // First, so that no restore leaves files without a document.
            commit_documents(documents).await?;
            node.confirm().await?;
        }
        let mut earlier = std::mem::take(&mut self.writers);
        for record in records {
            let id = record.id;
            self.writers
                .insert(id, earlier.remove(&id).unwrap_or_else(|| TableWriter::new(record)));
        }
        self.deletions.retain(|id, _| dropped.iter().any(|record| record.id == *id));
        for record in dropped {
            if self.deletions.get(&record.id).is_none_or(|due| Instant::now() >= *due) {
                let pause = self.delete(&record, progress).await.unwrap_or_else(|error| {
                    tracing::warn!(table = %record.name, %error, "cannot delete a dropped table");
                    BACK_OFF[1]
                });
                self.deletions.insert(record.id, Instant::now() + pause);
            }
        }
        Ok(())
    }

    fn new_record(&self, name: &TopicName) -> Option<TableRecord> {
        let id = self.node.parts.random.u64();
        Some(TableRecord {
            name: name.clone(),
            id,
            location: self.node.location(name.as_str(), id),
            catalog: self.node.parts.catalog.as_ref().map(|catalog| catalog.url().to_owned()),
            topic: self.source.view.topic_by_name(name)?.id,
            dropped_at: None,
            status: TableStatus::default(),
        })
    }

    /// Deletes the files of a dropped table, and returns the time until it does so once more. A paused writer may still
    /// add some, so the document stays for `iceberg.file_grace`.
    async fn delete(
        &self,
        record: &TableRecord,
        progress: &JobProgress,
    ) -> IcebergResult<Duration> {
        let parts = &self.node.parts;
        let age_ms = parts.clock.now().0.saturating_sub(record.dropped_at.unwrap_or_default().0);
        let left =
            parts.file_grace.saturating_sub(Duration::from_millis(age_ms.max(0).unsigned_abs()));
        self.node.confirm().await?;
        for role in [TableRole::Rows, TableRole::Errors] {
            // The entry of a cluster that this one was restored from is not its own.
            if let (Ok(Some(catalog)), Ok(_)) =
                (self.node.catalog_of(record), self.node.table_parts(record, role))
            {
                catalog.table(record, role).remove().await?;
            }
            let folder = TableFolder::new(&parts.store, record, role);
            while folder.delete_some().await? {
                progress.note();
            }
        }
        if left.is_zero() {
            let mut documents = self.node.documents();
            documents
                .read(vec![DocumentRange::Key(record.key())])
                .await
                .map_err(IcebergError::unavailable)?;
            documents.write(record.key(), None);
            commit_documents(documents).await?;
        }
        Ok(left)
    }
}
