//! The positions and pipelines of the old site in a reversal.
//!
//! A position may name records that the reversal moves away, and its writer would then skip them. So a reversal that moves
//! records deletes the positions that belong to its topics. The next switch brings those of the new source.
//!
//! A source does not store its topics. It belongs to the reversed ones if the new source has continued it, or if this cluster
//! has no other topic that it could write.

use std::collections::BTreeSet;

use ottla_control_api::view::TopicInfo;
use ottla_format::command::DocumentRange;
use ottla_format::owned::{
    NewTopicIds, OwnerKeys, PIPELINE_KIND, PipelineNames, STEP_INPUT_KIND, STEP_OUTPUT_KIND,
    with_topic_ids,
};
use ottla_format::point::{OwnerOrigin, PointOwner, PointVersion};
use ottla_model::{NamespaceName, printable};
use ottla_service::{MirrorService, ServiceErrorKind};

use crate::checkpoint::NameSample;
use crate::error::{LinkError, LinkResult};
use crate::limits::SAFE_SWITCHES_FROM;
use crate::source::SourceCluster;

/// Stands in the name of each topic with the records that a reversal has moved.
pub const SAVED_MARK: &str = "-unmirrored-";

/// The transactional ids of this cluster that own documents, by their relation to the topics of a reversal.
#[derive(Default)]
pub struct OldOwners {
    related: Vec<String>,
    /// The sources that may write any topic.
    unknown: Vec<String>,
}

/// The transactional ids of the namespace `default` that own documents.
pub(super) async fn own_ids(mirrors: &MirrorService) -> LinkResult<Vec<String>> {
    let (service, caller) = mirrors.unrestricted();
    let heads = service.documents(caller).read(vec![OwnerKeys("").heads()]).await?.concat();
    let ids = heads.iter().filter_map(|head| OwnerKeys::of_head(&head.key)).map(|keys| keys.0);
    Ok(ids.filter(|id| !NamespaceName::is_reserved(id)).map(str::to_owned).collect())
}

/// Whether the source has got the documents of an id from this cluster, and this cluster has not taken them back since.
pub(super) async fn is_continued(mirrors: &MirrorService, owner: &PointOwner) -> LinkResult<bool> {
    let (service, caller) = mirrors.unrestricted();
    let cluster = service.cluster_id().to_string();
    let Some(theirs) = owner.outline.origin.as_ref().filter(|origin| origin.cluster == cluster)
    else {
        return Ok(false);
    };
    let key = DocumentRange::Key(OwnerOrigin::key(&owner.id));
    let noted = service.documents(caller).read(vec![key]).await?.concat();
    let own = noted.first().and_then(|note| OwnerOrigin::decode(&note.value));
    Ok(theirs.generation > own.map_or(0, |own| own.generation))
}

pub(super) fn sample(names: &[String]) -> Option<String> {
    NameSample::of(names.iter().map(|name| printable(name))).text()
}

impl OldOwners {
    /// All of them are unknown, and so stay, unless the next switch can bring positions back.
    pub async fn find(
        source: &mut SourceCluster,
        mirrors: &MirrorService,
        reversed: &[&TopicInfo],
    ) -> LinkResult<Self> {
        let mut found = Self::default();
        let ids = own_ids(mirrors).await?;
        let has_points = !ids.is_empty() && mirrors.has_level(SAFE_SWITCHES_FROM).await?;
        let theirs = if has_points { source.point(PointVersion::default()).await? } else { None };
        let Some(theirs) = theirs else { return Ok(Self { unknown: ids, ..found }) };
        let (service, caller) = mirrors.unrestricted();
        let mut continued = BTreeSet::new();
        for owner in &theirs.point.owners {
            continued.extend(is_continued(mirrors, owner).await?.then_some(owner.id.as_str()));
        }
        let same_ids: NewTopicIds = reversed.iter().map(|topic| (topic.id, topic.id)).collect();
        let has_other_topics = mirrors.topics().await?.iter().any(|topic| {
            let name = topic.name.as_str();
            let is_of_ottla = name.starts_with("__")
                || name.contains(SAVED_MARK)
                || PipelineNames::of_reserved_topic(name).is_some();
            !is_of_ottla && !topic.settings.is_mirrored && !same_ids.contains_key(&topic.id)
        });
        for id in ids {
            let owned = service.read_owned(caller, &id, "topics").await?;
            let is_related = match &*owned.kind {
                PIPELINE_KIND => PipelineNames::of_transactional_id(&id).is_some_and(|names| {
                    reversed.iter().any(|topic| topic.name.as_str() == names.state_topic())
                }),
                STEP_INPUT_KIND | STEP_OUTPUT_KIND => owned.documents.iter().all(|entry| {
                    with_topic_ids(&owned.kind, &entry.key, &entry.value, &same_ids).is_some()
                }),
                _ if has_other_topics && !continued.contains(id.as_str()) => {
                    found.unknown.push(id);
                    continue;
                }
                _ => true,
            };
            found.related.extend(is_related.then_some(id));
        }
        Ok(found)
    }

    /// The lines for the plan of a reversal that moves records.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let deleted = sample(&self.related).map(|ids| {
            format!(
                "these positions and pipelines may name moved records, and are deleted: {ids}. The next switch brings those \
                 that the source has"
            )
        });
        let kept = sample(&self.unknown).map(|ids| {
            format!(
                "these positions stay: {ids}. Delete each whose writer has used a reversed topic, or it would skip the moved \
                 records"
            )
        });
        deleted.into_iter().chain(kept)
    }

    /// Deletes those that belong to the reversed topics.
    pub async fn withdraw(&self, mirrors: &MirrorService) -> LinkResult<()> {
        let (service, caller) = mirrors.unrestricted();
        let jobs = service.list_jobs(caller).await?;
        for id in &self.related {
            if let Some(job) =
                jobs.iter().find(|job| *job.kind == *PIPELINE_KIND && *job.name == **id)
            {
                service.delete_job(caller, job.job).await?;
            }
            match service.delete_owned(caller, id).await {
                Err(error) if error.kind != ServiceErrorKind::ResourceNotFound => {
                    let error = LinkError::from(error);
                    let message =
                        format!("cannot delete the position of {:.255}: {error}", printable(id));
                    return Err(LinkError::new(error.kind, message));
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Pauses the pipelines whose state is among these topics, which a reversal is about to make read-only.
pub async fn pause_pipelines(mirrors: &MirrorService, topics: &[&TopicInfo]) -> LinkResult<()> {
    let (service, caller) = mirrors.unrestricted();
    let pipelines =
        topics.iter().filter_map(|topic| PipelineNames::of_state_topic(topic.name.as_str()));
    let ids: BTreeSet<String> = pipelines.map(PipelineNames::transactional_id).collect();
    for job in service.list_jobs(caller).await? {
        if *job.kind == *PIPELINE_KIND && ids.contains(&*job.name) && !job.is_paused {
            service.set_job_paused(caller, job.job, true).await?;
        }
    }
    Ok(())
}
