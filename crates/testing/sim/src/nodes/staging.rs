//! The way of a simulated broker to the journals, and the disk of a journal that is full.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{
    AppliedCommand, CallError, CallFuture, ControlPlane, FlushStager, Query, QueryResult,
    StagedFlush,
};
use ottla_env::disk::{Directory, Disk, DiskSpace, MemoryDisk};
use ottla_format::command::{CommandBody, CommitInline};

use super::lock;
use crate::protocol::staged_bytes;

/// How the brokers of a run stage their flushes.
#[derive(Clone, Copy, Debug)]
pub struct StagingTerms {
    /// They stage every flush. The loads of most runs are far too small for the default.
    pub stages_all: bool,
    /// A planted defect: they do not wait for receipts.
    pub assumes_receipts: bool,
}

/// Gives a wrapped control plane the journals of the node's own.
pub struct WithStager {
    inner: Arc<dyn ControlPlane>,
    stager: Option<Arc<dyn FlushStager>>,
}

impl WithStager {
    pub fn wrap(
        own: Arc<dyn ControlPlane>,
        terms: StagingTerms,
        wrap: impl FnOnce(Arc<dyn ControlPlane>) -> Arc<dyn ControlPlane>,
    ) -> Arc<dyn ControlPlane> {
        let observed = |inner| -> Arc<dyn FlushStager> {
            Arc::new(ObservedStager { inner, terms, last_holders: Arc::default() })
        };
        Arc::new(Self { stager: own.stager().map(observed), inner: wrap(own) })
    }
}

#[async_trait]
impl ControlPlane for WithStager {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        self.inner.propose(command)
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        self.inner.query(query).await
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        self.inner.watch(start)
    }

    fn stager(&self) -> Option<Arc<dyn FlushStager>> {
        self.stager.clone()
    }
}

#[derive(Debug)]
struct ObservedStager {
    inner: Arc<dyn FlushStager>,
    terms: StagingTerms,
    /// Those of the last flush with all receipts, while the defect is planted.
    last_holders: Arc<Mutex<Option<Vec<u64>>>>,
}

impl FlushStager for ObservedStager {
    fn rate_min(&self) -> u64 {
        if self.terms.stages_all { 0 } else { self.inner.rate_min() }
    }

    fn is_ready(&self) -> bool {
        self.inner.is_ready() || lock(&self.last_holders).is_some()
    }

    fn stage(&self, flush: &CommitInline) -> BoxFuture<'static, Option<StagedFlush>> {
        let checksums = staged_bytes::remember(flush);
        let staging = self.inner.stage(flush);
        if !self.terms.assumes_receipts {
            return staging;
        }
        let last_holders = Arc::clone(&self.last_holders);
        Box::pin(async move {
            let received = staging.await.map(|staged| staged.holders);
            let mut last = lock(&last_holders);
            *last = received.or(last.take());
            Some(StagedFlush { holders: last.clone()?, checksums })
        })
    }
}

/// A disk that can claim to have too little space for a journal. The Raft log still fits.
#[derive(Debug)]
pub struct FillingDisk {
    pub inner: MemoryDisk,
    pub is_full: Arc<AtomicBool>,
}

impl Disk for FillingDisk {
    fn open_directory(&self, path: &Path) -> io::Result<Arc<dyn Directory>> {
        self.inner.open_directory(path)
    }

    fn space(&self, path: &Path) -> Option<DiskSpace> {
        match self.is_full.load(Ordering::SeqCst) {
            true => Some(DiskSpace { available: 500 << 20, size: 1 << 30 }),
            false => self.inner.space(path),
        }
    }
}
