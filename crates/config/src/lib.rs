//! The settings of a node: their definitions, their values with origins, and their errors.
//!
//! Every setting is one entry of `settings.rs` with its key, type, default, valid range, flag and
//! documentation. The parser, `ottla config print`, `ottla config reference` and the reference page
//! use that entry.
//!
//! # Layers
//!
//! default < file < environment < flag. A layer replaces single values, never whole sections. Each
//! value keeps its origin.
//!
//! - *File*: TOML, YAML or JSON, by the extension.
//! - *Environment*: `OTTLA__SECTION__KEY`. Values are never expanded.
//! - *Secrets* can also be the name of a file, under the same key with the suffix `_file` (in a
//!   file) or `_FILE` (in the environment).
//!
//! # Errors
//!
//! An unknown name is an error in every layer, and the message has the most similar setting. So is
//! a value of the wrong type, without a unit, or out of range. A load reports all errors together,
//! each on one line with its origin, its key and the problem. Integers may be written as floats,
//! because Helm prints them that way.
//!
//! This crate reads files and writes none. It does not know clap: the caller passes the flags.

mod define;
mod error;
mod layers;
mod listeners;
mod print;
mod reference;
mod settings;
mod source;
mod topology;
mod units;
mod value;

#[cfg(test)]
mod tests;

pub use define::SettingInfo;
pub use error::{ConfigError, ConfigErrors};
pub use layers::{EffectiveSetting, LoadedConfig, Origin, Sources};
pub use listeners::ListenerAddresses;
pub use reference::reference_markdown;
pub use settings::{
    Admin, Cache, Config, Controller, Fetch, Kafka, Log, LogFormat, Node, ObjectStore, Produce,
    Rpc, Sweep, settings,
};
pub use topology::{ControllerList, ListedController, NODE_ID_AUTO, Role, Roles};
pub use units::{ByteSize, show_duration};
pub use value::Secret;
