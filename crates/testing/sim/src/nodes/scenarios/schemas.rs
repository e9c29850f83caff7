//! Brokers register schemas at the same time, through kills and restores.
//!
//! SR1: no id is returned for two schemas. SR2: every broker reads a schema whose id was returned, also after a restore.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ottla_env::delay;
use ottla_registry::{NewSchema, RegisterOptions, Registry, SubjectName};
use ottla_schemas::{SchemaFormat, SchemaKey};
use ottla_service::{Caller, LISTENER_DEFAULT};
use tokio::sync::oneshot;

use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::{ClientSet, Layout};
use crate::nodes::lock;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// The registrations between two faults.
const REGISTRATIONS: usize = 12;

/// All brokers add versions to the same subjects.
const SUBJECTS: usize = 2;

const RETRY_PAUSE: Duration = Duration::from_millis(100);

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "concurrent_registrations",
        layout: three_brokers,
        run: World::register_through_kills,
        defect: Some((RuleDefect::ConditionsIgnored, "SR1")),
    },
    Scenario {
        name: "registration_before_disaster",
        layout: slow_archive,
        run: World::lose_disks_after_registrations,
        defect: Some((RuleDefect::ArchiveNotAwaited, "SR2")),
    },
    Scenario {
        name: "registration_after_older_restore",
        layout: slow_archive,
        run: World::restore_without_registrations,
        defect: Some((RuleDefect::LossesNotShown, "SR1")),
    },
];

fn three_brokers() -> Layout {
    let mut layout = Layout::cluster_of((3, 0), 3, 1);
    layout.clients[0].set = ClientSet::Producers;
    layout
}

/// The regular writes to the archive protect nothing.
pub(super) fn slow_archive() -> Layout {
    let mut layout = three_brokers();
    for server in &mut layout.servers {
        server.set(("OTTLA__CONTROLLER__ARCHIVE_INTERVAL", "10s"));
    }
    layout
}

/// The results of all registrations.
#[derive(Default)]
struct Registrations {
    /// The text of each returned id.
    texts: BTreeMap<i32, String>,
    started: usize,
    violation: Option<Violation>,
}

type SharedRegistrations = Arc<Mutex<Registrations>>;

fn caller() -> Caller {
    Caller::new(LISTENER_DEFAULT.into(), SocketAddr::from((Ipv4Addr::LOCALHOST, 1)))
}

/// Registers new schemas until it is stopped. They differ in their docs, so all are compatible.
async fn register(
    registry: Registry,
    registrations: SharedRegistrations,
    is_stopped: Arc<AtomicBool>,
) {
    let caller = caller();
    while !is_stopped.load(Ordering::SeqCst) {
        let number = {
            let mut registrations = lock(&registrations);
            registrations.started += 1;
            registrations.started
        };
        let subject = SubjectName::parse(&format!("s{}", number % SUBJECTS)).expect("a valid name");
        let text = format!(r#"{{"type":"record","name":"R","doc":"{number}","fields":[]}}"#);
        let schema = NewSchema::new(SchemaFormat::Avro, &text);
        match registry.call(&caller).register(&subject, schema, RegisterOptions::default()).await {
            Ok(version) => {
                let mut registrations = lock(&registrations);
                if let Some(other) = registrations.texts.insert(version.id, text.clone()) {
                    let id = version.id;
                    registrations
                        .violation
                        .get_or_insert(format!("SR1: {other} and {text} have the id {id}"));
                }
            }
            Err(error) if error.is_retriable() => delay(RETRY_PAUSE).await,
            Err(error) => drop(
                lock(&registrations).violation.insert(format!("a registration fails: {error}")),
            ),
        }
    }
}

async fn read_all(registry: Registry, texts: BTreeMap<i32, String>) -> Result<(), Violation> {
    let caller = caller();
    for (id, text) in texts {
        let found = loop {
            match registry.call(&caller).by_key(SchemaKey::Id(id), None).await {
                Err(error) if error.is_retriable() => delay(RETRY_PAUSE).await,
                found => break found.map(|found| found.schema.text.clone()),
            }
        };
        if !found.as_ref().is_ok_and(|found| *found == text) {
            return Err(format!("SR2: the id {id} of {text} has {found:?}"));
        }
    }
    Ok(())
}

impl World {
    fn register_through_kills(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let registrations = SharedRegistrations::default();
        for fault in [Self::kill_leader, Self::kill_broker, Self::lose_power] {
            let is_stopped = self.register_everywhere(&registrations)?;
            fault(self);
            self.until_nodes_run()?;
            is_stopped.store(true, Ordering::SeqCst);
        }
        self.register_everywhere(&registrations)?.store(true, Ordering::SeqCst);
        self.read_everywhere(&registrations)?;
        self.end()
    }

    fn lose_disks_after_registrations(&mut self) -> Result<(), Violation> {
        let registrations = self.begin_idle()?;
        self.register_everywhere(&registrations)?;
        self.lose_all_disks();
        self.until_restored()?;
        self.read_everywhere(&registrations)?;
        self.register_everywhere(&registrations).map(drop)
    }

    /// As after a restore from a backup: the archive lacks registrations that were confirmed.
    fn restore_without_registrations(&mut self) -> Result<(), Violation> {
        let registrations = self.begin_idle()?;
        let before = self.copy_bucket();
        self.register_everywhere(&registrations)?;
        let is_kept = |key: &str| !key.contains("/archive/") || before.get(key).is_some();
        lock(&self.shared.bucket).objects.retain(|key, _| is_kept(key));
        self.lose_all_disks();
        self.until_restored()?;
        self.register_everywhere(&registrations).map(drop)
    }

    /// Inline records would hurry the archive.
    fn begin_idle(&mut self) -> Result<SharedRegistrations, Violation> {
        self.begin()?;
        self.client().set_idle(true);
        self.pass(15_000)?;
        Ok(SharedRegistrations::default())
    }

    pub(super) fn until_restored(&mut self) -> Result<(), Violation> {
        self.within(RETURN_MS_MAX, "the restore has not ended", |world| {
            world.operator.restore.is_none() && world.all_nodes_run().is_ok()
        })
    }

    /// The registry of each running broker, with the broker's place.
    fn registries(&self) -> Vec<(usize, Registry)> {
        let services = self.servers.iter().map(|server| server.node()?.service().cloned());
        services
            .enumerate()
            .filter_map(|(at, service)| Some((at, Registry::new(service?))))
            .collect()
    }

    /// Starts registrations at all brokers, and runs until some have succeeded. They continue until the flag is set.
    fn register_everywhere(
        &mut self,
        registrations: &SharedRegistrations,
    ) -> Result<Arc<AtomicBool>, Violation> {
        let is_stopped = Arc::new(AtomicBool::new(false));
        let wanted = lock(registrations).texts.len() + REGISTRATIONS;
        for (at, registry) in self.registries() {
            self.servers[at].spawn(register(
                registry,
                Arc::clone(registrations),
                Arc::clone(&is_stopped),
            ));
        }
        self.within(RETURN_MS_MAX, "too few schemas are registered", |_| {
            let registrations = lock(registrations);
            registrations.texts.len() >= wanted || registrations.violation.is_some()
        })?;
        lock(registrations).violation.take().map_or(Ok(is_stopped), Err)
    }

    fn read_everywhere(&mut self, registrations: &SharedRegistrations) -> Result<(), Violation> {
        for (at, registry) in self.registries() {
            let texts = lock(registrations).texts.clone();
            let (result, mut received) = oneshot::channel();
            self.servers[at]
                .spawn(async move { drop(result.send(read_all(registry, texts).await)) });
            self.within(RETURN_MS_MAX, "the schemas are not read", |_| !received.is_empty())?;
            received.try_recv().map_err(|error| error.to_string())??;
        }
        lock(registrations).violation.take().map_or(Ok(()), Err)
    }
}
