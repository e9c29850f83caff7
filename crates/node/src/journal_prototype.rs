//! A prototype of journals beside the log, for measurement only. **Staged records cannot be read.**
//!
//! It has the whole path of a write: both journals with their syncs, the reference, and the broker's upload. The reference is
//! a batch header without records, and its move stands for the replacement of staged extents. Reads, faults, the wait of the
//! archive and the merge of the uploads are missing, so a whole implementation would be slower.
//!
//! The file of `OTTLA_PROTOTYPE_MODE` is read twice a second:
//!
//! | Content | Far holder | The reference is first sent |
//! | --- | --- | --- |
//! | `inline` | none | |
//! | `broker` | in zone b, or else the leader | by the broker, after both receipts |
//! | `holder` | the same | by the far holder, once both have synced |
//! | `leader` | the leader, or else in zone b | by the broker, after one receipt; the leader holds it until its own sync |
#![allow(clippy::all, clippy::pedantic, missing_docs, reason = "a prototype")]

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::StreamExt as _;
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{
    AppliedCommand, CallError, CallFuture, ControlPlane, MemberRole, Query, QueryResult,
};
use ottla_format::checksum::crc32c_of;
use ottla_format::command::{Command, CommandBody, CommitInline, InlineBatch};
use ottla_model::{BrokerId, HostPort, TimestampMs};
use ottla_object_io::{Payload, Store};
use ottla_rpc::{
    ControlService, MessageStream, PeerNode, Peers, ReplyStream, RpcError, RpcStream, StreamMethod,
};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};

const OPENING: &[u8] = b"JOURNAL";
const RING_BYTES: u64 = 128 << 20;
const HEADER_BYTES: usize = 61;
const BYTES: u8 = 0;
const FORWARD: u8 = 1;

fn mode() -> String {
    let path = std::env::var("OTTLA_PROTOTYPE_MODE").unwrap_or_default();
    std::fs::read_to_string(path).unwrap_or_default().trim().to_owned()
}

type SyncedFlushes = watch::Sender<BTreeMap<BrokerId, u64>>;

struct JournalWrite {
    broker: BrokerId,
    message: Bytes,
    synced: oneshot::Sender<()>,
}

/// A controller with a journal.
pub(crate) struct Holder {
    inner: Arc<dyn ControlService>,
    cluster: Arc<dyn ControlPlane>,
    writes: mpsc::UnboundedSender<JournalWrite>,
    synced: SyncedFlushes,
}

impl Holder {
    pub(crate) fn new(
        inner: Arc<dyn ControlService>,
        cluster: Arc<dyn ControlPlane>,
        data_dir: &std::path::Path,
    ) -> Self {
        let file = std::fs::File::create(data_dir.join("journal")).unwrap();
        let (writes, mut queue) = mpsc::unbounded_channel::<JournalWrite>();
        let synced = SyncedFlushes::default();
        let published = synced.clone();
        std::thread::spawn(move || {
            let zeros = vec![0; 1 << 20];
            (0..RING_BYTES >> 20).for_each(|at| file.write_all_at(&zeros, at << 20).unwrap());
            file.sync_all().unwrap();
            let mut position = 0;
            let mut group = Vec::new();
            while queue.blocking_recv_many(&mut group, 64) > 0 {
                for write in &group {
                    if position + write.message.len() as u64 > RING_BYTES {
                        position = 0;
                    }
                    std::hint::black_box(crc32c_of(&write.message));
                    file.write_all_at(&write.message, position).unwrap();
                    position += write.message.len() as u64;
                }
                file.sync_data().unwrap();
                published.send_modify(|synced| {
                    for write in &group {
                        let seq = u64::from_le_bytes(write.message[1..9].try_into().unwrap());
                        synced.insert(write.broker, seq);
                    }
                });
                group.drain(..).for_each(|write| drop(write.synced.send(())));
            }
        });
        Self { inner, cluster, writes, synced }
    }
}

/// Waits until this journal has the bytes of a reference.
async fn until_synced(synced: &SyncedFlushes, body: &CommandBody) {
    let CommandBody::CommitInline(flush) = body.content() else { return };
    if flush.batches.first().is_some_and(|batch| batch.bytes.len() == HEADER_BYTES) {
        let has_flush = |synced: &BTreeMap<BrokerId, u64>| {
            synced.get(&flush.author.broker).is_some_and(|seq| *seq >= flush.seq.0)
        };
        drop(synced.subscribe().wait_for(has_flush).await);
    }
}

#[async_trait]
impl ControlService for Holder {
    async fn query(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.inner.query(peer, request).await
    }

    async fn propose(
        &self,
        peer: &PeerNode,
        opening: Bytes,
        commands: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        let synced = self.synced.clone();
        if opening != OPENING {
            // The last byte of a reference's header asks for the wait.
            let held = commands.then(move |command| {
                let synced = synced.clone();
                async move {
                    if command.len() < 4_096
                        && let Ok(decoded) = Command::decode(&command)
                        && let CommandBody::CommitInline(flush) = decoded.body.content()
                        && flush.batches.first().is_some_and(|batch| batch.bytes[7] == 1)
                    {
                        until_synced(&synced, &decoded.body).await;
                    }
                    command
                }
            });
            return self.inner.propose(peer, opening, held.boxed()).await;
        }
        let (forwards, mut forwarded) = mpsc::unbounded_channel::<Bytes>();
        let cluster = self.cluster.clone();
        tokio::spawn(async move {
            while let Some(message) = forwarded.recv().await {
                let body = Command::decode(&message[1..]).unwrap().body;
                until_synced(&synced, &body).await;
                drop(cluster.propose(body));
            }
        });
        let (writes, broker) = (self.writes.clone(), peer.id);
        let receipts = commands.filter_map(move |message| {
            let (synced, receipt) = oneshot::channel();
            let is_forward = message[0] == FORWARD;
            match is_forward {
                true => drop(forwards.send(message)),
                false => drop(writes.send(JournalWrite { broker, message, synced })),
            }
            let receipt = async move { receipt.await.map(|()| Bytes::from_static(&[0; 24])) };
            std::future::ready((!is_forward).then_some(receipt))
        });
        let lost = |_| RpcError::OutcomeUnknown("the journal has ended".to_owned());
        Ok(receipts.buffered(64).map(move |receipt| receipt.map_err(lost)).boxed())
    }

    async fn watch(
        &self,
        peer: &PeerNode,
        request: Bytes,
        changes: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        self.inner.watch(peer, request, changes).await
    }

    async fn early_replies(
        &self,
        peer: &PeerNode,
        request: Bytes,
        until_end: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        self.inner.early_replies(peer, request, until_end).await
    }
}

/// A broker's stream to one holder. A message with a sender gets a receipt.
type HolderStream = mpsc::UnboundedSender<(Bytes, Option<oneshot::Sender<()>>)>;

async fn open_holder(peers: &Peers, address: &HostPort) -> Option<HolderStream> {
    let within = Duration::from_secs(2);
    let opening = peers.open(address, StreamMethod::Propose, OPENING.into(), within);
    let RpcStream { messages, mut replies, .. } = opening.await.ok()?;
    let (stream, mut queue): (HolderStream, _) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let mut waiting = std::collections::VecDeque::new();
        loop {
            tokio::select! {
                Some((message, receipt)) = queue.recv() => {
                    waiting.extend(receipt);
                    drop(messages.send(message).await);
                }
                Some(Ok(_)) = replies.next() => drop(waiting.pop_front().map(|next| next.send(()))),
                else => return,
            }
        }
    });
    Some(stream)
}

#[derive(Clone)]
struct Holders {
    near: HolderStream,
    far: HolderStream,
    sender: ReferenceSender,
}

#[derive(Clone, Copy, PartialEq)]
enum ReferenceSender {
    Broker,
    FarHolder,
    HeldAtFarLeader,
    HeldAtNearLeader,
}

struct StagedFlush {
    reference: CommandBody,
    holders: Holders,
    near: oneshot::Receiver<()>,
    far: oneshot::Receiver<()>,
    reply: oneshot::Sender<CallFuture<AppliedCommand>>,
}

/// The control plane of a broker that stages the flushes of idempotent producers.
pub(crate) struct Stager {
    inner: Arc<dyn ControlPlane>,
    holders: Arc<Mutex<Option<Holders>>>,
    staged: mpsc::UnboundedSender<StagedFlush>,
    not_uploaded: Arc<Mutex<Vec<Bytes>>>,
}

impl Stager {
    pub(crate) fn new(inner: Arc<dyn ControlPlane>, peers: Peers, store: Arc<dyn Store>) -> Self {
        let holders = Arc::<Mutex<Option<Holders>>>::default();
        let not_uploaded = Arc::<Mutex<Vec<Bytes>>>::default();
        tokio::spawn(upload(store, peers.local().id(), not_uploaded.clone()));
        tokio::spawn(choose_holders(inner.clone(), peers, holders.clone()));
        let (staged, mut first_receipts) = mpsc::unbounded_channel::<StagedFlush>();
        let (second, mut second_receipts) = mpsc::unbounded_channel::<StagedFlush>();
        tokio::spawn(async move {
            while let Some(mut flush) = first_receipts.recv().await {
                if flush.holders.sender != ReferenceSender::HeldAtNearLeader {
                    drop((&mut flush.near).await);
                }
                if flush.holders.sender == ReferenceSender::FarHolder {
                    let mut message = vec![FORWARD];
                    let body = flush.reference.clone();
                    Command { time: TimestampMs(0), body }.encode(&mut message);
                    drop(flush.holders.far.send((message.into(), None)));
                }
                drop(second.send(flush));
            }
        });
        let plane = inner.clone();
        tokio::spawn(async move {
            while let Some(flush) = second_receipts.recv().await {
                if flush.holders.sender != ReferenceSender::HeldAtFarLeader {
                    drop(flush.far.await);
                }
                drop(flush.reply.send(plane.propose(flush.reference)));
            }
        });
        Self { inner, holders, staged, not_uploaded }
    }
}

async fn choose_holders(
    plane: Arc<dyn ControlPlane>,
    peers: Peers,
    chosen: Arc<Mutex<Option<Holders>>>,
) {
    let mut present = String::new();
    loop {
        ottla_env::delay(Duration::from_millis(500)).await;
        let wanted = mode();
        if wanted == present {
            continue;
        }
        let Ok(QueryResult::Quorum(quorum)) = plane.query(Query::Quorum).await else { continue };
        let mut zones = BTreeMap::new();
        let mut leader = String::new();
        for member in quorum.members {
            let Ok(node) = peers.identify(&member.address, Duration::from_secs(2)).await else {
                continue;
            };
            if member.role == MemberRole::Leader {
                leader = node.zone.clone();
            }
            zones.extend(open_holder(&peers, &member.address).await.map(|open| (node.zone, open)));
        }
        let own = peers.local().zone();
        let far = match wanted.as_str() {
            "leader" if own != leader => &leader,
            _ if own == "b" => &leader,
            _ => "b",
        };
        let sender = match wanted.as_str() {
            "broker" => ReferenceSender::Broker,
            _ if far == leader => ReferenceSender::HeldAtFarLeader,
            _ if own == leader => ReferenceSender::HeldAtNearLeader,
            _ => ReferenceSender::FarHolder,
        };
        let (Some(near), Some(far)) = (zones.get(own).cloned(), zones.get(far).cloned()) else {
            continue;
        };
        *chosen.lock() = (wanted != "inline").then_some(Holders { near, far, sender });
        present = wanted;
    }
}

async fn upload(store: Arc<dyn Store>, broker: BrokerId, not_uploaded: Arc<Mutex<Vec<Bytes>>>) {
    let mut steps = tokio::time::interval(Duration::from_millis(750));
    for number in 0_u64.. {
        steps.tick().await;
        let chunks = std::mem::take(&mut *not_uploaded.lock());
        if chunks.is_empty() {
            continue;
        }
        let store = store.clone();
        tokio::spawn(async move {
            let key = format!("prototype/{broker}-{number}");
            store.put(&key, Payload::checksummed(chunks)).await.unwrap();
            ottla_env::delay(Duration::from_secs(5)).await;
            drop(store.delete(&key).await);
        });
    }
}

/// The header of a batch without records that takes as many offsets. Its base offset, which no checksum covers, marks a
/// reference that the leader holds.
fn reference_to(batch: &InlineBatch, is_held: bool) -> InlineBatch {
    let mut header = batch.bytes[..HEADER_BYTES].to_vec();
    header[7] = is_held.into();
    header[8..12].copy_from_slice(&(HEADER_BYTES as i32 - 12).to_be_bytes());
    header[57..61].fill(0);
    let checksum = crc32c_of(&header[21..]);
    header[17..21].copy_from_slice(&checksum.to_be_bytes());
    InlineBatch { bytes: header.into(), ..batch.clone() }
}

#[async_trait]
impl ControlPlane for Stager {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        let holders = self.holders.lock().clone();
        let (CommandBody::CommitInline(flush), Some(holders)) = (&command, holders) else {
            return self.inner.propose(command);
        };
        if flush.batches.first().is_none_or(|batch| batch.producer.is_none()) {
            return self.inner.propose(command);
        }
        let mut message = Vec::with_capacity(flush.record_bytes() + 9);
        message.push(BYTES);
        message.extend_from_slice(&flush.seq.0.to_le_bytes());
        flush.batches.iter().for_each(|batch| message.extend_from_slice(&batch.bytes));
        let message = Bytes::from(message);
        self.not_uploaded.lock().push(message.clone());
        let stage = |holder: &HolderStream| {
            let (sender, receipt) = oneshot::channel();
            drop(holder.send((message.clone(), Some(sender))));
            receipt
        };
        let (far, near) = (stage(&holders.far), stage(&holders.near));
        let is_held = matches!(
            holders.sender,
            ReferenceSender::HeldAtFarLeader | ReferenceSender::HeldAtNearLeader
        );
        let batches = flush.batches.iter().map(|batch| reference_to(batch, is_held)).collect();
        let reference = CommandBody::CommitInline(CommitInline { batches, ..flush.clone() });
        let (reply, proposed) = oneshot::channel();
        drop(self.staged.send(StagedFlush { reference, holders, near, far, reply }));
        Box::pin(async move { proposed.await.map_err(|_| CallError::ShuttingDown)?.await })
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        self.inner.query(query).await
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        self.inner.watch(start)
    }
}
