//! The transactions of the workers, and the promises about what a reader of committed records sees of them.
//!
//! | Promise | Holds |
//! | --- | --- |
//! | T1 | no record is visible unless its worker has asked for the commit |
//! | T2 | a partition has each step of a worker once, all partitions have the same transactions, and an acknowledged commit is among them |
//! | I-ORDER | no write cycle: a transaction precedes all that began after its commit, in every partition |
//! | I-ONE | each read of a partition shows the same records |
//!
//! Concurrent transactions may interleave differently in two partitions, as in Kafka.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::nodes::connection::Connection;
use crate::protocol::checker::Violation;

/// One transaction. Times are in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    pub worker: u64,
    pub step: u64,
    pub began: i64,
    pub is_commit_sent: bool,
    /// When its commit was acknowledged.
    pub committed: Option<i64>,
}

/// The visible records of a partition: the offset of each, and the number of its attempt.
pub(super) type Visible = Vec<(i64, usize)>;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct History {
    pub attempts: Vec<Attempt>,
    /// The times whose commits a restore may lack.
    pub losses: Vec<RangeInclusive<i64>>,
    /// The longest read of each partition since the last loss.
    longest: BTreeMap<i32, Visible>,
    pub violation: Option<Violation>,
    pub is_audited: bool,
    /// The broker to which a worker has just sent a commit. Taken by a scenario.
    pub commit_sent_to: Option<SocketAddr>,
    /// Workers keep the connections of the requests that they give up. `None`: they close them.
    pub left_open: Option<Vec<Connection>>,
    /// The next worker that repeats an end writes its next transaction at that broker, and aborts it after this time.
    pub abort_after_retry: Option<Duration>,
}

impl History {
    /// The numbers of acknowledged commits and of all attempts.
    pub fn counts(&self) -> (u64, u64) {
        let committed = self.attempts.iter().filter(|attempt| attempt.committed.is_some());
        (committed.count() as u64, self.attempts.len() as u64)
    }

    pub fn expect_loss(&mut self, times: RangeInclusive<i64>) {
        self.losses.push(times);
        self.longest.clear();
    }

    /// Checks a read of a partition from its begin.
    pub fn check_read(&mut self, partition: i32, visible: &Visible) -> Result<(), Violation> {
        let attempts = || visible.iter().map(|(offset, number)| (offset, self.attempts[*number]));
        if let Some((offset, attempt)) = attempts().find(|(_, attempt)| !attempt.is_commit_sent) {
            return Err(format!("T1: {attempt:?} is visible in partition {partition} at {offset}"));
        }
        let mut latest_begin = i64::MIN;
        for (offset, attempt) in attempts() {
            if attempt.committed.is_some_and(|at| at < latest_begin) {
                return Err(format!(
                    "I-ORDER: {attempt:?} follows a later one in partition {partition} at {offset}"
                ));
            }
            latest_begin = latest_begin.max(attempt.began);
        }
        let mut steps: BTreeMap<u64, u64> = BTreeMap::new();
        for (offset, attempt) in attempts() {
            let due = steps.insert(attempt.worker, attempt.step + 1).unwrap_or(0);
            if attempt.step != due {
                return Err(format!(
                    "T2: partition {partition} has {attempt:?} at {offset}, not step {due}"
                ));
            }
        }
        let longest = self.longest.entry(partition).or_default();
        if let Some((now, before)) =
            visible.iter().zip(&*longest).find(|(now, before)| now != before)
        {
            return Err(format!(
                "I-ONE: partition {partition} shows {now:?} in place of {before:?}"
            ));
        }
        if visible.len() > longest.len() {
            longest.clone_from(visible);
        }
        Ok(())
    }

    /// Checks reads of all partitions to their ends, while no transaction is open.
    pub fn check_whole(&self, partitions: &[Visible]) -> Result<(), Violation> {
        let numbers = |visible: &Visible| visible.iter().map(|(_, number)| *number).collect();
        let sets: Vec<BTreeSet<usize>> = partitions.iter().map(numbers).collect();
        for (number, attempt) in self.attempts.iter().enumerate() {
            let found = sets.iter().filter(|set| set.contains(&number)).count();
            let may_be_lost = |at: i64| {
                self.losses.iter().any(|loss| attempt.began <= *loss.end() && at >= *loss.start())
            };
            let may_be_absent = attempt.committed.is_none_or(may_be_lost);
            if found != sets.len() && !(found == 0 && may_be_absent) {
                return Err(format!("T2: {attempt:?} is in {found} of {} partitions", sets.len()));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_in_some_partitions_is_found_and_an_absent_one_unless_it_may_be_lost() {
        let attempt =
            Attempt { worker: 0, step: 0, began: 1, is_commit_sent: true, committed: Some(2) };
        let mut history = History { attempts: vec![attempt], ..History::default() };
        assert_eq!(history.check_whole(&[vec![(0, 0)], vec![(5, 0)]]), Ok(()));
        assert!(history.check_whole(&[Vec::new(), Vec::new()]).is_err());
        history.expect_loss(2..=9);
        assert_eq!(history.check_whole(&[Vec::new(), Vec::new()]), Ok(()));
        assert!(history.check_whole(&[vec![(0, 0)], Vec::new()]).is_err());
    }
}
