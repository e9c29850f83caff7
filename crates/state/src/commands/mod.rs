//! Applying commands to the state, with one file per family.
//!
//! | File | Commands |
//! | --- | --- |
//! | `brokers` | register, fence, drain and undrain a broker |
//! | `objects` | commit, abandon and forget objects |
//! | `topics` | create, grow, configure and delete topics |
//! | `producers` | allocate producer ids, expire producers |
//! | `groups` | take a group, commit its offsets, store its metadata; delete and expire groups |
//! | `jobs` | grant and release the lease of a background job |
//! | `cluster` | accept a loss, step the time, raise the feature level, configure brokers and clients |
//! | `partitions` | trim partitions, merge their extents |

mod brokers;
pub mod cluster;
mod groups;
mod jobs;
mod objects;
pub(super) mod partitions;
mod producers;
mod topics;

use ottla_control_api::view::Change;
use ottla_format::command::{Command, CommandBody, CommandReply, Fenced};
use ottla_format::state::BrokerStatus;
use ottla_model::{AppliedIndex, BrokerAuthor};

use super::State;
use super::assertions::assert_invariant;
use super::view_changes::ViewChanges;

/// The result of applying a command.
#[derive(Clone, Debug, PartialEq)]
pub struct Applied {
    /// For the proposer.
    pub reply: CommandReply,
    /// For the watchers. A partition occurs at most once.
    pub changes: Vec<Change>,
}

impl State {
    /// Applies the command at `index` of the log, which follows everything applied before.
    ///
    /// # Panics
    /// When an invariant of the state is broken; see `assertions.rs`.
    pub fn apply(&mut self, index: AppliedIndex, command: &Command) -> Applied {
        self.assert_in_order(index);
        let counters_before = self.tracker.counters;
        self.tracker.advance_time(command.time);
        let mut changes = ViewChanges::default();
        let reply = self.apply_body(index, &command.body, &mut changes);
        self.tracker.record_counters(counters_before);
        self.tracker.dirty.enforce_bound();
        self.applied = index;
        Applied { reply, changes: changes.finish() }
    }

    /// Applies an entry of Raft itself (blank, or a membership): only the applied index changes.
    pub fn skip_to(&mut self, index: AppliedIndex) {
        self.assert_in_order(index);
        self.applied = index;
    }

    /// Entries come in the order of the log, each once. Index 0 is its first entry, and also
    /// "none".
    fn assert_in_order(&self, index: AppliedIndex) {
        let is_next = index > self.applied || (index, self.applied) == Default::default();
        assert_invariant("The order of the log", is_next, || {
            format!("entry {} comes behind entry {}", index.0, self.applied.0)
        });
    }

    fn apply_body(
        &mut self,
        index: AppliedIndex,
        body: &CommandBody,
        changes: &mut ViewChanges,
    ) -> CommandReply {
        if let Err(too_long) = body.check_texts() {
            return CommandReply::TextTooLong(too_long);
        }
        match body {
            CommandBody::RegisterBroker(register) => {
                CommandReply::Registered(self.register_broker(register, changes))
            }
            CommandBody::FenceBroker(author) => self.fence_broker(*author, changes),
            CommandBody::EndSession(end) => self.end_session(*end, changes),
            CommandBody::DrainBroker(author) => {
                self.set_broker_status(*author, BrokerStatus::Draining, changes)
            }
            CommandBody::UndrainBroker(author) => {
                self.set_broker_status(*author, BrokerStatus::Live, changes)
            }
            CommandBody::CommitObjects(commit) => {
                CommandReply::ObjectOutcomes(self.commit_objects(commit, changes))
            }
            CommandBody::AbandonObject(abandon) => {
                CommandReply::ObjectOutcomes(vec![self.abandon_object(abandon)])
            }
            CommandBody::ForgetObjects(forget) => {
                CommandReply::ObjectsForgotten(self.forget_objects(forget))
            }
            CommandBody::CreateTopic(create) => {
                CommandReply::TopicCreated(self.create_topic(create, changes))
            }
            CommandBody::CreatePartitions(create) => {
                CommandReply::PartitionsCreated(self.create_partitions(create, changes))
            }
            CommandBody::DeleteTopic(topic) => {
                CommandReply::TopicDeleted(self.delete_topic(*topic, changes))
            }
            CommandBody::AllocateProducerIds(allocate) => {
                CommandReply::ProducerIds(self.allocate_producer_ids(allocate))
            }
            CommandBody::Tick => self.tick(),
            CommandBody::ConfirmCondemned { before } => self.confirm_condemned(*before),
            CommandBody::ExpireProducers { until } => self.expire_producers(*until),
            CommandBody::CommitOffsets(commit) => {
                CommandReply::OffsetsCommitted(self.commit_offsets(commit))
            }
            CommandBody::PutGroup(put) => CommandReply::GroupStored(self.put_group(put)),
            CommandBody::TakeGroup(take) => CommandReply::GroupTaken(self.take_group(index, take)),
            CommandBody::AcquireLease(acquire) => {
                CommandReply::LeaseGranted(self.acquire_lease(index, *acquire))
            }
            CommandBody::ReleaseLease(release) => self.release_lease(*release),
            CommandBody::TrimPartitions(trims) => {
                CommandReply::PartitionsTrimmed(self.trim_partitions(trims, changes))
            }
            CommandBody::CommitMerge(commit) => {
                CommandReply::MergeCommitted(self.commit_merge(commit))
            }
            CommandBody::ChangeTopicConfigs(change) => self.change_topic_configs(change, changes),
            CommandBody::DeleteOffsets(delete) => {
                CommandReply::GroupStored(self.delete_offsets(delete))
            }
            CommandBody::DeleteGroup(delete) => {
                CommandReply::GroupStored(self.delete_group(delete))
            }
            CommandBody::ChangeEntityConfigs(change) => self.change_entity_configs(change),
            CommandBody::ExpireGroups { until } => self.expire_groups(*until),
            CommandBody::AcceptLoss => self.accept_loss(changes),
            CommandBody::StepTime(step) => CommandReply::TimeStepped(self.step_time(*step)),
            CommandBody::RaiseFeatureLevel { to } => {
                CommandReply::FeatureLevel(self.raise_feature_level(*to))
            }
        }
    }

    /// I-FENCE: the first check of every command that carries its author.
    fn check_not_fenced(&self, author: BrokerAuthor) -> Result<(), Fenced> {
        if self.is_fenced(author) { Err(Fenced) } else { Ok(()) }
    }
}
