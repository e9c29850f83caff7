//! The messages inside the private Kafka API. Clients and brokers of different releases exchange them, so no row changes.

use std::sync::Arc;

use bytes::Bytes;
use ottla_model::ProducerIdAndEpoch;

use super::{OwnedChange, OwnedDocuments, OwnedVersion, OwnerQuery, OwnerSummary};
use crate::codec::{ByteReader, DecodeError, Result};
use crate::command::OwnedReceipt;
use crate::limits::OWNED_CHANGE_BYTES_MAX;
use crate::point::{ClusterPoint, PointQuery};
use crate::wire_value::{WireValue, wire_messages};

/// The longest call: the largest change, with the lengths of its parts.
const CALL_BYTES_MAX: usize = OWNED_CHANGE_BYTES_MAX + (1 << 20);

wire_messages! {
    /// A client's call. Each `id` is a transactional id.
    pub enum OwnedCall as "call about owned documents";

    /// Reads a page of documents.
    1 Read {
        /// Their owner.
        id: String,
        /// The beginning of their keys.
        prefix: String,
        /// The last key of the page before.
        after: Option<Arc<str>>,
    };
    /// Changes documents and holds.
    2 Change {
        /// Their owner.
        id: String,
        /// A random number. A repetition has the same.
        nonce: u64,
        /// The producer whose transaction commits with the change.
        producer: Option<ProducerIdAndEpoch>,
        /// The change.
        change: OwnedChange,
    };
    /// Waits until a restore would keep a version.
    3 AwaitArchive {
        /// Its id.
        id: String,
        /// The version.
        version: OwnedVersion,
    };
    /// Lists a page of the ids that own documents.
    4 List(query: OwnerQuery);
    /// Removes all documents and holds of an id.
    5 Delete(id: String);
    /// Reads a page of the cluster's present point.
    6 ReadPoint(query: PointQuery);
}

wire_messages! {
    /// The answer to the call with the same number.
    pub enum OwnedAnswer as "answer about owned documents";

    /// A page.
    1 Read(page: OwnedDocuments);
    /// `None`: the id does not have the expected version.
    2 Changed(receipt: Option<OwnedReceipt>);
    /// False if a restore may have undone the version.
    3 Archived(is_kept: bool);
    /// A page. An empty one is the last.
    4 Listed(owners: Vec<OwnerSummary>);
    /// The id owns nothing any more.
    5 Deleted;
    /// `None`: the cluster offers no points to this caller.
    6 Point(page: Option<ClusterPoint>);
}

impl OwnedCall {
    /// Its bytes in a request.
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    /// Reads those bytes.
    ///
    /// # Errors
    /// When they are no call of this release.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        if bytes.len() > CALL_BYTES_MAX {
            return Err(DecodeError::Invalid { what: "call length", value: bytes.len() as i128 });
        }
        decode(bytes, "call")
    }
}

impl OwnedAnswer {
    /// Its bytes in a response.
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    /// Reads those bytes.
    ///
    /// # Errors
    /// When they are no answer of this release.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        decode(bytes, "answer")
    }
}

fn encode(message: &impl WireValue) -> Bytes {
    let mut bytes = Vec::new();
    message.put(&mut bytes);
    bytes.into()
}

fn decode<T: WireValue>(bytes: &[u8], what: &'static str) -> Result<T> {
    let mut r = ByteReader::new(bytes);
    let message = T::read(&mut r, what)?;
    r.finish(what)?;
    Ok(message)
}
