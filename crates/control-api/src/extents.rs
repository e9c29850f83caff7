//! The queries of the read path: a partition's offsets and extents as the leader has them.

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ottla_format::codec::{ByteReader, DecodeError};
use ottla_format::wire_value::{WireValue, wire_struct};
use ottla_model::{AbortedRange, AppliedIndex, ObjectId, Offset, PartitionId, TimestampMs};

use crate::view::Extent;
use crate::{CallError, ControlPlane, TypedCalls as _, queries};

/// The queries in flight to a leader that locates only one partition with each.
const SINGLE_FINDS_MAX: usize = 16;

/// Which extents to find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FindExtents {
    /// Where.
    pub partition: PartitionId,
    /// From the extent that holds this offset on (or the next one after a gap).
    pub from: Offset,
    /// Stop after the extent that reaches this many bytes.
    pub max_bytes: u64,
}

wire_struct!(FindExtents { partition, from, max_bytes });

/// Some extents of a partition, in offset order.
#[derive(Clone, Debug, PartialEq)]
pub struct ExtentPage {
    /// The partition's offsets at the same moment; `None`: the partition does not exist.
    pub bounds: Option<PartitionBounds>,
    /// The extents. Empty when none fits.
    pub extents: Vec<Arc<Extent>>,
    /// The aborted ranges that overlap the [transactional](ottla_model::ExtentFlags::TRANSACTIONAL) extents, at the
    /// same moment. A later query could miss one that a merge has removed.
    pub aborted: Vec<AbortedRange>,
}

/// The extents of several partitions, from one state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocateExtents {
    /// Any controller that has applied this entry may answer. `None`: only the leader.
    pub applied: Option<AppliedIndex>,
    /// The most urgent first.
    pub finds: Vec<FindExtents>,
}

wire_struct!(LocateExtents { applied, finds });

/// The answer to [`LocateExtents`].
#[derive(Clone, Debug, PartialEq)]
pub struct ExtentPages {
    /// A page for each find, in their order.
    pub pages: Vec<ExtentPage>,
    /// The number of pages that were filled. The answer had no room for the extents of the others, which have only bounds.
    pub filled: usize,
}

/// A partition's offsets at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PartitionBounds {
    /// The first offset that can be read.
    pub log_start: Offset,
    /// One past the last committed record.
    pub high_watermark: Offset,
    /// One past the last record that a read-committed consumer may see.
    pub last_stable: Offset,
}

wire_struct!(PartitionBounds { log_start, high_watermark, last_stable });

/// Which record to find by its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampQuery {
    /// The first record, in offset order, whose timestamp is this or later. The page starts with
    /// the first extent whose maximum reaches it, and has at most one extent.
    AtOrAfter(TimestampMs),
    /// The record with the largest timestamp. The page has at most one extent: the first with
    /// the largest maximum.
    Max,
}

impl WireValue for TimestampQuery {
    fn put(&self, out: &mut Vec<u8>) {
        let time = match self {
            Self::Max => None,
            Self::AtOrAfter(time) => Some(*time),
        };
        time.put(out);
    }

    fn read(r: &mut ByteReader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        Ok(Option::read(r, what)?.map_or(Self::Max, Self::AtOrAfter))
    }
}

/// Offsets and extents, current. Clients are shown offsets only through the broker's view, which
/// never moves backward (I-FWD): `clippy.toml` keeps others from calling these methods.
#[async_trait]
pub trait ExtentQueries: Send + Sync + 'static {
    /// The last log entry that the leader has applied. A view that has reached it shows everything
    /// that any other view showed before the call.
    async fn applied(&self) -> Result<AppliedIndex, CallError>;

    /// A partition's offsets; `None` when it does not exist.
    async fn partition_bounds(
        &self,
        partition: PartitionId,
    ) -> Result<Option<PartitionBounds>, CallError>;

    /// Extents from an offset on.
    async fn find_extents(&self, find: FindExtents) -> Result<ExtentPage, CallError>;

    /// Extents of several partitions.
    async fn locate_extents(&self, locate: LocateExtents) -> Result<ExtentPages, CallError>;

    /// The first extent that can hold the record.
    async fn find_timestamp(
        &self,
        partition: PartitionId,
        timestamp: TimestampQuery,
    ) -> Result<ExtentPage, CallError>;

    /// Reports that the store does not have an object with records. The node that sweeps looks for it, too.
    async fn report_missing(&self, object: ObjectId) -> Result<(), CallError>;
}

#[async_trait]
impl<C: ControlPlane> ExtentQueries for C {
    async fn applied(&self) -> Result<AppliedIndex, CallError> {
        self.ask(queries::applied()).await
    }

    async fn partition_bounds(
        &self,
        partition: PartitionId,
    ) -> Result<Option<PartitionBounds>, CallError> {
        self.ask(queries::partition_bounds(partition)).await
    }

    async fn find_extents(&self, find: FindExtents) -> Result<ExtentPage, CallError> {
        self.ask(queries::find_extents(find)).await
    }

    async fn locate_extents(&self, locate: LocateExtents) -> Result<ExtentPages, CallError> {
        let finds = locate.finds.clone();
        match self.ask(queries::locate_extents(locate)).await {
            Ok(located) if located.pages.len() == finds.len() => Ok(located),
            Ok(_) => Err(CallError::Internal("the answer lacks partitions".to_owned())),
            // A leader of an earlier version lacks the query.
            Err(CallError::Internal(_)) => {
                let asked = stream::iter(finds).map(|find| self.ask(queries::find_extents(find)));
                let pages: Vec<ExtentPage> = asked.buffered(SINGLE_FINDS_MAX).try_collect().await?;
                Ok(ExtentPages { filled: pages.len(), pages })
            }
            Err(error) => Err(error),
        }
    }

    async fn find_timestamp(
        &self,
        partition: PartitionId,
        timestamp: TimestampQuery,
    ) -> Result<ExtentPage, CallError> {
        self.ask(queries::find_timestamp(partition, timestamp)).await
    }

    async fn report_missing(&self, object: ObjectId) -> Result<(), CallError> {
        self.ask(queries::report_missing(object)).await.map(drop)
    }
}
