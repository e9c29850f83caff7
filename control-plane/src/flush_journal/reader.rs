//! Finds the bytes of staged batches: in this controller's journal, or else in those of the others.
//!
//! A batch of another journal stays in memory here, so it enters this zone once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use ottla_control_api::codec::{TransportMessage as _, decode_result};
use ottla_control_api::{JournalPage, Query, QueryResult};
use ottla_format::staged::{FlushPlace, StagedBatch};
use ottla_model::{BrokerId, HostPort, PartitionId};
use ottla_rpc::{Method, Peers};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::FlushJournal;
use super::limits::{PULL_BYTES_MAX, PULL_TIMEOUT, PULLED_PARTITIONS_MAX};

/// Another voter.
#[derive(Clone, Debug)]
pub(crate) struct ControllerAddress {
    pub raft_id: u64,
    pub address: HostPort,
}

/// The result of a search.
#[derive(Debug, Default)]
pub(crate) struct FoundBatches {
    /// Verified.
    pub bytes: BTreeMap<FlushPlace, Bytes>,
    /// The controllers that are known to have none of the other batches, by Raft id.
    pub lacking: BTreeSet<u64>,
}

/// The search for batches in all journals. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct JournalReader {
    pub journal: FlushJournal,
    peers: Option<Peers>,
    pulls: Arc<PullState>,
}

#[derive(Debug, Default)]
struct PullState {
    /// The batches on their way here. The sender is dropped when their read has ended.
    running: Mutex<BTreeMap<FlushPlace, watch::Receiver<()>>>,
    /// The controller that has last failed to answer. It is asked last.
    silent: AtomicU64,
    /// The partitions in which consumers here have needed another journal, by the broker of those batches.
    partitions: Mutex<BTreeSet<(BrokerId, PartitionId)>>,
}

/// Marks batches as on their way, until it is dropped.
struct RunningPull<'a> {
    pulls: &'a PullState,
    batches: Vec<StagedBatch>,
    _end: watch::Sender<()>,
}

impl Drop for RunningPull<'_> {
    fn drop(&mut self) {
        let mut running = self.pulls.running.lock();
        self.batches.iter().for_each(|batch| drop(running.remove(&batch.place)));
    }
}

impl JournalReader {
    pub fn new(journal: FlushJournal, peers: Option<Peers>) -> Self {
        Self { journal, peers, pulls: Arc::default() }
    }

    /// Looks for batches that a consumer in this zone waits for. Their brokers learn which of them this journal lacks.
    pub async fn find_for_consumers(
        &self,
        wanted: &[(PartitionId, StagedBatch)],
        others: Vec<ControllerAddress>,
    ) -> FoundBatches {
        let batches: Vec<StagedBatch> = wanted.iter().map(|(_, batch)| *batch).collect();
        let mut found = self.find_here(&batches).await;
        {
            let mut partitions = self.pulls.partitions.lock();
            let missed = wanted.iter().filter(|(_, batch)| !found.bytes.contains_key(&batch.place));
            if partitions.len() >= PULLED_PARTITIONS_MAX {
                // Some belong to brokers that are gone.
                partitions.clear();
            }
            partitions
                .extend(missed.map(|(partition, batch)| (batch.place.author.broker, *partition)));
        }
        self.pull_once(&batches, others, &mut found).await;
        found
    }

    /// Looks for batches.
    pub async fn find(
        &self,
        batches: &[StagedBatch],
        others: Vec<ControllerAddress>,
    ) -> FoundBatches {
        let mut found = self.find_here(batches).await;
        self.pull(batches, others, &mut found).await;
        found
    }

    /// Forgets the partitions of a broker from [`Self::find_for_consumers`], and returns them.
    pub fn take_pulled(&self, broker: BrokerId) -> Vec<PartitionId> {
        let mut partitions = self.pulls.partitions.lock();
        let of_broker = partitions.extract_if(.., |(author, _)| *author == broker);
        of_broker.map(|(_, partition)| partition).collect()
    }

    async fn find_here(&self, batches: &[StagedBatch]) -> FoundBatches {
        let Ok(read) = self.journal.read(batches).await else { return FoundBatches::default() };
        let bytes =
            batches.iter().zip(read).filter_map(|(batch, bytes)| Some((batch.place, bytes?)));
        FoundBatches { bytes: bytes.collect(), lacking: [self.journal.holder()].into() }
    }

    /// The same as [`Self::pull`], but it waits for the batches that another reader is pulling.
    async fn pull_once(
        &self,
        batches: &[StagedBatch],
        others: Vec<ControllerAddress>,
        found: &mut FoundBatches,
    ) {
        let (end, ended) = watch::channel(());
        let mut own = RunningPull { pulls: &self.pulls, batches: Vec::new(), _end: end };
        let mut of_others = Vec::new();
        for batch in batches.iter().filter(|batch| !found.bytes.contains_key(&batch.place)) {
            let mut running = self.pulls.running.lock();
            if let Some(other) = running.get(&batch.place) {
                of_others.push((batch, other.clone()));
            } else {
                running.insert(batch.place, ended.clone());
                own.batches.push(*batch);
            }
        }
        self.pull(&own.batches, others, found).await;
        drop(own);
        for (batch, mut ended) in of_others {
            // Nothing is ever sent.
            let _ = ended.changed().await;
            found.bytes.extend(self.journal.recent(batch).map(|bytes| (batch.place, bytes)));
        }
    }

    /// Asks one controller after the other for the batches that are not found yet.
    async fn pull(
        &self,
        batches: &[StagedBatch],
        mut others: Vec<ControllerAddress>,
        found: &mut FoundBatches,
    ) {
        let silent = self.pulls.silent.load(Ordering::Relaxed);
        others.sort_by_key(|other| other.raft_id == silent);
        for other in others {
            let is_missing = |batch: &&StagedBatch| !found.bytes.contains_key(&batch.place);
            let missing: Vec<StagedBatch> = batches.iter().filter(is_missing).copied().collect();
            if self.pull_from(&other, &missing, found).await.is_some() {
                found.lacking.insert(other.raft_id);
            } else {
                self.pulls.silent.store(other.raft_id, Ordering::Relaxed);
            }
        }
    }

    /// `None`: the controller has not answered for all batches.
    async fn pull_from(
        &self,
        other: &ControllerAddress,
        mut batches: &[StagedBatch],
        found: &mut FoundBatches,
    ) -> Option<()> {
        while !batches.is_empty() {
            let mut bytes = 0;
            let fitting = batches.iter().take_while(|batch| {
                bytes += batch.length as usize;
                bytes <= PULL_BYTES_MAX
            });
            let asked = batches.split_off(..fitting.count().max(1))?;
            let peers = self.peers.as_ref()?;
            let query = Query::JournalBatches(asked.to_vec()).encode().into();
            let reply =
                peers.call(&other.address, Method::Query, query, PULL_TIMEOUT).await.ok()?;
            let Ok(Ok(QueryResult::JournalPage(JournalPage { holder, batches: page }))) =
                decode_result(&reply)
            else {
                return None;
            };
            if holder != other.raft_id || page.len() != asked.len() {
                return None;
            }
            for (batch, bytes) in asked.iter().zip(page) {
                let Some(bytes) = bytes else { continue };
                // It was intact at the holder, which may still have it.
                batch.has_bytes(&bytes).then_some(())?;
                peers.metrics().inline().pulled_bytes.add(bytes.len() as u64);
                self.journal.add_pulled(batch, bytes.clone());
                found.bytes.insert(batch.place, bytes);
            }
        }
        Some(())
    }
}
