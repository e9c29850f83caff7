//! The list `timers` in the files of `ottla apply`.

use std::path::Path;

use async_trait::async_trait;
use ottla_admin::api::all_pages;
use ottla_client::admin::NodeClient;
use ottla_client::failure::Failure;
use ottla_operations::apply::{
    DocumentKeys, Manifest, PlanLine, ReadList, Resource, ResourceChange, ResourceEntry,
    ResourcePhase, ResourcePlan, ResourceSurvey,
};
use serde_yaml_ng::Deserializer;

use crate::api::{CREATE_TIMER, DELETE_TIMER, LIST_TIMERS, NamedTimer};

pub struct TimerResource;

enum TimerChange {
    Create(NamedTimer),
    Delete(NamedTimer),
}

impl ResourceEntry for NamedTimer {
    const KEY: &'static str = "timers";

    type Declared = Self;

    fn name(&self) -> &str {
        &self.name
    }

    fn declared(self, _: &Path) -> Result<Self, String> {
        if self.name.is_empty() { Err("a timer needs a name".to_owned()) } else { Ok(self) }
    }
}

#[async_trait(?Send)]
impl Resource for TimerResource {
    fn key(&self) -> &'static str {
        NamedTimer::KEY
    }

    fn phase(&self) -> ResourcePhase {
        ResourcePhase::AmongTopics
    }

    fn read(
        &self,
        keys: &DocumentKeys,
        document: Deserializer<'_>,
    ) -> Result<Vec<ReadList>, serde_yaml_ng::Error> {
        keys.read::<NamedTimer>(document)
    }

    async fn plan(&self, survey: ResourceSurvey<'_>) -> Result<ResourcePlan, Failure> {
        let mut plan = ResourcePlan::default();
        let mut missing = survey.declared.list::<NamedTimer>().cloned().unwrap_or_default();
        for present in all_pages(survey.admin, LIST_TIMERS).await? {
            if missing.remove(&present.name).is_none() && survey.prunes {
                plan.deletions.push(Box::new(TimerChange::Delete(present)));
            }
        }
        for timer in missing.into_values() {
            plan.additions.push(Box::new(TimerChange::Create(timer)));
        }
        Ok(plan)
    }

    async fn export(&self, admin: NodeClient, manifest: &mut Manifest) -> Result<(), Failure> {
        manifest.set_list(&all_pages(&admin, LIST_TIMERS).await?)
    }
}

#[async_trait(?Send)]
impl ResourceChange for TimerChange {
    fn lines(&self) -> Vec<PlanLine> {
        let (action, timer) = match self {
            Self::Create(timer) => ("create", timer),
            Self::Delete(timer) => ("delete", timer),
        };
        vec![PlanLine { action, kind: "timer", name: timer.name.clone(), detail: String::new() }]
    }

    async fn run(&self, admin: &NodeClient) -> Result<(), Failure> {
        match self {
            Self::Create(timer) => admin.perform(CREATE_TIMER, timer).await,
            Self::Delete(timer) => admin.perform(DELETE_TIMER, timer).await,
        }
    }
}
