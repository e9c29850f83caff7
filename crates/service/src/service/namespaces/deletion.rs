//! The deletion of a namespace.
//!
//! It closes the namespace, which ends its logins on every node, and removes its contents in bounded steps. Its documents
//! follow, and then its entry. Every step can be repeated, so any broker continues a deletion that was interrupted.
//! Every command names the namespace's id, so a deletion that has stalled leaves a later namespace of the name alone.

use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::security::{NamespaceEntry, NamespaceStep, SecuritySnapshot};
use ottla_format::command::DocumentRange;
use ottla_format::feature_level::DOCUMENTS_FROM;

use super::step_of;
use crate::configs::topic::has_level;
use crate::limits::NAMESPACE_DELETION_RESUMED_AFTER;
use crate::service::documents::{DocumentCommitError, DocumentTransaction};
use crate::service::{Caller, Service, ServiceError, ServiceErrorKind as Kind};

/// The key of the document which says that the cluster has deleted a namespace.
const DELETION_MARK: &str = "deleted namespace";

impl Service {
    /// Deletes a namespace with all that it has. Needs ALTER on the cluster.
    pub async fn delete_namespace(&self, caller: &Caller, name: &str) -> Result<(), ServiceError> {
        let name = self.operated_namespace(caller, name).await?;
        if name.is_default() {
            let message = "the namespace default cannot be deleted";
            return Err(ServiceError::fixed(Kind::InvalidRequest, message));
        }
        let audit = self.security.audit(caller, "DeleteNamespace").resource("NAMESPACE", &name);
        let mut deleted = match self.current_entry(&name).await {
            Ok(entry) => self.remove_namespace(caller, &entry).await,
            Err(error) => Err(error),
        };
        audit.finish(&deleted);
        self.confirm_deletions(vec![&mut deleted], None).await;
        deleted
    }

    async fn remove_namespace(
        &self,
        caller: &Caller,
        entry: &NamespaceEntry,
    ) -> Result<(), ServiceError> {
        self.change_one(caller, step_of(entry, NamespaceStep::Close)).await?;
        // Each step removes something, and nothing is added any more.
        while self.change_one(caller, step_of(entry, NamespaceStep::Empty)).await? {}
        let principal = caller.principal.visiting(&entry.name);
        let within = Caller { principal, namespace_id: Some(entry.id), ..caller.clone() };
        let removal = async {
            self.delete_namespace_jobs(&within, &entry.name).await?;
            self.delete_namespace_documents(&within, &entry.name).await
        };
        if let Err(error) = Box::pin(removal).await {
            // Another call may have ended this deletion.
            let tables = self.security.store.current().await?;
            if tables.namespace(&entry.name).is_some_and(|present| present.id == entry.id) {
                return Err(error);
            }
        }
        Box::pin(self.mark_deletion(caller)).await?;
        self.change_one(caller, step_of(entry, NamespaceStep::Forget)).await?;
        Ok(())
    }

    /// Without the mark, a script with the name of the last namespace in `OTTLA_NAMESPACE` would work in `default`.
    async fn mark_deletion(&self, caller: &Caller) -> Result<(), ServiceError> {
        let mut documents = self.documents(caller);
        documents.write(DELETION_MARK.into(), Some(Bytes::from_static(&[1])));
        documents.commit().await.map(drop).map_err(|error| match error {
            DocumentCommitError::Failed(error) => error,
            DocumentCommitError::Refused(_) => ServiceError::fixed(
                Kind::PolicyViolation,
                "the cluster's documents are full: delete unused schemas, cuts or sources, and repeat this",
            ),
        })
    }

    pub(super) async fn has_deleted_namespace(&self) -> Result<bool, ServiceError> {
        let mut documents = DocumentTransaction::of_job(&*self.context.control, self.random());
        if !has_level(&self.context, DOCUMENTS_FROM).await? {
            return Ok(false);
        }
        let found = documents.read(vec![DocumentRange::Key(DELETION_MARK.into())]).await?;
        Ok(found.iter().any(|entries| !entries.is_empty()))
    }

    /// The background work of deletions. It ends with the watch of the security tables.
    pub(crate) async fn follow_namespace_deletions(&self) {
        tokio::join!(self.release_deleted_groups(), self.resume_deletions());
    }

    /// Continues each deletion that stays unfinished. Brokers wait for different times, so usually one does it.
    async fn resume_deletions(&self) {
        let mut watch = self.security.store.subscribe();
        loop {
            let tables = watch.borrow_and_update().clone();
            let entries = tables.iter().flat_map(|tables| tables.namespaces());
            let deleting: Vec<_> = entries.filter(|entry| entry.is_deleting).cloned().collect();
            if tables.is_some_and(|tables| tables.has_namespaces()) {
                ottla_env::delay(self.random().jitter(NAMESPACE_DELETION_RESUMED_AFTER)).await;
            }
            for entry in &deleting {
                Box::pin(self.resume_deletion(entry)).await;
            }
            if deleting.is_empty() && watch.changed().await.is_err() {
                return;
            }
        }
    }

    async fn resume_deletion(&self, entry: &NamespaceEntry) {
        let is_present = |tables: Arc<SecuritySnapshot>| {
            tables.namespace(&entry.name).is_some_and(|present| present.id == entry.id)
        };
        if !self.security.store.snapshot().is_some_and(is_present) {
            return;
        }
        let namespace = &entry.name;
        match self.remove_namespace(&self.own_caller("ottla-namespaces"), entry).await {
            Ok(()) => tracing::info!(%namespace, "finished the deletion of a namespace"),
            Err(error) => {
                tracing::warn!(%namespace, %error, "cannot finish the deletion of a namespace; retrying");
            }
        }
    }

    /// Drops the groups of deleted namespaces from this broker's memory, so that no later one finds their members.
    async fn release_deleted_groups(&self) {
        let mut watch = self.security.store.subscribe();
        let mut before: Option<Arc<SecuritySnapshot>> = None;
        watch.mark_changed();
        while watch.changed().await.is_ok() {
            let Some(now) = watch.borrow_and_update().clone() else { continue };
            let revision = now.revisions().namespaces;
            if let Some(before) = before.filter(|before| before.revisions().namespaces != revision)
            {
                let has_ended = |entry: &&Arc<NamespaceEntry>| {
                    now.open_namespace(&entry.name).is_none_or(|open| open.id != entry.id)
                };
                for entry in before.namespaces().filter(has_ended) {
                    self.context.groups.release_namespace(&entry.name);
                }
            }
            before = now.has_namespaces().then_some(now);
        }
    }
}
