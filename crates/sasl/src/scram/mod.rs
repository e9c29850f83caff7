//! SCRAM (RFC 5802, RFC 7677) as Kafka speaks it: without channel binding, and without normalising passwords.

mod keys;
mod messages;
mod server;

pub use keys::{ScramKeys, new_salt, salted_password};
pub(crate) use keys::{client_proof, new_nonce};
pub use messages::{ScramClientFinal, ScramClientFirst, ScramServerFirst};
pub(crate) use messages::{escaped, gs2_header};
pub(crate) use server::ScramChallenge;
