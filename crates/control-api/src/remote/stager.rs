//! Chooses the holders of each batch, and sends it to them.
//!
//! The *near* holder is the controller in this broker's zone, and gets all batches. The *far* holder of a batch is in one of
//! the two other zones: the one that has last had to read this broker's batches of the partition from other journals. So a
//! partition's bytes soon go to the zone of its consumers, and cross no further zone.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use ottla_format::checksum::crc32c_of;
use ottla_format::command::CommitInline;
use ottla_model::{HostPort, PartitionId};
use ottla_rpc::Method;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::client::ControlPlaneClients;
use super::holder::Holder;
use super::limits::{HOLDER_POLL, READ_PARTITIONS_MAX, STAGER_IDLE};
use super::sent_batches::SentBatches;
use crate::codec::{TransportMessage as _, decode_result};
use crate::{
    FlushStager, HeldBatch, HeldBatches, HolderStatus, Query, QueryResult, STAGING_VOTERS,
    StagedFlush,
};

/// A broker's way to the journals of a cluster.
pub(super) struct Stager {
    clients: ControlPlaneClients,
    sent: SentBatches,
    known: Arc<Mutex<KnownHolders>>,
}

#[derive(Default)]
struct KnownHolders {
    /// Ascending by zone.
    holders: Vec<Arc<Holder>>,
    /// The holder that has last missed batches of each partition.
    readers: BTreeMap<PartitionId, u64>,
    /// The last time that a flush was worth staging. `Some` while the holders are polled.
    wanted: Option<Instant>,
}

/// The holders that work now.
struct UsableHolders {
    near: Arc<Holder>,
    /// At least one. The first gets the batches that no zone has missed.
    far: Vec<Arc<Holder>>,
}

impl KnownHolders {
    fn usable(&self, zone: &str) -> Option<UsableHolders> {
        let usable = || self.holders.iter().filter(|holder| holder.is_usable());
        let near = Arc::clone(usable().find(|holder| holder.zone == zone)?);
        // Each zone begins with the next one, so that the journals get equal parts.
        let later = usable().filter(|holder| holder.zone.as_str() > zone);
        let earlier = usable().filter(|holder| holder.zone.as_str() < zone);
        let far: Vec<_> = later.chain(earlier).cloned().collect();
        (!far.is_empty()).then_some(UsableHolders { near, far })
    }
}

impl Stager {
    pub fn new(clients: ControlPlaneClients, sent: SentBatches) -> Self {
        Self { clients, sent, known: Arc::default() }
    }

    fn zone(&self) -> &str {
        self.clients.peers.local().zone()
    }

    /// The batches of a flush for each of its holders, the near one last. `None`: there are no two holders.
    fn divide(&self, flush: &CommitInline) -> Option<Vec<(Arc<Holder>, Vec<HeldBatch>)>> {
        let mut all = Vec::with_capacity(flush.batches.len());
        for (batch, index) in flush.batches.iter().zip(0..) {
            let bytes = Bytes::from_owner(Arc::clone(batch.bytes.carried()?));
            all.push(HeldBatch { index, checksum: crc32c_of(&bytes), bytes });
        }
        let known = self.known.lock();
        let UsableHolders { near, far } = known.usable(self.zone())?;
        let mut parts: Vec<_> = far.into_iter().map(|holder| (holder, Vec::new())).collect();
        for (batch, held) in flush.batches.iter().zip(&all) {
            let reader = known.readers.get(&batch.partition);
            let at = parts.iter().position(|(holder, _)| Some(&holder.id) == reader);
            parts[at.unwrap_or(0)].1.push(held.clone());
        }
        parts.retain(|(_, batches)| !batches.is_empty());
        parts.push((near, all));
        Some(parts)
    }
}

impl FlushStager for Stager {
    fn is_ready(&self) -> bool {
        let mut known = self.known.lock();
        if known.wanted.is_none() {
            if self.zone().is_empty() || self.clients.controllers.all().len() < STAGING_VOTERS {
                return false;
            }
            let polling = poll_holders(self.clients.clone(), Arc::downgrade(&self.known));
            drop(self.clients.tasks.spawn("the search for journals", polling));
        }
        known.wanted = Some(Instant::now());
        known.usable(self.zone()).is_some()
    }

    fn stage(&self, flush: &CommitInline) -> BoxFuture<'static, Option<StagedFlush>> {
        let Some(parts) = self.divide(flush) else { return Box::pin(std::future::ready(None)) };
        self.sent.add(flush);
        let of_near = parts.last().into_iter().flat_map(|(_, batches)| batches);
        let checksums = of_near.map(|batch| batch.checksum).collect();
        let holders = parts.iter().map(|(holder, _)| holder.id).collect();
        let CommitInline { author, seq, .. } = *flush;
        let hold =
            |(holder, batches): (Arc<Holder>, _)| holder.hold(HeldBatches { author, seq, batches });
        let receipts = join_all(parts.into_iter().map(hold).collect::<Vec<_>>());
        Box::pin(async move {
            let is_staged = receipts.await.into_iter().all(|is_held| is_held);
            is_staged.then_some(StagedFlush { holders, checksums })
        })
    }
}

impl fmt::Debug for Stager {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stager").finish_non_exhaustive()
    }
}

/// Follows the holders until the stager is dropped, or has had nothing to stage for long.
async fn poll_holders(clients: ControlPlaneClients, known: std::sync::Weak<Mutex<KnownHolders>>) {
    loop {
        let Some(present) = known.upgrade().map(|known| known.lock().holders.clone()) else {
            return;
        };
        let addresses = clients.controllers.all();
        let found = join_all(addresses.iter().map(|at| find_holder(&clients, at, &present))).await;
        drop(present);
        let Some(known) = known.upgrade() else { return };
        if !update(&mut known.lock(), found.into_iter().flatten()) {
            return;
        }
        drop(known);
        ottla_env::delay(HOLDER_POLL).await;
    }
}

/// Replaces the holders. Returns whether they are still wanted.
fn update(
    known: &mut KnownHolders,
    found: impl Iterator<Item = (Arc<Holder>, Vec<PartitionId>)>,
) -> bool {
    if known.wanted.is_none_or(|wanted| wanted.elapsed() >= STAGER_IDLE) {
        *known = KnownHolders::default();
        return false;
    }
    known.holders.clear();
    for (holder, pulled) in found {
        if known.readers.len() + pulled.len() > READ_PARTITIONS_MAX {
            known.readers.clear();
        }
        known.readers.extend(pulled.into_iter().map(|partition| (partition, holder.id)));
        // A controller can have two addresses.
        if known.holders.iter().all(|other| other.id != holder.id) {
            known.holders.push(holder);
        }
    }
    known.holders.sort_by(|a, b| a.zone.cmp(&b.zone));
    true
}

/// The holder at an address, with the partitions that it has missed. `None`: that controller cannot be one.
async fn find_holder(
    clients: &ControlPlaneClients,
    address: &HostPort,
    present: &[Arc<Holder>],
) -> Option<(Arc<Holder>, Vec<PartitionId>)> {
    let status = ask_status(clients, address).await?;
    if !status.is_eligible || status.zone.is_empty() {
        return None;
    }
    let is_same = |holder: &&Arc<Holder>| {
        holder.id == status.holder && holder.zone == status.zone && holder.is_open()
    };
    let holder = match present.iter().find(is_same) {
        Some(holder) => Arc::clone(holder),
        None => Arc::new(Holder::open(clients, address, &status).await?),
    };
    Some((holder, status.pulled))
}

async fn ask_status(clients: &ControlPlaneClients, address: &HostPort) -> Option<HolderStatus> {
    let query = Query::HolderStatus(clients.peers.local().id());
    let result = match clients.local.as_ref().filter(|local| local.address == *address) {
        Some(local) => local.plane.query(query).await,
        None => {
            let reply =
                clients.peers.call(address, Method::Query, query.encode().into(), HOLDER_POLL);
            decode_result(&reply.await.ok()?).ok()?
        }
    };
    match result {
        Ok(QueryResult::HolderStatus(status)) => Some(status),
        _ => None,
    }
}
