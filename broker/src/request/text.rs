//! Conversions between the protocol's strings and ours.

use std::sync::Arc;

use kafka_protocol::protocol::StrBytes;

/// A copy of a string, which does not keep the request's buffer in memory.
pub fn text(text: &StrBytes) -> Arc<str> {
    text.as_str().into()
}

/// A copy of a string that may be null.
pub fn optional_text(given: &Option<StrBytes>) -> Option<Arc<str>> {
    given.as_ref().map(text)
}

/// A string of the protocol.
pub fn kafka_text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// A string of the protocol that may be null.
pub fn optional_kafka_text(given: &Option<Arc<str>>) -> Option<StrBytes> {
    given.as_deref().map(kafka_text)
}
