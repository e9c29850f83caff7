//! The transactional ids that own documents in this cluster, and the notes about them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_format::command::DocumentRange;
use ottla_format::owned::{OwnerHead, OwnerKeys, PIPELINE_KIND};
use ottla_format::point::{OwnerOrigin, WrittenTopics};
use ottla_model::{NamespaceName, printable};
use ottla_service::{MirrorService, ServiceErrorKind};

use super::stored::read;
use crate::checkpoint::NameSample;
use crate::error::{LinkError, LinkResult};
use crate::extras::commit_documents;

/// An id of the namespace `default`.
pub(super) struct LocalOwner {
    pub id: String,
    pub head: OwnerHead,
    pub written: Option<WrittenTopics>,
}

pub(super) async fn local_owners(mirrors: &MirrorService) -> LinkResult<Vec<LocalOwner>> {
    let heads = read(mirrors, OwnerKeys("").heads()).await?;
    let notes = read(mirrors, DocumentRange::Prefix(WrittenTopics::key(""))).await?;
    let notes: BTreeMap<_, _> = notes.into_iter().map(|note| (note.key, note.value)).collect();
    let owners = heads.iter().filter_map(|entry| {
        let id =
            OwnerKeys::of_head(&entry.key).filter(|keys| !NamespaceName::is_reserved(keys.0))?.0;
        let written =
            notes.get(&WrittenTopics::key(id)).and_then(|note| WrittenTopics::decode(note));
        Some(LocalOwner { id: id.to_owned(), head: OwnerHead::decode(&entry.value).ok()?, written })
    });
    Ok(owners.collect())
}

/// Whether the source has got the documents of an id from this cluster, and this cluster has not taken them back since.
pub(super) async fn is_continued(
    mirrors: &MirrorService,
    id: &str,
    theirs: Option<&OwnerOrigin>,
) -> LinkResult<bool> {
    let cluster = mirrors.unrestricted().0.cluster_id().to_string();
    let Some(theirs) = theirs.filter(|origin| origin.cluster == cluster) else { return Ok(false) };
    Ok(theirs.generation > own_origin(mirrors, id).await?.map_or(0, |own| own.generation))
}

/// The last switch that has written the documents of an id here.
pub(super) async fn own_origin(
    mirrors: &MirrorService,
    id: &str,
) -> LinkResult<Option<OwnerOrigin>> {
    let noted = read(mirrors, DocumentRange::Key(OwnerOrigin::key(id))).await?;
    Ok(noted.first().and_then(|note| OwnerOrigin::decode(&note.value)))
}

/// Deletes the job of a pipeline, if the id has one.
pub(super) async fn delete_job(mirrors: &MirrorService, id: &str) -> LinkResult<()> {
    let (service, caller) = mirrors.unrestricted();
    let jobs = service.list_jobs(caller).await?;
    if let Some(job) = jobs.iter().find(|job| *job.kind == *PIPELINE_KIND && *job.name == *id) {
        service.delete_job(caller, job.job).await?;
    }
    Ok(())
}

/// Deletes the documents and the job of an id. It can be repeated.
pub(super) async fn delete_owner(mirrors: &MirrorService, id: &str) -> LinkResult<()> {
    delete_job(mirrors, id).await?;
    let (service, caller) = mirrors.unrestricted();
    match service.delete_owned(caller, id).await {
        Err(error) if error.kind != ServiceErrorKind::ResourceNotFound => {
            let error = LinkError::from(error);
            let message = format!("cannot delete the position of {:.255}: {error}", printable(id));
            Err(LinkError::new(error.kind, message))
        }
        _ => Ok(()),
    }
}

/// Removes the origins of the ids that are not among these. The site from which they came has learned of their deletion.
pub(super) async fn forget_other_origins(
    mirrors: &MirrorService,
    owners: &[LocalOwner],
) -> LinkResult<()> {
    let used: BTreeSet<Arc<str>> = owners.iter().map(|owner| OwnerOrigin::key(&owner.id)).collect();
    let notes = read(mirrors, DocumentRange::Prefix(OwnerOrigin::key(""))).await?;
    let unused = notes.into_iter().filter(|note| !used.contains(&note.key));
    let removals: Vec<_> = unused.map(|note| (note.key, None)).collect();
    if removals.is_empty() {
        return Ok(());
    }
    let (service, caller) = mirrors.unrestricted();
    commit_documents(&mut service.documents(caller), removals).await
}

/// The first of some names, for a line of a report. `None` without any.
pub(super) fn sample(names: &[String]) -> Option<String> {
    NameSample::of(names.iter().map(|name| printable(name))).text()
}
