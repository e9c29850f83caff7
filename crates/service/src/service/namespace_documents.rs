//! The documents of a namespace: its schemas, its tables and the reports of its jobs.
//!
//! Their keys have the prefix of its stored names, so its description and its deletion need no registry on this node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_control_api::TableRecord;
use ottla_format::command::DocumentRange;
use ottla_model::{NamespaceName, TopicName};

use super::documents::DocumentCommitError;
use super::{Caller, Service, ServiceError, ServiceErrorKind as Kind};

/// The removals in one command. With the longest keys, they have half the size of the largest document.
const REMOVALS_AT_ONCE: usize = 500;

/// The beginning of the keys of documents about jobs. The kind of the document and the stored name of the job follow.
const JOB_DOCUMENTS: &str = "job\0";

/// The names in the documents of a namespace, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamespaceDocuments {
    /// Its subjects, with the soft-deleted ones.
    pub subjects: Vec<String>,
    /// Its tables, with those of deleted topics.
    pub tables: Vec<String>,
}

/// The keys of one namespace in the registry. `docs/formats/registry.md` lists them.
#[derive(Clone, Debug)]
pub struct RegistryScope(NamespaceName);

impl RegistryScope {
    /// The time for which a broker trusts its copies of schemas. A deletion is acknowledged after it.
    pub const CACHE_TRUST_TIME: Duration = Duration::from_millis(100);

    /// Every deletion writes this key, so its revision tells brokers when to clear their caches.
    pub const DELETIONS_KEY: &str = "sr\0";

    const USAGE_PREFIX: &str = "sr-bytes\0";

    /// The keys of a namespace.
    pub fn of(namespace: NamespaceName) -> Self {
        Self(namespace)
    }

    /// That namespace.
    pub fn namespace(&self) -> &NamespaceName {
        &self.0
    }

    /// The beginning of its keys of subjects, schemas and settings. The prefix is first, so the state machine refuses
    /// them once the namespace is being deleted.
    pub fn prefix(&self) -> String {
        let mut prefix = String::with_capacity(64);
        prefix.extend([self.0.prefix(), ottla_format::registry_document::REGISTRY_KEY_PREFIX]);
        prefix
    }

    /// The key of the document that counts their bytes. `default` has none.
    pub fn usage_key(&self) -> Arc<str> {
        format!("{}{}", Self::USAGE_PREFIX, self.0).into()
    }

    /// Those documents of all namespaces.
    pub fn all_usage() -> DocumentRange {
        DocumentRange::Prefix(Self::USAGE_PREFIX.into())
    }
}

impl Service {
    /// The subjects and the tables of a namespace. The caller's right is checked.
    pub(super) async fn namespace_documents(
        &self,
        caller: &Caller,
        namespace: &NamespaceName,
    ) -> Result<NamespaceDocuments, ServiceError> {
        let prefix = RegistryScope::of(namespace.clone()).prefix() + "v\0";
        let range = DocumentRange::Prefix(prefix.as_str().into());
        let versions = self.documents(caller).read(vec![range]).await?.concat();
        let subjects: BTreeSet<String> = versions
            .iter()
            .filter_map(|version| subject_of(&version.key[prefix.len()..]))
            .collect();
        let tables = self.tables_of(caller, namespace).await?;
        let shown = |table: &TopicName| NamespaceName::split(table.as_str()).1.to_owned();
        Ok(NamespaceDocuments {
            subjects: subjects.into_iter().collect(),
            tables: tables.iter().map(shown).collect(),
        })
    }

    /// Removes the schemas and the reports of jobs of a namespace whose topics are deleted, and drops its tables.
    /// It can be repeated.
    pub(super) async fn delete_namespace_documents(
        &self,
        caller: &Caller,
        namespace: &NamespaceName,
    ) -> Result<(), ServiceError> {
        assert!(!namespace.is_default(), "the default namespace is never deleted");
        for table in self.tables_of(caller, namespace).await? {
            self.remove_table(caller, &table).await?;
        }
        self.remove_job_documents(caller, namespace).await?;
        self.remove_schemas(caller, &RegistryScope::of(namespace.clone())).await?;
        ottla_env::delay(RegistryScope::CACHE_TRUST_TIME).await;
        Ok(())
    }

    /// Otherwise a later namespace of the name would inherit the losses of these jobs.
    async fn remove_job_documents(
        &self,
        caller: &Caller,
        namespace: &NamespaceName,
    ) -> Result<(), ServiceError> {
        let all = vec![DocumentRange::Prefix(JOB_DOCUMENTS.into())];
        let mut found = self.documents(caller).read(all).await?.concat();
        found.retain(|entry| {
            let job = entry.key.splitn(3, '\0').nth(2).unwrap_or_default();
            NamespaceName::prefix_in(job) == namespace.prefix()
        });
        for part in found.chunks(REMOVALS_AT_ONCE) {
            let mut documents = self.documents(caller);
            part.iter().for_each(|entry| documents.write(Arc::clone(&entry.key), None));
            documents.commit().await.map_err(|error| match error {
                DocumentCommitError::Refused(refusal) => ServiceError::new(
                    Kind::Internal,
                    format!("cannot remove the reports of the namespace's jobs: {refusal:?}"),
                ),
                DocumentCommitError::Failed(error) => error,
            })?;
        }
        Ok(())
    }

    /// The stored names of the tables that are not dropped.
    async fn tables_of(
        &self,
        caller: &Caller,
        namespace: &NamespaceName,
    ) -> Result<BTreeSet<TopicName>, ServiceError> {
        let documents = self.documents(caller).read(vec![TableRecord::all()]).await?.concat();
        let records = documents.iter().filter_map(|entry| TableRecord::decode(&entry.value));
        let own = records.filter(|record| record.namespace() == *namespace);
        Ok(own.filter(|record| record.dropped_at.is_none()).map(|record| record.name).collect())
    }

    async fn remove_schemas(
        &self,
        caller: &Caller,
        scope: &RegistryScope,
    ) -> Result<(), ServiceError> {
        // The count is first: each change of the registry depends on it, so those in flight fail.
        let ranges = vec![
            DocumentRange::Key(scope.usage_key()),
            DocumentRange::Prefix(scope.prefix().into()),
        ];
        let found = self.documents(caller).read(ranges).await?.concat();
        for part in found.chunks(REMOVALS_AT_ONCE) {
            let mut documents = self.documents(caller);
            for entry in part {
                documents.write(Arc::clone(&entry.key), None);
            }
            documents.write(RegistryScope::DELETIONS_KEY.into(), Some(Bytes::new()));
            documents.commit().await.map_err(|error| match error {
                DocumentCommitError::Refused(_) => ServiceError::fixed(
                    Kind::PolicyViolation,
                    "the documents are full: delete unused schemas permanently, and repeat the deletion",
                ),
                DocumentCommitError::Failed(error) => error,
            })?;
        }
        Ok(())
    }
}

/// The subject as clients spell it, from the context, the name and the number in the key of a version.
fn subject_of(parts: &str) -> Option<String> {
    let mut parts = parts.split('\0');
    let context = parts.next()?;
    let name = parts.next()?;
    Some(if context.is_empty() { name.to_owned() } else { format!(":.{context}:{name}") })
}
