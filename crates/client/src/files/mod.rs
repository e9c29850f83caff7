//! The files of Kafka's clients: properties, JAAS entries and key stores.
//!
//! This module parses bytes and opens no file. No error repeats its input, which may contain a secret.

pub mod jaas;
mod jks;
pub mod placeholders;
pub mod prefixes;
pub mod properties;
pub mod stores;
