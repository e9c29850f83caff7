//! Brokers that are absent, and those that are forgotten.

use ottla_model::{BrokerEpoch, ProcessNonce, TimestampMs};

use super::ReplacedProcess;
use crate::codec::{ByteReader, Result, put_flag, put_varint, put_zigzag};
use crate::stored_value::StoredValue;

/// The end of a broker id's newest epoch.
///
/// `time zigzag · option newest epoch varint`
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DepartureEntry {
    /// When it was fenced, in replicated time.
    pub at: TimestampMs,
    /// `None`: the broker left. Otherwise it vanished, and this was the newest epoch of the cluster when it
    /// last renewed its session.
    pub vanished_after: Option<BrokerEpoch>,
}

impl StoredValue for DepartureEntry {
    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        put_zigzag(out, self.at.0);
        put_flag(out, self.vanished_after.is_some());
        if let Some(epoch) = self.vanished_after {
            put_varint(out, epoch.0);
        }
    }

    fn read_body(_version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let at = TimestampMs(r.zigzag("time of a departure")?);
        let vanished_after = if r.flag("vanished broker")? {
            Some(BrokerEpoch(r.varint("newest epoch at a departure")?))
        } else {
            None
        };
        Ok(Self { at, vanished_after })
    }
}

/// The processes of forgotten broker ids, by which the sweep recognises their objects.
///
/// `list of (nonce u64 · epoch varint) · dropped varint`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForgottenEntry {
    /// The processes that were forgotten last, oldest first, each with the last epoch of its id.
    pub processes: Vec<ReplacedProcess>,
    /// The last broker epoch of the processes that are not in the list.
    pub dropped: BrokerEpoch,
}

/// The fewest bytes of a process, for [`ByteReader::count`].
const PROCESS_BYTES_MIN: usize = 9;

impl StoredValue for ForgottenEntry {
    fn put_body(&self, _version: u8, out: &mut Vec<u8>) {
        put_varint(out, self.processes.len() as u64);
        for process in &self.processes {
            out.extend_from_slice(&process.nonce.0.to_le_bytes());
            put_varint(out, process.epoch.0);
        }
        put_varint(out, self.dropped.0);
    }

    fn read_body(_version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let mut processes = Vec::new();
        for _ in 0..r.count(PROCESS_BYTES_MIN, "forgotten process count")? {
            let nonce = ProcessNonce(r.u64("forgotten nonce")?);
            let epoch = BrokerEpoch(r.varint("forgotten epoch")?);
            processes.push(ReplacedProcess { nonce, epoch });
        }
        Ok(Self { processes, dropped: BrokerEpoch(r.varint("dropped epoch")?) })
    }
}
