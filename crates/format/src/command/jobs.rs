//! Commands of background jobs. A job has one holder at a time, which has a lease of it.

use ottla_model::{BrokerAuthor, JobId, LeaseEpoch, LeaseNonce, ObjectId};

use super::field::CommandField;
use crate::codec::{ByteReader, Result, put_varint, put_zigzag};
use crate::wire_value::wire_enum;

/// See [`CommandBody::AcquireLease`](super::CommandBody::AcquireLease).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct AcquireLease {
    /// The process that will run the job. The lease ends with its broker epoch.
    pub author: BrokerAuthor,
    /// The job.
    pub job: JobId,
    /// For a job that writes objects: random, for their names. The holder with another nonce gets
    /// a new lease.
    pub nonce: Option<LeaseNonce>,
}

/// `author · job varint · [nonce u64]`, the last only in version 2
impl CommandField for AcquireLease {
    fn version(&self) -> u8 {
        1 + u8::from(self.nonce.is_some())
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.author.encode(out);
        self.job.encode(out);
        if let Some(nonce) = self.nonce {
            out.extend_from_slice(&nonce.0.to_le_bytes());
        }
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let (author, job) = (BrokerAuthor::decode(r, version)?, JobId::decode(r, version)?);
        let nonce = if version < 2 { None } else { Some(LeaseNonce(r.u64("lease nonce")?)) };
        Ok(Self { author, job, nonce })
    }
}

/// Why a lease was not granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseRefusal {
    /// The author's broker epoch is fenced.
    Fenced,
    /// Another process holds the lease.
    Held(BrokerAuthor),
    /// The job is a stored one that is paused or deleted.
    Stopped,
}

wire_enum!(LeaseRefusal, "refusal of a lease", {
    1 Fenced,
    2 Held(holder),
    3 Stopped,
});

/// See [`CommandBody::ReleaseLease`](super::CommandBody::ReleaseLease).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ReleaseLease {
    /// The job.
    pub job: JobId,
    /// The lease.
    pub lease: LeaseEpoch,
}

/// `job varint · lease epoch varint`
impl CommandField for ReleaseLease {
    fn encode(&self, out: &mut Vec<u8>) {
        self.job.encode(out);
        self.lease.encode(out);
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        Ok(Self { job: JobId::decode(r, version)?, lease: LeaseEpoch::decode(r, version)? })
    }
}

/// See [`CommandBody::ForgetObjects`](super::CommandBody::ForgetObjects).
#[derive(Clone, Debug, PartialEq)]
pub struct ForgetObjects {
    /// The objects. Others than condemned ones are left alone.
    pub objects: Vec<ObjectId>,
    /// The lease of the sweep; `None` when the cluster's feature level does not allow leases.
    pub lease: Option<LeaseEpoch>,
}

/// `object ids · [lease epoch varint]`, the last only in version 2
impl CommandField for ForgetObjects {
    fn version(&self) -> u8 {
        1 + u8::from(self.lease.is_some())
    }

    fn encode(&self, out: &mut Vec<u8>) {
        put_object_ids(out, &self.objects);
        if let Some(lease) = self.lease {
            lease.encode(out);
        }
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let objects = read_object_ids(r)?;
        let lease = if version < 2 { None } else { Some(LeaseEpoch::decode(r, version)?) };
        Ok(Self { objects, lease })
    }
}

/// Appends object ids: `list of (id zigzag, as the difference to the one before)`.
pub(super) fn put_object_ids(out: &mut Vec<u8>, objects: &[ObjectId]) {
    put_varint(out, objects.len() as u64);
    let mut before = 0u64;
    for object in objects {
        put_zigzag(out, object.0.wrapping_sub(before) as i64);
        before = object.0;
    }
}

pub(super) fn read_object_ids(r: &mut ByteReader<'_>) -> Result<Vec<ObjectId>> {
    let count = r.count(1, "object id count")?;
    let mut objects = Vec::with_capacity(count);
    let mut before = 0u64;
    for _ in 0..count {
        before = before.wrapping_add(r.zigzag("object id")? as u64);
        objects.push(ObjectId(before));
    }
    Ok(objects)
}
