//! Groups whose members speak both protocols, in random schedules. Members join, leave, die, and give up
//! partitions late; requests and responses are lost; writes fail; coordinators are replaced. For any schedule:
//!
//! - a partition has one owner at any time, as the members themselves see it
//! - left alone, the members have all partitions soon, and the group has the protocol that it should have

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_env::Random;
use ottla_model::PartitionId;

use super::machine::{PARTITIONS, TestMachine};
use crate::classic::ms_of;
use crate::classic::tests::harness::{CLIENT, SESSION};
use crate::consumer::tests::harness::{REBALANCE, alive, partitions};
use crate::embedded::tests::subscription;
use crate::embedded::{CONSUMER, EmbeddedAssignment, EmbeddedSubscription, NamedPartitions};
use crate::{
    ConsumerHeartbeat, ConsumerLeave, ConsumerProgress, GroupError, GroupOptions, GroupPhase,
    GroupRequest, GroupResponse, Heartbeat, JoinGroup, JoinedGroup, LeaveGroup, LeavingMember,
    RequestId, SyncGroup,
};

const RUNS: u64 = 300;
const STEPS: u64 = 200;
const CLIENTS: usize = 4;

/// The protocol of a client, and what it does with its partitions when it joins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Speaks {
    /// The classic protocol: gives up everything before it joins.
    Eager,
    /// The classic protocol: gives up what it has lost after it joined.
    Cooperative,
    /// The protocol of KIP-848.
    Newer,
}

/// A client, as Kafka's Java consumer behaves.
#[derive(Debug)]
struct Client {
    speaks: Speaks,
    id: Arc<str>,
    /// Its epoch or generation; 0 before it has one.
    epoch: i32,
    has_to_join: bool,
    owned: BTreeSet<PartitionId>,
    /// The partitions that a client of the newer protocol shall have, when it is ready.
    target: BTreeSet<PartitionId>,
    request: Option<RequestId>,
    is_dead: bool,
    /// Its group did not know it when it joined. Until its SyncGroup it has the partitions of its former
    /// membership, and others may have them, too.
    is_unsynced: bool,
    /// It forgets its id alone when its JoinGroup is refused with UNKNOWN_MEMBER_ID, as franz-go did before 1.22.4.
    keeps_partitions: bool,
}

fn named(owned: &BTreeSet<PartitionId>) -> Vec<NamedPartitions> {
    vec![("t".into(), owned.iter().map(|partition| partition.index.0).collect())]
}

fn unnamed(named: &[NamedPartitions]) -> BTreeSet<PartitionId> {
    named.iter().flat_map(|(_, indexes)| partitions(indexes)).collect()
}

impl Client {
    fn new(speaks: Speaks, id: Arc<str>) -> Self {
        Self {
            speaks,
            id,
            epoch: 0,
            has_to_join: true,
            owned: BTreeSet::new(),
            target: BTreeSet::new(),
            request: None,
            is_dead: false,
            is_unsynced: false,
            keeps_partitions: false,
        }
    }

    /// Its next request.
    fn next(&mut self) -> GroupRequest {
        match self.speaks {
            Speaks::Newer => GroupRequest::ConsumerHeartbeat(ConsumerHeartbeat {
                rebalance_timeout_ms: Some(ms_of(REBALANCE)),
                topics: Some(["t".into()].into()),
                owned: Some(self.owned.clone()),
                ..alive(&self.id, self.epoch)
            }),
            _ if self.has_to_join => GroupRequest::JoinGroup(self.join()),
            _ => GroupRequest::Heartbeat(Heartbeat {
                member_id: self.id.clone(),
                instance_id: None,
                generation: self.epoch,
            }),
        }
    }

    fn join(&mut self) -> JoinGroup {
        if self.speaks == Speaks::Eager {
            self.owned.clear();
        }
        JoinGroup {
            member_id: self.id.clone(),
            instance_id: None,
            client_id: "app".into(),
            client_host: "/127.0.0.1".into(),
            client: CLIENT,
            session_timeout_ms: ms_of(SESSION),
            rebalance_timeout_ms: ms_of(REBALANCE),
            protocol_type: CONSUMER.into(),
            protocols: vec![("range".into(), subscription(&["t"], &named(&self.owned)))],
            requires_known_member_id: true,
            supports_skipping_assignment: true,
            reason: None,
            new_member_id: "".into(),
            viewer: None,
        }
    }

    /// Handles a response. Returns the request that follows at once.
    fn receive(&mut self, response: GroupResponse) -> Option<GroupRequest> {
        match response {
            GroupResponse::ConsumerHeartbeat(Ok(ConsumerProgress { epoch, assigned })) => {
                self.epoch = epoch;
                self.target = assigned.unwrap_or(std::mem::take(&mut self.target));
                if self.owned.is_subset(&self.target) {
                    self.owned = self.target.clone();
                }
            }
            GroupResponse::JoinGroup(Ok(joined)) => {
                self.epoch = joined.generation;
                return Some(GroupRequest::SyncGroup(self.sync(&joined)));
            }
            GroupResponse::JoinGroup(Err(refused)) => match refused.error {
                GroupError::MemberIdRequired => self.id = refused.member_id,
                GroupError::UnknownMember if self.keeps_partitions => self.id = "".into(),
                error => self.fail(error),
            },
            GroupResponse::SyncGroup(Ok(assigned)) => {
                let assigned = EmbeddedAssignment::read(assigned.assignment).unwrap();
                let assigned = unnamed(&assigned.partitions);
                self.has_to_join = !self.owned.is_subset(&assigned);
                self.owned = assigned;
                self.is_unsynced = false;
            }
            GroupResponse::Heartbeat(Ok(())) => {}
            GroupResponse::ConsumerHeartbeat(Err(error))
            | GroupResponse::SyncGroup(Err(error))
            | GroupResponse::Heartbeat(Err(error)) => self.fail(error),
            other => panic!("{other:?}"),
        }
        None
    }

    fn fail(&mut self, error: GroupError) {
        self.has_to_join = true;
        match error {
            GroupError::UnknownMember => {
                self.lose_partitions();
                if self.speaks != Speaks::Newer {
                    self.id = "".into();
                }
            }
            GroupError::IllegalGeneration | GroupError::FencedMemberEpoch => self.lose_partitions(),
            GroupError::NotAvailable | GroupError::Loading | GroupError::RebalanceInProgress => {}
            other => panic!("{:?}: {other}", self.speaks),
        }
    }

    fn lose_partitions(&mut self) {
        self.epoch = 0;
        self.owned.clear();
        self.target.clear();
    }

    fn sync(&self, joined: &JoinedGroup) -> SyncGroup {
        let leads = joined.leader.as_ref() == Some(&joined.member_id);
        SyncGroup {
            member_id: self.id.clone(),
            instance_id: None,
            generation: joined.generation,
            protocol_type: Some(CONSUMER.into()),
            protocol: joined.protocol.clone(),
            assignments: if leads { assignments(joined) } else { BTreeMap::new() },
            client: CLIENT,
        }
    }
}

/// The leader's assignment. Partitions that another member keeps are assigned in the next generation.
fn assignments(joined: &JoinedGroup) -> BTreeMap<Arc<str>, Bytes> {
    let owned_by =
        |metadata: &Bytes| unnamed(&EmbeddedSubscription::read(metadata.clone()).unwrap().owned);
    let owned: Vec<_> = joined.members.iter().map(|member| owned_by(&member.metadata)).collect();
    let count = joined.members.len();
    let part = |at: usize| -> BTreeSet<PartitionId> {
        let is_kept_by_other = |partition: &PartitionId| {
            owned.iter().enumerate().any(|(by, owned)| by != at && owned.contains(partition))
        };
        let all = partitions(&(0..PARTITIONS).collect::<Vec<_>>());
        let own = all.into_iter().filter(|id| id.index.0 as usize % count == at);
        own.filter(|partition| !is_kept_by_other(partition)).collect()
    };
    let members = joined.members.iter().enumerate();
    let assignment = |at| EmbeddedAssignment::write(3, &named(&part(at)));
    members.map(|(at, member)| (member.member_id.clone(), assignment(at))).collect()
}

struct Walk {
    group: TestMachine,
    random: Random,
    clients: Vec<Client>,
    count: u32,
    /// Clients of the classic protocol in this walk: all members have to support one assignor.
    classic: Speaks,
    /// Both protocols met in the group.
    was_mixed: bool,
}

impl Walk {
    fn new(seed: u64) -> Self {
        let random = Random::seeded(seed);
        let classic = if random.chance(0.5) { Speaks::Eager } else { Speaks::Cooperative };
        let delay = Duration::from_millis(random.below(2) * 3_000);
        let options = GroupOptions { initial_rebalance_delay: delay, ..GroupOptions::default() };
        let group = TestMachine::new(options);
        Self { group, random, clients: Vec::new(), count: 0, classic, was_mixed: false }
    }

    fn step(&mut self) {
        let at = self.random.below(self.clients.len().max(1) as u64) as usize;
        match self.random.below(40) {
            0..=2 if self.clients.len() < CLIENTS => self.add_client(),
            3 => self.leave(at),
            4 if self.random.chance(0.3) => self.replace_coordinator(),
            5 if self.random.chance(0.2) => self.kill(at),
            6..=13 => self.finish_write(),
            14..=16 => self.group.advance(Duration::from_millis(self.random.below(4_000)), false),
            17..=20 => self.reconcile(),
            _ => self.ask(at),
        }
        self.deliver(true);
        self.check();
    }

    fn add_client(&mut self) {
        self.count += 1;
        let is_newer = self.random.chance(0.4);
        let (speaks, id) = match is_newer {
            true => (Speaks::Newer, format!("n{}", self.count).into()),
            false => (self.classic, "".into()),
        };
        self.clients.push(Client::new(speaks, id));
    }

    /// Clients of the newer protocol give up what they have to.
    fn reconcile(&mut self) {
        let newer = self.clients.iter_mut().filter(|client| client.speaks == Speaks::Newer);
        newer.for_each(|client| client.owned = client.target.clone());
    }

    fn ask(&mut self, at: usize) {
        let Some(client) = self.clients.get_mut(at).filter(|c| c.request.is_none() && !c.is_dead)
        else {
            return;
        };
        let mut request = client.next();
        if let GroupRequest::JoinGroup(join) = &mut request {
            self.count += 1;
            join.new_member_id = format!("c{}-{}", self.random.below(9), self.count).into();
            client.is_unsynced |= !self.group.machine.has_member(&client.id);
        }
        client.request = Some(self.group.send(request));
    }

    /// Responses arrive, or are lost.
    fn deliver(&mut self, may_lose: bool) {
        for client in &mut self.clients {
            while let Some(response) =
                client.request.and_then(|request| self.group.responses.remove(&request))
            {
                client.request = None;
                if may_lose && self.random.chance(0.03) {
                    client.has_to_join = true;
                    continue;
                }
                let next = client.receive(response);
                client.request = next.map(|request| self.group.send(request));
            }
        }
    }

    fn leave(&mut self, at: usize) {
        let Some(client) = self.clients.get(at).filter(|client| client.request.is_none()) else {
            return;
        };
        let (member_id, speaks, is_dead) = (client.id.clone(), client.speaks, client.is_dead);
        self.clients.remove(at);
        if is_dead {
            return;
        }
        self.group.send(match speaks {
            Speaks::Newer => GroupRequest::ConsumerLeave(ConsumerLeave {
                member_id,
                instance_id: None,
                returns: false,
            }),
            _ => GroupRequest::LeaveGroup(LeaveGroup {
                members: vec![LeavingMember { member_id, instance_id: None, reason: None }],
                client: CLIENT,
            }),
        });
    }

    fn kill(&mut self, at: usize) {
        if let Some(client) = self.clients.get_mut(at) {
            client.is_dead = true;
            client.lose_partitions();
        }
    }

    fn finish_write(&mut self) {
        let fails = self.random.chance(0.1);
        if fails && self.random.chance(0.5) {
            self.store_silently();
        }
        self.group.finish_write(if fails { Err(GroupError::NotAvailable) } else { Ok(()) });
    }

    /// The oldest write is stored, and its answer is lost.
    fn store_silently(&mut self) {
        if let Some((reason, metadata)) = self.group.writes.front() {
            self.group.stored = Some((reason.kind(), metadata.clone()));
        }
    }

    fn replace_coordinator(&mut self) {
        if self.random.chance(0.5) {
            self.store_silently();
        }
        self.group.reload();
        for client in self.clients.iter_mut().filter(|client| client.request.is_some()) {
            client.request = None;
            client.has_to_join = true;
        }
    }

    /// Members whose time is over do not know it yet: their successors may have their partitions. One that joins again
    /// learns it with its SyncGroup.
    fn check(&mut self) {
        let mut owners: BTreeMap<PartitionId, &str> = BTreeMap::new();
        let present = |client: &&Client| self.group.machine.has_member(&client.id);
        let members: Vec<&Client> = self.clients.iter().filter(present).collect();
        for client in members.iter().filter(|client| !client.is_unsynced) {
            for partition in &client.owned {
                let other = owners.insert(*partition, &client.id);
                assert_eq!(other, None, "{partition:?} has two owners, also {client:?}");
            }
        }
        let newer = members.iter().filter(|client| client.speaks == Speaks::Newer).count();
        self.was_mixed |= newer > 0 && newer < members.len();
    }

    /// Everything works for so many seconds.
    fn settle(&mut self, seconds: usize) {
        for _ in 0..seconds {
            (0..self.clients.len()).for_each(|at| self.ask(at));
            self.group.advance(Duration::from_secs(1), true);
            self.deliver(false);
            self.reconcile();
            self.check();
        }
    }

    fn check_rest(&self) {
        let clients: Vec<&Client> = self.clients.iter().filter(|c| !c.is_dead).collect();
        let owned: usize = clients.iter().map(|client| client.owned.len()).sum();
        let expected = if clients.is_empty() { 0 } else { PARTITIONS as usize };
        assert_eq!(owned, expected, "{:?}: {clients:#?}", self.group.machine.phase());
        let newer = clients.iter().filter(|client| client.speaks == Speaks::Newer).count();
        let phase = self.group.machine.phase();
        match phase {
            GroupPhase::Consumer(_) => assert!(newer > 0 || clients.is_empty(), "{phase:?}"),
            GroupPhase::Classic(_) => assert_eq!(newer, 0, "{phase:?}"),
            GroupPhase::Share(_) | GroupPhase::Streams(_) => panic!("no client joins such a group"),
        }
        let is_quiet = matches!(phase.name(), "Stable" | "Empty");
        assert!(is_quiet, "{phase:?}: {clients:#?}");
    }
}

#[test]
fn a_removed_member_that_names_its_former_partitions_settles() {
    let mut walk = Walk::new(0);
    let cooperative =
        Client { keeps_partitions: true, ..Client::new(Speaks::Cooperative, "".into()) };
    walk.clients = vec![Client::new(Speaks::Newer, "n".into()), cooperative];
    walk.settle(20);
    assert_eq!(walk.clients[1].owned.len(), 2);
    // It is silent for longer than its session. Its next request is a JoinGroup.
    for _ in 0..=SESSION.as_secs() {
        walk.ask(0);
        walk.group.advance(Duration::from_secs(1), true);
        walk.deliver(false);
        walk.reconcile();
    }
    assert!(!walk.group.machine.has_member(&walk.clients[1].id));
    walk.clients[1].has_to_join = true;
    walk.settle(20);
    walk.check_rest();
    assert_eq!(walk.clients[1].owned.len(), 2);
}

#[test]
fn a_partition_has_one_owner_whatever_protocols_its_group_speaks() {
    let mut mixed = 0;
    for seed in 0..RUNS {
        let result = std::panic::catch_unwind(|| {
            let mut walk = Walk::new(seed);
            (0..STEPS).for_each(|_| walk.step());
            // Longer than a session and several rebalances together.
            walk.settle(200);
            walk.check_rest();
            walk.was_mixed
        });
        match result {
            Ok(was_mixed) => mixed += u64::from(was_mixed),
            Err(panic) => {
                eprintln!("seed {seed}");
                std::panic::resume_unwind(panic);
            }
        }
    }
    assert!(mixed > RUNS / 4, "the protocols must meet: {mixed}");
}
