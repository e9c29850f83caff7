//! Applying commands to the state, with one file per family.
//!
//! The row of a command in `ottla_format::command` names the method that applies it. The method gets
//! the command's fields and the changes for watchers. `State::applied` is the command's own index.
//!
//! | File | Commands |
//! | --- | --- |
//! | `brokers` | register, fence, drain, undrain and forget a broker |
//! | `objects` | commit, abandon and forget objects |
//! | `inline` | commit or decline an inline flush |
//! | `staged` | replace staged extents by those of an upload, or by inline ones |
//! | `topics` | create, grow, configure, assign and delete topics; raise their leader epoch |
//! | `producers` | allocate producer ids, skip refused sequences, expire producers |
//! | `groups` | take a group, commit its offsets, store its metadata; delete and expire groups |
//! | `jobs` | grant and release the lease of a background job; change stored jobs and their progress |
//! | `cluster` | accept a loss, step the time, raise the feature level, configure brokers and clients |
//! | `partitions` | trim partitions, merge their extents, move inline ones, mark arrivals |
//! | `indexes` | commit and open index objects |
//! | `mirrors` | append copied records, copy offsets of groups and points; switch and reverse mirrored topics |
//! | `security` | change credentials, ACLs, quotas and delegation tokens; expire tokens |
//! | `growth` | the start of groups in the new partitions of a topic that grows with its load |
//! | `namespaces` | change and delete namespaces; the rules for the entries of namespaces and for aliases |
//! | `transactions` | initialize and expire transactional ids; add to, end and abort transactions |
//! | `owned` | change the documents of a transactional id, with or without a commit |
//! | `events` | none: the events of `__ottla_events`, after any command |
//! | `share` | acquire, acknowledge and release records of share groups; plan dead letters |

mod brokers;
pub mod cluster;
mod documents;
mod events;
mod groups;
mod growth;
mod indexes;
mod inline;
mod jobs;
mod mirrors;
mod namespaces;
mod objects;
mod owned;
pub(super) mod partitions;
mod producers;
mod security;
mod share;
pub(super) mod staged;
mod stray_names;
mod topics;
mod transactions;
mod window;

use ottla_control_api::view::Change;
use ottla_format::apply_command;
use ottla_format::command::{
    Command, CommandBody, CommandReply, EnvelopeSender, Fenced, FromBroker,
};
use ottla_model::{AppliedIndex, BrokerAuthor};

use super::State;
use super::assertions::assert_invariant;
use super::view_changes::ViewChanges;

/// The result of applying a command.
#[derive(Clone, Debug, PartialEq)]
pub struct Applied {
    /// For the proposer.
    pub reply: CommandReply,
    /// For the watchers. The offsets of a partition change at most once.
    pub changes: Vec<Change>,
}

impl State {
    /// Applies the command at `index` of the log, which follows everything applied before.
    ///
    /// # Panics
    /// When an invariant of the state is broken; see `assertions.rs`.
    pub fn apply(&mut self, index: AppliedIndex, command: &Command) -> Applied {
        self.assert_in_order(index);
        self.applied = index;
        let counters_before = self.tracker.counters;
        let had_staged = self.tracker.staged.count() > 0;
        self.tracker.advance_time(command.time);
        let mut changes = ViewChanges::default();
        let earlier = self.tables_for_events(&command.body);
        let reply = match command.body.check_texts() {
            Ok(()) => self.apply_body(&command.body, &mut changes),
            Err(too_long) => CommandReply::TextTooLong(too_long),
        };
        if let Some(earlier) = earlier {
            self.record_events(&earlier, &command.body, &mut changes);
        }
        if had_staged && self.tracker.staged.count() == 0 {
            self.tracker.counters.staged_until = index;
        }
        self.tracker.record_counters(counters_before);
        self.tracker.dirty.enforce_bound();
        Applied { reply, changes: changes.finish() }
    }

    fn apply_body(&mut self, body: &CommandBody, changes: &mut ViewChanges) -> CommandReply {
        apply_command!(self, body, changes)
    }

    fn open_envelope(&mut self, envelope: &FromBroker, changes: &mut ViewChanges) -> CommandReply {
        let EnvelopeSender { author, namespace } = &envelope.sender;
        let is_replaced = namespace.as_ref().is_some_and(|sent| self.has_replaced(sent));
        match self.check_not_fenced(*author) {
            Ok(()) if !is_replaced => self.apply_body(&envelope.command, changes),
            Ok(()) | Err(Fenced) => CommandReply::AuthorFenced,
        }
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

    /// I-FENCE: the first check of every command that carries its author.
    fn check_not_fenced(&self, author: BrokerAuthor) -> Result<(), Fenced> {
        if self.is_fenced(author) { Err(Fenced) } else { Ok(()) }
    }
}
