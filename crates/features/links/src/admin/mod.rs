//! The operations of administrators. Any broker serves them, and asks the source itself where it has to.
//!
//! A list and a status need DESCRIBE on the cluster, and all others ALTER.

mod plan;
mod reversal;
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
use crate::inventory::{is_mirror_of, source_cluster};
use crate::limits::SAFE_SWITCHES_FROM;
use crate::points::forget_point;
use crate::reports::{CreateLinkOptions, CreatedLink, LinkPlan};
use crate::sealing::LinkSecret;
use crate::settings::{CheckedLink, LinkDefinition, StoredLink};
use crate::source::SourceCluster;
use crate::worker::delete_parts;

/// The links of a cluster, through one of its brokers. Cheap to clone.
#[derive(Clone)]
pub struct Links {
    service: Service,
    secret: LinkSecret,
}

/// A link that exists.
struct FoundLink {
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
        if link.settings.log_start && !mirrors.has_level(SAFE_SWITCHES_FROM).await? {
            return Err(LinkError::invalid(
                "--log-start needs feature level 16: run `ottla cluster upgrade finalize`",
            ));
        }
        let mut made = Box::pin(plan::make(&mut SourceCluster::new(&link), &mirrors)).await?;
        let present = mirrors.links(Some(&link.name)).await?.pop();
        let earlier = present
            .as_ref()
            .and_then(|(_, status)| StoredLink::decode(&status.entry.definition.spec).ok());
        let was_reversed = earlier.is_some_and(|earlier| earlier.is_reversed);
        let stored = StoredLink {
            uses_owner_rights: mirrors.has_level(TOPIC_OWNERS_FROM).await?,
            is_reversed: was_reversed || (options.reverse && !made.reversals.is_empty()),
            ..definition.stored(&made.plan.source_cluster, &self.secret)?
        };
        let spec = stored.encode()?;
        let is_equal = present.as_ref().is_some_and(|(_, status)| self.runs_as(status, &stored));
        if present.is_some() && !is_equal && !options.replace {
            let message =
                format!("link {} exists with another definition: pass --replace", link.name);
            return Err(LinkError::new(LinkErrorKind::Exists, message));
        }
        check_same_source(&mirrors, &link.name, &stored.cluster).await?;
        if options.reverse {
            made.check_reversible()?;
        }
        let is_kept = is_equal && stored.is_reversed == was_reversed;
        let mut job = present.as_ref().map(|(job, _)| *job);
        if !is_kept {
            if let Some((job, _)) = &present {
                self.service.delete_job(caller, *job).await?;
                delete_parts(&mirrors, &link.name).await?;
            }
            let job = *job
                .insert(self.service.create_job(caller, LINK_JOB_KIND, &link.name, spec).await?);
            if present.as_ref().is_some_and(|(_, status)| status.entry.is_paused)
                && !options.reverse
            {
                self.service.set_job_paused(caller, job, true).await?;
            }
        }
        let is_reversed = options.reverse && !made.reversals.is_empty();
        let job = job.expect("the link is kept, or was created");
        let was_paused = present.is_some_and(|(_, status)| status.entry.is_paused);
        let was_interrupted = options.reverse
            && was_reversed
            && was_paused
            && topics_of(&mirrors, &link.name)
                .await?
                .iter()
                .any(|topic| topic.settings.is_mirrored);
        if is_reversed || was_interrupted {
            // Its worker would not notice that the offsets go back.
            self.service.set_job_paused(caller, job, true).await?;
            let mut source = SourceCluster::new(&link);
            Box::pin(reversal::carry_out(&mut made, was_interrupted, &mut source, &mirrors))
                .await?;
        }
        if options.reverse {
            self.service.set_job_paused(caller, job, false).await?;
        }
        Ok(CreatedLink { is_changed: !is_kept || is_reversed, plan: made.plan })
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
        let mirrors = self.service.mirrors(caller, AclOperation::Alter)?;
        self.service.set_job_paused(caller, job_of(&mirrors, name).await?.0, is_paused).await?;
        if is_paused { delete_parts(&mirrors, name).await } else { Ok(()) }
    }

    /// Deletes a link. Returns its mirrors, which stay read-only until a failover, or a new link of that name.
    #[compiled_once]
    pub async fn delete(&self, caller: &Caller, name: &str) -> Result<Vec<String>, LinkError> {
        let mirrors = self.service.mirrors(caller, AclOperation::Alter)?;
        self.service.delete_job(caller, job_of(&mirrors, name).await?.0).await?;
        delete_parts(&mirrors, name).await?;
        forget_point(&mirrors, name).await?;
        forget_copies(&mirrors, name).await?;
        let topics = topics_of(&mirrors, name).await?;
        let mirrored = topics.iter().filter(|topic| topic.settings.is_mirrored);
        Ok(mirrored.map(|topic| topic.name.to_string()).collect())
    }

    fn open(&self, found: &FoundLink) -> LinkResult<Arc<CheckedLink>> {
        found.stored.open(&found.status.entry.definition.name, &self.secret).map(Arc::new)
    }
}

/// Fails if the mirrors of a link come from another cluster. They would stop, and the link would copy foreign topics.
async fn check_same_source(mirrors: &MirrorService, link: &str, cluster: &str) -> LinkResult<()> {
    let topics = mirrors.topics().await?;
    let own = topics.iter().filter(|topic| is_mirror_of(topic, link));
    let clusters: BTreeSet<&str> = own.filter_map(|topic| source_cluster(topic)).collect();
    match clusters.first().filter(|_| !clusters.contains(cluster)) {
        None => Ok(()),
        Some(other) => Err(LinkError::invalid(format!(
            "the source is cluster {cluster}, and the mirrors of link {link} come from cluster {other}: correct --source, \
             use another name for the link, or first fail over or delete those mirrors"
        ))),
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
    let (_, status) = job_of(mirrors, name).await?;
    Ok(FoundLink { stored: StoredLink::decode(&status.entry.definition.spec)?, status })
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
