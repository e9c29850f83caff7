//! The parts that this crate adds to a node.

use std::sync::Arc;

use ottla_admin::AdminFeature;
use ottla_config::Config;
use ottla_monitor::observer::ObservedFeature;
use ottla_node::{Feature, OptionsError};
use ottla_object_io::StoreUrl;

use crate::api::OPERATIONS;
use crate::observer::ObservedWorkers;

#[derive(Debug)]
struct AppendFeature;

/// The feature. The library and the REST API have the appends themselves.
pub fn feature(_: &Config, _: &StoreUrl) -> Result<Arc<dyn Feature>, OptionsError> {
    Ok(Arc::new(AppendFeature))
}

impl Feature for AppendFeature {
    fn admin(&self) -> AdminFeature {
        AdminFeature { operations: OPERATIONS, ..AdminFeature::default() }
    }

    fn observer(&self) -> Option<Arc<dyn ObservedFeature>> {
        Some(Arc::new(ObservedWorkers::default()))
    }
}
