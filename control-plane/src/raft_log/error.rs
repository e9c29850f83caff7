//! Errors of opening a log.

use std::io;

use ottla_format::codec::DecodeError;
use thiserror::Error;

/// The reason why a log cannot be opened: one line for the operator who starts the node.
#[derive(Debug, Error)]
pub enum OpenLogError {
    /// The operating system returned an error.
    #[error("cannot {action} {file}: {source}")]
    Io {
        /// The operation that failed.
        action: &'static str,
        /// Its file.
        file: String,
        /// The system's error.
        source: io::Error,
    },
    /// Durable bytes are not those that were written. Nothing was changed.
    #[error(
        "{file} is damaged at byte {offset}: {reason}. These bytes had been synced to disk, so \
         entries may be lost, and the node will not start. Restore the file from a copy of this \
         disk. If other controllers hold the data, you can instead remove this node's data \
         directory and add the node under a new id"
    )]
    Damaged {
        /// The file.
        file: String,
        /// The first bad byte in it.
        offset: u64,
        /// The defect there.
        reason: String,
    },
    /// The file of another cluster or node.
    #[error("{file} belongs to {owner}, but this is {expected}")]
    Foreign {
        /// The file.
        file: String,
        /// Its owner.
        owner: String,
        /// The node that reads it.
        expected: String,
    },
    /// The file of another version of Ottla.
    #[error("{file}: {source}")]
    OtherVersion {
        /// The file.
        file: String,
        /// Its version, and those that can be read.
        source: DecodeError,
    },
}
