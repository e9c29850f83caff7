//! Processes that an operator starts by mistake, each on a machine of its own. A supervisor starts them again whenever
//! they are refused or end. The checkers do not see their state, only what they do to the bucket and to clients.

use std::net::IpAddr;

use ottla_object_io::keys;

use super::layout::{FIRST_BROKER, ServerPlace};
use super::lock;
use super::names::{ELSEWHERE, HOME, machine, parts};
use super::server::Server;
use super::store::KeySet;
use super::world::World;
use crate::protocol::bucket::Bucket;

/// The supervisor's pause before the next start.
const RESTART_MS: u64 = 3_000;
/// The distance between the machine number of a stray broker and that of its model. The same goes for a new node id.
const STRAY_NUMBER: u8 = 20;

/// See the module.
pub struct Stray {
    pub server: Server,
    /// The place that it runs at.
    pub place: ServerPlace,
    /// The number of times that it was refused or has ended.
    pub refusals: u64,
    /// Whether it has ever finished a start.
    pub has_served: bool,
    start_at_ms: u64,
    /// It starts only once the archive has an entry behind this one.
    older_than: Option<u64>,
}

impl World {
    /// Prepares a process that starts with the next turn. Returns its place among the strays.
    pub(super) fn add_stray(&mut self, place: ServerPlace) -> usize {
        let random = ottla_env::Random::seeded(self.random.u64());
        let mut server = Server::new(place.clone(), self.clock.now(), random, self.shared.clone());
        server.set_faults(&self.faults);
        let stray = Stray {
            server,
            place,
            refusals: 0,
            has_served: false,
            start_at_ms: 0,
            older_than: None,
        };
        self.operator.strays.push(stray);
        self.operator.strays.len() - 1
    }

    /// The settings of a node, on another machine of its zone.
    pub(super) fn beside(&self, at: usize) -> ServerPlace {
        let mut place = self.layout.servers[at].clone();
        let [_, zone, number] = parts(place.address);
        place.address = machine(HOME, zone, number + STRAY_NUMBER);
        place
    }

    /// Starts a second process with the id of a broker.
    pub(super) fn start_twin(&mut self, broker: usize) -> usize {
        self.count_fault("second process with an id");
        self.add_stray(self.beside(broker))
    }

    /// Starts one more broker, which has some keys in another bucket.
    pub(super) fn start_with_other_bucket(&mut self, keys: KeySet, bucket: Bucket) -> usize {
        self.count_fault("broker with another bucket");
        let mut place = self.beside(self.layout.first_broker());
        place.set_flag("node-id", FIRST_BROKER + usize::from(STRAY_NUMBER));
        self.shared.diversions.divert(place.address, keys, bucket);
        self.add_stray(place)
    }

    /// The place of a node in another namespace, with the same settings.
    pub(super) fn elsewhere(&self, at: usize) -> ServerPlace {
        let mut place = self.layout.servers[at].clone();
        let [_, zone, number] = parts(place.address);
        place.address = machine(ELSEWHERE, zone, number);
        place
    }

    /// Clones the volume of a node, and starts the clone on the same bucket.
    pub(super) fn start_clone(&mut self, at: usize) -> usize {
        let clone = self.add_stray(self.elsewhere(at));
        let disk = self.servers[at].copy_disk();
        self.operator.strays[clone].server.set_disk(disk);
        clone
    }

    /// Clones all controllers and a broker. They start once the bucket shows that they are older than the cluster: a
    /// clone that is not may take the bucket over. Nothing happens unless all controllers run.
    pub(super) fn start_older_clone(&mut self) {
        let is_cloned =
            |at: &usize| self.servers[*at].is_controller() && self.servers[*at].is_wanted;
        let controllers: Vec<_> = (0..self.servers.len()).filter(is_cloned).collect();
        let last_entry = |at: &usize| self.servers[*at].controller()?.controller().progress().last;
        let ends: Option<Vec<_>> = controllers.iter().map(last_entry).collect();
        let Some(end) = ends.and_then(|ends| ends.iter().map(|entry| entry.index).max()) else {
            return;
        };
        self.count_fault("older clone");
        for at in controllers.into_iter().chain([self.layout.first_broker()]) {
            let clone = self.start_clone(at);
            self.operator.strays[clone].older_than = Some(end);
        }
    }

    /// The first entry of the archive's last piece.
    fn archived_entry(&self) -> Option<u64> {
        let cluster = self.servers.iter().find_map(Server::node)?.cluster_id();
        let (bucket, folder) = (lock(&self.shared.bucket), keys::archived_log_folder(cluster));
        let pieces = bucket.objects.range(folder..);
        pieces.map_while(|(key, _)| keys::archived_log_at(cluster, key)).map(|at| at.1).max()
    }

    /// Runs the turns of all strays, and of their supervisor.
    pub(super) fn run_strays(&mut self) {
        let waits = self.operator.strays.iter().any(|stray| stray.older_than.is_some());
        let archived = waits.then(|| self.archived_entry()).flatten();
        for stray in &mut self.operator.strays {
            stray.older_than = stray.older_than.filter(|end| archived <= Some(*end));
            let server = &mut stray.server;
            server.clock.pass(self.turns.ms);
            let is_due = self.now_ms >= stray.start_at_ms && stray.older_than.is_none();
            // The end of a stray breaks no promise.
            let _ = server.run_turn(self.turns.ms, self.now_ms);
            if let Some(words) = server.last_words() {
                self.shared.trace.note(format_args!("{} is refused: {words}", server.address()));
                self.fault_counts.add("stray refused", 1);
                server.kill(false);
                (stray.refusals, stray.start_at_ms) =
                    (stray.refusals + 1, self.now_ms + RESTART_MS);
            } else if server.is_wanted && !server.is_up() && is_due {
                server.start(self.now_ms);
            } else if server.is_running() {
                stray.has_served = true;
                if is_home(server.address()) {
                    self.operator.taken_ids.insert(server.node_id());
                }
            }
        }
    }

    /// Kills all strays.
    pub(super) fn end_strays(&mut self) {
        for mut stray in std::mem::take(&mut self.operator.strays) {
            // A twin that is still starting may have registered, which the other process learns only later.
            if stray.server.is_up() && is_home(stray.server.address()) {
                self.operator.taken_ids.insert(stray.server.node_id());
            }
            stray.server.kill(false);
            self.shared.diversions.end(stray.server.address());
        }
    }

    /// Whether a node may end by itself: another process has taken over its id, or may own its bucket.
    pub(super) fn may_end(&self, at: usize) -> bool {
        let id = self.servers[at].node_id();
        // A twin registers, and so ends the other process, before its own start is over.
        let is_twin =
            |server: &Server| server.is_up() && is_home(server.address()) && server.node_id() == id;
        !self.layout.has_one_history
            || self.operator.taken_ids.contains(&id)
            || self.operator.strays.iter().any(|stray| is_twin(&stray.server))
    }
}

fn is_home(address: IpAddr) -> bool {
    parts(address)[0] == HOME
}
