//! A broker with an authorizer, whose ACLs a test changes. Clients on its socket are anonymous.

mod apis;
mod audit;
mod groups;
mod layers;
mod neighbours;
mod owned;
mod records;
mod streams_apis;
mod tenants;
mod topics;

use std::collections::BTreeSet;
use std::sync::Arc;

use kafka_protocol::protocol::StrBytes;
use ottla_authorizer::{Authorizer, AuthorizerOptions};
use ottla_control_api::names::NameScope;
use ottla_control_api::security::{SecurityChange, SecurityEntry, SecurityKey, SecuritySnapshot};
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, NamespaceName, PatternType, Principal,
    ResourceType,
};
use ottla_service::{Caller, NewTopic, TopicChangeOptions, TopicKey};
use ottla_test_kit::MemoryControl;
use tokio::sync::watch;
use uuid::Uuid;

use crate::request::ErrorCodes;
use crate::testing::{Client, World, caller};

const TOPIC_DENIED: i16 = 29;
const GROUP_DENIED: i16 = 30;
const CLUSTER_DENIED: i16 = 31;
const TRANSACTION_DENIED: i16 = 53;

struct GuardedWorld {
    /// That of the listener.
    namespace: NamespaceName,
    world: World,
    client: Client,
    tables: watch::Sender<Option<Arc<SecuritySnapshot>>>,
}

impl GuardedWorld {
    /// A broker without ACLs.
    async fn start() -> Self {
        Self::within(NamespaceName::default()).await
    }

    async fn within(namespace: NamespaceName) -> Self {
        let (tables, watched) = watch::channel(Some(Arc::default()));
        let (control, store) = (MemoryControl::default(), ottla_object_io::memory());
        let world = World::assemble(control, store, |broker, parts| {
            let super_users = [admin().principal].into();
            let options = AuthorizerOptions { super_users, ..AuthorizerOptions::default() };
            let authorizer = Authorizer::new(options, watched, &parts.metrics);
            parts.security.authorizer = Some(Arc::new(authorizer));
            broker.listeners[0].namespace = Some(namespace.clone());
        })
        .await;
        if !namespace.is_default() {
            let service = world.broker.service();
            service
                .create_namespace(&admin(), namespace.as_str(), Default::default())
                .await
                .unwrap();
        }
        Self { client: world.client().await, world, tables, namespace }
    }

    /// The super user, within the listener's namespace.
    fn admin(&self) -> Caller {
        self.world.broker.service().enter_namespace(&admin(), self.namespace.as_str()).unwrap()
    }

    /// Replaces all ACLs.
    fn set(&self, acls: &[AclBinding]) {
        self.tables.send_modify(|tables| {
            let tables = Arc::make_mut(tables.as_mut().unwrap());
            for old in tables.acls().cloned().collect::<Vec<_>>() {
                tables.apply(&SecurityChange::Remove(SecurityKey::Acl(old)));
            }
            for new in acls {
                let stored = NameScope::of(&self.namespace).stored_acl(new);
                tables.apply(&SecurityChange::Put(SecurityEntry::Acl(stored)));
            }
        });
    }

    /// Ensures that a topic with one partition exists, and returns its id.
    async fn topic(&self, name: &str) -> Uuid {
        let (service, admin) = (self.world.broker.service(), self.admin());
        let (assignments, configs) = (Vec::new(), Vec::new());
        let topic =
            NewTopic { name, partitions: Some(1), replication_factor: None, assignments, configs };
        service.create_topics(&admin, vec![topic], TopicChangeOptions::default()).await;
        let found = service.describe_topics(&admin, vec![TopicKey::Name(name)], false).await;
        Uuid::from_u128(found[0].as_ref().unwrap().id.0)
    }

    /// The names of all stored topics.
    async fn topic_names(&self) -> Vec<String> {
        let topics = self.world.broker.service().list_topics(&self.admin()).await;
        let names = topics.iter().map(|topic| topic.name.to_string());
        names.filter(|name| name != OFFSETS_TOPIC).collect()
    }
}

const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The super user.
fn admin() -> Caller {
    Caller { principal: Principal::user("admin"), ..caller() }
}

fn allow(kind: ResourceType, name: &str, operation: AclOperation) -> AclBinding {
    AclBinding {
        resource: AclResource { kind, pattern: PatternType::Literal, name: name.into() },
        principal: Principal::anonymous(),
        host: AclBinding::WILDCARD.into(),
        operation,
        permission: AclPermission::Allow,
    }
}

fn on_topic(name: &str, operation: AclOperation) -> AclBinding {
    allow(ResourceType::Topic, name, operation)
}

fn on_group(name: &str, operation: AclOperation) -> AclBinding {
    allow(ResourceType::Group, name, operation)
}

fn on_cluster(operation: AclOperation) -> AclBinding {
    allow(ResourceType::Cluster, AclResource::CLUSTER_NAME, operation)
}

fn denied(acl: AclBinding) -> AclBinding {
    AclBinding { permission: AclPermission::Deny, ..acl }
}

/// The errors in a response.
fn errors(response: &impl ErrorCodes) -> BTreeSet<i16> {
    let mut codes = BTreeSet::new();
    response.for_each_code(&mut |code| _ = codes.insert(code));
    codes.remove(&0);
    codes
}

/// A name of any of the protocol's types.
fn text<T: From<StrBytes>>(text: &str) -> T {
    StrBytes::from(text.to_owned()).into()
}

/// Adds an element to a list, and returns it.
fn add<T: Default>(list: &mut Vec<T>) -> &mut T {
    list.push(T::default());
    list.last_mut().unwrap()
}

/// Kafka's set of bits for these operations.
fn bits(operations: &[AclOperation]) -> i32 {
    operations.iter().map(|operation| 1 << operation.code()).sum()
}
