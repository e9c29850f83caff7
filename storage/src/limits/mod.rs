//! Every bound of this crate, with its reason.

mod objects;
mod read;
mod witness;
mod write;

pub use objects::*;
pub use read::*;
pub use witness::*;
pub use write::*;
