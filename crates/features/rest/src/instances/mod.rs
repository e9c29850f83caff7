//! Confluent's consumer instances, at any broker. `docs/adr/2027-01-01-consumer-instances.md` has the reasons.
//!
//! An instance lives in the memory of the broker that has created it, its *owner*. Another broker asks all brokers for it,
//! remembers the owner, and forwards requests with the caller's identity. Each user has its own names.
//!
//! # Contract
//!
//! * A poll moves no position by itself. The broker that has the client reports whether the response was delivered.
//!   Without that report, the next poll returns the records again.
//! * A commit without offsets stores only those positions.
//! * An automatic commit covers only records that the client has confirmed: by a later poll, or by giving up their partition.
//! * A position belongs to the id of a topic. A topic that is created again inherits none.
//! * An instance ends with the login that has created it.
//! * An instance ends with its owner's process or session. "Not found" means that every registered broker has said so.
//!
//! | Module | Task |
//! | --- | --- |
//! | `routes`, `settings` | requests become commands |
//! | `directory` | the search for an owner, and the forwarding |
//! | `port` | the messages between brokers |
//! | `table` | the instances of this broker |
//! | `task` | the life of one instance |
//! | `poll`, `offsets`, `consumer` | its records; its positions and commits; its partitions |
//! | `unconfirmed` | the delivered records that no automatic commit covers yet |
//! | `deleted_topics` | the end of its positions with their topic |
//! | `commands` | the operations on it |

mod commands;
mod consumer;
mod deleted_topics;
mod directory;
mod offsets;
mod poll;
mod port;
mod routes;
mod settings;
mod table;
mod task;
mod unconfirmed;

pub use directory::InstanceDirectory;
pub use routes::add_routes;
