//! Walks over a record without building its values.

use std::collections::BTreeSet;

use super::FieldFault;
use super::values::{check_encoding, for_each_value, read_counted_entry, text_of};
use crate::WorkBudget;
use crate::limits::PAYLOAD_DEPTH_MAX;
use crate::protobuf::kind::ProtoKind;
use crate::protobuf::types::{ProtoField, ProtoLabel, ProtoMessage, ProtoTypes};
use crate::protobuf::wire::WireEntry;

pub(super) struct ProtoValidator<'a> {
    pub types: &'a ProtoTypes,
    pub budget: WorkBudget,
}

impl ProtoValidator<'_> {
    pub fn message(
        &mut self,
        message: &ProtoMessage,
        mut bytes: &[u8],
        depth: usize,
    ) -> Result<(), FieldFault> {
        if depth >= PAYLOAD_DEPTH_MAX {
            return Err(FieldFault::too_deep());
        }
        let mut required_seen = BTreeSet::new();
        while !bytes.is_empty() {
            let entry = read_counted_entry(&mut bytes, &mut self.budget)?;
            let Some(field) = message.fields.get(&entry.number) else { continue };
            self.entry(field, entry, depth).map_err(|fault| fault.in_field(field))?;
            if field.label == ProtoLabel::Required {
                required_seen.insert(field.number);
            }
        }
        let missing = message.required.iter().find(|number| !required_seen.contains(number));
        match missing.and_then(|number| message.fields.get(number)) {
            Some(field) => Err(FieldFault::missing(field)),
            None => Ok(()),
        }
    }

    fn entry(
        &mut self,
        field: &ProtoField,
        entry: WireEntry<'_>,
        depth: usize,
    ) -> Result<(), FieldFault> {
        check_encoding(field, entry)?;
        match self.types.message_of(field) {
            Some(message) => self.message(message, entry.bytes, depth + 1),
            None if field.kind == ProtoKind::String => text_of(field, entry.bytes).map(drop),
            None => for_each_value(field, entry, |_| Ok(())),
        }
    }
}
