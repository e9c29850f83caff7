//! The parts that this crate adds to a node.

use std::sync::Arc;

use ottla_config::Config;
use ottla_jobs::JobKind;
use ottla_node::{Feature, JobSurroundings, OptionsError};
use ottla_object_io::StoreUrl;

use crate::job::growth_job;

#[derive(Debug)]
struct GrowthFeature;

/// The feature. Every broker runs its job while a topic asks for it.
pub fn feature(_: &Config, _: &StoreUrl) -> Result<Arc<dyn Feature>, OptionsError> {
    Ok(Arc::new(GrowthFeature))
}

impl Feature for GrowthFeature {
    fn job(&self, surroundings: &JobSurroundings) -> Option<JobKind> {
        Some(growth_job(surroundings.service.clone()?))
    }
}
