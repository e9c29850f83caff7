//! The layouts and the steps that scenarios share.

use std::io;
use std::net::SocketAddr;

use ottla_control_plane::raft::messages::quorum::QuorumRequest;
use ottla_telemetry::Metrics;
use tokio::sync::oneshot;

use super::RuleDefect;
use crate::nodes::client::{Client, TOPIC};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::fault_events::Repair;
use crate::nodes::layout::{BUCKET, ClientPlace, ClientSet, Layout};
use crate::nodes::leaders::{Leaders, find_leaders};
use crate::nodes::lock;
use crate::nodes::reader::Reader;
use crate::nodes::world::World;
use crate::protocol::bucket::Bucket;
use crate::protocol::checker::Violation;

/// A sweep that deletes within seconds whatever it takes for unused.
const EAGER_SWEEP: [(&str, &str); 3] = [
    ("OTTLA__SWEEP__INTERVAL", "1s"),
    ("OTTLA__SWEEP__CONDEMNED_DELAY", "2s"),
    ("OTTLA__SWEEP__ORPHAN_AGE", "4s"),
];
/// In this time a node starts, waits out a lease, acknowledges records and sweeps.
pub const HARM_MS: u64 = 15_000;
/// After this time without producers, a cluster has released the bucket.
pub const IDLE_MS: u64 = 15_000;
/// The longest time in which a reader reads everything.
const READ_MS_MAX: u64 = 10_000;

/// One node on a bucket that another history may take over, and its producers.
pub fn lone_node() -> Layout {
    let mut layout = Layout::one_node();
    layout.servers[0].set_flag("object-store", BUCKET);
    EAGER_SWEEP.into_iter().for_each(|setting| layout.servers[0].set(setting));
    layout.clients[0].set = ClientSet::Producers;
    Layout { has_one_history: false, ..layout }
}

/// Three controllers and two brokers that delete unused objects within seconds.
pub fn sweeping_cluster() -> Layout {
    let mut layout = small_cluster(3, ClientSet::Producers);
    for server in &mut layout.servers {
        EAGER_SWEEP.into_iter().for_each(|setting| server.set(setting));
    }
    layout
}

/// Some controllers, and two brokers with their clients in one zone.
pub fn small_cluster(controllers: usize, set: ClientSet) -> Layout {
    let mut layout = Layout::cluster_of((controllers, 0), 2, 1);
    layout.clients[0].set = set;
    // Snapshots only cost time here.
    layout.servers.iter_mut().for_each(|server| server.snapshot_entries = 10_000);
    layout
}

impl World {
    /// Whether this defect is planted.
    pub(super) fn has(&self, defect: RuleDefect) -> bool {
        self.shared.rule_defect == Some(defect)
    }

    /// The sum of a counter of all running nodes.
    pub(super) fn total(&self, counter: impl Fn(&Metrics) -> u64) -> u64 {
        self.servers.iter().filter_map(|server| Some(counter(server.node()?.metrics()))).sum()
    }

    /// Starts the cluster, and runs until all clients work.
    pub(super) fn begin(&mut self) -> Result<(), Violation> {
        self.start_all();
        self.until_nodes_run()?;
        self.until_all_progress(RETURN_MS_MAX).map(drop)
    }

    pub(super) fn until_nodes_run(&mut self) -> Result<(), Violation> {
        self.within(RETURN_MS_MAX, "a node has not started", |world| world.all_nodes_run().is_ok())
    }

    /// Stops a node in order. It stays down until [`World::start_again`].
    pub(super) fn shut_down(&mut self, at: usize) -> Result<(), Violation> {
        self.servers[at].is_wanted = false;
        if !self.servers[at].stop() {
            self.servers[at].kill(false);
        }
        self.within(RETURN_MS_MAX, "a node has not stopped", |world| !world.servers[at].is_up())
    }

    pub(super) fn start_again(&mut self, at: usize) {
        self.servers[at].is_wanted = true;
        self.repair(Repair::Start(at));
    }

    /// A copy of the cluster's bucket.
    pub(super) fn copy_bucket(&self) -> Bucket {
        lock(&self.shared.bucket).copy()
    }

    /// The clients of the first zone, when they know this broker only.
    fn pinned_to(&self, broker: SocketAddr) -> ClientPlace {
        ClientPlace { near: vec![broker], all: vec![broker], ..self.layout.clients[0].clone() }
    }

    /// Starts a producer that writes to a stray, as soon as that serves.
    pub(super) fn add_producer_of_stray(&self, stray: usize) {
        self.add_producer(0, self.pinned_to(self.operator.strays[stray].place.kafka_address()), 8);
    }

    /// Runs a request of a client to its end.
    pub(super) fn ask<T: Send + 'static, F: Future<Output = io::Result<T>> + Send + 'static>(
        &mut self,
        request: impl FnOnce(Client) -> F,
    ) -> Result<T, Violation> {
        let (answer, mut answered) = oneshot::channel();
        let request = request(self.client().clone());
        self.zones[0].process.spawn(async move { drop(answer.send(request.await)) });
        // Every request has a time-out.
        loop {
            self.turn()?;
            if let Ok(result) = answered.try_recv() {
                return result.map_err(|error| format!("a request has failed: {error}"));
            }
        }
    }

    /// The leaders of the lasting topic, as a broker names them.
    pub(super) fn leaders_at(&mut self, broker: usize) -> Result<Leaders, Violation> {
        let address = self.layout.servers[broker].kafka_address();
        self.ask(|client| async move {
            let mut connection = client.open(address).await?;
            let topic = client.topic(&mut connection, TOPIC).await?;
            find_leaders(&client, &mut connection, topic).await
        })
    }

    /// I-OWNER: a reader gets every acknowledged batch from this broker.
    pub(super) fn read_acknowledged(&mut self, broker: SocketAddr) -> Result<(), Violation> {
        self.read_acknowledged_at(self.pinned_to(broker))
    }

    /// The same from the brokers that clients at this place use.
    pub(super) fn read_acknowledged_at(&mut self, place: ClientPlace) -> Result<(), Violation> {
        assert!(self.owner.acknowledged() > 0, "a scenario has records to lose");
        self.client().stop_producers();
        // The reader skips lost records, and the checker misses them.
        self.client().expect_trims();
        self.owner.expect_last_reader();
        let reader = Reader::new(self.client().at(place), TOPIC);
        self.zones[0].process.spawn(reader.run());
        let deadline_ms = self.now_ms + READ_MS_MAX;
        while self.owner.all_are_found().is_err() && self.now_ms < deadline_ms {
            self.pass(500)?;
        }
        self.owner.all_are_found()
    }

    /// The same from the broker of a stray.
    pub(super) fn read_from_stray(&mut self, stray: usize) -> Result<(), Violation> {
        self.read_acknowledged(self.operator.strays[stray].place.kafka_address())
    }

    /// All clients make progress, and the last broker has every acknowledged batch.
    pub(super) fn end(&mut self) -> Result<(), Violation> {
        self.until_all_progress(RETURN_MS_MAX)?;
        self.read_acknowledged(self.layout.servers[self.servers.len() - 1].kafka_address())
    }

    /// Runs `ottla quorum transfer-leader`.
    pub(super) fn transfer_leadership(&mut self, from: usize, to: usize) -> Result<(), Violation> {
        let node = self.servers[from].controller().ok_or("the leader has ended")?;
        let control = node.controller().api();
        let quorum = node.controller().quorum().clone();
        let id = Some(self.servers[to].node_id());
        self.servers[from].spawn(async move {
            let members = control.quorum().await.map(|status| status.members).unwrap_or_default();
            if let Some(member) = members.iter().find(|member| member.node == id) {
                let _ = quorum.answer(QuorumRequest::TransferLeadership(member.raft_id)).await;
            }
        });
        self.within(RETURN_MS_MAX, "leadership has not moved", |world| world.leader() == Some(to))
    }

    pub(super) fn kill_leader(&mut self) {
        self.leader().into_iter().for_each(|at| self.servers[at].kill(true));
        self.start_all();
    }

    pub(super) fn kill_broker(&mut self) {
        self.servers[self.layout.first_broker()].kill(false);
        self.start_all();
    }

    pub(super) fn lose_power(&mut self) {
        self.servers.iter_mut().for_each(|server| server.kill(true));
        self.start_all();
    }
}
