//! Shows serialized options as names and literals.

use super::literal::{self, OptionLiteral, OptionMember};
use super::{OptionSite, UNINTERPRETED, uninterpreted};
use crate::protobuf::kind::ProtoKind;
use crate::protobuf::limits::{OPTION_DEPTH_MAX, steps_for};
use crate::protobuf::records::{FieldFault, MessageValues, for_each_value};
use crate::protobuf::types::{ProtoField, ProtoMessage};
use crate::protobuf::wire::{self, WireEntry};
use crate::{SchemaError, WorkBudget};

/// Each option as `name = value`: the standard ones by name, then the custom ones by name.
pub(in crate::protobuf) fn show(
    site: OptionSite<'_>,
    options: &[u8],
    budget: &mut WorkBudget,
) -> Result<Vec<String>, SchemaError> {
    let mut known = Vec::new();
    let mut members = Vec::new();
    for entry in wire::entries(options) {
        if entry.number != UNINTERPRETED {
            entry.write_to(&mut known);
        } else if let Some(option) = uninterpreted(entry) {
            let parts = option.name.iter().map(|part| match part.is_extension {
                true => format!("({})", part.name_part),
                false => part.name_part.clone(),
            });
            let name = parts.collect::<Vec<_>>().join(".");
            members.push(OptionMember { name, value: OptionLiteral::of(&option, budget)? });
        }
    }
    let mut reader = OptionReader { site, budget };
    let values = reader.values(site.message, &[&known])?;
    for (field, entries) in values.present(site.message) {
        let mut name = field.name.clone();
        if field.is_extension {
            name = format!("({})", site.types.written_name(site.scope, &name, reader.budget)?);
        }
        // A statement holds no list, so a repeated option has one for each value.
        for value in reader.literals(field, entries, 0)? {
            reader.budget.spend(steps_for(name.len()))?;
            members.push(OptionMember { name: name.clone(), value });
        }
    }
    let order = |member: &OptionMember| (member.name.starts_with('('), member.name.clone());
    members.sort_by_cached_key(order);
    let line =
        |member: &OptionMember| Ok(format!("{} = {}", member.name, member.value.text(budget)?));
    members.iter().map(line).collect()
}

struct OptionReader<'a, 'b> {
    site: OptionSite<'a>,
    budget: &'b mut WorkBudget,
}

fn malformed(fault: FieldFault) -> SchemaError {
    SchemaError::invalid(format!("an option is malformed: {fault}"))
}

impl OptionReader<'_, '_> {
    fn values<'v>(
        &mut self,
        message: &ProtoMessage,
        parts: &[&'v [u8]],
    ) -> Result<MessageValues<'v>, SchemaError> {
        // A byte can become a literal of its own.
        self.budget.spend(parts.iter().map(|part| 4 + 4 * part.len() as u64).sum())?;
        MessageValues::read(message, parts, &mut WorkBudget::new(u64::MAX)).map_err(malformed)
    }

    /// The values of a repeated field, or the one value of another.
    fn literals(
        &mut self,
        field: &ProtoField,
        entries: &[WireEntry<'_>],
        depth: usize,
    ) -> Result<Vec<OptionLiteral>, SchemaError> {
        let mut literals = Vec::new();
        if let Some(message) = self.site.types.message_of(field) {
            let parts: Vec<&[u8]> = entries.iter().map(|entry| entry.bytes).collect();
            for parts in parts.chunks(if field.is_repeated() { 1 } else { parts.len().max(1) }) {
                literals.push(self.message(message, parts, depth + 1)?);
            }
            if message.is_map_entry {
                literals.sort();
            }
            return Ok(literals);
        }
        let overwritten = if field.is_repeated() { 0 } else { entries.len().saturating_sub(1) };
        for entry in entries.iter().skip(overwritten) {
            for_each_value(field, *entry, |value| {
                if !(field.has_implicit_presence() && value.is_default()) {
                    literals.push(self.scalar(field, value)?);
                }
                Ok(())
            })
            .map_err(malformed)?;
        }
        Ok(literals)
    }

    fn scalar(
        &mut self,
        field: &ProtoField,
        value: WireEntry<'_>,
    ) -> Result<OptionLiteral, FieldFault> {
        if matches!(field.kind, ProtoKind::String | ProtoKind::Bytes) {
            return Ok(OptionLiteral::Text(value.bytes.to_vec()));
        }
        let values = self.site.types.enum_of(field);
        let name = values.and_then(|values| values.names.get(&(value.bits as i32)));
        let word = name.cloned().unwrap_or_else(|| field.kind.number_text(value.bits));
        self.budget.spend(steps_for(word.len()))?;
        Ok(OptionLiteral::Word(word))
    }

    fn message(
        &mut self,
        message: &ProtoMessage,
        parts: &[&[u8]],
        depth: usize,
    ) -> Result<OptionLiteral, SchemaError> {
        if depth > OPTION_DEPTH_MAX {
            return Err(literal::too_deep());
        }
        let mut members = Vec::new();
        for (field, entries) in self.values(message, parts)?.present(message) {
            let name = match field.kind {
                _ if field.is_extension => field.json_name.as_str(),
                ProtoKind::Group(_) => {
                    self.site.types.type_name(field).rsplit('.').next().unwrap_or_default()
                }
                _ => field.name.as_str(),
            };
            self.budget.spend(steps_for(name.len()))?;
            let mut literals = self.literals(field, entries, depth)?;
            let value = match field.is_repeated() {
                true => Some(OptionLiteral::List(literals)),
                false => literals.pop(),
            };
            members.extend(value.map(|value| OptionMember { name: name.to_owned(), value }));
        }
        Ok(OptionLiteral::Message(members))
    }
}
