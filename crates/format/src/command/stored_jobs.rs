//! Commands of the jobs that have a definition in the state. Their bytes in the log are those between nodes.

use std::sync::Arc;

use bytes::Bytes;
use ottla_model::JobId;

use super::WorkOwner;
use super::field::CommandField;
use super::texts::{TextCheck, check_text};
use crate::codec::{ByteReader, Result};
use crate::limits::{
    JOB_DATA_BYTES_MAX, JOB_FAILURE_BYTES_MAX, JOB_NAME_BYTES_MAX, OWNER_BYTES_MAX,
};
use crate::wire_value::{WireValue, wire_enum, wire_struct};

/// The order for a job. It never changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobDefinition {
    /// Selects the code. Only nodes that know the kind run the job.
    pub kind: Arc<str>,
    /// Unique among the jobs of its kind.
    pub name: Arc<str>,
    /// The settings, in the kind's own format.
    pub spec: Bytes,
    /// The user whose rights and quotas the job has; `None`: the cluster's own job.
    pub owner: Option<WorkOwner>,
}

wire_struct!(JobDefinition { kind, name, spec, owner });

impl JobDefinition {
    /// The bytes of its texts.
    pub fn text_bytes(&self) -> usize {
        self.kind.len() + self.name.len() + self.spec.len() + self.owner_bytes()
    }

    fn owner_bytes(&self) -> usize {
        self.owner.as_ref().map_or(0, WorkOwner::text_bytes)
    }
}

/// See [`CommandBody::ChangeJob`](super::CommandBody::ChangeJob).
#[derive(Clone, Debug, PartialEq)]
pub enum JobChange {
    /// Stores a job, unless an equal one exists.
    Create(Arc<JobDefinition>),
    /// Ends the lease of a job, and grants no other.
    Pause(JobId),
    /// Grants leases again.
    Resume(JobId),
    /// Removes a job with its lease and its checkpoint.
    Delete(JobId),
}

wire_enum!(JobChange, "change of a job", {
    1 Create(definition),
    2 Pause(job),
    3 Resume(job),
    4 Delete(job),
});

impl CommandField for JobChange {
    fn encode(&self, out: &mut Vec<u8>) {
        self.put(out);
    }

    fn decode(r: &mut ByteReader<'_>, _: u8) -> Result<Self> {
        Self::read(r, "change of a job")
    }

    fn check_texts(&self) -> TextCheck {
        let Self::Create(job) = self else { return Ok(()) };
        check_text("the kind of the job", job.kind.len(), JOB_NAME_BYTES_MAX)?;
        check_text("the name of the job", job.name.len(), JOB_NAME_BYTES_MAX)?;
        check_text("the specification of the job", job.spec.len(), JOB_DATA_BYTES_MAX)?;
        check_text("the user with its groups", job.owner_bytes(), OWNER_BYTES_MAX)
    }
}

/// Why a job was not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobRefusal {
    /// No stored job has the number.
    Unknown,
    /// A job of the same kind and name has another definition.
    Exists,
    /// The cluster has the most stored jobs.
    Full,
    /// The owner's namespace does not exist, or is being deleted.
    ClosedNamespace,
}

wire_enum!(JobRefusal, "refusal of a job", {
    1 Unknown,
    2 Exists,
    3 Full,
    4 ClosedNamespace,
});

/// The position from which a job continues.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobCheckpoint {
    /// Rises with each checkpoint, so that a late one replaces no newer one. 0: there is none yet.
    pub revision: u64,
    /// In the kind's own format.
    pub bytes: Bytes,
}

wire_struct!(JobCheckpoint { revision, bytes });

/// See [`CommandBody::ReportJob`](super::CommandBody::ReportJob).
#[derive(Clone, Debug, PartialEq)]
pub enum JobUpdate {
    /// A new checkpoint. It ends a failure.
    Checkpoint(JobCheckpoint),
    /// The reason why the job fails; `None`: it works again.
    Failure(Option<Arc<str>>),
}

wire_enum!(JobUpdate, "report of a job", {
    1 Checkpoint(checkpoint),
    2 Failure(reason),
});

impl CommandField for JobUpdate {
    fn encode(&self, out: &mut Vec<u8>) {
        self.put(out);
    }

    fn decode(r: &mut ByteReader<'_>, _: u8) -> Result<Self> {
        Self::read(r, "report of a job")
    }

    fn check_texts(&self) -> TextCheck {
        match self {
            Self::Checkpoint(checkpoint) => {
                check_text("the checkpoint of the job", checkpoint.bytes.len(), JOB_DATA_BYTES_MAX)
            }
            Self::Failure(reason) => {
                let bytes = reason.as_deref().map_or(0, str::len);
                check_text("the failure of the job", bytes, JOB_FAILURE_BYTES_MAX)
            }
        }
    }
}
