//! An operator clones a volume, puts an older data directory or bucket back, or gives a broker the wrong bucket.

use std::sync::atomic::Ordering;

use ottla_env::disk::MemoryDisk;
use ottla_object_io::keys;

use super::rule_defect::HAS_FAULT_BEGUN;
use super::steps::{HARM_MS, IDLE_MS, lone_node, small_cluster, sweeping_cluster};
use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::{ClientSet, Layout};
use crate::nodes::lock;
use crate::nodes::store::KeySet;
use crate::nodes::world::World;
use crate::protocol::bucket::Bucket;
use crate::protocol::checker::Violation;

/// The age of an older copy: each producer has written since.
const COPY_AGE_MS: u64 = 4_000;
/// A cluster without requests for this time is at rest: it has written two ticks, and looked for work many times.
const QUIET_MS: u64 = 25_000;
/// In this time an idle cluster has merged and swept its last objects.
const SETTLED_MS_MAX: u64 = 60_000;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "clone_of_busy_node",
        layout: lone_node,
        run: World::clone_busy_node,
        defect: Some((RuleDefect::NewerHistoryNotNoticed, "I-OWNER")),
    },
    Scenario {
        name: "clone_of_idle_node",
        layout: lone_node,
        run: World::clone_idle_nodes,
        defect: Some((RuleDefect::ProofNotRepeated, "I-OWNER")),
    },
    Scenario {
        name: "clone_of_idle_cluster",
        layout: open_cluster,
        run: World::clone_idle_nodes,
        defect: Some((RuleDefect::ProofNotRepeated, "I-OWNER")),
    },
    Scenario {
        name: "idle_cluster",
        layout: sweeping_cluster,
        run: World::leave_idle,
        defect: Some((RuleDefect::RenewalLogged, "L6")),
    },
    Scenario {
        name: "older_directory",
        layout: lone_node,
        run: World::put_older_directory_back,
        defect: Some((RuleDefect::NewerHistoryNotNoticed, "I-OWNER")),
    },
    Scenario {
        name: "accepted_loss",
        layout: lone_node,
        run: World::return_after_accepted_loss,
        defect: Some((RuleDefect::NewerHistoryNotNoticed, "I-OWNER")),
    },
    Scenario {
        name: "lost_marker",
        layout: lone_node,
        run: World::lose_marker,
        defect: Some((RuleDefect::ObjectsNotNoticed, "I-OWNER")),
    },
    Scenario {
        name: "older_bucket",
        layout: lone_node,
        run: World::put_older_bucket_back,
        defect: Some((RuleDefect::OlderBucketNotNoticed, "I-OWNER")),
    },
    Scenario {
        name: "older_bucket_of_cluster",
        layout: || Layout { has_one_history: false, ..sweeping_cluster() },
        run: World::put_bucket_of_earlier_leader_back,
        defect: Some((RuleDefect::OlderBucketNotNoticed, "I-OWNER")),
    },
    Scenario {
        name: "older_objects",
        layout: lone_node,
        run: World::put_older_objects_back,
        defect: Some((RuleDefect::MissingObjectsNotNoticed, "I-OWNER")),
    },
    Scenario {
        name: "other_prefix",
        layout: open_cluster,
        run: |world| world.start_broker_on(|_| Bucket::default()),
        defect: Some((RuleDefect::StoreNotProved, "I-OWNER")),
    },
    Scenario {
        name: "copy_of_bucket",
        layout: open_cluster,
        run: |world| world.start_broker_on(World::copy_bucket),
        defect: Some((RuleDefect::StoreNotProved, "I-OWNER")),
    },
];

/// A cluster in which only I-OWNER is checked.
fn open_cluster() -> Layout {
    Layout { has_one_history: false, ..small_cluster(1, ClientSet::Producers) }
}

impl World {
    /// The original keeps the bucket.
    fn clone_busy_node(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let clone = self.start_clone(0);
        if self.has(RuleDefect::NewerHistoryNotNoticed) {
            let machine = self.operator.strays[clone].place.address;
            self.shared.diversions.divert(machine, KeySet::Control, self.copy_bucket());
        }
        self.add_producer_of_stray(clone);
        self.pass(HARM_MS)?;
        self.end()
    }

    /// Nothing tells the clone from a restart, so either may own the bucket. Then clients write to both.
    fn clone_idle_nodes(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.client().disconnect_producers();
        self.pass(IDLE_MS)?;
        if self.has(RuleDefect::ProofNotRepeated) {
            let machine = self.servers[0].address();
            self.shared.diversions.divert(machine, KeySet::Control, self.copy_bucket());
        }
        let clones: Vec<_> = (0..self.servers.len()).map(|at| self.start_clone(at)).collect();
        let (controller, broker) = (clones[0], clones[clones.len() - 1]);
        self.until_stray_is_decided(controller)?;
        self.add_producer_of_stray(broker);
        self.client().set_idle(false);
        self.pass(HARM_MS)?;
        match self.operator.strays[controller].server.is_running() {
            true => self.read_from_stray(broker),
            false => self.end(),
        }
    }

    /// L6: the proof of ownership costs an idle cluster no requests, and writes resume afterwards. Listings do not
    /// count: the sweep looks for late uploads for longer than a scenario lasts.
    fn leave_idle(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.client().disconnect_producers();
        self.checker.count("L6");
        let requests = |world: &Self| world.shared.store_requests.load(Ordering::SeqCst);
        let (deadline_ms, mut last_ms) = (self.now_ms + SETTLED_MS_MAX, self.now_ms);
        while self.now_ms < last_ms + QUIET_MS {
            let before = requests(self);
            self.pass(1_000)?;
            if requests(self) != before {
                last_ms = self.now_ms;
            }
            if last_ms > deadline_ms {
                return Err(format!(
                    "L6: an idle cluster sends requests after {SETTLED_MS_MAX} ms"
                ));
            }
        }
        self.client().set_idle(false);
        self.end()
    }

    /// The older directory must do no harm until the operator has found the newest one.
    fn put_older_directory_back(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let (older, older_bucket) = (self.servers[0].copy_disk(), self.copy_bucket());
        self.pass(COPY_AGE_MS)?;
        self.shut_down(0)?;
        self.try_directory(older, older_bucket)
    }

    /// Runs the stopped node on a directory that must be refused, and then on its own again. `known` is the bucket as
    /// that directory last saw it.
    fn try_directory(&mut self, directory: MemoryDisk, known: Bucket) -> Result<(), Violation> {
        let (newest, machine) = (self.servers[0].copy_disk(), self.servers[0].address());
        if self.has(RuleDefect::NewerHistoryNotNoticed) {
            self.shared.diversions.divert(machine, KeySet::Control, known);
        }
        self.servers[0].set_disk(directory);
        self.run_for_harm()?;
        self.shared.diversions.end(machine);
        self.servers[0].set_disk(newest);
        self.start_again(0);
        self.until_nodes_run()?;
        self.read_acknowledged(self.layout.servers[0].kafka_address())
    }

    /// The operator continues from a directory without records. The history that is given up must not return.
    fn return_after_accepted_loss(&mut self) -> Result<(), Violation> {
        self.client().set_idle(true);
        self.start_all();
        self.until_nodes_run()?;
        let older = self.servers[0].copy_disk();
        self.client().set_idle(false);
        self.begin()?;
        self.pass(COPY_AGE_MS)?;
        self.shut_down(0)?;
        let (given_up, known) = (self.servers[0].copy_disk(), self.copy_bucket());
        self.servers[0].set_disk(older);
        self.start_again(0);
        let height = self.until_found("a refusal that names the loss", |world| {
            world
                .operator
                .error
                .as_ref()?
                .rsplit_once("accept_loss_up_to = ")?
                .1
                .parse::<u64>()
                .ok()
        })?;
        self.shut_down(0)?;
        // The last responses arrive.
        self.pass(1_000)?;
        self.owner.accept_loss();
        self.servers[0].accept_loss(Some(height));
        self.start_again(0);
        self.begin()?;
        self.shut_down(0)?;
        self.servers[0].accept_loss(None);
        self.try_directory(given_up, known)
    }

    /// A lifecycle rule deletes the marker. A new cluster must not take the bucket, and its owner marks it again.
    fn lose_marker(&mut self) -> Result<(), Violation> {
        let marker = |world: &Self| lock(&world.shared.bucket).get(keys::MARKER).cloned();
        self.begin()?;
        self.shut_down(0)?;
        let before = marker(self).ok_or("the bucket has no marker")?;
        lock(&self.shared.bucket).delete(keys::MARKER);
        let place = self.elsewhere(0);
        if self.has(RuleDefect::ObjectsNotNoticed) {
            self.shared.diversions.divert(place.address, KeySet::Unmarked, Bucket::default());
        }
        let stray = self.add_stray(place);
        self.until_stray_is_decided(stray)?;
        if marker(self).is_some() {
            return Err("I-OWNER: a new cluster has taken a bucket with records".to_owned());
        }
        self.start_again(0);
        self.until_nodes_run()?;
        if marker(self) != Some(before) {
            return Err("I-OWNER: the owner has not written its marker again".to_owned());
        }
        self.end()
    }

    /// The node must neither write to the older bucket nor delete from it, until the operator has found the newest one.
    fn put_older_bucket_back(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let older = self.copy_bucket();
        self.pass(COPY_AGE_MS)?;
        self.shut_down(0)?;
        let newest = self.copy_bucket();
        if self.has(RuleDefect::OlderBucketNotNoticed) {
            let machine = self.servers[0].address();
            self.shared.diversions.divert(machine, KeySet::Control, newest.copy());
        }
        self.put_back(KeySet::All, older);
        self.run_for_harm()?;
        self.put_back(KeySet::All, newest);
        self.start_again(0);
        self.until_nodes_run()?;
        self.read_acknowledged(self.layout.servers[0].kafka_address())
    }

    /// Only one of three controllers has written a later claim than the copy's. The other two have a quorum, and one of
    /// them wrote the copy's last claim.
    fn put_bucket_of_earlier_leader_back(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.client().disconnect_producers();
        self.pass(IDLE_MS)?;
        let (older, earlier) = (self.copy_bucket(), self.leader().ok_or("there is no leader")?);
        self.shut_down(earlier)?;
        self.client().set_idle(false);
        self.until_all_progress(RETURN_MS_MAX)?;
        self.start_again(earlier);
        self.begin()?;
        self.pass(COPY_AGE_MS)?;
        // A claim follows the last object. Otherwise the check of later objects would hide the planted defect.
        self.client().disconnect_producers();
        self.until_no_object_is_added()?;
        self.kill_for_good()?;
        self.client().set_idle(false);
        let (newest, acknowledged) = (self.copy_bucket(), self.owner.acknowledged());
        let keys =
            if self.has(RuleDefect::OlderBucketNotNoticed) { KeySet::Records } else { KeySet::All };
        self.put_back(keys, older);
        (0..self.servers.len()).for_each(|at| self.start_again(at));
        // Several controllers lead in turn.
        self.pass(2 * HARM_MS)?;
        self.kill_for_good()?;
        if self.owner.acknowledged() > acknowledged {
            return Err("I-OWNER: records are acknowledged on an older bucket".to_owned());
        }
        self.put_back(KeySet::All, newest);
        (0..self.servers.len()).for_each(|at| self.start_again(at));
        self.until_nodes_run()?;
        self.end()
    }

    /// Waits until the bucket has had no new key for [`COPY_AGE_MS`]. Merges go on after the last produce.
    fn until_no_object_is_added(&mut self) -> Result<(), Violation> {
        for _ in 0..SETTLED_MS_MAX / COPY_AGE_MS {
            let before = self.copy_bucket();
            self.pass(COPY_AGE_MS)?;
            if self.copy_bucket().objects.keys().all(|key| before.objects.contains_key(key)) {
                return Ok(());
            }
        }
        Err(format!("L6: an idle cluster adds objects after {SETTLED_MS_MAX} ms"))
    }

    /// Kills all nodes, so that no leader hands over, and lets their last responses arrive.
    fn kill_for_good(&mut self) -> Result<(), Violation> {
        for server in &mut self.servers {
            server.is_wanted = false;
            server.kill(false);
        }
        self.pass(1_000)
    }

    /// Only the objects with records are older, so the bucket's proof holds. Their records were merged since: to the
    /// state the objects are orphans, and they are the last copies.
    fn put_older_objects_back(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let older = self.copy_bucket();
        let saved: Vec<_> = older.objects.keys().filter(|key| key.contains("/wal/")).collect();
        self.within(RETURN_MS_MAX, "the objects of the copy are not merged", |world| {
            saved.iter().all(|key| lock(&world.shared.bucket).get(key).is_none())
        })?;
        // The state forgets them.
        self.pass(COPY_AGE_MS)?;
        self.shut_down(0)?;
        self.put_back(KeySet::Records, older);
        HAS_FAULT_BEGUN.store(true, Ordering::SeqCst);
        self.run_for_harm()
    }

    /// Starts the stopped node under its supervisor, and stops it when it has had the time to do harm.
    fn run_for_harm(&mut self) -> Result<(), Violation> {
        self.start_again(0);
        self.pass(HARM_MS)?;
        self.shut_down(0)
    }

    /// Replaces some keys of the cluster's bucket by those of a copy.
    fn put_back(&mut self, keys: KeySet, copy: Bucket) {
        let mut bucket = lock(&self.shared.bucket);
        bucket.objects.retain(|key, _| !keys.includes(key));
        bucket.objects.extend(copy.objects.into_iter().filter(|(key, _)| keys.includes(key)));
        self.owner.expect_other_content(&bucket);
    }

    /// A broker with another bucket wants to join a cluster that has no records yet.
    fn start_broker_on(&mut self, bucket: fn(&Self) -> Bucket) -> Result<(), Violation> {
        self.client().set_idle(true);
        self.start_all();
        self.until_nodes_run()?;
        let keys = if self.has(RuleDefect::StoreNotProved) { KeySet::Records } else { KeySet::All };
        let stray = self.start_with_other_bucket(keys, bucket(self));
        self.until_stray_is_decided(stray)?;
        self.add_producer_of_stray(stray);
        self.client().set_idle(false);
        self.pass(COPY_AGE_MS)?;
        self.end()
    }

    /// Runs until a stray serves, or is refused.
    pub(super) fn until_stray_is_decided(&mut self, stray: usize) -> Result<(), Violation> {
        self.within(RETURN_MS_MAX, "a start has not ended", |world| {
            let stray = &world.operator.strays[stray];
            stray.has_served || stray.refusals > 0
        })
    }
}
