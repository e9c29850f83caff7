//! The error of settings that cannot become a node's options.

use std::io;

use ottla_object_io::UrlError;

/// Invalid settings. The message names the setting that the caller must change.
#[derive(Debug, thiserror::Error)]
pub enum OptionsError {
    /// The data directory has no absolute path.
    #[error("node.data_dir")]
    DataDir(#[source] io::Error),
    /// The URL of the object store cannot be parsed.
    #[error("object_store.url")]
    StoreUrl(#[from] UrlError),
    /// A value is out of range, or settings contradict each other.
    #[error("{0}")]
    Invalid(String),
}

/// Returns [`OptionsError::Invalid`] with a formatted message unless the condition holds.
macro_rules! require {
    ($condition:expr, $($message:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err(OptionsError::Invalid(format!($($message)+)));
        }
    };
}
pub(crate) use require;
