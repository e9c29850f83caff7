//! The transport's messages as bytes, for a control plane behind a network. In process nothing is
//! encoded.
//!
//! ```text
//! message    version u8 = 1 · value
//!
//! propose    a command as in the Raft log, with the sender's clock as its time    → AppliedCommand
//! query      Query                                                                → QueryResult
//! watch      WatchStart, then any number of InterestChange      → WatchEvent, one message for each
//! early      BrokerId                                           → EarlyReply, one message for each
//! stage      nothing, then any number of HeldBatches            → JournalReceipt, a result for each
//!
//! result     0 · the message of a result above, or 1 · the message of a CallError
//! ```
//!
//! A value is a [`WireValue`], and its type lists its fields or variants beside its definition. Only
//! the events of a watch have their bytes in this module. There is no checksum: the connection has its own.

mod view;

#[cfg(test)]
mod tests;

use bytes::Bytes;
use ottla_format::codec::{ByteReader, DecodeError};
use ottla_format::wire_value::WireValue;
use ottla_model::BrokerId;

use crate::view::WatchEvent;
use crate::watch::{InterestChange, WatchStart};
use crate::{
    AppliedCommand, CallError, EarlyReply, HeldBatches, JournalReceipt, Query, QueryResult,
};

/// The version of all messages.
const VERSION: u8 = 1;

/// A message of the transport.
pub trait TransportMessage: WireValue {
    /// Its name in errors.
    const NAME: &'static str;

    /// Its bytes.
    fn encode(&self) -> Vec<u8> {
        let mut out = vec![VERSION];
        self.put(&mut out);
        out
    }

    /// Reads a message that fills `bytes`.
    ///
    /// # Errors
    /// When the bytes are damaged, or of a version that this one does not know.
    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = ByteReader::new(bytes);
        let version = reader.u8("message version")?;
        if version != VERSION {
            let (found, supported) = (version.into(), VERSION.into());
            return Err(DecodeError::UnsupportedVersion { what: Self::NAME, found, supported });
        }
        let message = Self::read(&mut reader, Self::NAME)?;
        reader.finish(Self::NAME)?;
        Ok(message)
    }
}

const RESULT: u8 = 0;
const ERROR: u8 = 1;

/// The bytes of the result of a command or query.
pub fn encode_result<T: TransportMessage>(result: &Result<T, CallError>) -> Bytes {
    let mut out = vec![if result.is_ok() { RESULT } else { ERROR }, VERSION];
    match result {
        Ok(value) => value.put(&mut out),
        Err(error) => error.put(&mut out),
    }
    out.into()
}

/// Reads a result that fills `bytes`.
///
/// # Errors
/// As [`TransportMessage::decode`].
pub fn decode_result<T: TransportMessage>(
    bytes: &[u8],
) -> Result<Result<T, CallError>, DecodeError> {
    match bytes.split_first() {
        Some((&RESULT, message)) => Ok(Ok(T::decode(message)?)),
        Some((&ERROR, message)) => Ok(Err(CallError::decode(message)?)),
        first => {
            let value = first.map_or(0, |(kind, _)| u64::from(*kind));
            Err(DecodeError::Unknown { what: "kind of a result", value })
        }
    }
}

impl TransportMessage for Query {
    const NAME: &'static str = "query";
}

impl TransportMessage for QueryResult {
    const NAME: &'static str = "query result";
}

impl TransportMessage for AppliedCommand {
    const NAME: &'static str = "applied command";
}

impl TransportMessage for WatchStart {
    const NAME: &'static str = "start of a watch";
}

impl TransportMessage for InterestChange {
    const NAME: &'static str = "change of an interest";
}

impl TransportMessage for WatchEvent {
    const NAME: &'static str = "watch event";
}

impl TransportMessage for BrokerId {
    const NAME: &'static str = "broker id";
}

impl TransportMessage for EarlyReply {
    const NAME: &'static str = "early reply";
}

impl TransportMessage for HeldBatches {
    const NAME: &'static str = "staged batches";
}

impl TransportMessage for JournalReceipt {
    const NAME: &'static str = "receipt";
}

impl TransportMessage for CallError {
    const NAME: &'static str = "call error";
}
