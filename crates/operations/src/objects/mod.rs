//! Reports about the objects of a cluster. Nothing here changes them.

mod inspect;
mod listing;
mod topic_holders;
mod topic_storage;

pub use inspect::{IndexReport, InspectError, ObjectReport, RunReport, inspect};
pub use listing::{
    LevelLine, ObjectLine, OrphanLine, TopicLine, UsageReport, Verification, list, orphans, usage,
    verify,
};
pub use topic_holders::TopicHolder;
pub use topic_storage::{TopicLevel, TopicStorageReport, topic_storage};
