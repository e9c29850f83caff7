//! All simulations, in one program. A filter selects one: `clusters::`, `groups::`.

mod clusters;
mod commit_protocol;
mod groups;
mod node;
mod scenarios;
mod soak;
mod sweep;
mod takeovers;
mod watch;
mod wide;
