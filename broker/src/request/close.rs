//! The errors of requests that have no response.

use ottla_wire::request::RequestError;
use ottla_wire::response::EncodeError;

/// Why a request ends its connection instead of being answered.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CloseConnection {
    /// An API or a version that is not served; another server may serve it.
    #[error("API key {key} version {version} is not supported")]
    Unsupported {
        /// As sent.
        key: i16,
        /// As sent.
        version: i16,
    },
    /// A frame that is too long for its API.
    #[error("a request with API key {key} has {length} bytes")]
    TooLong {
        /// As sent.
        key: i16,
        /// Bytes of the frame.
        length: usize,
    },
    /// A header, count or string that cannot be true.
    #[error(transparent)]
    Malformed(#[from] RequestError),
    /// A body that does not follow its schema.
    #[error("malformed {api} request, version {version}: {error}")]
    Undecodable {
        /// Name of the API.
        api: &'static str,
        /// As sent.
        version: i16,
        /// The decoder's words.
        error: String,
    },
    /// A request that Kafka answers by closing; the text says why.
    #[error("{0}")]
    Refused(&'static str),
    /// No memory for the response, which cannot be made smaller.
    #[error(
        "no memory for a response of {bytes} bytes: other clients are not reading their responses"
    )]
    NoResponseMemory {
        /// Its length, or the most it may need.
        bytes: usize,
    },
    /// A defect.
    #[error(transparent)]
    Encode(#[from] EncodeError),
}
