//! The types and functions whose signatures differ from those of the crates behind them.
//!
//! Each one delegates, and converts the typed error with [`errors`].

mod errors;
mod node;
mod options;
mod restore;

pub use node::{Node, StaleCopyCheck};
pub use options::{NodeOptions, WriteSettings, object_store};
pub use restore::{OldCluster, RestoredDirectory, back_up, restore, restore_without_missing};
