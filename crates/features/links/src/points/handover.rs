//! The handover of a point's aliases, positions and pipelines, just before the mirrors become writable.
//!
//! # Documents that this cluster has already
//!
//! They may be those of an unrelated writer with the same name, and are then kept. They are replaced if the source has got
//! its own from this cluster in a later switch, if all topics that they have written are the link's mirrors, or if they are
//! from an earlier attempt after which no application has moved.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use futures_util::{StreamExt as _, stream};
use ottla_control_api::view::TopicInfo;
use ottla_format::command::{DocumentWrite, OwnedHold};
use ottla_format::limits::OWNED_WRITES_MAX;
use ottla_format::owned::{
    NewTopicIds, OwnedChange, OwnedDocuments, PIPELINE_KIND, PipelineNames, STEP_INPUT_KIND,
    STEP_OUTPUT_KIND, with_topic_ids,
};
use ottla_format::point::{ClusterPoint, OwnerOrigin, OwnerOutline, PointOwner, WrittenTopics};
use ottla_model::{TopicId, printable};
use ottla_service::{
    ConfigEdit, ConfigResource, EditKind, MirrorService, NewAlias, OtherConfigs, OwnedAttempt,
    ResourceKind,
};

use super::local::{
    LocalOwner, delete_job, delete_owner, forget_other_origins, is_continued, local_owners,
    own_origin, sample,
};
use super::stored::in_commands;
use crate::error::{LinkError, LinkResult};
use crate::extras::commit_documents;
use crate::inventory::{source_cluster, source_topic};
use crate::limits::{CALLS_AT_ONCE, PROBLEMS_MAX};
use crate::settings::StoredLink;

/// The line about a point with hidden topics.
pub const HIDDEN_TOPICS: &str = "the topics on which the link lacks DESCRIBE at the source, and their schemas: grant it on \
    all topics there, or name the link's topics with --topic";

struct Handover<'a> {
    mirrors: &'a MirrorService,
    /// The id of the source's cluster.
    cluster: &'a str,
    ids: NewTopicIds,
    names: BTreeMap<TopicId, &'a str>,
    /// The ids of this cluster that have written only topics that are now mirrors of the link.
    outdated: BTreeSet<&'a str>,
    /// Whether all topics of the link are still mirrors, so that no application has moved here.
    is_unswitched: bool,
    /// Whether the users of the source are known to be those of this cluster.
    has_same_users: bool,
}

/// Hands over a point of the link with these topics. Returns a line for each thing that does not follow, which prevents no
/// switch.
pub async fn hand_over(
    mirrors: &MirrorService,
    topics: &[Arc<TopicInfo>],
    point: &ClusterPoint,
    link: &StoredLink,
) -> LinkResult<Vec<String>> {
    let mut lines = Vec::from_iter(point.has_hidden_topics.then(|| HIDDEN_TOPICS.to_owned()));
    if point.has_hidden_owners {
        lines.push(
            "the positions and pipelines on whose transactional ids the link lacks DESCRIBE at the source".to_owned(),
        );
    }
    let Some(cluster) = topics.iter().find_map(|topic| source_cluster(topic)) else {
        return Ok(lines);
    };
    if point.owners.is_empty() && point.aliases.is_empty() && !link.is_reversed {
        return Ok(lines);
    }
    let local = local_owners(mirrors).await?;
    forget_other_origins(mirrors, &local).await?;
    let handover = Handover {
        mirrors,
        cluster,
        ids: topics.iter().filter_map(|topic| Some((source_topic(topic)?, topic.id))).collect(),
        names: topics.iter().map(|topic| (topic.id, topic.name.as_str())).collect(),
        outdated: outdated(mirrors, topics, &local).await?,
        is_unswitched: topics.iter().all(|topic| topic.settings.is_mirrored),
        has_same_users: link.settings.acls || !mirrors.has_authorizer(),
    };
    lines.extend(Box::pin(handover.aliases(&point.aliases)).await?);
    Box::pin(handover.deletions(&point.deleted_owners, &local)).await?;
    let mut owners = Vec::new();
    for owner in &point.owners {
        let handover = &handover;
        owners.push(Box::pin(async move {
            let error = handover.owner(owner).await.err()?;
            Some(format!(
                "{:.64} {:.255}: {error}",
                printable(&owner.outline.kind),
                printable(&owner.id)
            ))
        }));
    }
    let failures: Vec<_> = stream::iter(owners).buffered(CALLS_AT_ONCE).collect().await;
    lines.extend(failures.into_iter().flatten());
    let further = lines.len().saturating_sub(PROBLEMS_MAX);
    lines.truncate(PROBLEMS_MAX);
    lines.extend(
        (further > 0).then(|| format!("{further} further aliases, positions or pipelines")),
    );
    let sources = point.owners.iter().filter(|owner| !has_known_topics(&owner.outline));
    let sources: Vec<String> = sources.map(|owner| owner.id.clone()).collect();
    lines.extend(sample(&sources).map(|ids| {
        format!("any records of these sources in a topic that the link does not copy, because their positions follow: {ids}")
    }));
    if link.is_reversed {
        lines.extend(Box::pin(handover.only_here(point)).await?);
    }
    Ok(lines)
}

fn has_known_topics(owner: &OwnerOutline) -> bool {
    [PIPELINE_KIND, STEP_INPUT_KIND, STEP_OUTPUT_KIND].contains(&&*owner.kind)
        || owner.written.as_ref().is_some_and(|written| !written.has_more)
}

/// See [`Handover::outdated`].
async fn outdated<'a>(
    mirrors: &MirrorService,
    topics: &[Arc<TopicInfo>],
    owners: &'a [LocalOwner],
) -> LinkResult<BTreeSet<&'a str>> {
    let mirrored = topics.iter().filter(|topic| topic.settings.is_mirrored);
    let mirrored: BTreeSet<TopicId> = mirrored.map(|topic| topic.id).collect();
    let present: BTreeSet<TopicId> = mirrors.topics().await?.iter().map(|topic| topic.id).collect();
    let outdated = owners.iter().filter(|owner| {
        owner.written.as_ref().is_some_and(|written| {
            let topics = &written.topics & &present;
            !written.has_more && !topics.is_empty() && topics.is_subset(&mirrored)
        })
    });
    Ok(outdated.map(|owner| owner.id.as_str()).collect())
}

impl Handover<'_> {
    /// The line about the things of the old site that the source may have deleted.
    async fn only_here(&self, point: &ClusterPoint) -> LinkResult<Option<String>> {
        let (service, caller) = self.mirrors.unrestricted();
        let owners = local_owners(self.mirrors).await?.into_iter();
        let mut names: Vec<String> = owners.map(|owner| owner.id).collect();
        let ids: BTreeSet<&str> = point.owners.iter().map(|owner| owner.id.as_str()).collect();
        names.retain(|id| !ids.contains(id.as_str()));
        let theirs: BTreeSet<&str> = point.aliases.iter().map(|(name, _)| name.as_str()).collect();
        let own = service.list_aliases(caller).await?.into_iter();
        let own = own.filter(|alias| !theirs.contains(alias.name.as_str()));
        names.extend(own.map(|alias| format!("alias {}", alias.name.as_str())));
        Ok(sample(&names).map(|names| {
            format!("deletions at the source. It does not show these positions, pipelines and aliases, which stay here: {names}")
        }))
    }

    /// Deletes the ids that the source has got from this cluster, and has deleted.
    async fn deletions(
        &self,
        deleted: &[(String, OwnerOrigin)],
        local: &[LocalOwner],
    ) -> LinkResult<()> {
        let (service, caller) = self.mirrors.unrestricted();
        for (id, theirs) in deleted {
            if local.iter().any(|owner| owner.id == *id)
                && is_continued(self.mirrors, id, Some(theirs)).await?
            {
                delete_owner(self.mirrors, id).await?;
                // A later id of that name is then safe from the same deletion.
                let note = (OwnerOrigin::key(id), Some(self.origin_after(Some(theirs)).encode()));
                commit_documents(&mut service.documents(caller), vec![note]).await?;
            }
        }
        Ok(())
    }

    fn origin_after(&self, theirs: Option<&OwnerOrigin>) -> OwnerOrigin {
        OwnerOrigin {
            cluster: self.cluster.to_owned(),
            generation: theirs.map_or(0, |origin| origin.generation).saturating_add(1),
        }
    }

    async fn aliases(&self, aliases: &[(String, TopicId)]) -> LinkResult<Vec<String>> {
        let (service, caller) = self.mirrors.unrestricted();
        let present = service.list_aliases(caller).await?;
        let present: BTreeMap<&str, &str> = present
            .iter()
            .filter(|alias| !alias.is_read_only)
            .filter_map(|alias| Some((alias.name.as_str(), alias.topic.as_ref()?.as_str())))
            .collect();
        let own: BTreeSet<&str> = self.names.values().copied().collect();
        let mut changes = Vec::new();
        for (name, topic) in aliases {
            let Some(&topic) = self.ids.get(topic).and_then(|id| self.names.get(id)) else {
                continue;
            };
            let before = present.get(name.as_str()).copied();
            if before == Some(topic) {
                continue;
            }
            let has_moved = before.is_some_and(|before| own.contains(before));
            changes.push(Box::pin(async move {
                let changed = async {
                    if has_moved {
                        service.delete_alias(caller, name).await?;
                    }
                    service
                        .create_alias(caller, NewAlias { name, topic, topic_namespace: None })
                        .await
                };
                changed.await.err().map(|error| format!("alias {name}: {error}"))
            }));
        }
        let failures: Vec<_> = stream::iter(changes).buffered(CALLS_AT_ONCE).collect().await;
        Ok(failures.into_iter().flatten().collect())
    }

    async fn owner(&self, owner: &PointOwner) -> LinkResult<()> {
        let pipeline = PipelineNames::of_transactional_id(&owner.id)
            .filter(|_| *owner.outline.kind == *PIPELINE_KIND);
        let lacks_state = pipeline.is_some_and(|names| {
            let state = names.state_topic();
            !self.names.values().any(|name| *name == state)
        });
        let uncopied = || {
            LinkError::invalid(
                "it does not follow, because the link does not copy all of its topics",
            )
        };
        let writes = self.writes_of(owner).filter(|_| !lacks_state).ok_or_else(uncopied)?;
        let written = owner
            .outline
            .written
            .as_ref()
            .map(|theirs| self.written_here(theirs).ok_or_else(uncopied));
        let written = written.transpose()?;
        let (service, caller) = self.mirrors.unrestricted();
        let present = service.read_owned(caller, &owner.id, "").await?;
        let theirs = owner.outline.origin.as_ref();
        let origin = self.origin_after(theirs);
        // An engine or a writer may have opened the documents of an interrupted switch.
        let is_repeated = self.is_unswitched
            && own_origin(self.mirrors, &owner.id).await?.as_ref() == Some(&origin);
        let is_replaced = is_repeated
            || self.outdated.contains(owner.id.as_str())
            || is_continued(self.mirrors, &owner.id, theirs).await?;
        let nonce = nonce_of(&owner.id, &origin);
        if present.version.exists() && present.version.nonce != nonce && !is_replaced {
            return Err(LinkError::invalid(
                "this cluster keeps its own of that name, whose position may not match the copied records",
            ));
        }
        self.replace(owner, present, writes, nonce).await?;
        let notes = vec![
            (OwnerOrigin::key(&owner.id), Some(origin.encode())),
            (WrittenTopics::key(&owner.id), written.as_ref().map(WrittenTopics::encode)),
        ];
        commit_documents(&mut service.documents(caller), notes).await?;
        match pipeline {
            Some(names) => Box::pin(self.start_pipeline(owner, names)).await,
            None => Ok(()),
        }
    }

    /// The mirrors of some topics. `None`: one of them has no mirror.
    fn written_here(&self, theirs: &WrittenTopics) -> Option<WrittenTopics> {
        let topics = theirs.topics.iter().map(|topic| self.ids.get(topic).copied());
        Some(WrittenTopics { topics: topics.collect::<Option<_>>()?, has_more: theirs.has_more })
    }

    /// The documents of an id, with the ids of the mirrors. `None`: a topic of it has no mirror.
    fn writes_of(&self, owner: &PointOwner) -> Option<Vec<DocumentWrite>> {
        let documents = owner.documents.iter().flatten().map(|(key, value)| {
            let value = with_topic_ids(&owner.outline.kind, key, value.as_ref()?, &self.ids)?;
            Some(DocumentWrite { key: Arc::clone(key), value: Some(value) })
        });
        documents.collect()
    }

    async fn replace(
        &self,
        owner: &PointOwner,
        present: OwnedDocuments,
        writes: Vec<DocumentWrite>,
        nonce: u64,
    ) -> LinkResult<()> {
        let (service, caller) = self.mirrors.unrestricted();
        let holds = owner.outline.holds.iter().filter_map(|hold| {
            Some(OwnedHold { topic: *self.ids.get(&hold.topic)?, offsets: hold.offsets.clone() })
        });
        let holds: Vec<OwnedHold> = holds.collect();
        let removals = present.documents.into_iter();
        let removals = removals.map(|entry| DocumentWrite { key: entry.key, value: None });
        let all: Vec<DocumentWrite> = removals.chain(writes).collect();
        let mut expected = present.version;
        for command in in_commands(vec![all]) {
            // An id with only holds has no writes, and still needs its change.
            for writes in
                command.chunks(OWNED_WRITES_MAX).chain(command.is_empty().then_some(&[][..]))
            {
                let change = OwnedChange {
                    kind: Arc::clone(&owner.outline.kind),
                    expected,
                    writes: writes.to_vec(),
                    holds: Some(holds.clone()),
                };
                let attempt = OwnedAttempt { id: &owner.id, nonce, producer: None };
                let receipt = service.attempt_owned(caller, attempt, &change).await?;
                let in_use = || LinkError::invalid("a writer has used it here during the switch");
                expected = receipt.ok_or_else(in_use)?.version;
            }
        }
        Ok(())
    }

    /// Its engine waits until its topics are writable.
    async fn start_pipeline(&self, owner: &PointOwner, names: PipelineNames<'_>) -> LinkResult<()> {
        let (service, caller) = self.mirrors.unrestricted();
        let prefix = names.prefix();
        let stages = self.names.values();
        let stages = stages.filter_map(|name| name.strip_prefix(&prefix)?.strip_suffix(".tasks"));
        let queues: Vec<String> = stages.map(|stage| names.share_group(stage)).collect();
        let mut changes = Vec::new();
        for name in &queues {
            let edits = PipelineNames::QUEUE_CONFIGS.iter();
            let edits = edits.map(|&(name, value)| ConfigEdit {
                name,
                kind: EditKind::SET,
                value: Some(value),
            });
            changes.push((ConfigResource { kind: ResourceKind::GROUP, name }, edits.collect()));
        }
        for result in service.alter_configs(caller, changes, OtherConfigs::Kept, false).await {
            result?;
        }
        delete_job(self.mirrors, &owner.id).await?;
        let Some(theirs) = &owner.outline.job else {
            return Err(LinkError::invalid(
                "it had no job at the source: apply the pipeline again",
            ));
        };
        if !self.has_same_users {
            return Err(LinkError::invalid(
                "it has no job, because its owner's rights do not follow without --acls: apply the pipeline again",
            ));
        }
        let job = self.mirrors.create_pipeline_job(&owner.id, theirs.owner.clone()).await?;
        if theirs.is_paused {
            service.set_job_paused(caller, job, true).await?;
        }
        Ok(())
    }
}

/// Every attempt of one handover has this nonce, so it recognizes the documents that an earlier attempt has written.
fn nonce_of(id: &str, origin: &OwnerOrigin) -> u64 {
    let hash = digest(&SHA256, &[&origin.encode(), id.as_bytes()].concat());
    u64::from_le_bytes(*hash.as_ref().first_chunk().expect("a digest is longer"))
}
