//! The rights of one caller, and the audit of its changes.
//!
//! Without an authorizer every caller may do everything in its namespace, and a check costs one branch. A denial is audited when the
//! caller named the resource. Filters of lists and probes use [`Access::quiet`].
//!
//! Names are those that the caller types. ACLs and the audit log have the stored ones.
//!
//! Source: Kafka's `AuthHelper`.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_authorizer::{AccessDecision, AuditEntry, Authorizer};
use ottla_control_api::names::NameScope;
use ottla_control_api::security::SecuritySnapshot;
use ottla_groups::{GroupError, TopicViewer, ViewingClient};
use ottla_model::{AclOperation, AclResource, ResourceType};

use super::{Caller, Service};
use crate::security::BrokerSecurity;
use crate::security::authorized_operations::{NOT_ASKED, all_operations};
use crate::service_error::ServiceErrorKind as Kind;

/// The pause between two checks of a waiting request. Every change of the ACLs wakes all of them, and an operator may
/// make thousands in a row.
pub(super) const CHECK_PAUSE: Duration = Duration::from_millis(250);

/// The checks of one caller.
#[derive(Clone, Copy)]
pub struct Access<'a> {
    caller: &'a Caller,
    security: &'a BrokerSecurity,
    /// `None`: every check passes.
    authorizer: Option<&'a Arc<Authorizer>>,
    audits_denials: bool,
    /// Whether names are the stored ones, not the caller's.
    has_stored_names: bool,
    any_topic: Option<&'a AnyTopicMemo>,
}

/// The first result of [`Access::permits_any_topic`] in a request. It may take a look at all of the caller's ACLs, and
/// a request may have very many unknown ids.
pub(super) type AnyTopicMemo = OnceLock<(AclOperation, bool)>;

impl Service {
    /// The checks of a caller.
    pub fn access<'a>(&'a self, caller: &'a Caller) -> Access<'a> {
        Access::new(self.security(), caller)
    }

    /// The version of the ACLs; `None` without an authorizer.
    pub(super) fn acls_version(&self) -> Option<u64> {
        self.security().authorizer.as_ref().map(|authorizer| authorizer.version())
    }
}

impl<'a> Access<'a> {
    pub(super) fn new(security: &'a BrokerSecurity, caller: &'a Caller) -> Self {
        let authorizer = security.authorizer.as_ref();
        Self {
            caller,
            security,
            authorizer,
            audits_denials: true,
            has_stored_names: false,
            any_topic: None,
        }
    }

    /// The caller.
    pub fn caller(self) -> &'a Caller {
        self.caller
    }

    /// The scope of the caller's names.
    pub fn scope(self) -> NameScope {
        match self.has_stored_names {
            true => NameScope::STORED,
            false => NameScope::of_principal(&self.caller.principal)
                .allowing_reserved(self.security.store.has_escaped_names()),
        }
    }

    /// The same checks, for names that the broker has resolved or read from the state.
    pub(super) fn of_stored(self) -> Self {
        Self { has_stored_names: true, ..self }
    }

    /// The tables, if any topic has an alias.
    pub(super) fn aliases(self) -> Option<Arc<SecuritySnapshot>> {
        self.security.store.with_aliases()
    }

    /// The same checks, whose denials are not audited.
    pub fn quiet(self) -> Self {
        Self { audits_denials: false, ..self }
    }

    /// The same checks, for a request that names topics by id.
    pub(super) fn remembering(self, memo: &'a AnyTopicMemo) -> Self {
        Self { any_topic: Some(memo), ..self }
    }

    /// No further checks, for the rest of an operation that is authorized as a whole.
    pub(super) fn granted(self) -> Self {
        Self { authorizer: None, ..self }
    }

    /// Whether the namespace that the caller has entered is deleted. Its names may then be those of a later one.
    pub(super) fn has_lost_namespace(self) -> bool {
        self.caller
            .entered_namespace()
            .is_some_and(|entered| !self.security.store.is_open(&entered))
    }

    /// Checks a right on a resource, which need not exist.
    pub fn require(
        self,
        operation: AclOperation,
        kind: ResourceType,
        name: &str,
    ) -> Result<(), Kind> {
        if self.has_lost_namespace() {
            return Err(denial(kind));
        }
        let Some(authorizer) = self.authorizer else { return Ok(()) };
        let who = self.caller.requester();
        let name = &*self.scope().guarded(name);
        let is_allowed = match self.audits_denials {
            true => authorizer.authorize(who, operation, kind, name),
            false => authorizer.allows(who, operation, kind, name),
        };
        if is_allowed { Ok(()) } else { Err(denial(kind)) }
    }

    /// Checks a right on the real cluster. Only callers of `default` can have one.
    pub fn cluster(self, operation: AclOperation) -> Result<(), Kind> {
        let is_in_default = self.caller.principal.is_in_default();
        let allowed =
            self.of_stored().require(operation, ResourceType::Cluster, AclResource::CLUSTER_NAME);
        allowed.and(is_in_default.then_some(()).ok_or(Kind::ClusterDenied))
    }

    /// Checks a right on the caller's namespace, which is the resource CLUSTER of its ACLs.
    pub fn namespace(self, operation: AclOperation) -> Result<(), Kind> {
        let own = Self { has_stored_names: false, ..self };
        own.require(operation, ResourceType::Cluster, AclResource::CLUSTER_NAME)
    }

    /// Whether the caller has a right. A denial is not audited.
    pub fn permits(self, operation: AclOperation, kind: ResourceType, name: &str) -> bool {
        self.quiet().require(operation, kind, name).is_ok()
    }

    /// The rule that decides a right; `None` without an authorizer. A denial is not audited.
    pub fn decision(
        self,
        operation: AclOperation,
        kind: ResourceType,
        name: &str,
    ) -> Option<AccessDecision> {
        let stored = self.scope().guarded(name);
        Some(self.authorizer?.decision(self.caller.requester(), operation, kind, &stored))
    }

    /// Whether the caller may use the room that a table keeps for operators: it has ALTER on the cluster.
    pub(super) fn is_operator(self) -> bool {
        self.quiet().cluster(AclOperation::Alter).is_ok()
    }

    /// Waits until the caller, which has a right now, lacks it. Cancel safe.
    pub(super) async fn until_denied(
        self,
        operation: AclOperation,
        kind: ResourceType,
        name: &str,
    ) {
        let Some(authorizer) = self.authorizer else { return std::future::pending().await };
        loop {
            let version = authorizer.version();
            if self.require(operation, kind, name).is_err() {
                return;
            }
            ottla_env::delay(CHECK_PAUSE).await;
            authorizer.changed(version).await;
        }
    }

    /// Whether the caller's changes are logged.
    pub(super) fn is_audited(self) -> bool {
        self.security.is_audited(self.caller)
    }

    /// Whether the caller has a right on at least one name of a topic. A denial is not audited.
    pub(super) fn permits_any_topic(self, operation: AclOperation) -> bool {
        use AclOperation::{Alter, Delete, Describe, Read, Write};
        let Some(authorizer) = self.authorizer else { return true };
        let allows = |one| authorizer.allows_any(self.caller.requester(), one, ResourceType::Topic);
        // Kafka's check by type knows no implied operations.
        let decide = || match operation {
            Describe => [Describe, Read, Write, Delete, Alter].into_iter().any(allows),
            _ => allows(operation),
        };
        match self.any_topic.map(|memo| *memo.get_or_init(|| (operation, decide()))) {
            Some((decided, is_allowed)) if decided == operation => is_allowed,
            _ => decide(),
        }
    }

    /// Checks that the caller may get a producer id: IDEMPOTENT_WRITE on the cluster, or WRITE on any topic.
    pub(super) fn idempotent_write(self) -> Result<(), Kind> {
        let Some(authorizer) = self.authorizer else { return Ok(()) };
        let who = self.caller.requester();
        let is_allowed = self.quiet().namespace(AclOperation::IdempotentWrite).is_ok()
            || authorizer.authorize_any(who, AclOperation::Write, ResourceType::Topic);
        if is_allowed { Ok(()) } else { Err(Kind::ClusterDenied) }
    }

    /// The caller's operations on a resource, as Kafka's set of bits (KIP-430), if a request asks for them.
    pub fn operations(self, is_asked: bool, kind: ResourceType, name: &str) -> i32 {
        match self.authorizer {
            _ if !is_asked => NOT_ASKED,
            Some(authorizer) => {
                let stored = self.scope().guarded(name);
                authorizer.authorized_operations(self.caller.requester(), kind, &stored)
            }
            None => all_operations(kind),
        }
    }

    /// The same for the cluster. A caller that may not describe it sees none.
    pub fn cluster_operations(self, is_asked: bool) -> i32 {
        if is_asked && self.quiet().namespace(AclOperation::Describe).is_err() {
            return 0;
        }
        self.operations(is_asked, ResourceType::Cluster, AclResource::CLUSTER_NAME)
    }

    /// The caller as a member of a group, whose coordinator assigns it only topics that it may describe.
    pub fn viewer(self) -> Option<TopicViewer> {
        let Caller { principal, groups, address, .. } = self.caller;
        let authorizer = Arc::clone(self.authorizer?);
        let client = ViewingClient {
            principal: principal.clone(),
            groups: groups.clone(),
            host: address.ip(),
        };
        Some(TopicViewer { authorizer, client })
    }

    /// Begins the audit of a change. `action` is the name of Kafka's API.
    pub fn audit(self, action: &'static str, kind: ResourceType, name: &str) -> AuditEntry {
        self.security.audit(self.caller, action).resource(kind, &*self.scope().stored(kind, name))
    }
}

fn denial(kind: ResourceType) -> Kind {
    match kind {
        ResourceType::Topic => Kind::TopicDenied,
        ResourceType::Group => Kind::Group(GroupError::Denied),
        ResourceType::Cluster => Kind::ClusterDenied,
        ResourceType::TransactionalId => Kind::TransactionalIdDenied,
        ResourceType::DelegationToken | ResourceType::User => Kind::TokenDenied,
    }
}
