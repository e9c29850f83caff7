//! The rights and quotas of the owners of background work, also on a node without a broker.
//!
//! Every node follows the users, ACLs and quotas, so a compactor decides as a broker does. On a node with a broker, the work
//! shares its accounts with the owner's clients. A compactor without a broker has accounts of its own, as one more broker
//! would, and gets its part of each namespace's limit from the leader.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_authorizer::{Authorizer, AuthorizerOptions};
use ottla_control_api::namespace_limits::{
    NamespaceLimit, NamespaceMeasure, NamespaceReport, REPORT_INTERVAL, RecordFlow,
};
use ottla_control_api::security::QuotaKind;
use ottla_control_api::topic_configs::{TopicWork, TopicWorkOwner};
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{ControlPlane, TypedCalls as _, queries};
use ottla_env::delay;
use ottla_model::{AclOperation, BrokerId, NamespaceName, ResourceType, TopicName};
use ottla_telemetry::Metrics;
use tokio::time::{Instant, timeout};

use super::owners::owner_address;
use super::{Access, Caller, Service, ServiceError, ServiceErrorKind as Kind};
use crate::options::LISTENER_DEFAULT;
use crate::security::BrokerSecurity;
use crate::security::quotas::limits::RATE_GRANT_LIFE;
use crate::security::quotas::{
    FlowConditions, QuotaDemand, QuotaLedger, QuotaMeter, QuotaTicket, wanted_rates,
};

/// Decides what the owners of a node's background work may do now. Cheap to clone.
#[derive(Clone)]
pub struct WorkAuthority {
    security: Arc<BrokerSecurity>,
    quotas: Arc<QuotaLedger>,
    /// Only on a compactor without a broker and without `security.authorization`.
    substitutes: Option<Arc<SubstituteAuthorizers>>,
}

/// The authorizers of a compactor whose own settings have none, made on first use.
struct SubstituteAuthorizers {
    /// Without and with `security.allow_everyone_if_no_acl_found`.
    by_leniency: [OnceLock<Arc<BrokerSecurity>>; 2],
    metrics: Arc<Metrics>,
}

/// The owner of some work, who exists and has the right that the work needs on its topic.
pub struct ActingOwner {
    security: Arc<BrokerSecurity>,
    quotas: Arc<QuotaLedger>,
    caller: Caller,
}

impl Service {
    /// The authority of this broker's node.
    pub fn work_authority(&self) -> WorkAuthority {
        let security = Arc::clone(&self.security);
        WorkAuthority { security, quotas: Arc::clone(&self.quotas), substitutes: None }
    }
}

impl WorkAuthority {
    /// The authority of a compactor without a broker. The node also runs [`Self::share_namespace_rates`].
    pub fn without_broker(security: BrokerSecurity, metrics: &Arc<Metrics>) -> Self {
        let ledger =
            QuotaLedger::new(security.store.subscribe(), Arc::clone(metrics), Arc::default());
        let substitutes = security.authorizer.is_none().then(|| SubstituteAuthorizers {
            by_leniency: Default::default(),
            metrics: Arc::clone(metrics),
        });
        Self {
            security: Arc::new(security),
            quotas: Arc::new(ledger),
            substitutes: substitutes.map(Arc::new),
        }
    }

    /// Follows the byte rates of namespaces on a node without a broker, and asks the leader for its part of those in use.
    /// Never returns.
    pub async fn share_namespace_rates(self, control: Arc<dyn ControlPlane>, node: BrokerId) {
        /// Until the leader's first grant, the node assumes that one broker uses the rate too.
        const SHARERS: usize = 2;
        let rates = &self.quotas.rates;
        let mut changes = self.security.store.subscribe();
        let mut revision = None;
        let mut has_rates = false;
        loop {
            let tables = changes.borrow_and_update().clone();
            if let Some(tables) = tables.filter(|new| Some(new.revisions().namespaces) != revision)
            {
                revision = Some(tables.revisions().namespaces);
                let limits = tables.namespaces().map(|entry| (&entry.name, &entry.limits));
                let wanted = wanted_rates(limits, &[]);
                has_rates = !wanted.is_empty();
                rates.set(wanted, SHARERS);
            }
            if !has_rates && changes.changed().await.is_ok() {
                continue;
            }
            let began = Instant::now();
            delay(REPORT_INTERVAL).await;
            rates.tick(began.elapsed(), SHARERS, [FlowConditions::default(); 2]);
            let demands = rates.demands();
            if demands.is_empty() {
                continue;
            }
            let connections = Default::default();
            let report =
                NamespaceReport { broker: node, demands, connections, needs_stored_bytes: false };
            let asked = control.ask(queries::report_namespaces(report));
            if let Ok(Ok(grants)) = timeout(RATE_GRANT_LIFE, asked).await {
                rates.grant(&grants.rates);
            }
        }
    }

    /// Waits until this node has all users and ACLs that the leader has now.
    pub async fn catch_up(&self) -> Result<(), ServiceError> {
        self.security.store.current().await?;
        Ok(())
    }

    /// The `stored.bytes` of a namespace, if it has that limit.
    pub fn stored_bytes_limit(&self, namespace: &NamespaceName) -> Option<u64> {
        let tables = self.security.store.snapshot()?;
        let limit = NamespaceLimit::Hard(NamespaceMeasure::StoredBytes);
        limit.value_in(&tables.namespace(namespace)?.limits)
    }

    /// The owner of a topic's work, for its next step. `None`: the work has no owner, and runs on behalf of the cluster.
    /// `task` is its client id.
    ///
    /// # Errors
    /// When the owner is deleted or revoked, or lacks the right that the work needs. The message has the remedy.
    pub fn owner_of(
        &self,
        work: TopicWork,
        topic: &TopicInfo,
        task: &str,
    ) -> Result<Option<ActingOwner>, ServiceError> {
        let stored = work.owner(&topic.configs);
        let stored = stored.map_err(|reason| ServiceError::fixed(Kind::Unsupported, reason))?;
        let Some(stored) = stored else { return Ok(None) };
        let security = self.security_for(&stored);
        let caller = caller_of(&security, &stored, task)?;
        let right = work.needed_right();
        if !has_topic_right(Access::new(&security, &caller), right, topic) {
            let message = format!(
                "its owner {} lacks {right} on the topic: grant that right, or set {} again as a user who has it",
                caller.principal.local(),
                work.main_config()
            );
            return Err(ServiceError::new(Kind::TopicDenied, message));
        }
        Ok(Some(ActingOwner { security, quotas: Arc::clone(&self.quotas), caller }))
    }

    fn security_for(&self, owner: &TopicWorkOwner) -> Arc<BrokerSecurity> {
        let authorization = owner.authorization.filter(|terms| !terms.is_super_user);
        let Some((substitutes, terms)) = self.substitutes.as_ref().zip(authorization) else {
            return Arc::clone(&self.security);
        };
        let substitute = || {
            let options = AuthorizerOptions {
                allow_everyone_if_no_acl_found: terms.allows_without_acls,
                ..AuthorizerOptions::default()
            };
            let tables = self.security.store.subscribe();
            let authorizer = Arc::new(Authorizer::new(options, tables, &substitutes.metrics));
            Arc::new(BrokerSecurity { authorizer: Some(authorizer), ..(*self.security).clone() })
        };
        let slot = &substitutes.by_leniency[usize::from(terms.allows_without_acls)];
        Arc::clone(slot.get_or_init(substitute))
    }
}

/// The owner as a caller in the namespace in which it has ordered the work.
fn caller_of(
    security: &BrokerSecurity,
    TopicWorkOwner { user, .. }: &TopicWorkOwner,
    task: &str,
) -> Result<Caller, ServiceError> {
    let tables = security.store.snapshot().ok_or(Kind::TimedOut)?;
    let at_home = Caller {
        principal: user.principal.at_home(),
        groups: Arc::clone(&user.groups),
        client_id: task.into(),
        ..Caller::new(LISTENER_DEFAULT.into(), owner_address(&tables, user)?)
    };
    if user.principal.is_visitor() && !Access::new(security, &at_home).is_operator() {
        let message = format!(
            "its owner {} has entered the namespace as an operator, and now lacks ALTER on the cluster; configure it \
             again to become the owner",
            at_home.principal
        );
        return Err(ServiceError::new(Kind::ClusterDenied, message));
    }
    let namespace = NamespaceName::of_principal(&user.principal);
    let namespace_id = tables.open_namespace(&namespace).map(|entry| entry.id);
    if namespace_id.is_none() && !namespace.is_default() {
        return Err(ServiceError::fixed(Kind::ClusterDenied, "its namespace is deleted"));
    }
    Ok(Caller { principal: user.principal.clone(), namespace_id, ..at_home })
}

/// The stored names of a topic in its own namespace, its own name first.
fn own_names(access: Access<'_>, topic: &TopicInfo) -> Vec<TopicName> {
    let home = NamespaceName::prefix_in(topic.name.as_str());
    let tables = access.aliases();
    let aliases = tables.iter().flat_map(|tables| tables.aliases_of(topic.id));
    let at_home = aliases.filter(|alias| NamespaceName::prefix_in(alias.name.as_str()) == home);
    std::iter::once(topic.name.clone()).chain(at_home.map(|alias| alias.name.clone())).collect()
}

/// Whether a caller has a right on a topic under any of those names.
pub(super) fn has_topic_right(access: Access<'_>, right: AclOperation, topic: &TopicInfo) -> bool {
    let permits =
        |name: &TopicName| access.of_stored().permits(right, ResourceType::Topic, name.as_str());
    permits(&topic.name) || own_names(access, topic).iter().any(permits)
}

impl ActingOwner {
    /// Its rights.
    pub fn access(&self) -> Access<'_> {
        Access::new(&self.security, &self.caller)
    }

    /// The names of a topic of its namespace, as it types them. The topic's own name is first.
    pub fn names_of(&self, topic: &TopicInfo) -> Vec<String> {
        let scope = self.access().scope();
        let shown =
            |name: &TopicName| scope.shown(ResourceType::Topic, name.as_str()).map(str::to_owned);
        own_names(self.access(), topic).iter().filter_map(shown).collect()
    }

    /// The time after which its quota and its namespace's limit allow a read; zero if they do now.
    pub fn read_pause(&self) -> Duration {
        let own = self.quotas.pause(&self.caller, QuotaKind::ConsumerByteRate);
        own.max(self.quotas.namespace_pause(&self.caller, RecordFlow::Fetch))
    }

    /// Waits for its turn among the fetches that share its quotas. The work charges the read to the ticket; `None` if no quota
    /// applies. Cancel safe.
    pub async fn admit_read(&self) -> Option<QuotaTicket> {
        let mut meter = QuotaMeter::new(Arc::clone(&self.quotas), Arc::default());
        meter.admit(&self.caller, QuotaDemand::Fetch).await
    }
}
