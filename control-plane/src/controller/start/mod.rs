//! The start and the stop of a controller, and the tasks that it runs whether it leads or not.
//!
//! | File | Is |
//! | --- | --- |
//! | `start_stop` | the order of both |
//! | `open_files`, `restored_files` | the state that the files make together; the files of a state from the bucket |
//! | `founding` | how several controllers become one cluster |
//! | `start_raft` | Raft's settings, and the election of the only voter |
//! | `stale_copy`, `bucket_steps` | the refusal of older copies, and the other steps that use the bucket |
//! | `tasks`, `snapshot_schedule` | the tasks of every controller |
//! | `archive_at_stop` | the wait for the archive at a stop |

pub(super) mod archive_at_stop;
pub(super) mod bucket_steps;
pub(super) mod founding;
pub(super) mod open_files;
#[cfg(test)]
mod power_loss_tests;
pub mod restored_files;
pub(super) mod serve_others;
mod snapshot_schedule;
pub(super) mod stale_copy;
pub(super) mod start_raft;
pub(super) mod start_stop;
pub(super) mod tasks;
