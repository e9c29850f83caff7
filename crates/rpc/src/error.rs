//! Errors of calls, on both sides.

use ottla_model::HostPort;
use thiserror::Error;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

/// The header with the kind of an error. A status without it was not made by a handler.
const KIND: &str = "ottla-error";

/// The reason of a call without TLS to a port that requires it.
pub(crate) const TLS_REQUIRED: &str = "the port requires TLS: use a node's tls.certificate_file, \
                                       tls.key_file and tls.ca_file, with rpc.tls unset";

/// Why a call has no answer. Handlers return it, too, and their callers get the same error.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RpcError {
    /// Certainly not handled; a later attempt may succeed.
    #[error("the peer is unreachable: {0}")]
    Unreachable(String),
    /// It may have been handled.
    #[error("the peer did not answer: {0}")]
    OutcomeUnknown(String),
    /// A repetition is of no use: the peer belongs to another cluster, does not know the method, or the message
    /// is too large.
    #[error("the peer refused: {0}")]
    Refused(String),
}

impl RpcError {
    /// Whether the peer has answered a plaintext connection with TLS.
    pub fn is_tls_required(&self) -> bool {
        matches!(self, Self::Unreachable(reason) if reason.ends_with(TLS_REQUIRED))
    }

    /// The same error with the address of the peer.
    pub(crate) fn of(self, peer: &HostPort) -> Self {
        match self {
            Self::Unreachable(reason) => Self::Unreachable(format!("{peer}: {reason}")),
            Self::OutcomeUnknown(reason) => Self::OutcomeUnknown(format!("{peer}: {reason}")),
            Self::Refused(reason) => Self::Refused(format!("{peer}: {reason}")),
        }
    }

    /// Its name in metrics and on the wire.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Unreachable(_) => "unreachable",
            Self::OutcomeUnknown(_) => "unknown",
            Self::Refused(_) => "refused",
        }
    }

    /// Checks the length of a message.
    pub(crate) fn check_length(bytes: usize) -> Result<(), Self> {
        let max = crate::MESSAGE_BYTES_MAX;
        if bytes > max {
            let reason = format!("message too large: {bytes} bytes, the limit is {max}");
            return Err(Self::Refused(reason));
        }
        Ok(())
    }
}

impl From<RpcError> for Status {
    fn from(error: RpcError) -> Self {
        let kind = MetadataValue::from_static(error.kind());
        let (code, reason) = match error {
            RpcError::Unreachable(reason) => (Code::Unavailable, reason),
            RpcError::OutcomeUnknown(reason) => (Code::Unknown, reason),
            RpcError::Refused(reason) => (Code::FailedPrecondition, reason),
        };
        let mut status = Self::new(code, reason);
        status.metadata_mut().insert(KIND, kind);
        status
    }
}

impl From<Status> for RpcError {
    fn from(status: Status) -> Self {
        let reason = status.message().to_owned();
        match status.metadata().get(KIND).map(MetadataValue::as_encoded_bytes) {
            Some(b"unreachable") => Self::Unreachable(reason),
            Some(b"refused") => Self::Refused(reason),
            _ => Self::OutcomeUnknown(reason),
        }
    }
}
