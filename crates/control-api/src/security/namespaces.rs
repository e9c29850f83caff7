//! The namespaces of a snapshot, and the part of it that each of them sees.

use std::sync::Arc;

use ottla_model::{NamespaceName, ResourceType};

use super::{NamespaceEntry, SecurityEntry, SecuritySnapshot};
use crate::names::NameScope;

impl SecuritySnapshot {
    /// The entry of a namespace, also during its deletion. `default` has one only for its limits.
    pub fn namespace(&self, name: &NamespaceName) -> Option<&Arc<NamespaceEntry>> {
        self.namespaces.get(name)
    }

    /// The same, unless its deletion has begun.
    pub fn open_namespace(&self, name: &NamespaceName) -> Option<&Arc<NamespaceEntry>> {
        self.namespace(name).filter(|entry| !entry.is_deleting)
    }

    /// All entries of namespaces, by name.
    pub fn namespaces(&self) -> impl Iterator<Item = &Arc<NamespaceEntry>> {
        self.namespaces.values()
    }

    /// Whether there is a namespace besides `default`, which has an entry once it has limits.
    pub fn has_named_namespaces(&self) -> bool {
        self.namespaces().any(|entry| !entry.name.is_default())
    }

    /// Whether clients of `default` can use reserved names.
    pub fn has_escaped_names(&self) -> bool {
        self.has_escaped_names
    }

    /// Whether there is any entry of a namespace.
    pub fn has_namespaces(&self) -> bool {
        !self.namespaces.is_empty()
    }

    /// The users and quotas of a scope under their clients' names. Its other tables may be empty.
    pub fn users_and_quotas_in(self: &Arc<Self>, scope: &NameScope) -> Arc<Self> {
        if scope.is_root() && !self.has_namespaces() && !self.has_escaped_names {
            return Arc::clone(self);
        }
        let credentials = self.users().flat_map(|stored| {
            let shown = scope.shown(ResourceType::User, stored);
            shown.into_iter().flat_map(move |user| {
                self.credentials_of(stored).map(move |(mechanism, credential)| {
                    let credential = Arc::clone(credential);
                    SecurityEntry::Credential { user: user.into(), mechanism, credential }
                })
            })
        });
        let entities =
            self.quotas().filter_map(|(entity, quotas)| Some((scope.shown_quota(entity)?, quotas)));
        let quotas = entities.flat_map(|(entity, quotas)| {
            quotas.iter().map(move |(kind, value)| SecurityEntry::Quota {
                entity: entity.clone(),
                kind,
                value,
            })
        });
        Arc::new(credentials.chain(quotas).collect())
    }
}
