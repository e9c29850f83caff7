//! The parts that the lanes of a node share.

use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_control_api::watch::WatchStart;
use ottla_control_api::{
    ControlPlane, PartitionBounds, PartitionCleanup, TableRecord, TypedCalls as _,
    confirm_archived, queries,
};
use ottla_env::{Clock, Random};
use ottla_iceberg_format::{FolderCatalog, IcebergError, IcebergResult, TableCatalog, TableParts};
use ottla_model::{ClusterId, TopicId};
use ottla_object_io::{Store, StoreUrl};
use ottla_service::{DocumentTransaction, WorkAuthority};
use ottla_storage::budget::MemoryScale;
use ottla_storage::cache::Cache;
use ottla_storage::read::{Reader, ReaderParts};
use ottla_storage::view::{View, ViewTask};
use ottla_telemetry::Metrics;
use parking_lot::Mutex;

use crate::external::ExternalCatalog;
use crate::folder::{TableFolder, TableRole, folder_key};
use crate::limits::CACHE_BYTES;
use crate::permit::RecentTableBytes;
use crate::turns::TurnQueue;
use crate::usage::TableUsage;

/// The parts of a compactor that its tables need.
#[derive(Clone)]
pub struct TableJobParts {
    /// The control plane.
    pub control: Arc<dyn ControlPlane>,
    /// The rights and quotas of the owners of tables.
    pub authority: WorkAuthority,
    /// The object store.
    pub store: Arc<dyn Store>,
    /// Its URL, as engines need it.
    pub store_url: StoreUrl,
    /// The cluster.
    pub cluster: ClusterId,
    /// `None`: the folder of each table is its catalog.
    pub catalog: Option<Arc<ExternalCatalog>>,
    /// `iceberg.file_grace`
    pub file_grace: Duration,
    /// The scale of the bounds on reads.
    pub memory: MemoryScale,
    /// The wall clock.
    pub clock: Clock,
    /// Draws the names of files.
    pub random: Random,
}

pub(crate) struct TableNode {
    pub parts: TableJobParts,
    pub turns: TurnQueue,
    pub table_bytes: RecentTableBytes,
    source: Mutex<Weak<TopicReadPath>>,
}

/// A read path of its own, from the control plane and the object store. It exists only while the node runs a lane.
pub(crate) struct TopicReadPath {
    pub view: Arc<View>,
    pub reader: Arc<Reader>,
    _view_task: ViewTask,
}

impl TableNode {
    pub fn new(parts: TableJobParts) -> Self {
        Self {
            parts,
            turns: TurnQueue::default(),
            table_bytes: RecentTableBytes::default(),
            source: Mutex::default(),
        }
    }

    pub fn source(&self) -> Arc<TopicReadPath> {
        let mut shared = self.source.lock();
        if let Some(source) = shared.upgrade() {
            return source;
        }
        let TableJobParts { control, store, cluster, memory, .. } = self.parts.clone();
        // The node's series of the view and the cache are its broker's.
        let metrics = Metrics::new();
        let (view, view_task) = View::start(control.watch(WatchStart::default()), &metrics);
        let reader = Reader::new(ReaderParts {
            view: Arc::clone(&view),
            cache: Cache::new(CACHE_BYTES.at(memory), &metrics),
            store,
            control,
            cluster,
            zone: None,
            memory,
            metrics,
        });
        let source = Arc::new(TopicReadPath { view, reader, _view_task: view_task });
        *shared = Arc::downgrade(&source);
        source
    }

    pub fn documents(&self) -> DocumentTransaction<'_> {
        DocumentTransaction::of_job(&*self.parts.control, &self.parts.random)
    }

    /// The offsets of a topic's partitions, with the progress of key compaction. It costs the leader more than [`Self::bounds`].
    pub async fn partitions(&self, topic: TopicId) -> IcebergResult<Vec<PartitionCleanup>> {
        let asked = self.parts.control.ask(queries::topic_cleanup(topic)).await;
        asked.map_err(IcebergError::unavailable)
    }

    /// The offsets of a topic's partitions, from the leader. A view has only those that are being read.
    pub async fn bounds(&self, topic: TopicId) -> IcebergResult<Vec<PartitionBounds>> {
        let surveyed = self.parts.control.survey_topics(topic, 1).await;
        let own = surveyed
            .map_err(IcebergError::unavailable)?
            .into_iter()
            .filter(|found| found.id == topic);
        Ok(own.flat_map(|found| found.partitions).map(|(bounds, _)| bounds).collect())
    }

    /// Waits until a restore would keep all that this node has seen.
    pub async fn confirm(&self) -> IcebergResult<()> {
        let confirmed = confirm_archived(&*self.parts.control, &self.parts.random, None).await;
        confirmed.map_err(|_| {
            IcebergError::unavailable(
                "the archive of the control plane is behind: see `ottla cluster health`",
            )
        })
    }

    /// The URI of a table's folder in this node's store.
    pub fn location(&self, name: &str, id: u64) -> String {
        let key = folder_key(name, id);
        match &self.parts.store_url {
            StoreUrl::Memory => format!("memory:/{key}"),
            url => url.folder(&key).to_string(),
        }
    }

    /// Whether a table is in this node's store, which it is not after a restore into another bucket.
    pub fn has_folder_of(&self, record: &TableRecord) -> bool {
        record.location == self.location(record.name.as_str(), record.id)
    }

    /// The external catalog of a table, if it has one.
    pub fn catalog_of(&self, record: &TableRecord) -> IcebergResult<Option<&Arc<ExternalCatalog>>> {
        let Some(url) = &record.catalog else { return Ok(None) };
        let same = self.parts.catalog.as_ref().filter(|catalog| catalog.url() == url);
        same.map(Some).ok_or_else(|| {
            IcebergError::invalid(format!(
                "the table is in the catalog {url}: set iceberg.catalog_url on all compactors, or drop the table"
            ))
        })
    }

    pub fn table_parts(
        &self,
        record: &TableRecord,
        role: TableRole,
        usage: &Arc<TableUsage>,
    ) -> IcebergResult<TableParts> {
        let TableJobParts { store, clock, random, .. } = self.parts.clone();
        if !self.has_folder_of(record) {
            return Err(IcebergError::invalid(format!(
                "the table is at {}, outside this cluster's object store: drop it, and set its mode again",
                record.location
            )));
        }
        let files = TableFolder::new(&store, record, role, Some(usage));
        let location = role.location(record);
        let catalog: Arc<dyn TableCatalog> = match self.catalog_of(record)? {
            Some(external) => Arc::new(external.table(record, role)),
            None => Arc::new(FolderCatalog::new(
                files.clone(),
                location.clone(),
                clock.clone(),
                random.clone(),
            )),
        };
        Ok(TableParts { files, catalog, location, clock, random })
    }
}
