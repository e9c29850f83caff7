//! The features of a node. `crates/ottla/src/cli/features.rs` lists their commands.

use ottla_node::FeatureMaker;

/// Every feature of this build, in the order of their pages in the console.
pub const FEATURES: &[FeatureMaker] = &[
    ottla_pipelines::feature,
    ottla_links::feature,
    ottla_appends::feature,
    ottla_growth::feature,
    ottla_metrics_topic::feature,
    ottla_tables::feature,
    #[cfg(feature = "iceberg")]
    ottla_tables::writing_feature,
    #[cfg(feature = "rest")]
    ottla_rest::feature,
];
