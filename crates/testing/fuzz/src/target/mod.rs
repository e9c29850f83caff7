//! The targets of fuzzing.

mod batches;
mod certificates;
mod client_files;
mod format_1;
mod formats;
mod logins;
mod requests;
mod schemas;
mod transport;

use std::error::Error;
use std::io;

use ottla_env::Random;

/// Whether bytes were read without error. Not `anyhow`'s result: there are millions of errors, and
/// each of `anyhow`'s may capture a backtrace.
pub type Verdict = Result<(), Box<dyn Error>>;

/// The undamaged inputs of a target.
pub type Inputs = io::Result<Vec<Vec<u8>>>;

/// Something that reads bytes.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// Its name; its folder in the corpus.
    pub name: &'static str,
    /// Reads any bytes. An error is a valid result.
    pub read: fn(&[u8]) -> Verdict,
    /// Inputs that it reads without error.
    pub examples: fn(&Random) -> Inputs,
    /// Recomputes lengths and checksums, as far as they can be found.
    pub reseal: Option<fn(&mut [u8])>,
}

/// All targets.
pub fn all() -> Vec<Target> {
    [
        requests::TARGETS,
        batches::TARGETS,
        formats::TARGETS,
        format_1::TARGETS,
        transport::TARGETS,
        logins::TARGETS,
        certificates::TARGETS,
        client_files::TARGETS,
        schemas::TARGETS,
    ]
    .concat()
}
