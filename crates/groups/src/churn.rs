//! The recent rebalances of groups and their changes of members, for operators.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use ottla_model::GroupId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::{CHURN_GROUPS_MAX, CHURN_STEPS_MAX, CHURN_WINDOW};

/// The facts about a group that show a change of its members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct GroupCensus {
    /// The generation of a classic group, or the epoch of another.
    pub generation: i32,
    pub members: usize,
}

/// The changes of one group within the last ten minutes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupChurn {
    /// The group.
    pub group: GroupId,
    /// New generations or epochs.
    pub rebalances: usize,
    /// Members that have joined.
    pub joined: usize,
    /// Members that have left by a request.
    pub left: usize,
    /// Members that were removed after a time-out.
    pub evicted: usize,
    /// The time between the first change and the last.
    pub span: Duration,
    /// The time since the last one.
    pub silence: Duration,
}

/// One step of a group that has changed its census.
#[derive(Clone, Copy, Debug)]
pub(super) struct ChurnStep {
    pub at: Instant,
    pub before: GroupCensus,
    pub after: GroupCensus,
    /// Whether a timer has caused it, and no request.
    pub is_timeout: bool,
}

/// The steps of all groups of a broker. It outlives their tasks, since a group may be empty in between.
#[derive(Debug, Default)]
pub(super) struct ChurnLog(Mutex<BTreeMap<GroupId, VecDeque<ChurnStep>>>);

impl ChurnLog {
    pub fn note(&self, group: &GroupId, step: ChurnStep) {
        let mut groups = self.0.lock();
        if groups.len() >= CHURN_GROUPS_MAX && !groups.contains_key(group) {
            let last_change = |steps: &VecDeque<ChurnStep>| steps.back().map(|step| step.at);
            let calmest = groups.iter().min_by_key(|(_, steps)| last_change(steps));
            if let Some(calmest) = calmest.map(|(id, _)| id.clone()) {
                groups.remove(&calmest);
            }
        }
        let steps = groups.entry(group.clone()).or_default();
        if steps.len() == CHURN_STEPS_MAX {
            steps.pop_front();
        }
        steps.push_back(step);
    }

    pub fn recent(&self, now: Instant) -> Vec<GroupChurn> {
        let mut groups = self.0.lock();
        groups.retain(|_, steps| {
            steps.retain(|step| now - step.at < CHURN_WINDOW);
            !steps.is_empty()
        });
        groups.iter().filter_map(|(group, steps)| summary(group, steps, now)).collect()
    }
}

fn summary(group: &GroupId, steps: &VecDeque<ChurnStep>, now: Instant) -> Option<GroupChurn> {
    let last = steps.back()?.at;
    let mut churn = GroupChurn {
        group: group.clone(),
        rebalances: 0,
        joined: 0,
        left: 0,
        evicted: 0,
        span: last - steps.front()?.at,
        silence: now - last,
    };
    for ChurnStep { before, after, is_timeout, .. } in steps {
        churn.rebalances += usize::from(before.generation != after.generation);
        churn.joined += after.members.saturating_sub(before.members);
        let gone = if *is_timeout { &mut churn.evicted } else { &mut churn.left };
        *gone += before.members.saturating_sub(after.members);
    }
    Some(churn)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_summed_by_their_cause_and_forgotten() {
        let log = ChurnLog::default();
        let began = Instant::now();
        let mut before = GroupCensus { generation: 0, members: 0 };
        for (generation, members, is_timeout) in [(0, 3, false), (1, 2, false), (2, 0, true)] {
            let after = GroupCensus { generation, members };
            log.note(&"g".into(), ChurnStep { at: began, before, after, is_timeout });
            before = after;
        }
        let churn = log.recent(began).remove(0);
        assert_eq!([churn.rebalances, churn.joined, churn.left, churn.evicted], [2, 3, 1, 2]);
        assert_eq!(log.recent(began + CHURN_WINDOW), []);
    }
}
