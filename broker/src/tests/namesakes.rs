//! A namespace is deleted and created again, while a request has stalled or a broker has not heard of it.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kafka_protocol::messages::*;
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{AppliedCommand, CallError, CallFuture, ControlPlane, Query, QueryResult};
use ottla_env::Random;
use ottla_format::command::{CommandBody, DocumentRange};
use ottla_model::{BrokerId, NamespaceName};
use ottla_service::owned::{OwnedChange, OwnedVersion};
use ottla_service::{Caller, Service};
use ottla_test_kit::{MemoryControl, TestNetwork};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::{create, fetch, produced};
use crate::testing::{World, batch, caller};

const SCHEMA: &str = "~ottla~red~sr\0\0v\0\0subject\0";

const A_MOMENT: Duration = Duration::from_secs(1);

/// A control plane that can delay the next list of the jobs.
struct StallingControl {
    inner: Arc<dyn ControlPlane>,
    stall: Arc<Mutex<Option<oneshot::Receiver<()>>>>,
}

#[async_trait]
impl ControlPlane for StallingControl {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        self.inner.propose(command)
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        let stall = self.stall.lock().take_if(|_| matches!(query, Query::Jobs));
        if let Some(stall) = stall {
            stall.await.unwrap();
        }
        self.inner.query(query).await
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        self.inner.watch(start)
    }
}

/// Creates the namespace, and returns an operator within it.
async fn create_red(service: &Service) -> Caller {
    service.create_namespace(&caller(), "red", Default::default()).await.unwrap();
    service.enter_namespace(&caller(), "red").unwrap()
}

async fn replace_red(service: &Service) -> Caller {
    service.delete_namespace(&caller(), "red").await.unwrap();
    create_red(service).await
}

async fn add_schema(service: &Service, tenant: &Caller) -> bool {
    let mut documents = service.documents(tenant);
    documents.write(SCHEMA.into(), Some("a schema".into()));
    documents.commit().await.is_ok()
}

async fn has_schema(service: &Service) -> bool {
    let found = service.documents(&caller()).read(vec![DocumentRange::Key(SCHEMA.into())]).await;
    !found.unwrap()[0].is_empty()
}

/// A broker with a listener of the namespace, which exists.
async fn broker_of_red() -> World {
    let world = World::with(|options| {
        options.listeners[0].namespace = NamespaceName::new("red").ok();
    })
    .await;
    create_red(world.broker.service()).await;
    world
}

/// Another broker, beside one whose security tables stand still from now on.
async fn beside_stale(stale: &World) -> World {
    stale.control.hold_security_watches(true);
    World::assemble(stale.control.clone(), Arc::clone(&stale.store), |options, parts| {
        options.node_id = BrokerId(2);
        // With the same seed, it would repeat the ids of the deleted namespace and topic.
        parts.random = Random::seeded(3);
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn a_deletion_that_wakes_leaves_the_schemas_of_a_later_namespace() {
    let _network = TestNetwork::default().enter();
    let stall = Arc::new(Mutex::new(None));
    let world = World::assemble(MemoryControl::default(), ottla_object_io::memory(), |_, parts| {
        let inner = Arc::clone(&parts.control);
        parts.control = Arc::new(StallingControl { inner, stall: Arc::clone(&stall) });
    })
    .await;
    let service = world.broker.service();
    create_red(service).await;
    let (wake, woken) = oneshot::channel();
    *stall.lock() = Some(woken);
    let operator = caller();
    let mut stalled = Box::pin(service.delete_namespace(&operator, "red"));
    assert!(timeout(A_MOMENT, &mut stalled).await.is_err());

    assert!(add_schema(service, &replace_red(service).await).await);
    wake.send(()).unwrap();
    stalled.await.unwrap();
    assert!(has_schema(service).await);
}

#[tokio::test(start_paused = true)]
async fn a_caller_without_a_login_neither_changes_nor_reads_a_later_namespace() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let service = world.broker.service();
    let visitor = create_red(service).await;
    let owner = service.work_owner(&visitor);
    let mut anonymous = caller();
    anonymous.principal = anonymous.principal.within(&visitor.namespace());
    service.follow_namespace_tag(&mut anonymous).unwrap();
    let earlier = [visitor, anonymous, service.caller_for(&owner, "a job").unwrap()];

    let later = replace_red(service).await;
    let position = OwnedChange::new("source", OwnedVersion::NONE).put("position", "1");
    service.change_owned(&later, "importer", &position).await.unwrap();
    for tenant in &earlier {
        assert!(!add_schema(service, tenant).await, "{tenant:?}");
        assert!(service.read_owned(tenant, "importer", "").await.is_err(), "{tenant:?}");
    }
    assert!(service.read_owned(&later, "importer", "").await.unwrap().version.exists());
}

#[tokio::test(start_paused = true)]
async fn a_broker_with_stale_tables_serves_no_topic_of_a_later_namespace() {
    let _network = TestNetwork::default().enter();
    let stale = broker_of_red().await;
    let mut earlier = stale.client().await;
    create(&mut earlier, "t").await;
    produced(&mut earlier, "t", batch(&["a"])).await;
    let fresh = beside_stale(&stale).await;
    let service = fresh.broker.service();
    let later = replace_red(service).await;
    let topic = ottla_service::NewTopic {
        name: "t",
        partitions: Some(1),
        replication_factor: None,
        assignments: Vec::new(),
        configs: Vec::new(),
    };
    service.create_topics(&later, vec![topic], Default::default()).await.remove(0).1.unwrap();
    ottla_env::delay(A_MOMENT).await;

    let read = earlier.call(12, &fetch("t", 0, 0)).await.responses.remove(0).partitions;
    assert_ne!(read[0].error_code, 0, "{read:?}");
    stale.control.hold_security_watches(false);
    assert!(earlier.sees_the_end().await);
}

#[tokio::test(start_paused = true)]
async fn a_broker_with_stale_tables_lists_no_transaction_of_a_later_namespace() {
    let _network = TestNetwork::default().enter();
    let stale = broker_of_red().await;
    let mut earlier = stale.client().await;
    create(&mut earlier, "t").await;
    let fresh = beside_stale(&stale).await;
    let service = fresh.broker.service();
    let later = replace_red(service).await;
    service.init_transactions(&later, "secret", 60_000, None).await.unwrap();

    let request = DescribeTransactionsRequest::default()
        .with_transactional_ids(vec![TransactionalId(super::logins::text("secret"))]);
    earlier.send(0, &request).await;
    assert!(timeout(A_MOMENT, earlier.receive_raw()).await.is_err(), "the request waits");
    stale.control.hold_security_watches(false);
    assert!(earlier.sees_the_end().await);
}
