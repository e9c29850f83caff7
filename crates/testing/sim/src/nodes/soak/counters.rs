//! The counters that begin near their limits, so that the first hours pass those. Ordinary commands move them there.
//!
//! The clocks are in `cluster`, and correlation ids in `chores::wire`.

use std::sync::Arc;

use anyhow::{Context as _, bail};
use futures_util::future::join_all;
use ottla_control_api::ControlPlane;
use ottla_format::command::{
    AllocateProducerIds, CommandBody, CommandReply, CommitInline, GroupFence, GroupKind,
    GroupMetadata, InitTransactions, InlineBatch, MirrorChange, PartitionTrim, PutGroup, TakeGroup,
};
use ottla_model::{
    AppliedIndex, BatchProducer, BrokerAuthor, GroupId, LeaderEpoch, ObjectSeq, Offset,
    PartitionId, PartitionIndex, ProducerEpoch, ProducerId, Sequence, TimestampMs, TransactionalId,
};

use super::chores::{ChoreMemory, LASTING_GROUPS, LASTING_TRANSACTIONS, WIRE_TOPIC, WireHistory};
use super::cluster::{BROKERS, SoakCluster};
use crate::nodes::lock;
use crate::protocol::batch::{BatchIdentity, encode};
use crate::protocol::checker::Violation;

/// The steps that a counter has left.
const STEPS_LEFT: i32 = 4;

/// The producer ids that are left below 2^32: a few blocks.
const PRODUCER_IDS_LEFT: u32 = 5_000;

/// The commands in flight while producer epochs are used up.
const BUMPS_AT_ONCE: i16 = 512;

fn control_of_leader(cluster: &SoakCluster) -> Result<(usize, Arc<dyn ControlPlane>), Violation> {
    let leader = cluster.leader().ok_or("no controller leads")?;
    let node = cluster.servers[leader].controller().ok_or("the leader does not run")?;
    Ok((leader, node.controller().api()))
}

/// Moves the producer ids, the leader epoch, the generations of the lasting groups, and the offsets and sequences of
/// the wire topic. The commands have the last broker as their author, which therefore has to restart.
pub fn move_near_limits(cluster: &mut SoakCluster, memory: &ChoreMemory) -> Result<(), Violation> {
    let state = cluster.state().ok_or("no controller runs")?;
    let broker = cluster.servers[BROKERS[2]].node_id();
    let author = state.unfenced_brokers().find(|author| author.broker == broker);
    let author = author.ok_or("the last broker is fenced")?;
    let topic = state.view([]).topics.into_iter().find(|topic| topic.name.as_str() == WIRE_TOPIC);
    let topic = topic.ok_or("the wire topic is missing")?.id;
    let partition = PartitionId { topic, index: PartitionIndex(0) };
    let (leader, control) = control_of_leader(cluster)?;
    let history = Arc::clone(&memory.wire);
    let now = cluster.clock.now();
    cluster.call(leader, async move {
        let id = allocate_producer_ids(&*control, author).await?;
        let epoch = LeaderEpoch(ottla_control_plane::state::semantics::FOLLOWED_EPOCH_MAX);
        control.propose(CommandBody::ChangeMirror(MirrorChange::FollowEpoch(epoch))).await?;
        age_groups(&*control, author).await?;
        let aged = age_partition(&*control, author, partition, id, now).await?;
        *lock(&history) = Some(aged);
        Ok(())
    })?;
    cluster.servers[BROKERS[2]].kill(false);
    cluster.until_all_run()
}

async fn allocate_producer_ids(
    control: &dyn ControlPlane,
    author: BrokerAuthor,
) -> anyhow::Result<ProducerId> {
    let allocate = AllocateProducerIds { author, count: u32::MAX - PRODUCER_IDS_LEFT };
    match control.propose(CommandBody::AllocateProducerIds(allocate)).await?.reply {
        CommandReply::ProducerIds(Ok(first)) => Ok(first),
        other => bail!("no producer ids: {other:?}"),
    }
}

async fn age_groups(control: &dyn ControlPlane, author: BrokerAuthor) -> anyhow::Result<()> {
    for (kind, name) in LASTING_GROUPS {
        let protocol_type = match kind {
            GroupKind::Classic | GroupKind::Consumer => "consumer",
            GroupKind::Share | GroupKind::Streams => kind.name(),
        };
        let metadata = GroupMetadata {
            generation: i32::MAX - STEPS_LEFT / 2,
            protocol_type: protocol_type.into(),
            protocol: None,
            leader: None,
            members: Vec::new(),
            application: Default::default(),
        };
        let group = GroupId::from(name);
        let epoch = control.take_group(TakeGroup { author, group: group.clone() }).await?;
        let fence = Some(GroupFence { epoch, sequence: 1 });
        control.put_group(PutGroup { author, group, kind, metadata, fence }).await?;
    }
    Ok(())
}

/// Commits two batches that claim nearly 2^31 records each, and trims them before anything reads them.
async fn age_partition(
    control: &dyn ControlPlane,
    author: BrokerAuthor,
    partition: PartitionId,
    id: ProducerId,
    now: TimestampMs,
) -> anyhow::Result<WireHistory> {
    let records = i32::MAX - STEPS_LEFT;
    let first = BatchProducer { id, epoch: ProducerEpoch(i16::MAX), base_sequence: Sequence::ZERO };
    let identity = BatchIdentity { partition, producer: 0, number: 0, send: 0, records: 1 };
    let batches = [None, Some(first)].map(|producer| InlineBatch {
        partition,
        last_offset_delta: records - 1,
        max_timestamp: now,
        producer,
        transaction: None,
        bytes: encode(&identity, producer, now, 0).to_vec().into(),
    });
    let commit = CommitInline {
        author,
        seq: ObjectSeq(1 << 40),
        follows: 0,
        batches: batches.into(),
        holders: Vec::new(),
    };
    let end = Offset(2 * i64::from(records));
    let trim = PartitionTrim { partition, log_start: end };
    let committed = control.propose(CommandBody::CommitInline(commit));
    let trimmed = control.propose(CommandBody::TrimPartitions(vec![trim]));
    let committed = committed.await?.reply;
    match trimmed.await?.reply {
        CommandReply::PartitionsTrimmed(starts) if starts == [Ok(end)] => {}
        other => bail!("the offsets have not moved: {committed:?}, {other:?}"),
    }
    let producer = BatchProducer { base_sequence: Sequence(records), ..first };
    Ok(WireHistory::new(partition, producer, end))
}

/// Starts the lasting transactional id again and again, until it has few epochs left.
pub fn use_up_producer_epochs(cluster: &mut SoakCluster) -> Result<(), Violation> {
    let (leader, control) = control_of_leader(cluster)?;
    cluster.call(leader, async move {
        let wanted = i16::MAX - STEPS_LEFT as i16;
        let mut epoch = 0;
        while epoch < wanted {
            let last = control.propose(CommandBody::Tick).await?.index;
            // A command that has not seen its predecessor is refused, and the next round repeats it.
            let bumps = (0..BUMPS_AT_ONCE.min(wanted - epoch)).map(|number| {
                control.propose(CommandBody::InitTransactions(InitTransactions {
                    id: TransactionalId(LASTING_TRANSACTIONS.into()),
                    seen: AppliedIndex(last.0 + u64::from(number.unsigned_abs())),
                    timeout_ms: 60_000,
                    expected: None,
                }))
            });
            let applied = join_all(bumps.collect::<Vec<_>>()).await;
            let epochs = applied.into_iter().flatten().filter_map(|applied| match applied.reply {
                CommandReply::TransactionChanged(Ok(producer)) => Some(producer.epoch.0),
                _ => None,
            });
            epoch = epochs.max().context("the transactional id gets no epoch")?;
        }
        Ok(())
    })
}
