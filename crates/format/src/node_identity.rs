//! The identity file of a controller's data directory. The first start writes it before anything
//! else, and only a migration changes it.
//!
//! ```text
//!   0   4  magic "OTND"
//!   4   2  version = 3: the layout of the whole directory
//!   6   2  zero
//!   8  16  cluster id
//!  24   4  node: the process's broker id
//!  28   8  raft id, never 0
//!  36   4  CRC-32C of bytes 0..36
//! ```
//!
//! # Two ids
//!
//! The operator chooses the node's id, which stays with the machine. The first start draws the Raft
//! id at random, and it stays with the directory. A Raft node must remember its votes and
//! acknowledged entries. A machine with a wiped disk has lost them, so it must not continue under
//! the old Raft id. It draws a new one, and joins the control plane as a new member.

use ottla_model::{BrokerId, ClusterId};

use crate::codec::{ByteReader, DecodeError, Result, check_crc, check_version};

/// The first bytes of an identity file.
pub const IDENTITY_MAGIC: [u8; 4] = *b"OTND";
/// The version of the directory layout, the only one that a controller opens.
pub const IDENTITY_VERSION: u16 = 3;
/// The layout of Ottla 0.1.0, which `ottla-legacy-format` migrates.
pub const LAYOUT_FORMAT_1: u16 = 1;
/// The layout while that migration replaces the files. No version of Ottla starts on it.
pub const LAYOUT_MIGRATING: u16 = 0;
/// Length of an identity file.
pub const IDENTITY_BYTES: usize = 40;

/// The owner of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeIdentity {
    /// The cluster.
    pub cluster: ClusterId,
    /// The process that created the directory, by its broker id.
    pub node: BrokerId,
    /// The node's id in Raft. Never 0.
    pub raft_id: u64,
}

impl NodeIdentity {
    /// The encoding.
    pub fn encode(&self) -> [u8; IDENTITY_BYTES] {
        let mut out = [0; IDENTITY_BYTES];
        out[0..4].copy_from_slice(&IDENTITY_MAGIC);
        out[4..6].copy_from_slice(&IDENTITY_VERSION.to_le_bytes());
        out[8..24].copy_from_slice(&self.cluster.0.to_le_bytes());
        out[24..28].copy_from_slice(&self.node.0.to_le_bytes());
        out[28..36].copy_from_slice(&self.raft_id.to_le_bytes());
        let crc = crc32c::crc32c(&out[0..36]);
        out[36..40].copy_from_slice(&crc.to_le_bytes());
        out
    }

    /// Decodes a whole identity file.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        // A file of another version has another length, but also ends with a checksum.
        let covered = bytes.len().saturating_sub(4);
        let mut reader = ByteReader::new(bytes);
        let covered = reader.take(covered, "identity")?;
        let stored = reader.u32("identity checksum")?;
        let mut head = ByteReader::new(covered);
        let magic = head.take(4, "magic")?;
        if magic != IDENTITY_MAGIC {
            let mut found = [0; 4];
            found.copy_from_slice(magic);
            return Err(DecodeError::BadMagic { what: "a controller's identity file", found });
        }
        check_crc("identity", covered, stored)?;
        let version = head.u16("version")?;
        if matches!(version, LAYOUT_FORMAT_1 | LAYOUT_MIGRATING) {
            return Err(DecodeError::NotMigrated);
        }
        check_version("the controller's data directory", version, IDENTITY_VERSION)?;
        let reserved = head.u16("reserved")?;
        if reserved != 0 {
            return Err(DecodeError::Invalid { what: "reserved", value: i128::from(reserved) });
        }
        let identity = Self {
            cluster: ClusterId(head.u128("cluster")?),
            node: BrokerId(head.u32("node")? as i32),
            raft_id: head.u64("raft id")?,
        };
        if identity.raft_id == 0 {
            return Err(DecodeError::Invalid { what: "raft id", value: 0 });
        }
        head.finish("identity")?;
        Ok(identity)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity() -> NodeIdentity {
        NodeIdentity { cluster: ClusterId(0x1234_5678), node: BrokerId(1), raft_id: 0xfeed }
    }

    #[test]
    fn the_golden_identity_is_read_and_written_byte_for_byte() {
        crate::golden::check("node_identity_v3.bin", &identity().encode());
        assert_eq!(NodeIdentity::decode(&identity().encode()).unwrap(), identity());
    }

    #[test]
    fn a_directory_of_another_version_is_named_as_such() {
        let of_version = |version: u16| {
            let mut bytes = identity().encode();
            bytes[4..6].copy_from_slice(&version.to_le_bytes());
            let crc = crc32c::crc32c(&bytes[0..36]);
            bytes[36..40].copy_from_slice(&crc.to_le_bytes());
            NodeIdentity::decode(&bytes).unwrap_err()
        };
        let what = "the controller's data directory";
        assert_eq!([of_version(0), of_version(1)], [const { DecodeError::NotMigrated }; 2]);
        assert_eq!(of_version(2), DecodeError::OutdatedVersion { what, found: 2, oldest: 3 });
        assert_eq!(of_version(4), DecodeError::UnsupportedVersion { what, found: 4, supported: 3 });
    }

    /// A file of the last build before this layout: it was four bytes shorter.
    #[test]
    fn a_directory_of_the_version_before_is_named_as_such() {
        let mut bytes = [&b"OTND"[..], &[2, 0, 0, 0], &[7; 16], &1u64.to_le_bytes()].concat();
        let crc = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&crc.to_le_bytes());
        let error = NodeIdentity::decode(&bytes).unwrap_err();
        assert!(matches!(error, DecodeError::OutdatedVersion { found: 2, .. }), "{error}");
    }

    #[test]
    fn the_raft_id_0_is_refused() {
        let bytes = NodeIdentity { raft_id: 0, ..identity() }.encode();
        let error = NodeIdentity::decode(&bytes).unwrap_err();
        assert_eq!(error, DecodeError::Invalid { what: "raft id", value: 0 });
    }

    #[test]
    fn every_cut_and_every_flipped_bit_is_an_error() {
        let bytes = identity().encode();
        assert_eq!(NodeIdentity::decode(&bytes).unwrap(), identity());
        for cut in 0..bytes.len() {
            assert!(NodeIdentity::decode(&bytes[..cut]).is_err());
        }
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes;
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(NodeIdentity::decode(&flipped).is_err(), "bit {bit}");
        }
    }
}
