//! Random requests at random times, with enough memory and with too little. For any sequence:
//!
//! - every request receives one response
//! - members of a generation never receive parts of two assignments (G2)
//! - the charged memory is the used memory
//! - a group without further requests becomes empty and uses no memory

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_env::Random;

use super::harness::{TestGroup, budget, member, new_member, protocols, static_member, sync};
use super::memory::used_memory;
use crate::classic::ClassicGroupState;
use crate::{GroupError, GroupOptions, GroupRequest, JoinGroup, RequestId, limits};

const RUNS: u64 = 300;
const STEPS: u64 = 300;
const IDS: usize = 5;

/// Memory for two or three members.
const TOO_LITTLE: usize = limits::CLIENT_SHARE * 4_096;

struct Walk {
    group: TestGroup,
    random: Random,
    /// The member ids that clients received last.
    ids: Vec<Arc<str>>,
    joins: Vec<RequestId>,
    /// Waiting SyncGroups with their generations.
    syncs: BTreeMap<RequestId, i32>,
    /// The assignment of each generation, as its members received it.
    assignments: BTreeMap<i32, Bytes>,
    count: u32,
    /// Joins that were refused without free memory.
    refused: usize,
}

impl Walk {
    fn new(seed: u64) -> Self {
        Self {
            group: if seed.is_multiple_of(2) {
                TestGroup::new()
            } else {
                TestGroup::within(GroupOptions::default(), budget(TOO_LITTLE))
            },
            random: Random::seeded(seed),
            ids: vec!["nobody".into()],
            joins: Vec::new(),
            syncs: BTreeMap::new(),
            assignments: BTreeMap::new(),
            count: 0,
            refused: 0,
        }
    }

    fn id(&self) -> Arc<str> {
        self.ids[self.random.below(self.ids.len() as u64) as usize].clone()
    }

    fn generation(&self) -> i32 {
        let old = self.random.chance(0.1);
        self.group.machine.generation() - i32::from(old)
    }

    fn step(&mut self) {
        self.count += 1;
        let name = format!("c{}", self.count);
        // Most clients send the SyncGroup that the group waits for.
        if self.group.state() == ClassicGroupState::CompletingRebalance && self.random.chance(0.6) {
            self.sync();
            return self.check_output();
        }
        match self.random.below(24) {
            0 => self.join(new_member(&name)),
            1 => self.join(JoinGroup { requires_known_member_id: false, ..new_member(&name) }),
            2 => {
                let instance_id = ["x", "y"][self.random.below(2) as usize];
                let supports_skipping_assignment = self.random.chance(0.5);
                self.join(JoinGroup {
                    supports_skipping_assignment,
                    ..static_member(instance_id, self.count)
                });
            }
            3 | 4 => self.join(member(&self.id())),
            5 => {
                let protocols = protocols(&["range", "sticky"]);
                self.join(JoinGroup { protocols, ..member(&self.id()) });
            }
            6 | 7 | 12..=17 => self.sync(),
            8 => {
                let _ = self.group.heartbeat(&self.id(), self.generation());
            }
            9 if self.random.chance(0.3) => {
                self.group.leave(&self.id(), None);
            }
            10 | 18..=20 => self.group.advance(Duration::from_millis(self.random.below(4_000))),
            _ => self.finish_store(),
        }
        self.check_output();
    }

    fn join(&mut self, join: JoinGroup) {
        self.joins.push(self.group.join(join));
    }

    /// As leader or follower. The assignment has the same unique part for each member.
    fn sync(&mut self) {
        let (id, generation) = (self.id(), self.generation());
        let part = format!("assignment {}", self.count);
        let parts: Vec<_> = self.ids.iter().map(|id| (&**id, &*part)).collect();
        let request = self.group.request(GroupRequest::SyncGroup(sync(&id, generation, &parts)));
        self.syncs.insert(request, generation);
    }

    fn finish_store(&mut self) {
        if !self.group.output.stores.is_empty() {
            let fails = self.random.chance(0.2);
            self.group.finish_store(if fails { Err(GroupError::NotAvailable) } else { Ok(()) });
        }
    }

    fn check_output(&mut self) {
        assert_eq!(self.group.budget.used(), used_memory(&self.group.machine));
        for (request, result) in std::mem::take(&mut self.group.output.joins) {
            self.joins.retain(|waiting| *waiting != request);
            let lacks_memory = result.as_ref().is_err_and(|r| r.error == GroupError::NotAvailable);
            self.refused += usize::from(lacks_memory);
            let id = match result {
                Ok(joined) => joined.member_id,
                Err(refused) => refused.member_id,
            };
            if !id.is_empty() && !self.ids.contains(&id) {
                self.ids.push(id);
                // With many old clients no rebalance would complete.
                if self.ids.len() > IDS {
                    self.ids.remove(0);
                }
            }
        }
        for (request, result) in std::mem::take(&mut self.group.output.syncs) {
            let generation = self.syncs.remove(&request).expect("asked and not answered before");
            // A member that the leader did not know has an empty part.
            let Some(part) = result.ok().map(|synced| synced.assignment) else { continue };
            if !part.is_empty() {
                let first = self.assignments.entry(generation).or_insert_with(|| part.clone());
                assert_eq!(*first, part, "two assignments in generation {generation}");
            }
        }
    }
}

#[test]
fn every_request_is_answered_and_no_generation_has_two_assignments() {
    let (mut completed, mut refused) = (0, 0);
    for seed in 0..RUNS {
        let mut walk = Walk::new(seed);
        for _ in 0..STEPS {
            walk.step();
        }
        completed += walk.assignments.len();
        refused += walk.refused;
        for _ in 0..100 {
            while !walk.group.output.stores.is_empty() {
                walk.group.finish_store(Ok(()));
            }
            walk.group.advance(Duration::from_secs(30));
            walk.check_output();
        }
        let state = walk.group.state();
        assert_eq!(state, ClassicGroupState::Empty, "seed {seed}");
        assert!(walk.joins.is_empty() && walk.syncs.is_empty(), "unanswered, seed {seed}");
        assert!(walk.group.machine.can_unload(), "seed {seed}");
        assert_eq!(walk.group.budget.used(), 0, "seed {seed}");
    }
    assert!(completed > RUNS as usize, "the walks must get somewhere: {completed}");
    assert!(refused > RUNS as usize, "some must lack memory: {refused}");
}
