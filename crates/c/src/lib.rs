//! The C interface of `ottla-library`. `include/ottla.h` is its contract, also for the pointers that callers pass.
//!
//! It is the only crate of the product with `unsafe` code. Handles are numbers in a table, so that a stale one is an error.
//!
//! | Module | Task |
//! | --- | --- |
//! | `instances`, `records`, `sources`, `steps` | the exported operations |
//! | `call` | runs an operation in the thread that waits for it |
//! | `table` | handles, and the guard against a fork |
//! | `input`, `options` | reads arguments |
//! | `output` | results |
//! | `signals` | keeps signals away from the library, and SIGPIPE from the host |

mod call;
mod input;
mod instances;
mod options;
mod output;
mod records;
mod signals;
mod sources;
mod steps;
mod table;
#[cfg(test)]
mod tests;
