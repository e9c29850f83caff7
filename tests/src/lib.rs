//! The harness of the end-to-end suites: real processes, real clients, real object stores.
//!
//! A test in `tests/suites/` begins with [`isolate`], which gives it a process, a deadline and its
//! tools. It makes a [`Scratch`] folder, starts servers in it, drives clients against them, and calls
//! [`Scratch::done`] at its end. After any other end the folder stays, and the last lines of every log
//! in it are printed. A process ends when its value is dropped. Servers listen on loopback only.
//!
//! In reading order: processes and their folder, the servers, the clients, the checker of histories.
//!
//! `tests/tools/install.sh` installs the tools of the suites. The binary under test is
//! `target/debug/ottla` unless `OTTLA_BIN` names another. With `OTTLA_TESTS_AGAINST=kafka` the
//! `clients` suite runs against Apache Kafka: a test that fails there is wrong itself.

pub mod durations;
pub mod http;
pub mod isolation;
pub mod jvm;
pub mod ports;
pub mod process;
pub mod scrape;
pub mod scratch;
mod tools;

pub mod cluster;
pub mod disk_faults;
pub mod fault_proxy;
mod forwarder;
pub mod google_storage;
pub mod kafka;
pub mod node_network;
pub mod ottla;
pub mod postgres;
pub mod relay;
pub mod remote_store;
mod route;
pub mod s3_server;
pub mod security;
pub mod server;
pub mod store_front;
pub mod versitygw;

pub mod advice;
pub mod api_client;
pub mod codecs;
pub mod committed;
pub mod connect;
pub mod driver;
pub mod edge;
pub mod java_members;
pub mod kafka_tools;
pub mod kcat;
pub mod member;
pub mod payload;
pub mod pipeline;
pub mod quota;
pub mod raw;
pub mod real_clients;
pub mod records;
pub mod script;
pub mod share;
pub mod topic;

pub mod azurite;
pub mod clients;
pub mod history;
pub mod idle_consumer;
pub mod killed;
pub mod load;
pub mod paced;
pub mod progress;
pub mod torture;

pub use ottla_route_kit::wait;
pub use route::Route;
pub use scratch::Scratch;
pub use tools::tool;

use std::path::PathBuf;

/// The root of the checkout.
pub fn root() -> PathBuf {
    let tests = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    tests.parent().map(PathBuf::from).unwrap_or(tests)
}

/// `long` when `OTTLA_LONG=1` asks for the durations and numbers of the long runs.
pub fn short_or<T>(short: T, long: T) -> T {
    if std::env::var_os("OTTLA_LONG").is_some_and(|set| set == "1") { long } else { short }
}

/// Whether a command's standard error has only lines of progress, which it prints when a busy machine makes it slow.
pub fn is_only_progress(errors: &str) -> bool {
    errors.lines().all(|line| line.contains(" (after ") && line.ends_with(')'))
}
