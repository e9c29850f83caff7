//! Transactions: shortcuts for their commands, which the tests of this folder share.

mod bounds;
mod losses;
mod owned;
mod owned_model;
mod random;
mod rules;

pub(super) use owned_model::owned_log;
pub(super) use random::random_log;

use ottla_format::command::TransactionRefusal as Refusal;
use ottla_format::command::*;
use ottla_model::*;

use super::fixture::*;
use super::groups::offset;

const FIRST: PartitionId = PartitionId { topic: TopicId(1), index: PartitionIndex(0) };
const SECOND: PartitionId = PartitionId { topic: TopicId(1), index: PartitionIndex(1) };
const TIMEOUT_MS: i32 = 10_000;

/// An instance of a transactional producer.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Client {
    id: &'static str,
    producer: ProducerIdAndEpoch,
    /// It follows KIP-890.
    is_modern: bool,
}

impl Client {
    fn modern(self) -> Self {
        Self { is_modern: true, ..self }
    }

    /// A batch of one record.
    fn batch(self, partition: PartitionId, sequence: i32) -> CommitBatch {
        let ProducerIdAndEpoch { id, epoch } = self.producer;
        let sent = BatchTransaction {
            id: IdFingerprint::of(self.id),
            adds_partition: self.is_modern,
            alias: None,
        };
        CommitBatch {
            transaction: Some(sent),
            ..batch(partition, 1, producer(id.0, epoch.0, sequence))
        }
    }

    fn end(self, seen: AppliedIndex, commits: bool) -> CommandBody {
        let Self { id, producer, is_modern } = self;
        CommandBody::EndTransaction(EndTransaction {
            id: id.into(),
            seen,
            producer,
            commits,
            bumps_epoch: is_modern,
        })
    }
}

fn changed(reply: CommandReply) -> Result<ProducerIdAndEpoch, Refusal> {
    match reply {
        CommandReply::TransactionChanged(result) => result,
        other => panic!("{other:?}"),
    }
}

impl Fixture {
    fn with_transactions() -> Self {
        let fixture = Self::at_level(12);
        assert_eq!(fixture.state.feature_level(), FeatureLevel(12));
        fixture
    }

    fn init_as(
        &mut self,
        id: &'static str,
        expected: Option<ProducerIdAndEpoch>,
    ) -> Result<Client, Refusal> {
        let init = InitTransactions {
            id: id.into(),
            seen: self.state.applied(),
            timeout_ms: TIMEOUT_MS,
            expected,
        };
        let producer = changed(self.apply(CommandBody::InitTransactions(init)))?;
        Ok(Client { id, producer, is_modern: false })
    }

    fn init(&mut self, id: &'static str) -> Client {
        self.init_as(id, None).unwrap()
    }

    fn add(
        &mut self,
        client: Client,
        partitions: &[PartitionId],
        group: Option<&str>,
    ) -> Result<(), Refusal> {
        let (id, seen, producer) = (client.id.into(), self.state.applied(), client.producer);
        let add = AddToTransaction {
            id,
            seen,
            producer,
            partitions: partitions.to_vec(),
            group: group.map(GroupId::from),
        };
        changed(self.apply(CommandBody::AddToTransaction(add))).map(drop)
    }

    fn write(&mut self, client: Client, partition: PartitionId, sequence: i32) -> BatchOutcome {
        self.commit(vec![client.batch(partition, sequence)])[0]
    }

    /// Returns the client of the next transaction.
    fn end(&mut self, client: Client, commits: bool) -> Result<Client, Refusal> {
        let producer = changed(self.apply(client.end(self.state.applied(), commits)))?;
        Ok(Client { producer, ..client })
    }

    /// The fence of the next write to the group `g`.
    fn next_fence(&mut self) -> GroupFence {
        let take = TakeGroup { author: self.author, group: GroupId::from("g") };
        match self.apply(CommandBody::TakeGroup(take)) {
            CommandReply::GroupTaken(Ok(epoch)) => GroupFence { epoch, sequence: 1 },
            other => panic!("{other:?}"),
        }
    }

    fn pending_command(&mut self, client: Client, partition: PartitionId, to: i64) -> CommandBody {
        let Client { id, producer, is_modern } = client;
        CommandBody::CommitPendingOffsets(CommitPendingOffsets {
            author: self.author,
            group: GroupId::from("g"),
            fence: self.next_fence(),
            transaction: OffsetsTransaction { id: id.into(), producer, adds_group: is_modern },
            offsets: vec![(partition, offset(to))],
        })
    }

    fn send_offset(
        &mut self,
        client: Client,
        partition: PartitionId,
        to: i64,
    ) -> Result<(), Refusal> {
        let command = self.pending_command(client, partition, to);
        match self.apply(command) {
            CommandReply::PendingOffsetsStored(result) => result.map(drop),
            other => panic!("{other:?}"),
        }
    }

    fn commit_offset(&mut self, partition: PartitionId, to: i64) {
        let (author, group, fence) = (self.author, GroupId::from("g"), Some(self.next_fence()));
        let commit = CommitOffsets { author, group, offsets: vec![(partition, offset(to))], fence };
        let reply = self.apply(CommandBody::CommitOffsets(commit));
        assert_eq!(reply, CommandReply::OffsetsCommitted(Ok(Vec::new())));
    }

    /// The offset of the group `g`, and whether one is pending.
    fn offset(&self, partition: PartitionId) -> (Option<i64>, bool) {
        let group = GroupId::from("g");
        let stored = self
            .state
            .group(&group)
            .and_then(|group| Some(group.offsets.get(&partition)?.offset.0));
        (stored, self.state.transactions.pending_partitions(&group).contains(&partition))
    }

    /// The last stable offset and the high watermark.
    fn ends(&self, partition: PartitionId) -> (i64, i64) {
        let bounds = self.state.bounds(partition).unwrap();
        (bounds.last_stable.0, bounds.high_watermark.0)
    }

    /// Lets time pass, and does what the leader then does.
    fn wait(&mut self, ms: i32) {
        self.time += i64::from(ms);
        self.apply(CommandBody::Tick);
        let (now, clocks) = (self.state.time(), Default::default());
        let due = [
            self.state.timed_out_transactions(now, &clocks),
            self.state.expired_transactional_ids(now, &clocks),
        ];
        for command in due.into_iter().flatten() {
            self.apply(command);
        }
    }
}
