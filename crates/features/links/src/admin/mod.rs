//! The operations of administrators. Any broker serves them, and asks the source itself where it has to.
//!
//! A list and a status need DESCRIBE on the cluster, and all others ALTER.

mod plan;
mod status;
mod switch;
mod verify;

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_control_api::topic_configs::TOPIC_OWNERS_FROM;
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{JobStatus, LINK_JOB_KIND, MirrorConfigs};
use ottla_env::compiled_once;
use ottla_model::{AclOperation, JobId, Offset, printable};
use ottla_service::{Caller, MirrorService, Service};

use crate::error::{LinkError, LinkErrorKind, LinkResult};
use crate::extras::forget_copies;
use crate::inventory::is_mirror_of;
use crate::reports::{CreateLinkOptions, CreatedLink, LinkPlan, PlannedAction};
use crate::sealing::LinkSecret;
use crate::settings::{CheckedLink, LinkDefinition, StoredLink};
use crate::source::SourceCluster;

/// The links of a cluster, through one of its brokers. Cheap to clone.
#[derive(Clone)]
pub struct Links {
    service: Service,
    secret: LinkSecret,
}

/// A link that exists.
struct FoundLink {
    job: JobId,
    status: JobStatus,
    stored: StoredLink,
}

impl Links {
    /// The operations through a broker whose settings have this secret.
    pub fn new(service: Service, secret: LinkSecret) -> Self {
        Self { service, secret }
    }

    /// The work that a link would do. It changes nothing.
    pub async fn plan(
        &self,
        caller: &Caller,
        definition: &LinkDefinition,
    ) -> Result<LinkPlan, LinkError> {
        let mirrors = self.service.mirrors(caller, AclOperation::Alter)?;
        let link = Arc::new(definition.check()?);
        Ok(Box::pin(plan::make(&mut SourceCluster::new(&link), &mirrors)).await?.plan)
    }

    /// Creates a link that the caller owns, once its source has answered. A repetition changes nothing.
    pub async fn create(
        &self,
        caller: &Caller,
        definition: &LinkDefinition,
        options: CreateLinkOptions,
    ) -> Result<CreatedLink, LinkError> {
        let mirrors = self.service.mirrors(caller, AclOperation::Alter)?;
        mirrors.check_level().await?;
        let link = Arc::new(definition.check()?);
        // Before any request, so that a missing secret is the first error.
        definition.stored("", &self.secret)?;
        let mut made = Box::pin(plan::make(&mut SourceCluster::new(&link), &mirrors)).await?;
        let stored = StoredLink {
            uses_owner_rights: mirrors.has_level(TOPIC_OWNERS_FROM).await?,
            ..definition.stored(&made.plan.source_cluster, &self.secret)?
        };
        let spec = stored.encode()?;
        let present = mirrors.links(Some(&link.name)).await?.pop();
        let is_equal = present.as_ref().is_some_and(|(_, status)| self.runs_as(status, &stored));
        if present.is_some() && !is_equal && !options.replace {
            let message =
                format!("link {} exists with another definition: pass --replace", link.name);
            return Err(LinkError::new(LinkErrorKind::Exists, message));
        }
        let actions: Vec<PlannedAction> =
            made.plan.topics.iter().map(|topic| topic.action).collect();
        let can_reverse =
            actions.contains(&PlannedAction::Reverse) || actions.contains(&PlannedAction::Continue);
        if options.reverse && !can_reverse {
            return Err(LinkError::invalid(
                "the source has no topic that it took from this cluster: promote or fail over its link first",
            ));
        }
        if !is_equal {
            if let Some((job, _)) = &present {
                self.service.delete_job(caller, *job).await?;
            }
            let job = self.service.create_job(caller, LINK_JOB_KIND, &link.name, spec).await?;
            if present.as_ref().is_some_and(|(_, status)| status.entry.is_paused)
                && !options.reverse
            {
                self.service.set_job_paused(caller, job, true).await?;
            }
        }
        let is_reversed = options.reverse && made.reverse(&mirrors, &link.name).await?;
        if let Some((job, _)) = present.filter(|_| is_equal && options.reverse) {
            self.service.set_job_paused(caller, job, false).await?;
        }
        Ok(CreatedLink { is_changed: !is_equal || is_reversed, plan: made.plan })
    }

    /// Whether a link exists with this definition, credentials included. The source is not asked.
    pub async fn exists(
        &self,
        caller: &Caller,
        definition: &LinkDefinition,
    ) -> Result<bool, LinkError> {
        let mirrors = self.service.mirrors(caller, AclOperation::Alter)?;
        let name = definition.check()?.name;
        // A plan of `apply` fails here without the secret, and not halfway through its changes.
        definition.stored("", &self.secret)?;
        let Some((_, status)) = mirrors.links(Some(&name)).await?.pop() else { return Ok(false) };
        let cluster = StoredLink::decode(&status.entry.definition.spec)?.cluster;
        Ok(self.runs_as(&status, &definition.stored(&cluster, &self.secret)?))
    }

    /// Whether a link's job has this definition, and an owner who may still run it.
    fn runs_as(&self, job: &JobStatus, wanted: &StoredLink) -> bool {
        let stored = &job.entry.definition;
        let has_owner = stored.owner.as_ref().is_some_and(|owner| {
            let owner = self.service.caller_for(owner, LINK_JOB_KIND);
            owner.is_ok_and(|owner| self.service.mirrors(&owner, AclOperation::Alter).is_ok())
        });
        has_owner
            && StoredLink::decode(&stored.spec).is_ok_and(|link| link.has_definition_of(wanted))
    }

    /// Pauses a link, or resumes it. Its topics stay read-only.
    #[compiled_once]
    pub async fn set_paused(
        &self,
        caller: &Caller,
        name: &str,
        is_paused: bool,
    ) -> Result<(), LinkError> {
        let job = job_of(&self.service.mirrors(caller, AclOperation::Alter)?, name).await?.0;
        Ok(self.service.set_job_paused(caller, job, is_paused).await?)
    }

    /// Deletes a link. Returns its mirrors, which stay read-only until a failover, or a new link of that name.
    #[compiled_once]
    pub async fn delete(&self, caller: &Caller, name: &str) -> Result<Vec<String>, LinkError> {
        let mirrors = self.service.mirrors(caller, AclOperation::Alter)?;
        self.service.delete_job(caller, job_of(&mirrors, name).await?.0).await?;
        forget_copies(&mirrors, name).await?;
        let topics = topics_of(&mirrors, name).await?;
        let mirrored = topics.iter().filter(|topic| topic.settings.is_mirrored);
        Ok(mirrored.map(|topic| topic.name.to_string()).collect())
    }

    fn open(&self, found: &FoundLink) -> LinkResult<Arc<CheckedLink>> {
        found.stored.open(&found.status.entry.definition.name, &self.secret).map(Arc::new)
    }
}

async fn job_of(mirrors: &MirrorService, name: &str) -> LinkResult<(JobId, JobStatus)> {
    mirrors.links(Some(name)).await?.pop().ok_or_else(|| {
        let message =
            format!("no link has the name {:.100}: see `ottla link list`", printable(name));
        LinkError::new(LinkErrorKind::NotFound, message)
    })
}

async fn find(mirrors: &MirrorService, name: &str) -> LinkResult<FoundLink> {
    let (job, status) = job_of(mirrors, name).await?;
    Ok(FoundLink { job, stored: StoredLink::decode(&status.entry.definition.spec)?, status })
}

/// The topics that a link mirrors or has mirrored, by name.
async fn topics_of(mirrors: &MirrorService, link: &str) -> LinkResult<Vec<Arc<TopicInfo>>> {
    let mut topics = mirrors.topics().await?;
    topics.retain(|topic| belongs_to(topic, link));
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(topics)
}

fn belongs_to(topic: &TopicInfo, link: &str) -> bool {
    is_mirror_of(topic, link)
        || topic.configs.get(MirrorConfigs::FORMER_LINK).is_some_and(|former| former == link)
}

/// The topics of a link that a request names; all for none.
async fn named_topics(
    mirrors: &MirrorService,
    link: &str,
    names: &[String],
) -> LinkResult<Vec<Arc<TopicInfo>>> {
    let mut topics = topics_of(mirrors, link).await?;
    let is_known =
        |name: &&String| topics.binary_search_by(|one| one.name.as_str().cmp(name)).is_ok();
    if let Some(name) = names.iter().find(|name| !is_known(name)) {
        let name = printable(name);
        let message =
            format!("link {link} has no topic {name:.255}: see `ottla link status {link}`");
        return Err(LinkError::new(LinkErrorKind::NotFound, message));
    }
    let names: BTreeSet<&str> = names.iter().map(String::as_str).collect();
    topics.retain(|topic| names.is_empty() || names.contains(topic.name.as_str()));
    Ok(topics)
}

/// The number of offsets from one to another.
fn distance(from: Offset, until: Offset) -> u64 {
    until.0.saturating_sub(from.0).max(0).unsigned_abs()
}
