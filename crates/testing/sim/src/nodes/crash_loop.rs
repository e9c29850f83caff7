//! A broker in a crash loop. The control plane remembers its last 64 processes, and the sweep must know what the earlier
//! ones have left in the bucket, too.

use ottla_model::{BrokerAuthor, ObjectName, ObjectOrigin};
use ottla_object_io::faults::FaultRates;

use super::counts::Report;
use super::failures::RETURN_MS_MAX;
use super::fault_events::Repair;
use super::layout::ClientPlace;
use super::lock;
use super::world::World;
use crate::protocol::checker::Violation;

/// The first processes: each leaves an object that is never committed.
const WITH_OBJECT: u64 = 5;
/// The processes after them, which are killed as soon as they have registered. They are through before the sweep deletes
/// an object: that is 30 seconds old then.
const WITHOUT_OBJECT: u64 = 65;

/// Whether a process has written the object with this key.
fn is_from(author: BrokerAuthor, key: &str) -> bool {
    let name = key.rsplit('/').next().and_then(ObjectName::parse);
    match name.map(|name| name.origin) {
        Some(ObjectOrigin::Wal { author: writer, .. }) => writer == author,
        _ => false,
    }
}

impl World {
    /// Kills a broker 70 times, then lets everything come to rest.
    ///
    /// # Errors
    /// When a promise is broken, or the loop takes so long that it shows nothing.
    pub fn run_crash_loop(mut self) -> Result<Report, Violation> {
        self.heal();
        self.until_clients_write(None, RETURN_MS_MAX)?;
        let at = self.layout.last_broker();
        self.add_producer_of(at);
        let mut orphan = String::new();
        for _ in 0..WITH_OBJECT {
            self.crash(at)?;
            orphan = self.upload_without_response(at)?;
        }
        for _ in 0..WITHOUT_OBJECT {
            self.crash(at)?;
        }
        if lock(&self.shared.bucket).get(&orphan).is_none() {
            return Err(format!("{orphan} was deleted before its process was forgotten"));
        }
        self.fault_counts.add("kills in a crash loop", WITH_OBJECT + WITHOUT_OBJECT);
        self.come_to_rest()
    }

    /// Starts a producer that only connects to the cluster's last broker, at this place.
    fn add_producer_of(&self, at: usize) {
        let zone = self.layout.servers[at].zone;
        let place = self.layout.clients[zone].clone();
        // The last broker of the cluster is the last one of its zone.
        let only: Vec<_> = place.near.last().copied().into_iter().collect();
        self.add_producer(zone, ClientPlace { near: only.clone(), all: only, ..place }, 8);
    }

    /// Kills a broker, and starts it until it has registered.
    fn crash(&mut self, at: usize) -> Result<(), Violation> {
        let before = self.registration(at);
        self.servers[at].kill(false);
        self.servers[at].store.set_rates(self.faults.store);
        self.repair(Repair::Start(at));
        self.until_found("a registration", |world| {
            world.registration(at).filter(|present| Some(*present) != before)
        })?;
        Ok(())
    }

    /// Waits until a broker has uploaded an object. It gets no response, and so cannot commit the object. Returns the
    /// object's key.
    fn upload_without_response(&mut self, at: usize) -> Result<String, Violation> {
        self.until_found("a node", |world| world.servers[at].is_running().then_some(()))?;
        let rates = FaultRates { answer_lost: 1.0, ..self.faults.store };
        self.servers[at].store.set_rates(rates);
        let author = self.until_found("a registration", |world| world.registration(at))?;
        self.until_found("an object", |world| {
            let bucket = lock(&world.shared.bucket);
            bucket.objects.keys().find(|key| is_from(author, key)).cloned()
        })
    }

    /// The present registration of a broker, as the leader of the control plane has it.
    pub(super) fn registration(&self, at: usize) -> Option<BrokerAuthor> {
        let leader = self.servers[self.leader()?].controller()?;
        let state = leader.controller().state();
        let broker = self.servers[at].node_id();
        state.unfenced_brokers().find(|author| author.broker == broker)
    }

    /// Runs until there is a result.
    pub(super) fn until_found<T>(
        &mut self,
        what: &str,
        find: impl Fn(&Self) -> Option<T>,
    ) -> Result<T, Violation> {
        let deadline_ms = self.now_ms + RETURN_MS_MAX;
        loop {
            if let Some(found) = find(self) {
                return Ok(found);
            }
            if self.now_ms > deadline_ms {
                return Err(format!("L3: {what} is missing after {RETURN_MS_MAX} ms"));
            }
            self.turn()?;
        }
    }
}
