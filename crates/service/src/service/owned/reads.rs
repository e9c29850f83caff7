//! Reads of an id's documents, the list of ids, and the wait for the archive. Each needs DESCRIBE on the id.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_control_api::{DocumentPage, DocumentRead, TypedCalls as _, queries};
use ottla_env::compiled_once;
use ottla_format::command::DocumentRange;
use ottla_format::feature_level::DOCUMENTS_FROM;
use ottla_format::limits::{OWNED_KEY_BYTES_MAX, TRANSACTIONAL_ID_BYTES_MAX};
use ottla_format::owned::{
    OwnedDocuments, OwnedVersion, OwnerHead, OwnerKeys, OwnerQuery, OwnerSummary,
};
use ottla_format::state::DocumentEntry;
use ottla_model::{AclOperation, ResourceType, TopicId, TransactionalId};

use super::{or_administrator, owner_id};
use crate::configs::topic::has_level;
use crate::limits::{
    LISTED_OWNER_BYTES_MAX, OWNED_ATTEMPTS_MAX, OWNER_PAGE_BYTES, OWNERS_PER_PAGE_MAX,
};
use crate::service::documents::repeat_call;
use crate::service::{Access, Caller, Service, ServiceError, ServiceErrorKind as Kind};

impl Service {
    /// The documents of a transactional id whose keys begin with `prefix`, at one version.
    #[compiled_once]
    pub async fn read_owned(
        &self,
        caller: &Caller,
        id: &str,
        prefix: &str,
    ) -> Result<OwnedDocuments, ServiceError> {
        'attempts: for _ in 0..OWNED_ATTEMPTS_MAX {
            let mut found = self.read_owned_page(caller, id, prefix, None).await?;
            while let Some(after) = found.next_page() {
                if !found.extend(self.read_owned_page(caller, id, prefix, Some(&after)).await?) {
                    continue 'attempts;
                }
            }
            return Ok(found);
        }
        Err(ServiceError::fixed(Kind::TimedOut, OwnedDocuments::KEEPS_CHANGING))
    }

    /// One page of them, behind the key `after`.
    #[compiled_once]
    pub async fn read_owned_page(
        &self,
        caller: &Caller,
        id: &str,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<OwnedDocuments, ServiceError> {
        let id = owner_id(or_administrator(self.access(caller)), AclOperation::Describe, id)?;
        check_length(prefix.len().max(after.map_or(0, str::len)), OWNED_KEY_BYTES_MAX)?;
        let keys = OwnerKeys(id.as_str());
        let after = after.map(|after| keys.document(after));
        self.read_with_head(keys, Some(DocumentRead { range: keys.documents(prefix), after })).await
    }

    /// Waits until a restore would keep a version of an id. Returns false if a restore may have undone it.
    #[compiled_once]
    pub async fn await_owned_archive(
        &self,
        caller: &Caller,
        id: &str,
        version: OwnedVersion,
    ) -> Result<bool, ServiceError> {
        let id = owner_id(or_administrator(self.access(caller)), AclOperation::Describe, id)?;
        self.check_owned_level().await?;
        let confirmed = self.confirm_revision(version.revision).await;
        // After a restore, the archive has another command at that revision.
        let present = self.owned_version(&id).await?;
        if present.losses != version.losses && !present.is_same(version) {
            return Ok(false);
        }
        confirmed.map(|()| true)
    }

    /// A page of the ids that own documents and that the caller may describe, in order. An empty page is the last.
    #[compiled_once]
    pub async fn list_owners(
        &self,
        caller: &Caller,
        query: &OwnerQuery,
    ) -> Result<Vec<OwnerSummary>, ServiceError> {
        check_length(query.after.len(), TRANSACTIONAL_ID_BYTES_MAX)?;
        check_length(query.key.len(), OWNED_KEY_BYTES_MAX)?;
        if !has_level(&self.context, DOCUMENTS_FROM).await? {
            return Ok(Vec::new());
        }
        let access = or_administrator(self.access(caller));
        let scope = access.scope();
        let stored = |id: &str| scope.stored(ResourceType::TransactionalId, id).into_owned();
        let mut read = DocumentRead {
            range: OwnerKeys(scope.namespace().prefix()).heads(),
            after: Some(OwnerKeys(&stored(&query.after)).head()),
        };
        let mut listed = Vec::new();
        let mut bytes = 0;
        while listed.is_empty() {
            let page = self.document_page(vec![read.clone()]).await?;
            for entry in page.found.iter().flatten() {
                read.after = Some(Arc::clone(&entry.key));
                let Some(owner) = self.owner_summary(access, entry, &query.kind) else { continue };
                bytes += owner.id.len() + owner.held_topics.iter().map(String::len).sum::<usize>();
                listed.push(owner);
                if listed.len() == OWNERS_PER_PAGE_MAX || bytes >= OWNER_PAGE_BYTES {
                    break;
                }
            }
            if !page.is_cut {
                break;
            }
        }
        if !query.key.is_empty() {
            let is_small = |owner: &&mut OwnerSummary| owner.bytes <= LISTED_OWNER_BYTES_MAX;
            let small: Vec<&mut OwnerSummary> = listed.iter_mut().filter(is_small).collect();
            let keys = small.iter().map(|owner| OwnerKeys(&stored(&owner.id)).document(&query.key));
            let ranges = keys.map(DocumentRange::Key).collect();
            let found = self.documents(caller).read(ranges).await?;
            for (owner, mut documents) in small.into_iter().zip(found) {
                owner.value = documents.pop().map(|entry| entry.value);
            }
        }
        Ok(listed)
    }

    /// The id of a head, if it has that kind and the caller may describe it.
    fn owner_summary(
        &self,
        access: Access<'_>,
        entry: &DocumentEntry,
        kind: &str,
    ) -> Option<OwnerSummary> {
        let stored = OwnerKeys::of_head(&entry.key)?.0;
        let id = access.scope().shown(ResourceType::TransactionalId, stored)?;
        let head = OwnerHead::decode(&entry.value).ok()?;
        let is_wanted = (kind.is_empty() || *kind == *head.kind)
            && access.permits(AclOperation::Describe, ResourceType::TransactionalId, id);
        let resolver = self.resolver(access.caller()).quiet();
        let held = head.held.iter();
        let held = held.filter_map(|id| resolver.under_any_name(AclOperation::Describe, *id).ok());
        is_wanted.then(|| OwnerSummary {
            id: id.to_owned(),
            kind: Arc::clone(&head.kind),
            changed: head.changed,
            documents: head.documents,
            bytes: head.bytes,
            held_topics: held.map(|topic| topic.name.as_str().to_owned()).collect(),
            value: None,
        })
    }

    pub(super) async fn owned_version(
        &self,
        id: &TransactionalId,
    ) -> Result<OwnedVersion, ServiceError> {
        Ok(self.read_with_head(OwnerKeys(id.as_str()), None).await?.version)
    }

    /// The kind of an id's documents; empty without any.
    pub(in crate::service) async fn owned_kind(
        &self,
        id: &TransactionalId,
    ) -> Result<Arc<str>, ServiceError> {
        if !has_level(&self.context, DOCUMENTS_FROM).await? {
            return Ok("".into());
        }
        Ok(self.read_with_head(OwnerKeys(id.as_str()), None).await?.kind)
    }

    /// The topics on which an id has a hold.
    pub(super) async fn held_topics(
        &self,
        id: &TransactionalId,
    ) -> Result<BTreeSet<TopicId>, ServiceError> {
        self.check_owned_level().await?;
        let range = DocumentRange::Key(OwnerKeys(id.as_str()).head());
        let page = self.document_page(vec![DocumentRead { range, after: None }]).await?;
        let head =
            page.found.iter().flatten().find_map(|entry| OwnerHead::decode(&entry.value).ok());
        Ok(head.map(|head| head.held).unwrap_or_default())
    }

    pub(super) async fn check_owned_level(&self) -> Result<(), ServiceError> {
        let message = "sources, steps and pipelines need a higher feature level: run `ottla cluster upgrade finalize`";
        match has_level(&self.context, DOCUMENTS_FROM).await? {
            true => Ok(()),
            false => Err(ServiceError::fixed(Kind::Unsupported, message)),
        }
    }

    /// One query has the head and the documents, so they are of one version.
    async fn read_with_head(
        &self,
        keys: OwnerKeys<'_>,
        documents: Option<DocumentRead>,
    ) -> Result<OwnedDocuments, ServiceError> {
        self.check_owned_level().await?;
        let of_head = DocumentRead { range: DocumentRange::Key(keys.head()), after: None };
        let page = self.document_page([of_head].into_iter().chain(documents).collect()).await?;
        let mut found = page.found.into_iter().flatten();
        let Some(entry) = found.next() else {
            let version = OwnedVersion { losses: page.losses, ..OwnedVersion::NONE };
            return Ok(OwnedDocuments { version, ..OwnedDocuments::default() });
        };
        let head = OwnerHead::decode(&entry.value)
            .map_err(|error| ServiceError::new(Kind::Internal, error.to_string()))?;
        let prefix_bytes = keys.document("").len();
        let relative =
            |entry: DocumentEntry| DocumentEntry { key: entry.key[prefix_bytes..].into(), ..entry };
        Ok(OwnedDocuments {
            version: head.version(&entry, page.losses),
            kind: head.kind,
            documents: found.map(relative).collect(),
            is_cut: page.is_cut,
        })
    }

    async fn document_page(&self, reads: Vec<DocumentRead>) -> Result<DocumentPage, ServiceError> {
        let ask = || self.context.control.ask(queries::documents(reads.clone()));
        repeat_call(self.random(), ask).await
    }
}

fn check_length(bytes: usize, max: usize) -> Result<(), ServiceError> {
    if bytes > max {
        let message = format!("a name or a key has {bytes} bytes; at most {max} are allowed");
        return Err(ServiceError::new(Kind::InvalidRequest, message));
    }
    Ok(())
}
