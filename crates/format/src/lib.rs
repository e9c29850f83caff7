//! Every byte that outlives a process: objects, Raft log segments, votes, snapshots, the commands
//! of the state machine and the records of its state.
//!
//! Each file has one format and opens with a drawing of its bytes. Three rules hold for all
//! formats:
//!
//! * A magic and a version come first.
//! * A CRC-32C covers everything.
//! * Decoding never panics and never returns a wrong value: a cut at any byte and a flip of any bit
//!   are errors (I-BYTES).
//!
//! Every version reads the files of all released versions before it: golden files under `golden/`
//! are never changed or removed. Integers are little-endian. Variable-length integers are LEB128,
//! signed ones in zigzag form. Nothing here does I/O.
//!
//! A reply is declared beside its command. Therefore the encoding of values between nodes,
//! [`wire_value`], is here too.

pub mod archive;
pub mod checkpoint;
pub mod checksum;
pub mod claim;
pub mod codec;
pub mod command;
pub mod cut;
pub mod empty_batch;
pub mod event;
pub mod feature_level;
#[cfg(test)]
mod golden;
pub mod hold;
pub mod journal;
pub mod limits;
pub mod marker;
pub mod node_identity;
pub mod object;
pub mod owned;
pub mod point;
pub mod raft_entry;
pub mod raft_log;
pub mod registry_document;
pub mod snapshot;
pub mod software_version;
pub mod staged;
pub mod state;
mod stored_value;
pub mod vote;
pub mod wire_value;
