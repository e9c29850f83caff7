//! Checks the controllers' Raft: openraft's own invariants (R1 to R11), equal states (R13), and logs that keep what
//! they have acknowledged (R14).
//!
//! They hold at every moment, whatever fails. The checker sees the controllers that have started. It counts a voter
//! that it does not see as one that has every entry.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ottla_control_plane::controller::Controller;
use ottla_control_plane::raft::RaftProgress;
use ottla_format::raft_entry::LogId;
use ottla_model::AppliedIndex;
use ottla_node::Node;
use ottla_telemetry::Metrics;

use crate::protocol::checker::Violation;

/// See the module.
#[derive(Default)]
pub struct RaftChecker {
    /// The controllers at their last change, by the address for operators.
    seen: BTreeMap<SocketAddr, SeenController>,
    /// The leader of each term, by the address for operators.
    leaders: BTreeMap<i64, SocketAddr>,
    /// The highest term of each disk.
    terms: BTreeMap<IpAddr, i64>,
    /// The highest vote of each Raft node: term and candidate.
    votes: BTreeMap<u64, (u64, u64)>,
    /// The state's digest at each applied index.
    digests: BTreeMap<AppliedIndex, u128>,
    /// The entry at each index that any controller has applied.
    applied: BTreeMap<u64, LogId>,
    /// The entry before each one, in any log.
    previous: BTreeMap<LogId, LogId>,
    pub evaluations: Evaluations,
}

/// The number of evaluations of each promise.
#[derive(Default)]
pub struct Evaluations(pub BTreeMap<&'static str, u64>);

struct SeenController {
    /// Tells its process from a later one.
    process: Arc<Metrics>,
    shown: ShownState,
    progress: RaftProgress,
}

/// The term in which a controller leads, if it does, its applied index and its digest. Nothing else is compared
/// while these stay the same.
type ShownState = (Option<i64>, AppliedIndex, u128);

impl Evaluations {
    /// Counts a promise.
    ///
    /// # Errors
    /// The promise with the facts, when it does not hold.
    fn check(
        &mut self,
        promise: &'static str,
        holds: bool,
        facts: impl FnOnce() -> String,
    ) -> Result<(), Violation> {
        *self.0.entry(promise).or_default() += 1;
        if holds { Ok(()) } else { Err(format!("{promise}: {}", facts())) }
    }
}

fn index(entry: Option<LogId>) -> Option<u64> {
    entry.map(|entry| entry.index)
}

/// The last entry that a node has, in its log or in its state.
fn reached(node: &RaftProgress) -> Option<LogId> {
    node.last.max(node.applied)
}

/// Whether a log is behind the snapshot that its node has just installed. Its entries are void.
fn is_replaced(node: &RaftProgress) -> bool {
    index(node.last) < index(node.applied)
}

/// R3: the log ids from the index of a committed entry on begin with that entry, or behind it.
fn includes(ids: &[LogId], committed: LogId) -> bool {
    ids.first().is_some_and(|first| *first == committed || first.index > committed.index)
}

/// R5: a majority of the voters has an entry.
fn is_on_majority(entry: LogId, voters: &BTreeSet<u64>, all: &[RaftProgress]) -> bool {
    let lacks_it = |node: &&RaftProgress| reached(node) < Some(entry);
    let without = all.iter().filter(|node| voters.contains(&node.node)).filter(lacks_it).count();
    2 * without < voters.len()
}

/// R7: a node purges only what it has applied, and applies only what it has had.
fn is_ordered(node: &RaftProgress) -> bool {
    let had = index(node.last).max(index(node.installed));
    index(node.purged) <= index(node.applied) && index(node.applied) <= had
}

/// R14: the last entry that a node has acknowledged to a leader, while it follows no other.
fn acknowledged(node: &RaftProgress, leader: &RaftProgress) -> Option<LogId> {
    let vote = node.vote.filter(|vote| (vote.term, vote.candidate) == (leader.term, leader.node));
    let is_follower = vote.is_some() && node.node != leader.node;
    leader.acknowledged.get(&node.node).copied().filter(|_| is_follower)
}

impl RaftChecker {
    /// Checks one of `all` controllers after a turn, if its state has changed.
    pub fn check(
        &mut self,
        node: &Node,
        all: &[Arc<Node>],
        (applied, digest): (AppliedIndex, u128),
    ) -> Result<(), Violation> {
        let raft = &node.metrics().raft;
        let leads_in = (raft.is_leader.get() == 1).then(|| raft.term.get());
        let id = node.admin_address().expect("settings give every node an admin listener");
        let shown = (leads_in, applied, digest);
        let is_same = |seen: &SeenController| Arc::ptr_eq(&seen.process, node.metrics());
        if self.seen.get(&id).is_some_and(|seen| is_same(seen) && seen.shown == shown) {
            return Ok(());
        }
        let before = self.seen.remove(&id).filter(is_same).map(|seen| seen.progress);
        let progress = node.controller().progress();
        self.check_state(id, shown, raft.term.get())?;
        self.check_steps(id, before.as_ref(), &progress)?;
        self.check_log(id, node.controller(), before.as_ref(), &progress)?;
        if progress.leads {
            let is_new = before.is_none_or(|before| !before.leads || before.term != progress.term);
            if is_new {
                self.check_new_leader(id, node.controller(), &progress)?;
            }
            let all: Vec<_> = all.iter().map(|node| node.controller().progress()).collect();
            self.check_followers(&progress, &all)?;
        }
        let process = node.metrics().clone();
        self.seen.insert(id, SeenController { process, shown, progress });
        Ok(())
    }

    /// R1: a Raft term has one leader. R8: the term of a controller never falls, whatever crashes there are.
    /// R13: all controllers have the same state at an applied index.
    fn check_state(
        &mut self,
        id: SocketAddr,
        (leads_in, applied, digest): ShownState,
        term: i64,
    ) -> Result<(), Violation> {
        if let Some(term) = leads_in {
            let leader = *self.leaders.entry(term).or_insert(id);
            let facts = || format!("{leader} and {id} lead in term {term}");
            self.evaluations.check("R1", leader == id, facts)?;
        }
        // 0: the process has not looked yet.
        if term > 0 {
            let highest = self.terms.entry(id.ip()).or_insert(term);
            let facts = || format!("{id} is in term {term} after term {highest}");
            self.evaluations.check("R8", term >= *highest, facts)?;
            *highest = term;
        }
        let known = *self.digests.entry(applied).or_insert(digest);
        let facts = || format!("{id} has another state at {applied:?}");
        self.evaluations.check("R13", known == digest, facts)
    }

    /// R7, R9 to R11: a node's steps are in order. It takes none back, but for those that a crash undoes: `before`
    /// is of the same process.
    fn check_steps(
        &mut self,
        id: SocketAddr,
        before: Option<&RaftProgress>,
        now: &RaftProgress,
    ) -> Result<(), Violation> {
        let facts = || format!("{id} was at {before:?}, and is at {now:?}");
        self.evaluations.check("R7", is_ordered(now), facts)?;
        if let Some(before) = before {
            let is_forward = index(before.committed) <= index(now.committed);
            self.evaluations.check("R9", is_forward, facts)?;
            let is_forward = index(before.applied) <= index(now.applied);
            self.evaluations.check("R10", is_forward, facts)?;
        }
        if let Some(vote) = now.vote.map(|vote| (vote.term, vote.candidate)) {
            let highest = self.votes.entry(now.node).or_insert(vote);
            let facts = || format!("{id} votes {vote:?} after {highest:?}");
            self.evaluations.check("R11", vote >= *highest, facts)?;
            *highest = vote;
        }
        Ok(())
    }

    /// R2: logs with an entry in common are the same before it. R4: no two controllers apply different entries at
    /// an index. R6: no log has another entry in the place of an applied one.
    ///
    /// The first check of a process covers its whole log, and later ones what follows the last applied entry.
    fn check_log(
        &mut self,
        id: SocketAddr,
        controller: &Controller,
        before: Option<&RaftProgress>,
        now: &RaftProgress,
    ) -> Result<(), Violation> {
        let Some(applied) = now.applied else { return Ok(()) };
        let first = *self.applied.entry(applied.index).or_insert(applied);
        let facts = || format!("{id} applies {applied}, and another controller {first}");
        self.evaluations.check("R4", first == applied, facts)?;
        if is_replaced(now) {
            return Ok(());
        }
        let from = before.and_then(|before| before.applied).map_or(0, |entry| entry.index);
        let ids = controller.log_ids(from);
        let mut different = None;
        for (earlier, later) in ids.iter().zip(ids.iter().skip(1)) {
            let known = *self.previous.entry(*later).or_insert(*earlier);
            different = different.or((known != *earlier).then_some((later, earlier, known)));
        }
        let facts = || format!("{id}: an entry, and two before it: {different:?}");
        self.evaluations.check("R2", different.is_none(), facts)?;
        let mut replaced = None;
        for entry in ids.iter().take_while(|entry| entry.index <= applied.index) {
            let known = *self.applied.entry(entry.index).or_insert(*entry);
            replaced = replaced.or((known != *entry).then_some((known, entry)));
        }
        let facts = || format!("{id}: an applied entry, and the one in its place: {replaced:?}");
        self.evaluations.check("R6", replaced.is_none(), facts)
    }

    /// R3: a new leader has every entry that was committed before its term.
    fn check_new_leader(
        &mut self,
        id: SocketAddr,
        controller: &Controller,
        leader: &RaftProgress,
    ) -> Result<(), Violation> {
        let own = (leader.term, leader.node);
        let is_earlier = |entry: &&LogId| (entry.term, entry.node) < own;
        let committed = self.applied.values().rev().find(is_earlier).copied();
        let Some(committed) = committed else { return Ok(()) };
        let has_it = includes(&controller.log_ids(committed.index), committed);
        let facts = || format!("{id} leads in term {} without entry {committed}", leader.term);
        self.evaluations.check("R3", has_it, facts)
    }

    /// R5: a majority has the leader's own entries before it applies them. A change of one voter needs no joint step,
    /// and is in force before it is applied, so either set counts. R14: no follower loses what it has acknowledged.
    fn check_followers(
        &mut self,
        leader: &RaftProgress,
        all: &[RaftProgress],
    ) -> Result<(), Violation> {
        let is_own = |entry: &LogId| (entry.term, entry.node) == (leader.term, leader.node);
        if let (Some(entry), [voters]) = (leader.applied.filter(is_own), &leader.voters[..]) {
            let facts = || format!("{entry} is not on a majority of {voters:?}: {all:?}");
            let has_it = |voters: &BTreeSet<u64>| is_on_majority(entry, voters, all);
            let holds =
                has_it(voters) || matches!(&leader.effective_voters[..], [next] if has_it(next));
            self.evaluations.check("R5", holds, facts)?;
        }
        for node in all {
            if let Some(entry) = acknowledged(node, leader) {
                let facts = || format!("{entry} was acknowledged by {node:?}");
                self.evaluations.check("R14", reached(node) >= Some(entry), facts)?;
            }
        }
        Ok(())
    }

    /// Drops the notes about the entries before an index, which every controller has applied.
    pub fn forget_before(&mut self, index: u64) {
        self.digests = self.digests.split_off(&AppliedIndex(index));
        self.applied = self.applied.split_off(&index);
        self.previous.retain(|entry, _| entry.index >= index);
    }

    /// A controller has an empty disk now.
    pub fn forget_disk(&mut self, address: IpAddr) {
        self.terms.remove(&address);
    }

    /// The control plane was restored from the bucket, which can lack the last entries.
    pub fn expect_restored(&mut self) {
        self.applied.clear();
    }
}
