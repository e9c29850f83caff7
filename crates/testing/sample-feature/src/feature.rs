//! The parts that this crate adds to a node.

use std::sync::Arc;

use ottla_admin::{AdminFeature, ConsoleEntry, ConsolePlace, console_files};
use ottla_config::Config;
use ottla_jobs::JobKind;
use ottla_monitor::observer::ObservedFeature;
use ottla_node::{Feature, JobSurroundings, OptionsError};
use ottla_object_io::StoreUrl;

use crate::api::OPERATIONS;
use crate::job::timer_job;
use crate::observer::ObservedTimers;

#[derive(Debug)]
struct TimerFeature;

/// The feature. Every broker and every compactor runs timers.
pub fn feature(_: &Config, _: &StoreUrl) -> Result<Arc<dyn Feature>, OptionsError> {
    Ok(Arc::new(TimerFeature))
}

impl Feature for TimerFeature {
    fn admin(&self) -> AdminFeature {
        AdminFeature {
            operations: OPERATIONS,
            state: None,
            topic_dependents: None,
            console_files: console_files!["pages/timers.js"],
            console_entries: &[ConsoleEntry {
                file: "pages/timers.js",
                function: "timers",
                place: ConsolePlace::ClusterPage,
            }],
        }
    }

    fn observer(&self) -> Option<Arc<dyn ObservedFeature>> {
        Some(Arc::new(ObservedTimers::default()))
    }

    fn job(&self, _: &JobSurroundings) -> Option<JobKind> {
        Some(timer_job())
    }
}
