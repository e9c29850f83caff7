//! A namespace's share of the documents.
//!
//! One document counts the bytes of all its others. Every change reads and writes it, so the count is exact, and the
//! changes of one namespace conflict with each other.
//!
//! `default` has no such count. The leader sums its documents, and refuses a change beyond its share. It also keeps a
//! share for each user of `default`, whose documents name it in a [`SchemaCharge`].

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::namespace_limits::{NamespaceLimit, SchemaCharge};
use ottla_format::command::DocumentRange;
use ottla_format::limits::DOCUMENT_OVERHEAD_BYTES;
use ottla_format::state::DocumentEntry;
use ottla_model::NamespaceName;
use ottla_service::{Caller, DocumentTransaction, RegistryScope, Service, ServiceError};

use super::values::decode_json;
use crate::content::json_of;
use crate::error::{RegistryErrorKind, RegistryResult};
use crate::limits::{ALL_NAMESPACES_BYTES_MAX, MEASURED_AT_ONCE, NAMESPACE_BYTES_DEFAULT};

/// The writes of one transaction.
pub(crate) struct SchemaShare<'a> {
    service: &'a Service,
    caller: &'a Caller,
    scope: &'a RegistryScope,
    /// The memory of each written document; 0 for a removed one.
    written: BTreeMap<Arc<str>, usize>,
}

/// The bytes of documents after a change.
#[derive(Clone, Copy)]
struct SchemaUsage {
    own: usize,
    /// Of all other namespaces but `default`.
    others: usize,
}

impl<'a> SchemaShare<'a> {
    pub fn of(service: &'a Service, caller: &'a Caller, scope: &'a RegistryScope) -> Self {
        Self { service, caller, scope, written: BTreeMap::new() }
    }

    /// Whether the users of the namespace have shares.
    pub fn has_users(&self) -> bool {
        self.scope.namespace().is_default()
    }

    /// A JSON object with the caller's charge for it and for `other_bytes`. `None`: the caller has no share of its own,
    /// or the value is no object.
    pub fn charged(&self, json: &[u8], other_bytes: usize) -> Option<Vec<u8>> {
        let user = self.has_users().then(|| self.service.user_with_share(self.caller))??;
        SchemaCharge { user, other_bytes }.added_to(json)
    }

    pub fn note_write(&mut self, key: &Arc<str>, value: Option<&[u8]>) {
        self.written.insert(Arc::clone(key), value.map_or(0, |value| memory_of(key, value)));
    }

    /// Adds the new count to the transaction. Fails if its writes would exceed the share.
    pub async fn charge(&self, documents: &mut DocumentTransaction<'_>) -> RegistryResult<()> {
        if self.written.is_empty() || self.scope.namespace().is_default() {
            return Ok(());
        }
        // The state machine would refuse it too, but as a conflict, which is repeated.
        self.service.check_namespace(self.caller)?;
        let key = self.scope.usage_key();
        let counted = documents.read(vec![DocumentRange::Key(Arc::clone(&key))]).await?.concat();
        let before = counted.iter().map(decode_json::<usize>).sum::<RegistryResult<usize>>()?;
        let added: usize = self.written.values().sum();
        let own = (before + added).saturating_sub(self.replaced_bytes().await?);
        if own > before {
            let all = self.read(vec![RegistryScope::all_usage()]).await?;
            let others = all.iter().filter(|count| count.key != key).map(decode_json::<usize>);
            let others = others.sum::<RegistryResult<usize>>()?;
            SchemaUsage { own, others }.check(self.scope.namespace(), self.bytes_max().await?)?;
        }
        documents.write(key, Some(json_of(&own).into()));
        Ok(())
    }

    /// The limit `schema.bytes`, or its default.
    async fn bytes_max(&self) -> RegistryResult<usize> {
        let tables = self.service.security().store.current().await.map_err(ServiceError::from)?;
        let entry = tables.namespace(self.scope.namespace());
        let limit = entry.and_then(|entry| NamespaceLimit::SchemaBytes.value_in(&entry.limits));
        Ok(limit.map_or(NAMESPACE_BYTES_DEFAULT, |bytes| bytes.try_into().unwrap_or(usize::MAX)))
    }

    async fn replaced_bytes(&self) -> RegistryResult<usize> {
        let keys: Vec<_> = self.written.keys().cloned().map(DocumentRange::Key).collect();
        let mut bytes = 0;
        for part in keys.chunks(MEASURED_AT_ONCE) {
            let replaced = self.read(part.to_vec()).await?;
            bytes +=
                replaced.iter().map(|entry| memory_of(&entry.key, &entry.value)).sum::<usize>();
        }
        Ok(bytes)
    }

    /// Reads without a condition: the one on the count covers the whole namespace.
    async fn read(&self, ranges: Vec<DocumentRange>) -> RegistryResult<Vec<DocumentEntry>> {
        Ok(self.service.documents(self.caller).read(ranges).await?.concat())
    }
}

impl SchemaUsage {
    /// A namespace holds at most as much as it leaves free, so a new one always finds room.
    fn check(self, namespace: &NamespaceName, bytes_max: usize) -> RegistryResult<()> {
        let free = ALL_NAMESPACES_BYTES_MAX.saturating_sub(self.own + self.others);
        let bound = if self.own > bytes_max {
            format!("its limit schema.bytes of {bytes_max}")
        } else if self.own > free {
            "its share of the cluster's table".to_owned()
        } else {
            return Ok(());
        };
        Err(RegistryErrorKind::NotPermitted.saying(format!(
            "the schemas of namespace {namespace} would exceed {bound}: delete unused subjects permanently"
        )))
    }
}

pub(super) fn memory_of(key: &str, value: &[u8]) -> usize {
    key.len() + value.len() + DOCUMENT_OVERHEAD_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespaces_that_take_all_they_can_leave_room_for_the_next() {
        let red = NamespaceName::new("red").unwrap();
        let mut others = 0;
        for _ in 0..12 {
            let fits = |own: &usize| {
                SchemaUsage { own: *own, others }.check(&red, NAMESPACE_BYTES_DEFAULT).is_ok()
            };
            let own = (1..).map(|steps| steps << 16).take_while(fits).last().unwrap();
            assert!(own <= NAMESPACE_BYTES_DEFAULT);
            others += own;
        }
        assert!(others < ALL_NAMESPACES_BYTES_MAX);
        let refusal = SchemaUsage { own: 1 << 20, others }.check(&red, usize::MAX).unwrap_err();
        assert!(refusal.message.contains("namespace red would exceed its share"), "{refusal}");
    }
}
