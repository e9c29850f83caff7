//! Random schedules: members that join, leave, die, return, and give up partitions late; lost requests and
//! responses; topics that come, grow and go; writes that fail; coordinators that are replaced. For any
//! schedule:
//!
//! - a partition has one owner at any time, as the members themselves see it
//! - left alone, the members have all partitions soon, and then nothing is written any more

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_env::Random;
use ottla_model::PartitionId;

use super::harness::{REBALANCE, TestConsumers, alive};
use crate::consumer::{Assignor, ConsumerGroupState};
use crate::{
    ConsumerHeartbeat, ConsumerLeave, ConsumerProgress, GroupError, GroupRequest, GroupResponse,
    RequestId,
};

const RUNS: u64 = 2_000;
const STEPS: u64 = 150;
const CLIENTS: usize = 5;

/// A client, as Kafka's Java consumer behaves.
#[derive(Debug, Default)]
struct Client {
    id: Arc<str>,
    instance_id: Option<Arc<str>>,
    by_regex: bool,
    /// 0: it has not joined, or has to join again.
    epoch: i32,
    owned: BTreeSet<PartitionId>,
    /// The assignment of the last response. The client gives up others first, when it is ready.
    target: BTreeSet<PartitionId>,
    /// The partitions that the coordinator was told of; `None` after an error.
    reported: Option<BTreeSet<PartitionId>>,
    request: Option<RequestId>,
    is_dead: bool,
}

impl Client {
    fn heartbeat(&self) -> ConsumerHeartbeat {
        let is_full = self.epoch == 0 || self.reported.is_none();
        let is_news = self.reported.as_ref() != Some(&self.owned);
        ConsumerHeartbeat {
            instance_id: self.instance_id.clone(),
            rebalance_timeout_ms: is_full.then_some(REBALANCE.as_millis() as i32),
            topics: (is_full && !self.by_regex).then(|| ["t".into(), "u".into()].into()),
            regex: (is_full && self.by_regex).then(|| "[tu]".into()),
            assignor: (is_full && &*self.id > "c3").then_some(Assignor::Range),
            owned: (is_full || is_news).then(|| self.owned.clone()),
            ..alive(&self.id, self.epoch)
        }
    }

    fn receive(&mut self, result: Result<ConsumerProgress, GroupError>) {
        match result {
            Ok(ConsumerProgress { epoch, assigned }) => {
                self.epoch = epoch;
                if let Some(assigned) = assigned {
                    self.target = assigned;
                }
                if self.owned.is_subset(&self.target) {
                    self.owned = self.target.clone();
                }
            }
            Err(GroupError::UnknownMember | GroupError::FencedMemberEpoch) => self.abandon(),
            Err(_) => self.reported = None,
        }
    }

    /// Gives up everything, and joins again.
    fn abandon(&mut self) {
        self.epoch = 0;
        self.owned.clear();
        self.target.clear();
        self.reported = None;
    }

    /// Gives up what it has to.
    fn reconcile(&mut self) {
        self.owned = self.target.clone();
    }
}

struct Walk {
    group: TestConsumers,
    random: Random,
    clients: Vec<Client>,
    count: u32,
}

impl Walk {
    fn new(seed: u64) -> Self {
        let (group, random) = (TestConsumers::new(3), Random::seeded(seed));
        Self { group, random, clients: Vec::new(), count: 0 }
    }

    fn add_client(&mut self) {
        self.count += 1;
        let id = format!("c{}-{}", self.random.below(6), self.count).into();
        let by_regex = self.random.chance(0.3);
        let name: Option<Arc<str>> = self.random.chance(0.3).then(|| "x".into());
        let is_free = self.clients.iter().all(|c| c.is_dead || c.instance_id.is_none());
        let instance_id = name.filter(|_| is_free);
        self.clients.push(Client { id, instance_id, by_regex, ..Client::default() });
    }

    fn step(&mut self) {
        let at = self.random.below(self.clients.len().max(1) as u64) as usize;
        match self.random.below(40) {
            0..=2 if self.clients.len() < CLIENTS => self.add_client(),
            3 => self.change_topics(),
            4 => self.leave(at),
            5 if self.random.chance(0.3) => self.replace_coordinator(),
            6 if self.random.chance(0.3) => self.kill(at),
            7..=12 => self.finish_write(),
            13..=16 => {
                self.group.advance_without_writes(Duration::from_millis(self.random.below(9_000)));
            }
            17..=20 => self.clients.iter_mut().for_each(Client::reconcile),
            _ => self.heartbeat(at),
        }
        self.deliver();
        self.check();
    }

    fn heartbeat(&mut self, at: usize) {
        let Some(client) = self.clients.get_mut(at).filter(|c| c.request.is_none() && !c.is_dead)
        else {
            return;
        };
        let heartbeat = client.heartbeat();
        if self.random.chance(0.05) {
            // The request is lost.
            client.reported = None;
            return;
        }
        if let Some(owned) = &heartbeat.owned {
            client.reported = Some(owned.clone());
        }
        let request = self.group.send(GroupRequest::ConsumerHeartbeat(heartbeat));
        self.clients[at].request = Some(request);
    }

    /// Responses arrive, or are lost.
    fn deliver(&mut self) {
        for client in &mut self.clients {
            let Some(request) = client.request else { continue };
            let Some(response) = self.group.responses.remove(&request) else { continue };
            let GroupResponse::ConsumerHeartbeat(result) = response else { panic!("{response:?}") };
            client.request = None;
            if self.random.chance(0.05) {
                client.reported = None;
            } else {
                client.receive(result);
            }
        }
    }

    fn leave(&mut self, at: usize) {
        let Some(client) = self.clients.get(at).filter(|client| client.request.is_none()) else {
            return;
        };
        let (member_id, instance_id) = (client.id.clone(), client.instance_id.clone());
        if self.clients.remove(at).is_dead {
            return;
        }
        let returns = instance_id.is_some() && self.random.chance(0.5);
        self.group.send(GroupRequest::ConsumerLeave(ConsumerLeave {
            member_id,
            instance_id,
            returns,
        }));
    }

    /// A client that is dead consumes nothing, and says so to nobody.
    fn kill(&mut self, at: usize) {
        if let Some(client) = self.clients.get_mut(at) {
            client.is_dead = true;
            client.owned.clear();
            client.target.clear();
        }
    }

    fn change_topics(&mut self) {
        let (name, id) = if self.random.chance(0.5) { ("t", 1) } else { ("u", 2) };
        let partitions = self.random.below(7) as i32;
        // A topic that is created again has another id.
        let id = id + 10 * u128::from(self.count);
        self.group.topics.set(id, name, partitions);
    }

    fn finish_write(&mut self) {
        let fails = self.random.chance(0.2);
        if fails && self.random.chance(0.5) && self.group.writing.is_some() {
            // It was stored, and its answer was lost.
            self.group.stored = self.group.writing.clone();
        }
        self.group.finish_write(if fails { Err(GroupError::NotAvailable) } else { Ok(()) });
    }

    /// The write in flight may be stored, and its requests are lost.
    fn replace_coordinator(&mut self) {
        if self.random.chance(0.5) && self.group.writing.is_some() {
            self.group.stored = self.group.writing.clone();
        }
        self.group.reload();
        for client in &mut self.clients {
            if client.request.take().is_some() {
                client.reported = None;
            }
        }
    }

    /// Members whose time is over do not know it yet: their successors may have their partitions.
    fn check(&self) {
        let mut owners: BTreeMap<PartitionId, &str> = BTreeMap::new();
        for client in self.clients.iter().filter(|c| self.group.machine.has_member(&c.id)) {
            for partition in &client.owned {
                let other = owners.insert(*partition, &client.id);
                assert_eq!(other, None, "{partition:?} has two owners, also {}", client.id);
            }
        }
    }

    /// Everything works for so many heartbeats.
    fn settle(&mut self, heartbeats: usize) {
        for _ in 0..heartbeats {
            for at in 0..self.clients.len() {
                self.heartbeat_until_answered(at);
            }
            self.clients.iter_mut().for_each(Client::reconcile);
            self.check();
            self.group.advance(Duration::from_secs(5));
        }
    }

    fn heartbeat_until_answered(&mut self, at: usize) {
        let client = &mut self.clients[at];
        if client.is_dead {
            return;
        }
        if client.request.take().is_some() {
            client.reported = None;
        }
        let heartbeat = client.heartbeat();
        let owned = heartbeat.owned.clone();
        let result = self.group.heartbeat(heartbeat);
        self.clients[at].reported = owned.or(self.clients[at].reported.take());
        self.clients[at].receive(result);
    }
}

#[test]
fn a_partition_has_one_owner_and_members_left_alone_have_them_all() {
    let mut assigned = 0;
    for seed in 0..RUNS {
        let mut walk = Walk::new(seed);
        for _ in 0..STEPS {
            walk.step();
        }
        // Longer than a session and a rebalance together.
        walk.settle(30);
        let writes = walk.group.writes;
        walk.settle(3);
        assert_eq!(walk.group.writes, writes, "seed {seed}: a group at rest writes");
        let clients: Vec<&Client> = walk.clients.iter().filter(|c| !c.is_dead).collect();
        let owned: usize = clients.iter().map(|client| client.owned.len()).sum();
        let topics = crate::TopicCatalog::topics(&*walk.group.topics);
        let wanted: i32 = topics.iter().map(|topic| topic.partitions).sum();
        let expected = if clients.is_empty() { 0 } else { wanted as usize };
        assert_eq!(owned, expected, "seed {seed}: {clients:#?}");
        let state = walk.group.machine.state();
        let is_quiet = matches!(state, ConsumerGroupState::Empty | ConsumerGroupState::Stable);
        assert!(is_quiet, "seed {seed}: {state:?}");
        assigned += owned;
    }
    assert!(assigned > RUNS as usize, "the walks must get somewhere: {assigned}");
}
