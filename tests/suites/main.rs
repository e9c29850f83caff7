//! The end-to-end suites, as one program: they link once, and tests of different suites overlap.
//!
//! A filter selects a suite: `cargo test -p ottla-tests --test suites kill::`. Every asynchronous test
//! begins with [`ottla_tests::isolate`].

mod archive;
mod clients;
mod cluster;
mod differences;
mod disk;
mod ecosystem;
mod edge;
mod faults;
mod harness;
mod kill;
mod metrics;
mod objects;
mod protocol;
mod restart;
mod stores;
mod tools;
mod torture;
mod zone_cache;
