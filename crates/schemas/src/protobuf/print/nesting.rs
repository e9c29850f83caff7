//! Keeps the positions of nested messages, by which records name their type.
//!
//! A `map` or `group` field declares a message at its own place in the text. Such an inline message
//! has a position too. A message that the descriptor has before it is printed before that field.

use std::collections::{BTreeMap, VecDeque};

use crate::protobuf::descriptor::{
    FieldDeclaration, LABEL_REPEATED, MessageDeclaration, TYPE_GROUP,
};
use crate::protobuf::names::{join, map_entry_name};
use crate::protobuf::types::{ProtoMessage, ProtoTypes};

/// The messages of one scope that are still to be printed.
pub(super) struct NestedMessages<'a> {
    pub scope: &'a str,
    /// The inline messages, by the name of their field.
    inline: BTreeMap<&'a str, &'a MessageDeclaration>,
    pending: VecDeque<PendingMessage<'a>>,
    inline_printed: usize,
}

struct PendingMessage<'a> {
    message: &'a MessageDeclaration,
    /// The inline messages that come before it.
    inline_before: usize,
}

impl<'a> NestedMessages<'a> {
    pub fn new(
        types: &ProtoTypes,
        scope: &'a str,
        messages: &'a [MessageDeclaration],
        fields: impl IntoIterator<Item = &'a FieldDeclaration>,
    ) -> Self {
        let fields: BTreeMap<&str, &FieldDeclaration> = (fields.into_iter())
            .filter(|field| field.type_code == TYPE_GROUP || field.label == LABEL_REPEATED)
            .map(|field| (field.type_name.trim_start_matches('.'), field))
            .collect();
        let linked =
            |message: &MessageDeclaration| types.message_named(&join(scope, &message.name));
        // Java's clients do not count the entry of a `map<>`. A message that no field holds is the
        // type of records, so the entries before it are declared as messages, which all count.
        let last_record_type = messages.iter().rposition(|message| {
            linked(message).is_some_and(|linked| linked.uses == 0 && !linked.is_map_entry)
        });
        let mut inline = BTreeMap::new();
        let mut pending = VecDeque::new();
        for (position, message) in messages.iter().enumerate() {
            let may_be_map = last_record_type.is_none_or(|last| last < position);
            let field = linked(message).and_then(|linked| {
                let field = *fields.get(linked.full_name.as_str())?;
                let is_inline = is_group(field, message) || may_be_map && is_map(field, linked);
                is_inline.then_some(field)
            });
            match field {
                Some(field) => drop(inline.insert(field.name.as_str(), message)),
                None => pending.push_back(PendingMessage { message, inline_before: inline.len() }),
            }
        }
        Self { scope, inline, pending, inline_printed: 0 }
    }

    /// True if `field` declares a message.
    pub fn is_inline(&self, field: &FieldDeclaration) -> bool {
        self.inline.contains_key(field.name.as_str())
    }

    /// The message that `field` declares. The caller prints it now.
    pub fn take_inline(&mut self, field: &FieldDeclaration) -> Option<&'a MessageDeclaration> {
        let message = self.inline.remove(field.name.as_str())?;
        self.inline_printed += 1;
        Some(message)
    }

    /// The messages that come before the next inline message, if there is one.
    pub fn take_due(&mut self) -> Vec<&'a MessageDeclaration> {
        let is_due = |pending: &PendingMessage<'_>| pending.inline_before <= self.inline_printed;
        let due = if self.inline.is_empty() { 0 } else { self.pending.partition_point(is_due) };
        self.pending.drain(..due).map(|pending| pending.message).collect()
    }

    pub fn take_all(&mut self) -> Vec<&'a MessageDeclaration> {
        self.pending.drain(..).map(|pending| pending.message).collect()
    }
}

fn is_group(field: &FieldDeclaration, message: &MessageDeclaration) -> bool {
    field.type_code == TYPE_GROUP && field.name == message.name.to_ascii_lowercase()
}

fn is_map(field: &FieldDeclaration, entry: &ProtoMessage) -> bool {
    entry.is_map_entry
        && entry.uses == 1
        && field.type_code != TYPE_GROUP
        && field.extendee.is_empty()
        && entry.full_name.rsplit('.').next() == Some(&map_entry_name(&field.name))
}
