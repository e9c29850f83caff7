//! The inline route: its cluster-wide configs, and the move of its records into objects.

use async_trait::async_trait;
use bytes::Bytes;
use ottla_format::command::{EntityConfigs, EntityKind};
use ottla_format::wire_value::wire_struct;
use ottla_model::{AppliedIndex, ExtentFlags, Offset, PartitionId, TimestampMs};

use crate::{CallError, ControlPlane, JobLeases, Query, TypedCalls as _, queries};

/// The configs of all brokers that govern the inline route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InlineConfigs {
    /// While it is `false`, the state machine declines every inline flush.
    pub is_enabled: bool,
    /// Bytes per second of one broker.
    pub broker_rate: u64,
    /// Bytes per second of all brokers.
    pub cluster_rate: u64,
}

impl InlineConfigs {
    /// The name of the switch. The state machine reads it, so it never changes.
    pub const ENABLE: &str = "ottla.inline.enable";
    /// The name of a broker's rate.
    pub const BROKER_RATE: &str = "ottla.inline.broker.bytes.per.second";
    /// The name of the cluster's rate.
    pub const CLUSTER_RATE: &str = "ottla.inline.cluster.bytes.per.second";
    /// The highest rate. Each journal takes two thirds of it.
    pub const RATE_MAX: u64 = 1 << 30;
    /// The highest rate of bytes that are not staged. Above it, the state fills between two moves.
    pub const CARRIED_RATE_MAX: u64 = 64 << 20;
    /// The highest rate that a new cluster gets, for each broker and for all. The move and the archive keep up with it on a
    /// remote store.
    pub const NEW_RATE_MAX: u64 = 40 << 20;
    /// Without any config. A broker's rate carries one untuned Java producer of 10,000 small records a second.
    pub const DEFAULT: Self =
        Self { is_enabled: false, broker_rate: 2 << 20, cluster_rate: 6 << 20 };

    /// Those among the configs of brokers and clients. An unreadable value counts as not set.
    pub fn new(configs: &EntityConfigs) -> Self {
        let of_all_brokers = configs.get(&[(EntityKind::Broker, None)].into());
        let value = |name: &str| of_all_brokers?.get(name);
        let rate = |name: &str| value(name)?.parse().ok();
        Self {
            is_enabled: value(Self::ENABLE).is_some_and(|value| value == "true"),
            broker_rate: rate(Self::BROKER_RATE).unwrap_or(Self::DEFAULT.broker_rate),
            cluster_rate: rate(Self::CLUSTER_RATE).unwrap_or(Self::DEFAULT.cluster_rate),
        }
    }

    /// The rate of a new cluster whose controllers have so much memory for the state: a sixteenth of it in a second, in whole
    /// MiB.
    pub fn new_rate(state_bytes_max: u64) -> u64 {
        ((state_bytes_max / 16) >> 20 << 20).clamp(Self::DEFAULT.cluster_rate, Self::NEW_RATE_MAX)
    }

    /// The bytes per second that each of so many brokers has without asking the leader; 0 while the route is off.
    pub fn rate_among(&self, brokers: usize) -> u64 {
        let share = self.cluster_rate.min(Self::CARRIED_RATE_MAX) / brokers.max(1) as u64;
        if self.is_enabled { share.min(self.broker_rate) } else { 0 }
    }
}

/// The most that one may get of `limit`, when every smaller demand is met (max-min fairness).
pub fn fair_share(mut demands: Vec<u64>, limit: u64) -> u64 {
    demands.sort_unstable();
    let mut left = limit;
    let mut share = limit;
    for (demand, sharing) in demands.iter().zip((1..=demands.len() as u64).rev()) {
        share = left / sharing;
        if *demand > share {
            break;
        }
        left -= demand;
    }
    share
}

/// An extent whose bytes the state holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InlineExtent {
    /// Its partition.
    pub partition: PartitionId,
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Offset of its last record.
    pub last_offset: Offset,
    /// The largest timestamp of its records.
    pub max_timestamp: TimestampMs,
    /// Properties of all its batches.
    pub flags: ExtentFlags,
    /// Its batches.
    pub bytes: Bytes,
}

wire_struct!(InlineExtent { partition, base_offset, last_offset, max_timestamp, flags, bytes });

/// Some inline extents, ascending by partition and offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InlinePage {
    /// The extents.
    pub extents: Vec<InlineExtent>,
    /// Whether the state has another one behind them.
    pub has_more: bool,
}

wire_struct!(InlinePage { extents, has_more });

/// The control plane as the move sees it.
#[async_trait]
pub trait MoveControl: JobLeases {
    /// The inline extents behind a partition and base offset. The page ends with the one that reaches `bytes_max`, or a
    /// bound of the leader. With 0 it only tells whether there are any.
    async fn inline_extents(
        &self,
        after: Option<(PartitionId, Offset)>,
        bytes_max: u64,
    ) -> Result<InlinePage, CallError>;

    /// The leader's last entry.
    async fn last_applied(&self) -> Result<AppliedIndex, CallError>;

    /// A full page of [`Self::inline_extents`] from a state that has an entry, if possible in this node's zone.
    async fn near_inline_extents(
        &self,
        applied: AppliedIndex,
        after: Option<(PartitionId, Offset)>,
    ) -> Result<InlinePage, CallError>;

    /// Waits until the archive has every command so far, or is late. A restore counts the records of a move as missing
    /// when the archive lacks them.
    async fn await_archive(&self) -> Result<(), CallError>;

    /// Waits until all records that are staged now are in objects, or inline.
    async fn settle_staged(&self) -> Result<(), CallError>;
}

#[async_trait]
impl<C: ControlPlane> MoveControl for C {
    async fn inline_extents(
        &self,
        after: Option<(PartitionId, Offset)>,
        bytes_max: u64,
    ) -> Result<InlinePage, CallError> {
        self.ask(queries::inline_extents(after, bytes_max)).await
    }

    async fn last_applied(&self) -> Result<AppliedIndex, CallError> {
        self.ask(queries::applied()).await
    }

    async fn near_inline_extents(
        &self,
        applied: AppliedIndex,
        after: Option<(PartitionId, Offset)>,
    ) -> Result<InlinePage, CallError> {
        match self.ask(queries::applied_inline_extents(applied, after)).await {
            // A leader of an earlier version lacks the query.
            Err(CallError::Internal(_)) => self.inline_extents(after, u64::MAX).await,
            result => result,
        }
    }

    async fn await_archive(&self) -> Result<(), CallError> {
        match self.query(Query::AwaitArchive).await {
            // A leader of an earlier version lacks the query. The state would fill if moves waited for its upgrade.
            Ok(_) | Err(CallError::Internal(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn settle_staged(&self) -> Result<(), CallError> {
        match self.query(Query::SettleStaged).await {
            // A leader of an earlier version lacks the query, and has no staged records.
            Ok(_) | Err(CallError::Internal(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_format::command::CommandBody;

    use super::*;
    use crate::watch::{Watch, WatchStart};
    use crate::{AppliedCommand, CallFuture, QueryResult};

    struct Failing(CallError);

    #[async_trait]
    impl ControlPlane for Failing {
        fn propose(&self, _: CommandBody) -> CallFuture<AppliedCommand> {
            unreachable!()
        }

        async fn query(&self, _: Query) -> Result<QueryResult, CallError> {
            Err(self.0.clone())
        }

        fn watch(&self, _: WatchStart) -> Box<dyn Watch> {
            unreachable!()
        }
    }

    #[test]
    fn the_rate_of_a_new_cluster_follows_the_memory_within_bounds() {
        let rates = [10, 200, 100_000].map(|mib| InlineConfigs::new_rate(mib << 20) >> 20);
        assert_eq!(rates, [6, 12, 40]);
    }

    #[tokio::test]
    async fn a_move_does_not_wait_for_a_leader_that_lacks_the_query() {
        let earlier = Failing(CallError::Internal("unknown query".to_owned()));
        assert_eq!(earlier.await_archive().await, Ok(()));
        assert!(Failing(CallError::ShuttingDown).await_archive().await.is_err());
    }

    fn configs(set: &[(&str, &str)]) -> InlineConfigs {
        let set = set.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        InlineConfigs::new(&[([(EntityKind::Broker, None)].into(), set.collect())].into())
    }

    #[test]
    fn a_broker_has_its_own_rate_or_its_share_of_the_clusters() {
        assert_eq!(configs(&[]), InlineConfigs::DEFAULT);
        assert_eq!(configs(&[]).rate_among(1), 0, "the route is off");
        let set = configs(&[
            (InlineConfigs::ENABLE, "true"),
            (InlineConfigs::BROKER_RATE, "100"),
            (InlineConfigs::CLUSTER_RATE, "400"),
        ]);
        assert_eq!([0, 3, 4, 8].map(|brokers| set.rate_among(brokers)), [100, 100, 100, 50]);
    }
}
