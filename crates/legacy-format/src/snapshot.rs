//! A snapshot file of format 1. Only its header differs from that of today.
//!
//! ```text
//!   0   4  magic "OTSN"
//!   4   2  version = 1 or 2
//!   6   2  zero
//!   8  16  cluster id
//!  24   8  applied index
//!  32  16  state digest
//!  48   4  meta length
//!  52   4  CRC-32C of meta
//!  56   4  CRC-32C of bytes 0..56
//!  60      meta, which is Raft's own state; blocks; footer
//! ```

use ottla_format::codec::{ByteReader, Result, check_crc};
use ottla_format::snapshot::{SNAPSHOT_FOOTER_REST_BYTES, SnapshotPart};
use ottla_model::ClusterId;

use crate::identity::open_header;
use crate::record::V1Loader;
use crate::state::V1State;

const HEADER_BYTES: usize = 60;
const WHAT: &str = "a snapshot";

/// The applied index in the name of a finished snapshot; `None` for any other file.
pub fn snapshot_index(name: &str) -> Option<u64> {
    name.strip_prefix("snapshot-")?.strip_suffix(".snap")?.parse().ok()
}

/// Reads a whole file.
pub fn read_snapshot(bytes: &[u8]) -> Result<(ClusterId, V1State)> {
    let mut r = ByteReader::new(bytes);
    let (_, mut header) = open_header(r.take(HEADER_BYTES, WHAT)?, WHAT, *b"OTSN", 1..=2)?;
    header.u16(WHAT)?;
    let cluster = ClusterId(header.u128(WHAT)?);
    let (applied, digest) = (header.u64(WHAT)?, header.u128(WHAT)?);
    let meta = r.take(header.u32(WHAT)? as usize, "snapshot meta")?;
    check_crc("snapshot meta", meta, header.u32(WHAT)?)?;
    let mut loader = V1Loader::default();
    loop {
        let (before, _) = bytes.split_at(bytes.len() - r.remaining());
        match SnapshotPart::decode(&r.u128("snapshot block header")?.to_le_bytes())? {
            SnapshotPart::Block(block) => {
                let payload = r.take(block.payload_length(), "snapshot block")?;
                for (key, value) in block.records(payload)? {
                    loader.load(key, value)?;
                }
            }
            SnapshotPart::Footer { file_crc } => {
                check_crc(WHAT, before, file_crc)?;
                r.take(SNAPSHOT_FOOTER_REST_BYTES, "snapshot footer")?;
                return Ok((cluster, loader.finish(applied, digest)?));
            }
        }
    }
}

/// Reads a snapshot file.
///
/// # Errors
/// When the bytes are not one.
pub fn check_snapshot(bytes: &[u8]) -> Result<()> {
    read_snapshot(bytes).map(drop)
}
