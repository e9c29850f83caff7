//! The state machine, one file per request or theme, and under random requests.

pub mod harness;
mod join;
mod memory;
mod offset_commit;
mod protocols;
mod random;
mod session;
mod static_member;
mod sync;
