//! A sample of a feature: *timers*, which are stored jobs that count their steps. No binary has it.
//!
//! To make a real feature, copy this folder to `crates/features/`. Add [`feature`] and [`CLI`] to the two lists of features, and
//! the id of its finding to the catalog. The tests add them to the lists of a node and of a command line in their process.
//!
//! | Module | Part |
//! | --- | --- |
//! | `feature` | the parts of a node |
//! | `job` | the stored job |
//! | [`api`] | the routes under `/v1`, which `console/` and the commands call |
//! | `observer` | the finding |
//! | `cli`, `resource` | the command; the list in the files of `ottla apply` |

pub mod api;
mod cli;
mod feature;
mod job;
mod observer;
mod resource;

pub use cli::CLI;
pub use feature::feature;
