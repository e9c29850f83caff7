//! The parts that a feature adds to the admin listener.

use std::any::Any;
use std::sync::Arc;

use super::api::{ApiOperation, DependentsFinder};

/// The operations and the console pages of one feature.
#[derive(Clone, Default)]
pub struct AdminFeature {
    /// Its operations under `/v1`, from [`api_operations`](crate::api_operations).
    pub operations: &'static [ApiOperation],
    /// The value that those operations share on one node: see [`ApiCall::state`](super::api::ApiCall::state).
    pub state: Option<Arc<dyn Any + Send + Sync>>,
    /// Finds its parts that use a topic, for the description of that topic and the preview of its deletion.
    pub topic_dependents: Option<DependentsFinder>,
    /// Its files, from [`console_files`](crate::console_files).
    pub console_files: &'static [ConsoleFile],
    /// The functions in those files that the console calls.
    pub console_entries: &'static [ConsoleEntry],
}

/// A file that is served under `/console/`. The files of all features share that folder with the console's own.
#[derive(Clone, Copy, Debug)]
pub struct ConsoleFile {
    /// Its path in that folder, such as `pages/links.js`.
    pub name: &'static str,
    /// Its text.
    pub content: &'static str,
}

/// An exported JavaScript function that returns a part of the console.
#[derive(Clone, Copy, Debug)]
pub struct ConsoleEntry {
    /// The [`ConsoleFile`] that exports it.
    pub file: &'static str,
    /// Its name, which is also the name of a page.
    pub function: &'static str,
    /// Where the console shows its result.
    pub place: ConsolePlace,
}

/// The place of a [`ConsoleEntry`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsolePlace {
    /// A page for the operators of the cluster. The function gets the page's query.
    ClusterPage,
    /// A page that the users of a namespace have too.
    NamespacePage,
    /// A panel on the page of a topic. The function gets the topic's name.
    TopicPanel,
}

/// Embeds files of the crate's folder `console/`.
#[macro_export]
macro_rules! console_files {
    ($($name:literal),+ $(,)?) => {
        &[$($crate::ConsoleFile {
            name: $name,
            content: include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/console/", $name)),
        },)+]
    };
}
