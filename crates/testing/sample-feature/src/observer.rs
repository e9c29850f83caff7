//! The finding about expired timers, from the checkpoints of their jobs.

use std::sync::Arc;

use async_trait::async_trait;
use ottla_control_api::{CallError, TypedCalls as _, queries};
use ottla_monitor::health::Finding;
use ottla_monitor::observer::{FeatureSurvey, ObservedFeature, ObserverOptions};

use crate::job::{STEPS, TIMER_KIND};

#[derive(Debug, Default)]
pub struct ObservedTimers {
    expired: Vec<String>,
}

#[async_trait]
impl ObservedFeature for ObservedTimers {
    async fn next(&self, survey: FeatureSurvey<'_>) -> Result<Arc<dyn ObservedFeature>, CallError> {
        let mut timers = Self::default();
        for listed in survey.jobs.iter().filter(|listed| *listed.kind == *TIMER_KIND) {
            let status = survey.control.ask(queries::job(listed.job)).await?;
            if status.is_some_and(|status| status.entry.checkpoint.bytes.len() == STEPS) {
                timers.expired.push(listed.name.to_string());
            }
        }
        Ok(Arc::new(timers))
    }

    fn findings(&self, _: &ObserverOptions, _: i64) -> Vec<Finding> {
        let finding = |name| {
            Finding::new("timer_expired", None, format!("timer {name} has expired"), "delete it")
        };
        self.expired.iter().map(finding).collect()
    }
}
