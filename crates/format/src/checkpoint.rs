//! The head of the checkpoint: the only item of its tree that is not a record of the state.
//!
//! ```text
//! key     00  (before every record)
//! value   magic "OTCP" · version u16 = 4 · feature level u16 · version of Ottla (24 bytes, see
//!         software_version) · cluster u128 · applied u64 · digest u128 · meta bytes
//!         · CRC-32C of all before u32
//! ```
//!
//! The head is written in the same batch as the changed records, so that the tree always holds one
//! whole state. Meta is opaque to this format: the log needs it to continue from the checkpoint.

use ottla_model::{AppliedIndex, ClusterId};

use crate::codec::{
    ByteReader, DecodeError, Result, check_crc, check_feature_level, check_version, put_bytes,
};
use crate::feature_level::FeatureLevel;
use crate::software_version::SoftwareVersion;

/// The head's key.
pub const CHECKPOINT_HEAD_KEY: [u8; 1] = [0];
/// The first bytes of the head's value.
pub const CHECKPOINT_MAGIC: [u8; 4] = *b"OTCP";
/// The only version that is written and read. `ottla-legacy-format` migrates those of Ottla 0.1.0.
pub const CHECKPOINT_VERSION: u16 = 4;

/// The identity of the state in the tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckpointHead {
    /// The feature level of the state. A version that does not know it cannot read the records.
    pub feature_level: FeatureLevel,
    /// The version of Ottla that wrote it.
    pub software: SoftwareVersion,
    /// The cluster.
    pub cluster: ClusterId,
    /// The last applied log entry.
    pub applied: AppliedIndex,
    /// The state's digest.
    pub digest: u128,
    /// Opaque.
    pub meta: Vec<u8>,
}

impl CheckpointHead {
    /// The value's bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(96 + self.meta.len());
        out.extend_from_slice(&CHECKPOINT_MAGIC);
        out.extend_from_slice(&CHECKPOINT_VERSION.to_le_bytes());
        out.extend_from_slice(&self.feature_level.0.to_le_bytes());
        out.extend_from_slice(&self.software.to_bytes());
        out.extend_from_slice(&self.cluster.0.to_le_bytes());
        out.extend_from_slice(&self.applied.0.to_le_bytes());
        out.extend_from_slice(&self.digest.to_le_bytes());
        put_bytes(&mut out, &self.meta);
        let crc = crc32c::crc32c(&out);
        out.extend_from_slice(&crc.to_le_bytes());
        out
    }

    /// Decodes a value that fills `bytes` exactly.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        const WHAT: &str = "checkpoint head";
        let mut whole = ByteReader::new(bytes);
        let body = whole.take(bytes.len().saturating_sub(4), WHAT)?;
        let stored = whole.u32(WHAT)?;
        let mut r = ByteReader::new(body);
        let mut magic = [0; 4];
        magic.copy_from_slice(r.take(4, WHAT)?);
        if magic != CHECKPOINT_MAGIC {
            return Err(DecodeError::BadMagic { what: "a checkpoint", found: magic });
        }
        check_crc(WHAT, body, stored)?;
        let (version, feature_level) = (r.u16(WHAT)?, FeatureLevel(r.u16(WHAT)?));
        let software = r.software_version();
        let known = check_version("the checkpoint", version, CHECKPOINT_VERSION)
            .and_then(|()| check_feature_level(feature_level));
        if let Err(error) = known {
            return Err(software.map_or(error.clone(), |software| error.written_by(software)));
        }
        let head = Self {
            feature_level,
            software: software?,
            cluster: ClusterId(r.u128(WHAT)?),
            applied: AppliedIndex(r.u64(WHAT)?),
            digest: r.u128(WHAT)?,
            meta: r.bytes("checkpoint meta")?.to_vec(),
        };
        r.finish(WHAT)?;
        Ok(head)
    }
}
