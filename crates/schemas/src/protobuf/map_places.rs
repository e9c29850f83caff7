//! Compares files that differ in the places of nested messages among maps.
//!
//! A `map` field declares a message, its entry, and the stored text keeps the place of that entry (`print/nesting.rs`).
//! Confluent's registry prints all fields first. So one file has another text after an import than from its compiler.

use std::collections::BTreeSet;

use super::descriptor::{FileDeclaration, MessageDeclaration};
use super::options::{self, StandardFlag};
use super::print::{PrintOrder, print};
use super::records::message_in_scope;
use super::types::{ProtoMessage, ProtoTypes};
use crate::WorkBudget;

/// The words in the lines of a map, as a `map<>` field or with its entry spelt out.
const WORDS_OF_MAPS: [&str; 5] = ["map<", "map_entry", "Entry", " key = 1", " value = 2"];

/// The texts of a file whose map entries were moved behind the other messages of their scopes.
#[derive(Debug)]
pub(super) struct EntriesLastTexts {
    pub declared: String,
    pub sorted: String,
}

impl EntriesLastTexts {
    /// `None` if the entries are last already. It has its own budget, so it makes no stored schema too large.
    pub fn of(file: &FileDeclaration, types: &ProtoTypes) -> Option<Self> {
        if has_entries_last(&file.messages) {
            return None;
        }
        let mut file = file.clone();
        move_entries_last(&mut file.messages);
        let budget = &mut WorkBudget::for_schema();
        let declared = print(&file, types, PrintOrder::Declared, budget).ok()?;
        let sorted = print(&file, types, PrintOrder::Sorted, budget).ok()?;
        Some(Self { declared, sorted })
    }

    pub fn memory_bytes(&self) -> usize {
        self.declared.capacity() + self.sorted.capacity()
    }
}

fn is_entry(message: &MessageDeclaration) -> bool {
    options::flag(&message.options, StandardFlag::MAP_ENTRY) == Some(true)
}

fn has_entries_last(messages: &[MessageDeclaration]) -> bool {
    messages.is_sorted_by_key(is_entry)
        && messages.iter().all(|message| has_entries_last(&message.messages))
}

fn move_entries_last(messages: &mut [MessageDeclaration]) {
    messages.sort_by_cached_key(is_entry);
    messages.iter_mut().for_each(|message| move_entries_last(&mut message.messages));
}

/// Whether two stored texts have the same statements apart from their maps. It parses neither.
pub(super) fn have_same_other_lines(first: &str, second: &str) -> bool {
    other_lines(first) == other_lines(second)
}

fn other_lines(text: &str) -> BTreeSet<&str> {
    let statements = text.lines().map(str::trim).filter(|line| line.ends_with(';'));
    statements.filter(|line| !WORDS_OF_MAPS.iter().any(|word| line.contains(word))).collect()
}

/// Whether the writer's index of each type of records names the same message for the reader. A message that a field
/// holds is not taken for a type of records, as in `print/nesting.rs`.
pub(super) fn keep_record_types(writer: &ProtoTypes, reader: &ProtoTypes) -> bool {
    let keeps_scope = |outer: &ProtoMessage| {
        let Some(theirs) = reader.message_named(&outer.full_name) else { return false };
        let nested = writer.messages_at(&outer.nested).enumerate();
        let mut record_types =
            nested.filter(|(_, message)| message.uses == 0 && !message.is_map_entry);
        record_types.all(|(index, message)| {
            let found = message_in_scope(reader, &theirs.nested, index);
            found.is_some_and(|found| found.full_name == message.full_name)
        })
    };
    writer.messages.iter().filter(|message| !message.is_imported).all(keeps_scope)
}
