//! The workers of pipelines, in several languages and through faults.
//!
//! The pipeline and its workers are the files that `docs/pipeline-workers.md` shows.

mod diamond;
mod outcome;
mod workers;
