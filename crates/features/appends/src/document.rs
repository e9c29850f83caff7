//! The document of a source. `docs/formats/sources.md` describes it.
//!
//! ```text
//! 1 | epoch, 8 bytes | id of the last append, 8 bytes | kind of the position, 1 byte | position | note
//! ```
//!
//! Numbers are little-endian. The position and the note each follow their length, a varint.

use bytes::Bytes;
use ottla_format::codec::{ByteReader, put_bytes};
use ottla_format::owned::{OwnedChange, OwnedDocuments, OwnedVersion};

use crate::error::SourceRefusal;
use crate::position::SourcePosition;

/// The key of the document, among those that the source's transactional id owns.
pub const SOURCE_KEY: &str = "source";

/// The kind of a transactional id that is a source.
pub const SOURCE_KIND: &str = "source";

const VERSION: u8 = 1;

/// The stored state of a source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SourceDocument {
    /// The epoch of its writer; 0 until it is opened.
    pub epoch: u64,
    /// A random number, by which a writer recognizes its commit after a lost response.
    pub append_id: u64,
    pub position: Option<SourcePosition>,
    /// Any bytes of its writer.
    pub note: Bytes,
}

impl SourceDocument {
    /// The source among the documents of its id; `None` if the id has none.
    pub fn among(owned: &OwnedDocuments) -> Result<Option<Self>, SourceRefusal> {
        if owned.version.exists() && &*owned.kind != SOURCE_KIND {
            return Err(SourceRefusal::OtherKind(owned.kind.to_string()));
        }
        owned.get(SOURCE_KEY).map(|bytes| Self::decode(bytes)).transpose()
    }

    /// The change that stores it in place of a version.
    pub fn replacing(&self, version: OwnedVersion) -> OwnedChange {
        OwnedChange::new(SOURCE_KIND, version).put(SOURCE_KEY, self.encode())
    }

    fn encode(&self) -> Bytes {
        let mut bytes = vec![VERSION];
        bytes.extend(self.epoch.to_le_bytes());
        bytes.extend(self.append_id.to_le_bytes());
        bytes.push(self.position.as_ref().map_or(0, |position| position.kind() as u8));
        put_bytes(&mut bytes, self.position.as_ref().map_or(&[], SourcePosition::as_bytes));
        put_bytes(&mut bytes, &self.note);
        bytes.into()
    }

    fn decode(bytes: &[u8]) -> Result<Self, SourceRefusal> {
        Self::read(ByteReader::new(bytes)).ok_or(SourceRefusal::Unreadable)
    }

    fn read(mut reader: ByteReader<'_>) -> Option<Self> {
        reader.u8("version").ok().filter(|version| *version == VERSION)?;
        let epoch = reader.u64("epoch").ok()?;
        let append_id = reader.u64("append").ok()?;
        let kind = reader.u8("kind").ok()?;
        let position = match reader.bytes("position").ok()? {
            [] if kind == 0 => None,
            bytes => Some(SourcePosition::of_stored(kind, bytes)?),
        };
        let note = Bytes::copy_from_slice(reader.bytes("note").ok()?);
        reader.finish("source").ok()?;
        Some(Self { epoch, append_id, position, note })
    }

    fn summary(self, name: &str) -> SourceSummary {
        let Self { epoch, position, note, .. } = self;
        SourceSummary { name: name.to_owned(), position, epoch, note }
    }
}

/// A source, as a reader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SourceSummary {
    /// Its name, which is also its transactional id.
    pub name: String,
    /// Its last position; `None` before the first append.
    pub position: Option<SourcePosition>,
    /// The epoch of its writer. It rises with each opening, and is 0 before the first.
    pub epoch: u64,
    /// The bytes that its writer keeps with the position.
    pub note: Bytes,
}

/// The source `name`, from a read of its id's documents; `None` if there is none.
///
/// # Errors
/// For an id of another kind, a damaged document, or that of a newer version.
pub fn read_summary(
    name: &str,
    owned: &OwnedDocuments,
) -> Result<Option<SourceSummary>, SourceRefusal> {
    Ok(SourceDocument::among(owned)?.map(|document| document.summary(name)))
}

/// The same from a list of ids, which has the value of [`SOURCE_KEY`] if that is short. `None`: read it.
pub fn listed_summary(name: &str, value: Option<&[u8]>) -> Option<SourceSummary> {
    Some(SourceDocument::decode(value?).ok()?.summary(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Version 1. These bytes never change.
    const GOLDEN: &[u8] =
        b"\x01\x02\x01\0\0\0\0\0\0\x09\0\0\0\0\0\0\0\x01\x08\0\0\0\0\0\0\x01\x07\x02db";

    #[test]
    fn version_1_keeps_its_bytes() {
        let position = Some(SourcePosition::number(0x107));
        let document = SourceDocument { epoch: 0x102, append_id: 9, position, note: "db".into() };
        assert_eq!(document.encode(), GOLDEN);
        assert_eq!(SourceDocument::decode(GOLDEN), Ok(document));
        let new = SourceDocument::default();
        assert_eq!(SourceDocument::decode(&new.encode()), Ok(new));
    }

    #[test]
    fn a_position_keeps_its_kind() {
        for text in ["7", "7:2", "0x0000000000000007"] {
            let document = SourceDocument { position: text.parse().ok(), ..Default::default() };
            let read = SourceDocument::decode(&document.encode()).unwrap();
            assert_eq!(read.position.unwrap().to_string(), text);
        }
    }

    #[test]
    fn a_cut_an_extended_or_a_newer_document_is_refused() {
        for length in 0..GOLDEN.len() {
            assert!(SourceDocument::decode(&GOLDEN[..length]).is_err(), "{length}");
        }
        assert!(SourceDocument::decode(&[GOLDEN, &[0]].concat()).is_err());
        assert!(SourceDocument::decode(&[&[2], &GOLDEN[1..]].concat()).is_err());
    }
}
