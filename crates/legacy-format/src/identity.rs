//! The identity file, and the frame that it shares with the headers of other files.
//!
//! ```text
//!   0   4  magic "OTND"
//!   4   2  version = 1; 0 while the migration switches to the new files
//!   6   2  zero
//!   8  16  cluster id
//!  24   8  node
//!  32   4  CRC-32C of bytes 0..32
//! ```

use std::ops::RangeInclusive;

use ottla_format::codec::{ByteReader, DecodeError, Result, check_crc};
use ottla_format::node_identity::{IDENTITY_MAGIC, LAYOUT_FORMAT_1, LAYOUT_MIGRATING};
use ottla_model::ClusterId;

/// The owner of a directory of format 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct V1Identity {
    pub cluster: ClusterId,
    pub node: u64,
    /// The new files are verified, and the old ones may be gone.
    pub is_switching: bool,
}

impl V1Identity {
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        const WHAT: &str = "an identity file";
        let versions = LAYOUT_MIGRATING..=LAYOUT_FORMAT_1;
        let (version, mut r) = open_header(bytes, WHAT, IDENTITY_MAGIC, versions)?;
        r.u16(WHAT)?;
        let (cluster, node) = (ClusterId(r.u128(WHAT)?), r.u64(WHAT)?);
        r.finish(WHAT)?;
        Ok(Self { cluster, node, is_switching: version == LAYOUT_MIGRATING })
    }

    /// The file that keeps every version away while the files are switched.
    pub fn encode_switching(&self) -> Vec<u8> {
        let mut out = IDENTITY_MAGIC.to_vec();
        out.extend(LAYOUT_MIGRATING.to_le_bytes());
        out.extend([0; 2]);
        out.extend(self.cluster.0.to_le_bytes());
        out.extend(self.node.to_le_bytes());
        out.extend(crc32c::crc32c(&out).to_le_bytes());
        out
    }
}

/// Checks `magic · version u16 · fields · CRC-32C`. Returns the version and a reader of the fields.
pub fn open_header<'a>(
    bytes: &'a [u8],
    what: &'static str,
    magic: [u8; 4],
    versions: RangeInclusive<u16>,
) -> Result<(u16, ByteReader<'a>)> {
    let mut whole = ByteReader::new(bytes);
    let covered = whole.take(bytes.len().saturating_sub(4), what)?;
    let mut r = ByteReader::new(covered);
    let found = r.u32(what)?.to_le_bytes();
    if found != magic {
        return Err(DecodeError::BadMagic { what, found });
    }
    check_crc(what, covered, whole.u32(what)?)?;
    let version = r.u16(what)?;
    if !versions.contains(&version) {
        return Err(invalid("the version of a file of format 1", version));
    }
    Ok((version, r))
}

/// The error for a value that 0.1.0 never wrote.
pub fn invalid(what: &'static str, value: impl Into<i128>) -> DecodeError {
    DecodeError::Invalid { what, value: value.into() }
}

/// Reads an identity file.
///
/// # Errors
/// When the bytes are not one.
pub fn check_identity(bytes: &[u8]) -> Result<()> {
    V1Identity::decode(bytes).map(drop)
}
