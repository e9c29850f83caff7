//! The last entries of a replay, from which the newest *whole* state is rebuilt.
//!
//! The end of an archive usually has staged extents, whose bytes only journals had. The newest whole state is the one before
//! the oldest of them (I-WHOLE). That state has staged extents too, but the later entries say where their bytes are.
//! Nothing is kept while no extent is staged.

use std::collections::VecDeque;

use ottla_format::command::{Command, CommandBody};
use ottla_model::{AppliedIndex, ObjectId};
use ottla_state::{LaterCommand, State};

/// The entries since the oldest staged extent, with the state before them.
#[derive(Debug, Default)]
pub(crate) struct ReplayTail {
    /// One for each piece, the oldest first.
    parts: VecDeque<TailPart>,
    /// The next entry begins a part.
    is_at_piece_start: bool,
}

#[derive(Debug)]
struct TailPart {
    before: State,
    entries: Vec<TailEntry>,
}

#[derive(Debug)]
struct TailEntry {
    index: AppliedIndex,
    /// `None` for an entry of Raft itself.
    command: Option<Command>,
    /// The object that it has committed.
    object: Option<ObjectId>,
}

impl ReplayTail {
    /// Applies an entry to the state at the end of the replay.
    pub fn apply(&mut self, state: &mut State, index: AppliedIndex, command: Option<Command>) {
        let is_kept = state.oldest_staged().is_some() || command.as_ref().is_some_and(stages);
        if !is_kept {
            self.parts.clear();
        } else if std::mem::take(&mut self.is_at_piece_start) || self.parts.is_empty() {
            self.parts.push_back(TailPart { before: state.clone(), entries: Vec::new() });
        }
        let next_object = state.next_object();
        apply(state, index, command.as_ref());
        if let Some(part) = self.parts.back_mut() {
            let object = (state.next_object() > next_object).then_some(next_object);
            part.entries.push(TailEntry { index, command, object });
        }
    }

    /// Forgets the pieces that no whole state needs any more.
    pub fn end_piece(&mut self, state: &State) {
        self.is_at_piece_start = true;
        let Some(oldest) = state.oldest_staged() else { return self.parts.clear() };
        while self.parts.get(1).is_some_and(|next| next.before.applied() < oldest) {
            self.parts.pop_front();
        }
    }

    /// The whole state before the entry `oldest`. `None`: the replay has begun behind it.
    pub fn whole_before(&self, oldest: AppliedIndex) -> Option<State> {
        let first = self.parts.front().filter(|first| first.before.applied() < oldest)?;
        let mut state = first.before.clone();
        let mut entries = self.parts.iter().flat_map(|part| &part.entries).peekable();
        while let Some(entry) = entries.next_if(|entry| entry.index < oldest) {
            apply(&mut state, entry.index, entry.command.as_ref());
        }
        state.settle_staged(entries.filter_map(|entry| {
            Some(LaterCommand { body: &entry.command.as_ref()?.body, object: entry.object })
        }));
        Some(state)
    }
}

fn stages(command: &Command) -> bool {
    matches!(command.body.content(), CommandBody::CommitInline(flush) if flush.staged_batches() > 0)
}

fn apply(state: &mut State, index: AppliedIndex, command: Option<&Command>) {
    match command {
        Some(command) => drop(state.apply(index, command)),
        None => state.skip_to(index),
    }
}
