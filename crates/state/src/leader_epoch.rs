//! The leader epoch: one number for all partitions, which rises whenever leaders can move.
//!
//! Some clients follow a new leader only under a higher epoch. Java's ignores metadata with a lower epoch than it has
//! seen, for ever. So the epoch must not go back when the cluster continues from an earlier state either.
//!
//! The state counts the moves, and each accepted loss counts as [`LEADER_MOVES_SKIPPED`] more. A restore accepts more
//! losses than any history in its bucket has, so it continues above all of them.
//!
//! We decided against an epoch from the clock. Replicated time continues from the restored state, and a wall clock
//! that is wrong once would use up the 31 bits for good.

use std::sync::Arc;

use ottla_control_api::BrokerInfo;
use ottla_control_api::view::Change;
use ottla_model::{BrokerId, LEADER_EPOCH, LeaderEpoch};

use super::State;
use crate::semantics::{
    FOLLOWED_EPOCH_MAX, LEADER_EPOCH_MAX, LEADER_EPOCH_STEP, LEADER_EPOCHS_FROM,
    LEADER_MOVES_SKIPPED, SINGLE_ABSENCES_FROM,
};
use crate::view_changes::ViewChanges;

impl State {
    /// The leader epoch of all partitions. Brokers of earlier versions serve only the first one, so it stays below
    /// feature level 9.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        if self.feature_level() < LEADER_EPOCHS_FROM {
            return LEADER_EPOCH;
        }
        let skipped = u64::from(self.accepted_losses()) * LEADER_MOVES_SKIPPED;
        let moves = self.leader_moves.get().map_or(0, |moves| moves.0).saturating_add(skipped);
        let rise = i32::try_from(moves.saturating_mul(LEADER_EPOCH_STEP)).unwrap_or(i32::MAX);
        LeaderEpoch(LEADER_EPOCH.0.saturating_add(rise).min(LEADER_EPOCH_MAX))
    }

    /// The absent brokers as a view has them.
    pub(crate) fn absent_in_view(&self) -> Arc<[BrokerInfo]> {
        match self.feature_level() < LEADER_EPOCHS_FROM {
            true => Arc::default(),
            false => self.brokers.fenced_infos().collect(),
        }
    }

    /// Raises the epoch, and notifies watchers. The last change of its command.
    pub(crate) fn move_leaders(&mut self, changes: &mut ViewChanges) {
        if self.feature_level() >= LEADER_EPOCHS_FROM {
            self.leader_moves.count(1, &mut self.tracker);
            changes.push(Change::LeaderEpoch(self.leader_epoch()));
        }
    }

    /// Raises the epoch to that of another cluster, up to [`FOLLOWED_EPOCH_MAX`].
    pub(crate) fn follow_epoch(&mut self, epoch: LeaderEpoch, changes: &mut ViewChanges) {
        let rise = i64::from(epoch.0.min(FOLLOWED_EPOCH_MAX)) - i64::from(self.leader_epoch().0);
        if rise > 0 {
            let moves = rise.unsigned_abs().div_ceil(LEADER_EPOCH_STEP);
            self.leader_moves.count(moves, &mut self.tracker);
            changes.push(Change::LeaderEpoch(self.leader_epoch()));
        }
    }

    /// As [`Self::move_leaders`], after a broker has registered or was fenced.
    pub(crate) fn presence_changed(&mut self, broker: BrokerId, changes: &mut ViewChanges) {
        if self.feature_level() < SINGLE_ABSENCES_FROM {
            return self.membership_changed(changes);
        }
        if let Some(absent) = self.brokers.fenced_infos().find(|info| info.author.broker == broker)
        {
            changes.push(Change::BrokerAbsent(absent));
        }
        self.move_leaders(changes);
    }

    /// As [`Self::move_leaders`], after any change of the absent brokers. Watchers get all of them.
    pub(crate) fn membership_changed(&mut self, changes: &mut ViewChanges) {
        if self.feature_level() >= LEADER_EPOCHS_FROM {
            changes.push(Change::AbsentBrokers(self.absent_in_view()));
        }
        self.move_leaders(changes);
    }
}
