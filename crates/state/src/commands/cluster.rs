//! Commands of the operator that concern the whole cluster.
//!
//! # Step of time
//!
//! Replicated time continues from wherever it began. It never goes backward, and it follows the
//! wall clock at most at twice real speed. A cluster that began with a clock of 2099 would stamp
//! its records with 2099 for ever. Therefore the state has two numbers:
//!
//! * *Replicated time* measures the ages of producers, idle groups and condemned objects. No step
//!   changes it: nothing expires early or late because of one.
//! * The *wall offset* is added to it to get the wall-clock time, which records with log-append
//!   time are stamped with. A step changes only this number, in either direction.
//!
//! A step is refused unless the operator or other clocks vouch for it, or nothing in the state has a time yet.
//! Records from before a step keep the timestamps that clients were told. Within a partition,
//! log-append times therefore go backward once, as Kafka's do after a clock was set back. A step forward makes
//! them look older, so the state records it for [`crate::ages`]. *Downtime* is a step by time that has really passed:
//! the records are that much older, so it is not recorded.
//!
//! The rejected alternative moves all stored times instead: it visits every producer, group and
//! object, and rewrites the checkpoint.
//!
//! # Accepted loss
//!
//! An operator who continues from an older copy of the state gives up everything after the copy.
//! The lost time assigned broker epochs, producer ids and object names that this state will assign
//! again. Clients and the bucket still hold the first ones:
//!
//! * *Producer ids.* Two producers with one id would share their sequences, and a batch of one
//!   could be acknowledged as a duplicate of the other's. The command skips more ids than any lost
//!   time can have used.
//! * *Transactions.* Open ones are aborted, and their producers fenced. From feature level 15 on, the transactional
//!   ids stay, with new producer ids.
//! * *Consumers.* A position from the lost time can be past records that the consumer has never seen. From feature
//!   level 13 on, all members are removed. They rejoin, and resume from the committed offsets of this state.
//! * *Leader epochs.* Clients ignore a lower one than they have seen, so the epoch skips those of the lost time.
//! * *Objects.* An object that a broker uploaded after the copy may hold acknowledged records. This
//!   state takes it for an upload that was never committed, and the sweep would delete it. The
//!   command therefore forgets all brokers. From feature level 7 on, it also begins a new *history* of broker
//!   epochs: objects of earlier ones are foreign, and stay. A process that lived through the lost time registers
//!   with its old nonce. It gets an epoch that nobody has had, so it overwrites none of its objects. Below that
//!   level it may get an epoch that it had, and the sweep may delete its objects of the lost time.
//!   Merged objects stay, too: the nonces of leases are forgotten.
//!   Objects that are committed here are known by their own names.

use ottla_control_api::view::Change;
use ottla_format::command::{
    ChangeEntityConfigs, CommandReply, LevelRefusal, StepTime, configured_group,
    has_expected_values,
};
use ottla_format::feature_level::FeatureLevel;
use ottla_model::{ProducerId, TimestampMs};

use crate::State;
use crate::semantics::{
    FULL_OFFSETS_TOPIC_FROM, GROUP_CONFIG_TABLE_FROM, HISTORIES_FROM, LEADER_EPOCHS_FROM,
    LOSS_EMPTIES_GROUPS_FROM, LOSS_FENCES_PRODUCERS_FROM, PRODUCER_IDS_SKIPPED, REAL_AGES_FROM,
    SECURITY_TABLES_FROM,
};
use crate::view_changes::ViewChanges;

impl State {
    /// Returns whether the step was taken.
    pub(super) fn step_time(&mut self, step: &StepTime, _: &mut ViewChanges) -> bool {
        let is_taken = step.is_accepted || self.is_without_times();
        if is_taken {
            let offset_ms = step.wall.0.saturating_sub(self.time().0);
            if offset_ms > self.wall_offset_ms() && self.feature_level() >= REAL_AGES_FROM {
                self.expiry_delays.stepped(&mut self.tracker);
            }
            self.tracker.counters.wall_offset_ms = offset_ms;
        }
        is_taken
    }

    /// A repetition changes nothing: its replicated time is no earlier.
    pub(super) fn count_downtime(&mut self, wall: &TimestampMs, _: &mut ViewChanges) {
        let downtime_ms = wall.0.saturating_sub(self.append_time().0);
        if downtime_ms > 0 {
            self.expiry_delays.age_step(downtime_ms, &mut self.tracker);
            self.tracker.counters.wall_offset_ms = wall.0.saturating_sub(self.time().0);
        }
    }

    pub(super) fn record_catch_up(&mut self, &gained_ms: &i64, _: &mut ViewChanges) {
        self.expiry_delays.set_catch_up(gained_ms, &mut self.tracker);
    }

    pub(super) fn accept_loss(&mut self, changes: &mut ViewChanges) {
        let transactional_ids = self.remove_transactions(changes);
        if self.feature_level() >= LOSS_EMPTIES_GROUPS_FROM {
            let removals = self.groups.remove_members(&mut self.tracker);
            self.add_tombstones(removals);
        }
        let counters = &mut self.tracker.counters;
        let next = counters.next_producer_id.0.saturating_add(PRODUCER_IDS_SKIPPED);
        counters.next_producer_id = ProducerId(next);
        if counters.feature_level >= HISTORIES_FROM {
            counters.next_broker_epoch = counters.next_broker_epoch.next_history();
        }
        self.producer_ids.time_lost(&mut self.tracker);
        if self.feature_level() >= LOSS_FENCES_PRODUCERS_FROM {
            self.keep_transactional_ids(transactional_ids);
        }
        self.leases.forget_outputs(&mut self.tracker);
        self.departures.clear(&mut self.tracker);
        let forgotten = self.brokers.forget_all(&mut self.tracker);
        forgotten.into_iter().for_each(|broker| changes.push(Change::BrokerGone(broker)));
        self.membership_changed(changes);
    }

    /// Changes configs of a broker or of clients, unless they differ from the expected ones or would have too many bytes.
    pub(super) fn change_entity_configs(
        &mut self,
        change: &ChangeEntityConfigs,
        changes: &mut ViewChanges,
    ) -> CommandReply {
        // Only the levels at which groups have their own table have expected values.
        let present = match configured_group(&change.entity) {
            Some(group) => self.security.group_configs(&group.into()).map(|entry| &entry.configs),
            None => self.entity_configs.entry().and_then(|all| all.get(&change.entity)),
        };
        if !has_expected_values(present, &change.expected) {
            return CommandReply::ConfigsDiffer;
        }
        let changed = if self.feature_level() >= SECURITY_TABLES_FROM {
            self.change_configs_and_security(change, changes)
        } else {
            self.entity_configs.change(change, &mut self.tracker)
        };
        match changed {
            Ok(()) => CommandReply::Done,
            Err(too_long) => CommandReply::TextTooLong(too_long),
        }
    }

    /// Sets the feature level, unless that would lower it, or a registered process does not know it.
    /// A repeated command changes nothing.
    pub(super) fn raise_feature_level(
        &mut self,
        &to: &FeatureLevel,
        changes: &mut ViewChanges,
    ) -> Result<(), LevelRefusal> {
        let current = self.tracker.counters.feature_level;
        if to < current {
            return Err(LevelRefusal::Lower { current });
        }
        if let Some(info) = self.brokers.infos().find(|info| info.profile.is_too_old_for(to)) {
            let (broker, knows) = (info.author.broker, info.profile.feature_level);
            return Err(LevelRefusal::Unknown { broker, knows });
        }
        self.tracker.counters.feature_level = to;
        let reaches = |level| current < level && level <= to;
        if reaches(LEADER_EPOCHS_FROM) {
            changes.push(Change::AbsentBrokers(self.absent_in_view()));
            changes.push(Change::LeaderEpoch(self.leader_epoch()));
        }
        if reaches(FULL_OFFSETS_TOPIC_FROM) {
            // Earlier deletions have left no tombstones.
            self.groups.last_writes = self.groups.scan_last_writes();
        }
        if reaches(SECURITY_TABLES_FROM) {
            let taken = self.entity_configs.take_security(&mut self.tracker);
            self.move_from_configs(taken, changes);
        }
        if reaches(GROUP_CONFIG_TABLE_FROM) {
            let taken = self.entity_configs.take_groups(&mut self.tracker);
            self.move_from_configs(taken, changes);
        }
        if reaches(crate::semantics::ESCAPED_NAMES_FROM) {
            self.escape_stray_names(changes);
        }
        Ok(())
    }
}
