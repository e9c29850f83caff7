//! The parts that this crate adds to a node.

use std::sync::Arc;

use ottla_admin::{AdminFeature, ConsoleEntry, ConsolePlace, console_files};
use ottla_config::Config;
use ottla_jobs::JobKind;
use ottla_monitor::observer::ObservedFeature;
use ottla_node::{Feature, JobSurroundings, OptionsError};
use ottla_object_io::StoreUrl;
use ottla_service::FairSemaphore;

use crate::api::{HandlingTurns, OPERATIONS};
use crate::dependents::dependents;
use crate::engine::pipeline_job;
use crate::limits::HANDLING_TURNS;
use crate::observer::ObservedPipelines;

#[derive(Debug)]
struct PipelineFeature;

/// The feature. Every broker runs engines.
pub fn feature(_: &Config, _: &StoreUrl) -> Result<Arc<dyn Feature>, OptionsError> {
    Ok(Arc::new(PipelineFeature))
}

impl Feature for PipelineFeature {
    fn admin(&self) -> AdminFeature {
        AdminFeature {
            operations: OPERATIONS,
            state: Some(Arc::new(HandlingTurns(FairSemaphore::new(HANDLING_TURNS)))),
            topic_dependents: Some(|call, used| Box::pin(dependents(call, used))),
            console_files: console_files!["graph.js", "pages/instances.js", "pages/pipelines.js"],
            console_entries: &[ConsoleEntry {
                file: "pages/pipelines.js",
                function: "pipelines",
                place: ConsolePlace::NamespacePage,
            }],
        }
    }

    fn observer(&self) -> Option<Arc<dyn ObservedFeature>> {
        Some(Arc::new(ObservedPipelines::default()))
    }

    fn job(&self, surroundings: &JobSurroundings) -> Option<JobKind> {
        Some(pipeline_job(surroundings.service.clone()?))
    }
}
