//! The lease of a background job.

use ottla_model::{BrokerAuthor, BrokerEpoch, BrokerId, JobOutput, LeaseEpoch, LeaseNonce};

use crate::codec::{ByteReader, Result, put_varint, put_zigzag};
use crate::stored_value::{StoredValue, put_value};

/// The last lease of a job. It is over when its holder's broker epoch is.
///
/// `epoch varint · holder: broker zigzag, broker epoch varint
/// · [nonce u64 · next output varint · list of (earlier nonce u64)]`, the last three only in version 2
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseEntry {
    /// Its epoch.
    pub epoch: LeaseEpoch,
    /// The process that runs the job.
    pub holder: BrokerAuthor,
    /// Of a job that writes objects.
    pub outputs: Option<LeaseOutputs>,
}

/// What a job writes to the bucket under its lease. It tells which of its objects can still be
/// committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseOutputs {
    /// In the names of the objects.
    pub nonce: LeaseNonce,
    /// All outputs below this one are decided: committed, or never to be.
    pub next: JobOutput,
    /// The nonces of earlier leases of the job, the last one at the end.
    pub earlier: Vec<LeaseNonce>,
}

impl LeaseEntry {
    /// Appends the value's bytes.
    pub fn put(&self, out: &mut Vec<u8>) {
        put_value(out, self);
    }
}

/// The bytes of a nonce in a list.
const NONCE_BYTES: usize = 8;

impl StoredValue for LeaseEntry {
    fn version(&self) -> u8 {
        1 + u8::from(self.outputs.is_some())
    }

    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        put_varint(out, self.epoch.0);
        put_zigzag(out, i64::from(self.holder.broker.0));
        put_varint(out, self.holder.epoch.0);
        if let Some(outputs) = &self.outputs {
            out.extend_from_slice(&outputs.nonce.0.to_le_bytes());
            put_varint(out, u64::from(outputs.next.0));
            put_varint(out, outputs.earlier.len() as u64);
            outputs.earlier.iter().for_each(|n| out.extend_from_slice(&n.0.to_le_bytes()));
        }
    }

    fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let epoch = LeaseEpoch(r.varint("lease epoch")?);
        let holder = BrokerAuthor {
            broker: BrokerId(r.narrow_zigzag("lease holder")?),
            epoch: BrokerEpoch(r.varint("lease holder's epoch")?),
        };
        let outputs = if version < 2 { None } else { Some(read_outputs(r)?) };
        Ok(Self { epoch, holder, outputs })
    }
}

fn read_outputs(r: &mut ByteReader<'_>) -> Result<LeaseOutputs> {
    let nonce = LeaseNonce(r.u64("lease nonce")?);
    let next = JobOutput(r.narrow("next output")?);
    let count = r.count(NONCE_BYTES, "count of earlier leases")?;
    let mut earlier = Vec::with_capacity(count);
    for _ in 0..count {
        earlier.push(LeaseNonce(r.u64("earlier lease nonce")?));
    }
    Ok(LeaseOutputs { nonce, next, earlier })
}
