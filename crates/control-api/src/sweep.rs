//! The queries of the compactor's sweep: which objects of the bucket can be deleted.
//!
//! The control plane decides, from replicated state alone; the sweep deletes. Both decisions that
//! lead to a deletion are *final*: a condemned object is never referenced again, and an orphan can
//! never be committed. A stale result therefore names too few objects, never too many. So a process
//! whose lease is over does no harm with a pass that it has begun.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use ottla_format::codec::{ByteReader, DecodeError};
use ottla_format::command::{Fenced, ForgetObjects, PartitionTrim};
use ottla_format::wire_value::{WireValue, wire_struct};
use ottla_model::{AppliedIndex, ObjectId, ObjectName};

use crate::plane::one_each;
use crate::{
    CallError, ControlPlane, JobLeases, KnownObject, OpError, TypedCalls as _, commands, queries,
};

/// How long a broker may read from an object after the control plane dropped the last reference to
/// it: its watch is behind, or a fetch has located its extents and waits for the store. Brokers hold
/// their bounds against it; a condemned object outlives it at least twice.
pub const REFERENCE_LIFE_MAX: Duration = Duration::from_secs(300);

/// Missing objects that a leader remembers. Brokers report the others again.
pub const MISSING_OBJECTS_MAX: usize = 1_024;

/// Objects in one answer: about a megabyte.
const OBJECT_PAGE: usize = 10_000;

/// A condemned object that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CondemnedObject {
    /// Its id, to be forgotten when it is deleted.
    pub id: ObjectId,
    /// The name to delete.
    pub name: ObjectName,
    /// Its length in bytes.
    pub size: u64,
}

wire_struct!(CondemnedObject { id, name, size });

/// Condemned objects, and how far the state is that names them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CondemnedPage {
    /// Objects whose delay is over, oldest first.
    pub due: Vec<CondemnedObject>,
    /// How many are condemned, due or not.
    pub condemned: u64,
    /// How many objects the control plane knows, condemned or not.
    pub objects: u64,
    /// The state's applied index, without the ticks at its end: an idle cluster leaves no heights.
    pub applied: AppliedIndex,
    /// See [`SweepMark`].
    pub mark: SweepMark,
}

wire_struct!(CondemnedPage { due, condemned, objects, applied, mark });

/// An hour in which objects were deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BucketHour {
    /// How long ago it began, in milliseconds.
    pub elapsed_ms: u64,
    /// The bytes of all objects when it began.
    pub bytes: u64,
}

wire_struct!(BucketHour { elapsed_ms, bytes });

/// Changes whenever an object that is in the bucket can have become an orphan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SweepMark {
    /// The next broker epoch.
    pub epochs: u64,
    /// How many broker epochs are over.
    pub fenced: u64,
    /// How many objects of the newest broker epochs are decided.
    pub decided: u64,
}

wire_struct!(SweepMark { epochs, fenced, decided });

/// The control plane's record of an object in the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectStanding {
    /// It is committed: live, or condemned and deleted as such.
    Committed,
    /// Its writer lives and its sequence is not decided.
    Undecided,
    /// It was not committed and never can be: an attempt that was not used, an abandoned object,
    /// or one of a broker epoch that is over.
    Orphan,
    /// This state does not know its writer, and only an operator may delete it. Such an object is of a lost
    /// future of a control plane that was restored, of a forgotten broker epoch, or of a merge job that
    /// this state never gave out.
    Foreign,
}

const STANDINGS: [ObjectStanding; 4] = [
    ObjectStanding::Committed,
    ObjectStanding::Undecided,
    ObjectStanding::Orphan,
    ObjectStanding::Foreign,
];

/// Its place in the list above, from 0.
impl WireValue for ObjectStanding {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }

    fn read(r: &mut ByteReader<'_>, what: &'static str) -> Result<Self, DecodeError> {
        let number = r.u8(what)?;
        let standing = STANDINGS.get(usize::from(number)).copied();
        standing.ok_or(DecodeError::Invalid { what, value: number.into() })
    }
}

/// The control plane as the sweep sees it.
#[async_trait]
pub trait SweepControl: JobLeases {
    /// At most `max` condemned objects that are due, current.
    async fn condemned(&self, max: usize) -> Result<CondemnedPage, CallError>;

    /// The bytes of all objects that the control plane knows, condemned or not.
    async fn object_bytes(&self) -> Result<u64, CallError>;

    /// The present hour of the sweep, whichever process has begun it. `None`: nothing was deleted in it, or the
    /// cluster's feature level, or its leader, does not know.
    async fn bucket_hour(&self) -> Result<Option<BucketHour>, CallError>;

    /// Some objects behind this one, in the order of their numbers. Empty at the end.
    async fn objects(&self, after: Option<ObjectId>) -> Result<Vec<KnownObject>, CallError>;

    /// The objects with records that brokers did not find in the store since the last call: at most
    /// [`MISSING_OBJECTS_MAX`].
    async fn take_missing_objects(&self) -> Result<Vec<KnownObject>, CallError>;

    /// Gives up the records in lost objects where a partition begins with them. Returns the new log starts.
    async fn skip_missing(&self, objects: Vec<ObjectId>) -> Result<Vec<PartitionTrim>, CallError>;

    /// How each object stands, in the order of the names, current.
    async fn standings(&self, names: Vec<ObjectName>) -> Result<Vec<ObjectStanding>, CallError>;

    /// Forgets condemned objects that were deleted from the bucket. Others are left as they are, so
    /// the call may be repeated.
    async fn forget_objects(&self, command: ForgetObjects) -> Result<(), OpError<Fenced>>;
}

#[async_trait]
impl<C: ControlPlane> SweepControl for C {
    async fn condemned(&self, max: usize) -> Result<CondemnedPage, CallError> {
        self.ask(queries::condemned(max)).await
    }

    async fn object_bytes(&self) -> Result<u64, CallError> {
        let (mut after, mut bytes) = (None, 0);
        while let page = self.objects(after).await?
            && let Some(last) = page.last()
        {
            after = Some(last.id);
            bytes += page.iter().map(|object| object.size).sum::<u64>();
        }
        Ok(bytes)
    }

    async fn bucket_hour(&self) -> Result<Option<BucketHour>, CallError> {
        match self.ask(queries::bucket_hour()).await {
            // A leader of an earlier version refuses a query that it does not know.
            Err(CallError::Internal(_)) => Ok(None),
            result => result,
        }
    }

    async fn objects(&self, after: Option<ObjectId>) -> Result<Vec<KnownObject>, CallError> {
        self.ask(queries::objects(after, OBJECT_PAGE)).await
    }

    async fn take_missing_objects(&self) -> Result<Vec<KnownObject>, CallError> {
        match self.ask(queries::take_missing_objects()).await {
            // As above.
            Err(CallError::Internal(_)) => Ok(Vec::new()),
            result => result,
        }
    }

    async fn skip_missing(&self, objects: Vec<ObjectId>) -> Result<Vec<PartitionTrim>, CallError> {
        let mut log_starts = BTreeMap::new();
        loop {
            let trims = match self.ask(queries::trims_behind_lost(objects.clone())).await {
                Ok(trims) => trims,
                // As above. Brokers report the objects again.
                Err(CallError::Internal(_)) => Vec::new(),
                Err(error) => return Err(error),
            };
            if trims.is_empty() {
                break;
            }
            log_starts.extend(trims.iter().map(|trim| (trim.partition, trim.log_start)));
            self.trim_partitions(trims).await?;
        }
        let trim = |(partition, log_start)| PartitionTrim { partition, log_start };
        Ok(log_starts.into_iter().map(trim).collect())
    }

    async fn standings(&self, names: Vec<ObjectName>) -> Result<Vec<ObjectStanding>, CallError> {
        let count = names.len();
        one_each(count, self.ask(queries::standings(names)).await?)
    }

    async fn forget_objects(&self, command: ForgetObjects) -> Result<(), OpError<Fenced>> {
        self.apply(commands::forget_objects(command)).await?.reply.map_err(OpError::Refused)
    }
}
