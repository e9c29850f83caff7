//! A namespace is deleted while nodes die, and while its clients create topics.
//!
//! N1: a namespace whose deletion has succeeded leaves nothing, also after a restore.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use ottla_env::delay;
use ottla_service::{
    Caller, LISTENER_DEFAULT, NewTopic, Service, ServiceErrorKind, TopicChangeOptions,
};
use tokio::sync::oneshot;

use super::schemas::slow_archive;
use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;

use crate::nodes::world::World;
use crate::protocol::checker::Violation;

const NAMESPACE: &str = "red";

/// More than one step of a deletion removes.
const TOPICS: usize = 40;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "namespace_deletion_through_kills",
        layout: slow_archive,
        run: World::delete_namespace_through_kills,
        defect: None,
    },
    Scenario {
        name: "namespace_deletion_before_disaster",
        layout: slow_archive,
        run: World::lose_disks_after_namespace_deletion,
        defect: Some((RuleDefect::ArchiveNotAwaited, "N1")),
    },
];

fn operator() -> Caller {
    Caller::new(LISTENER_DEFAULT.into(), SocketAddr::from((Ipv4Addr::LOCALHOST, 1)))
}

/// Creates topics in the namespace, without a look at whether it exists.
async fn create_topics(service: &Service, numbers: std::ops::Range<usize>) {
    let mut tenant = operator();
    let namespace = ottla_model::NamespaceName::new(NAMESPACE).expect("a legal name");
    tenant.principal = tenant.principal.within(&namespace);
    let names: Vec<_> = numbers.map(|number| format!("t{number}")).collect();
    let topics = names.iter().map(|name| NewTopic {
        name,
        partitions: Some(1),
        replication_factor: None,
        assignments: Vec::new(),
        configs: Vec::new(),
    });
    service.create_topics(&tenant, topics.collect(), TopicChangeOptions::default()).await;
}

/// Creates the namespace, and returns the number of its topics; `None` if it exists already.
async fn create(service: Service) -> Option<usize> {
    while service.list_namespaces(&operator()).await.is_err() {
        delay(RETRY_PAUSE).await;
    }
    service.create_namespace(&operator(), NAMESPACE, Default::default()).await.ok()?;
    Some(service.describe_namespace(&operator(), NAMESPACE).await.ok()?.topics.len())
}

async fn delete(service: Service) {
    loop {
        match service.delete_namespace(&operator(), NAMESPACE).await {
            Err(error) if error.kind != ServiceErrorKind::ResourceNotFound => {
                delay(RETRY_PAUSE).await
            }
            _ => return,
        }
    }
}

/// A client that goes on while its namespace is deleted.
async fn create_more_topics(service: Service) {
    for number in TOPICS..2 * TOPICS {
        create_topics(&service, number..number + 1).await;
    }
}

impl World {
    fn delete_namespace_through_kills(&mut self) -> Result<(), Violation> {
        self.begin()?;
        for fault in [Self::kill_leader, Self::lose_power] {
            self.fill_new_namespace()?;
            for (position, service) in self.running_services() {
                self.servers[position].spawn(create_more_topics(service.clone()));
                self.servers[position].spawn(delete(service));
            }
            self.pass(10)?;
            fault(self);
            self.until_nodes_run()?;
            self.on_a_broker(delete)?;
            // The other deletions and creations end.
            self.pass(15_000)?;
        }
        self.fill_new_namespace()?;
        self.end()
    }

    fn lose_disks_after_namespace_deletion(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.client().set_idle(true);
        self.fill_new_namespace()?;
        self.pass(15_000)?;
        self.on_a_broker(delete)?;
        self.lose_all_disks();
        self.until_restored()?;
        self.fill_new_namespace()
    }

    /// Creates the namespace, checks that it is empty, and gives it topics.
    fn fill_new_namespace(&mut self) -> Result<(), Violation> {
        match self.on_a_broker(create)? {
            Some(0) => {
                self.on_a_broker(|service| async move { create_topics(&service, 0..TOPICS).await })
            }
            found => Err(format!("N1: a new namespace is refused, or has topics: {found:?}")),
        }
    }

    fn running_services(&self) -> Vec<(usize, Service)> {
        let services = self.servers.iter().map(|server| server.node()?.service().cloned());
        services.enumerate().filter_map(|(position, service)| Some((position, service?))).collect()
    }

    fn on_a_broker<T, F>(&mut self, work: impl FnOnce(Service) -> F) -> Result<T, Violation>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let (position, service) = self.running_services().pop().ok_or("no broker runs")?;
        let (result, mut received) = oneshot::channel();
        let work = work(service);
        self.servers[position].spawn(async move { drop(result.send(work.await)) });
        self.within(RETURN_MS_MAX, "a change of a namespace has not ended", |_| {
            !received.is_empty()
        })?;
        received.try_recv().map_err(|error| error.to_string())
    }
}
