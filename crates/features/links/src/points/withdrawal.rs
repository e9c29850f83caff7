//! The positions and pipelines of the old site in a reversal.
//!
//! A position may name records that the reversal moves away, and its writer would then skip them. So a reversal deletes each
//! position that depends on a topic from which it moves records. The next switch brings the position of the new source.
//!
//! The state machine notes the topics that an id writes from feature level 16 on. A source without that note counts as a
//! writer of all reversed topics if the new source has continued it, or if this cluster has no other topic.

use std::collections::BTreeSet;

use ottla_control_api::view::TopicInfo;
use ottla_format::owned::{PIPELINE_KIND, PipelineNames, STEP_INPUT_KIND, STEP_OUTPUT_KIND};
use ottla_format::point::PointVersion;
use ottla_model::TopicId;
use ottla_service::MirrorService;

use super::local::{LocalOwner, delete_owner, is_continued, local_owners, sample};
use crate::error::LinkResult;
use crate::limits::SAFE_SWITCHES_FROM;
use crate::source::SourceCluster;

/// Stands in the name of each topic with the records that a reversal has moved.
pub const SAVED_MARK: &str = "-unmirrored-";

/// The transactional ids of this cluster that own documents, by their relation to the topics of a reversal.
#[derive(Default)]
pub struct OldOwners {
    /// Each with the topics on which it depends.
    related: Vec<(String, BTreeSet<TopicId>)>,
    /// Those that may write any topic.
    unknown: Vec<String>,
}

impl OldOwners {
    /// All of them are unknown, and so stay, unless the next switch can bring positions back.
    pub async fn find(
        source: &mut SourceCluster,
        mirrors: &MirrorService,
        reversed: &[&TopicInfo],
    ) -> LinkResult<Self> {
        let mut found = Self::default();
        let owners = local_owners(mirrors).await?;
        let has_points = !owners.is_empty() && mirrors.has_level(SAFE_SWITCHES_FROM).await?;
        let theirs = if has_points { source.point(PointVersion::default()).await? } else { None };
        let Some(theirs) = theirs else {
            return Ok(Self {
                unknown: owners.into_iter().map(|owner| owner.id).collect(),
                ..found
            });
        };
        let mut continued = BTreeSet::new();
        for owner in &theirs.point.owners {
            if is_continued(mirrors, &owner.id, owner.outline.origin.as_ref()).await? {
                continued.insert(owner.id.as_str());
            }
        }
        let all: BTreeSet<TopicId> = reversed.iter().map(|topic| topic.id).collect();
        let has_other_topics = mirrors.topics().await?.iter().any(|topic| {
            let name = topic.name.as_str();
            let is_of_ottla = name.starts_with("__")
                || name.contains(SAVED_MARK)
                || PipelineNames::of_reserved_topic(name).is_some();
            !is_of_ottla && !topic.settings.is_mirrored && !all.contains(&topic.id)
        });
        for LocalOwner { id, head, written } in owners {
            let is_continued = continued.contains(id.as_str());
            let written = written.filter(|written| !written.has_more).map(|written| written.topics);
            let topics = match (&*head.kind, written) {
                (PIPELINE_KIND, _) if !has_state_among(&id, reversed) => continue,
                // An input that also reads other topics is not the other site's.
                (STEP_INPUT_KIND, _) if !head.held.is_subset(&all) => continue,
                (STEP_INPUT_KIND, _) => head.held,
                (_, Some(written)) => &written | &head.held,
                (PIPELINE_KIND, None) => all.clone(),
                (STEP_OUTPUT_KIND, None) if !is_continued => continue,
                (_, None) if is_continued || !has_other_topics => all.clone(),
                (_, None) => {
                    found.unknown.push(id);
                    continue;
                }
            };
            found.related.push((id, topics));
        }
        Ok(found)
    }

    /// Those that depend on one of the topics from which records are moved.
    fn affected_by(&self, cut: &BTreeSet<TopicId>) -> Vec<String> {
        let affected = self.related.iter().filter(|(_, topics)| !topics.is_disjoint(cut));
        affected.map(|(id, _)| id.clone()).collect()
    }

    /// The lines for the plan of a reversal that moves records of these topics.
    pub fn warnings(&self, cut: &BTreeSet<TopicId>) -> impl Iterator<Item = String> {
        let deleted = sample(&self.affected_by(cut)).map(|ids| {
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

    /// Deletes those that depend on one of these topics.
    pub async fn withdraw(
        &self,
        mirrors: &MirrorService,
        cut: &BTreeSet<TopicId>,
    ) -> LinkResult<()> {
        for id in self.affected_by(cut) {
            Box::pin(delete_owner(mirrors, &id)).await?;
        }
        Ok(())
    }
}

fn has_state_among(id: &str, topics: &[&TopicInfo]) -> bool {
    let state = PipelineNames::of_transactional_id(id).map(PipelineNames::state_topic);
    topics.iter().any(|topic| Some(topic.name.as_str()) == state.as_deref())
}

/// Pauses the pipelines whose state is among these topics, which a reversal is about to make read-only.
pub async fn pause_pipelines(mirrors: &MirrorService, topics: &[&TopicInfo]) -> LinkResult<()> {
    let (service, caller) = mirrors.unrestricted();
    for job in service.list_jobs(caller).await? {
        if *job.kind == *PIPELINE_KIND && !job.is_paused && has_state_among(&job.name, topics) {
            service.set_job_paused(caller, job.job, true).await?;
        }
    }
    Ok(())
}
