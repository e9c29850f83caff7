//! The state machine of consumer groups, and its assignors.

mod assignors;
pub mod harness;
mod heartbeat;
mod random;
mod reload;
mod rights;
mod static_member;
mod subscription;
