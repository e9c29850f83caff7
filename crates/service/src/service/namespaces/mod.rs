//! Namespaces: their creation, limits, contents and deletion, and the visits of operators.

mod contents;
mod deletion;

pub use contents::NamespaceContents;

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;

use ottla_control_api::namespace_limits;
use ottla_control_api::security::{
    NamespaceChange, NamespaceEntry, NamespaceStep, SecurityChange, SecurityEntry, SecurityError,
    SecurityRefusal,
};
use ottla_control_api::stray_names::{StrayName, find_stray_names};
use ottla_format::feature_level::NAMESPACES_FROM;
use ottla_model::admin_port::NAMESPACE_TAG;
use ottla_model::{ClusterId, NamespaceName};

use super::{AclOperation, Caller, Service, ServiceError, ServiceErrorKind as Kind};
use crate::configs::topic::has_level;

/// The refusal of a name that could be a stored one.
pub(super) const RESERVED_NAME: &str =
    "a name that begins like ~ottla~name~ is reserved for namespaces: choose another one";

/// The beginnings of the broker configs that the clients of every namespace see: defaults, bounds and ports.
const COMMON_BROKER_CONFIGS: [&str; 20] = [
    "allow.everyone.",
    "auto.create.topics.",
    "compression.",
    "default.replication.factor",
    "delete.topic.",
    "group.",
    "log.cleaner.",
    "log.cleanup.",
    "log.message.",
    "log.retention.",
    "log.roll.",
    "log.segment.",
    "message.max.bytes",
    "min.insync.replicas",
    "num.partitions",
    "offsets.",
    "ottla.admin.listen",
    "ottla.registry.listen",
    "transaction.",
    "transactional.",
];

/// A namespace without its contents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamespaceSummary {
    /// Its name.
    pub name: NamespaceName,
    /// The cluster id that its clients see.
    pub cluster_id: ClusterId,
    /// Whether its deletion has begun, and not ended.
    pub is_deleting: bool,
    /// Its limits.
    pub limits: BTreeMap<String, String>,
}

/// Whether the clients of another namespace than `default` see a broker config.
pub(super) fn is_shown_in_namespaces(config: &str) -> bool {
    COMMON_BROKER_CONFIGS.iter().any(|start| config.starts_with(start))
}

pub(super) fn namespace_named(name: &str) -> Result<NamespaceName, ServiceError> {
    NamespaceName::new(name)
        .map_err(|error| ServiceError::new(Kind::InvalidRequest, error.to_string()))
}

fn unknown(name: &NamespaceName) -> ServiceError {
    let message = format!("the namespace {name} does not exist: see `ottla namespace list`");
    ServiceError::new(Kind::ResourceNotFound, message)
}

fn checked_limits(
    limits: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, ServiceError> {
    namespace_limits::check(limits)
        .map_err(|message| ServiceError::new(Kind::InvalidConfig, message))
}

fn step_of(entry: &NamespaceEntry, step: NamespaceStep) -> SecurityChange {
    SecurityChange::ChangeNamespace(
        NamespaceChange { name: entry.name.clone(), id: entry.id, step }.into(),
    )
}

impl Service {
    /// Creates a namespace. Needs ALTER on the cluster.
    pub async fn create_namespace(
        &self,
        caller: &Caller,
        name: &str,
        limits: BTreeMap<String, String>,
    ) -> Result<NamespaceSummary, ServiceError> {
        let name = self.operated_namespace(caller, name).await?;
        let entry = self.new_entry(name, checked_limits(&limits)?);
        let exists = || {
            let message =
                format!("the namespace {} exists, or its deletion has not ended", entry.name);
            ServiceError::new(Kind::DuplicateResource, message)
        };
        if entry.name.is_default() {
            return Err(exists());
        }
        self.check_no_stray_names(&entry.name).await?;
        let audit =
            self.security.audit(caller, "CreateNamespace").resource("NAMESPACE", &entry.name);
        let audit = audit
            .with_configs("limits", entry.limits.iter().map(|(name, value)| (name, Some(value))));
        let put = SecurityChange::Put(SecurityEntry::Namespace(Arc::clone(&entry)));
        let created = self.change_one(caller, put).await.map_err(|error| match error {
            SecurityError::Refused(SecurityRefusal::NameTaken) => exists(),
            error => error.into(),
        });
        audit.finish(&created);
        self.confirmed(created.map(|_| self.summary(&entry))).await
    }

    /// Sets limits of a namespace. `None` removes one. Needs ALTER on the cluster.
    pub async fn alter_namespace(
        &self,
        caller: &Caller,
        name: &str,
        mut changes: BTreeMap<String, Option<String>>,
    ) -> Result<NamespaceSummary, ServiceError> {
        let name = self.operated_namespace(caller, name).await?;
        if name.is_default() {
            let put = SecurityEntry::Namespace(default_entry());
            self.change_one(caller, SecurityChange::Put(put)).await?;
        }
        let entry = self.current_entry(&name).await?;
        let mut limits = entry.limits.clone();
        for (limit, value) in &changes {
            let known = namespace_limits::check_name(limit);
            known.map_err(|message| ServiceError::new(Kind::InvalidConfig, message))?;
            limits.remove(limit);
            limits.extend(value.clone().map(|value| (limit.clone(), value)));
        }
        let limits = checked_limits(&limits)?;
        changes.iter_mut().for_each(|(limit, value)| *value = limits.get(limit).cloned());
        let audit = self.security.audit(caller, "AlterNamespace").resource("NAMESPACE", &name);
        let audit = super::configs::with_changes(audit, &entry.limits, &changes);
        let changed =
            self.change_one(caller, step_of(&entry, NamespaceStep::SetLimits(changes))).await;
        audit.finish(&changed);
        changed?;
        self.confirmed(Ok(NamespaceSummary { limits, ..self.summary(&entry) })).await
    }

    /// All namespaces, `default` first. A caller of another one sees only its own. Needs DESCRIBE on the caller's.
    pub async fn list_namespaces(
        &self,
        caller: &Caller,
    ) -> Result<Vec<NamespaceSummary>, ServiceError> {
        self.access(caller).namespace(AclOperation::Describe).map_err(ServiceError::explained)?;
        let tables = self.security.store.current().await?;
        let own = caller.namespace();
        let implied = tables.namespace(&NamespaceName::default()).is_none().then(default_entry);
        let entries = implied.iter().chain(tables.namespaces());
        let visible = entries.filter(|entry| own.is_default() || entry.name == own);
        Ok(visible.map(|entry| self.summary(entry)).collect())
    }

    /// Refuses a new namespace that would adopt a user or a group of `default`.
    async fn check_no_stray_names(&self, namespace: &NamespaceName) -> Result<(), ServiceError> {
        let tables = self.security.store.current().await?;
        let strays = find_stray_names(&*self.context.control, &tables).await?;
        let adopted = strays.iter().find(|stray| stray.name.starts_with(namespace.prefix()));
        let Some(StrayName { kind, name }) = adopted else { return Ok(()) };
        let message = format!(
            "the {kind} {name} has the prefix of the namespace {namespace}: run `ottla cluster \
             upgrade finalize` first, which keeps the two apart"
        );
        Err(ServiceError::new(Kind::PolicyViolation, message))
    }

    /// Whether the cluster has a namespace besides `default`, or has deleted one. Needs no right.
    pub async fn has_had_namespaces(&self) -> Result<bool, ServiceError> {
        let tables = self.security.store.current().await?;
        Ok(tables.has_named_namespaces() || Box::pin(self.has_deleted_namespace()).await?)
    }

    /// The caller as it acts within a namespace, with all rights there. Any other than its own needs ALTER on the
    /// cluster.
    pub fn enter_namespace(&self, caller: &Caller, name: &str) -> Result<Caller, ServiceError> {
        let name = namespace_named(name)?;
        let at_home = Caller { principal: caller.principal.at_home(), ..caller.clone() };
        if at_home.namespace() == name {
            return Ok(at_home);
        }
        self.access(&at_home).cluster(AclOperation::Alter).map_err(ServiceError::explained)?;
        let principal = at_home.principal.visiting(&name);
        let namespace_id = Some(self.namespace_id(&name).ok_or_else(|| unknown(&name))?);
        Ok(Caller { principal, namespace_id, ..at_home })
    }

    /// Binds a caller without a login to the present namespace of its principal, and checks that namespace.
    pub(super) fn bind_to_namespace(&self, caller: &mut Caller) -> Result<(), ServiceError> {
        if caller.namespace_id.is_none() && !caller.principal.is_in_default() {
            let name = caller.namespace();
            caller.namespace_id = Some(self.namespace_id(&name).ok_or_else(|| unknown(&name))?);
        }
        self.check_namespace(caller)
    }

    /// Moves the caller of a Kafka request into the namespace that its client id names, or back into its own.
    ///
    /// # Errors
    /// The reason for which its connection ends.
    pub fn follow_namespace_tag(&self, caller: &mut Caller) -> Result<(), &'static str> {
        if !caller.principal.is_visitor() && self.bind_to_namespace(caller).is_err() {
            return Err("its namespace is deleted");
        }
        let Some((_, tagged)) = caller.client_id.split_once(NAMESPACE_TAG) else {
            if caller.principal.is_visitor() {
                caller.principal = caller.principal.at_home();
            }
            return Ok(());
        };
        let name = tagged.split([',', '|', ' ']).next().unwrap_or_default();
        *caller = self.enter_namespace(caller, name).map_err(|error| match error.kind {
            Kind::ClusterDenied => "ottla_namespace in the client id needs ALTER on the cluster",
            _ => "ottla_namespace in the client id names no namespace that exists",
        })?;
        Ok(())
    }

    /// Checks that the caller's namespace exists, is not being deleted, and is the one that it has entered.
    ///
    /// Front ends repeat this before they respond: a request that has stalled may have read a later namespace.
    pub fn check_namespace(&self, caller: &Caller) -> Result<(), ServiceError> {
        let name = caller.namespace();
        let is_entered = |id| caller.namespace_id.is_none_or(|entered| entered == id);
        if name.is_default() || self.namespace_id(&name).is_some_and(is_entered) {
            Ok(())
        } else {
            Err(unknown(&name))
        }
    }

    /// The cluster id that a caller sees.
    pub fn cluster_id_for(&self, caller: &Caller) -> ClusterId {
        let name = caller.namespace();
        let id = (!name.is_default()).then(|| self.namespace_id(&name)).flatten();
        name.cluster_id(self.cluster_id(), id.unwrap_or_default())
    }

    /// Waits until the deletion of a namespace begins. Returns at once for an unknown one, and never for `default`.
    pub async fn until_namespace_ends(&self, name: &NamespaceName) {
        if name.is_default() {
            return pending().await;
        }
        let mut tables = self.security.store.subscribe();
        let id = self.namespace_id(name);
        while id.is_some() && id == self.namespace_id(name) {
            // An operator may make thousands of changes in a row.
            ottla_env::delay(super::access::CHECK_PAUSE).await;
            if tables.changed().await.is_err() {
                return pending().await;
            }
        }
    }

    /// Whether the caller has ALTER on the real cluster, also while it visits a namespace.
    pub(super) fn is_cluster_operator(&self, caller: &Caller) -> bool {
        caller.principal.is_visitor() || self.access(caller).is_operator()
    }

    /// Checks that the cluster's feature level has namespaces and aliases.
    pub(super) async fn check_namespaces_enabled(&self) -> Result<(), ServiceError> {
        let message = "namespaces and aliases need a higher feature level: run `ottla cluster upgrade finalize`";
        let is_enabled = has_level(&self.context, NAMESPACES_FROM).await?;
        is_enabled.then_some(()).ok_or(ServiceError::fixed(Kind::Unsupported, message))
    }

    /// Makes one change. Returns whether it has changed anything.
    pub(super) async fn change_one(
        &self,
        caller: &Caller,
        change: SecurityChange,
    ) -> Result<bool, SecurityError> {
        self.change_security(caller, vec![change]).await.pop().expect("one result for each change")
    }

    /// The name of a namespace that the caller may create, change and delete.
    async fn operated_namespace(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<NamespaceName, ServiceError> {
        self.access(caller).cluster(AclOperation::Alter).map_err(ServiceError::explained)?;
        self.check_namespaces_enabled().await?;
        namespace_named(name)
    }

    fn namespace_id(&self, name: &NamespaceName) -> Option<u128> {
        self.security.store.snapshot()?.open_namespace(name).map(|entry| entry.id)
    }

    async fn current_entry(
        &self,
        name: &NamespaceName,
    ) -> Result<Arc<NamespaceEntry>, ServiceError> {
        let stored = self.security.store.current().await?.namespace(name).cloned();
        stored.or_else(|| name.is_default().then(default_entry)).ok_or_else(|| unknown(name))
    }

    fn new_entry(
        &self,
        name: NamespaceName,
        limits: BTreeMap<String, String>,
    ) -> Arc<NamespaceEntry> {
        let id = NamespaceEntry::new_id(self.now(), self.random().u128());
        Arc::new(NamespaceEntry { name, id, is_deleting: false, limits })
    }

    fn summary(&self, entry: &NamespaceEntry) -> NamespaceSummary {
        NamespaceSummary {
            name: entry.name.clone(),
            cluster_id: entry.name.cluster_id(self.cluster_id(), entry.id),
            is_deleting: entry.is_deleting,
            limits: entry.limits.clone(),
        }
    }
}

/// The entry of `default` before its first limit.
fn default_entry() -> Arc<NamespaceEntry> {
    Arc::new(NamespaceEntry {
        name: NamespaceName::default(),
        id: 0,
        is_deleting: false,
        limits: BTreeMap::new(),
    })
}
