//! Serializes an option that is given by its name and literal.

use prost_reflect::prost_types::UninterpretedOption;

use super::OptionSite;
use super::literal::{OptionLiteral, OptionMember};
use crate::protobuf::kind::ProtoKind;
use crate::protobuf::types::{ProtoField, ProtoMessage, ProtoSymbol};
use crate::protobuf::wire::WireEntry;
use crate::{SchemaError, WorkBudget};

/// The option as a field of its options message. `None` if its name or value has no meaning there.
pub(super) fn serialize(
    site: OptionSite<'_>,
    option: &UninterpretedOption,
    budget: &mut WorkBudget,
) -> Result<Option<Vec<u8>>, SchemaError> {
    // `a.b = 1` means the same as `a = { b: 1 }`.
    let mut value = OptionLiteral::of(option, budget)?;
    for part in option.name.iter().rev() {
        let name = &part.name_part;
        let name = if part.is_extension { format!("[{name}]") } else { name.clone() };
        value = OptionLiteral::Message(vec![OptionMember { name, value }]);
    }
    let bytes = OptionSerializer { site, budget }.message(site.message, &value);
    // An exceeded budget is empty, which tells it from an unknown option.
    budget.spend(1)?;
    Ok(bytes)
}

struct OptionSerializer<'a, 'b> {
    site: OptionSite<'a>,
    budget: &'b mut WorkBudget,
}

impl<'a> OptionSerializer<'a, '_> {
    fn message(&mut self, message: &'a ProtoMessage, value: &OptionLiteral) -> Option<Vec<u8>> {
        let OptionLiteral::Message(members) = value else { return None };
        let mut bytes = Vec::new();
        for member in members {
            let field = self.field(message, &member.name)?;
            match &member.value {
                OptionLiteral::List(items) if field.is_repeated() => {
                    items.iter().try_for_each(|item| self.write_value(field, item, &mut bytes))?;
                }
                value => self.write_value(field, value, &mut bytes)?,
            }
        }
        Some(bytes)
    }

    fn field(&mut self, message: &'a ProtoMessage, name: &str) -> Option<&'a ProtoField> {
        let Some(name) = name.strip_prefix('[').and_then(|name| name.strip_suffix(']')) else {
            // The text format names a group by its type.
            let field = message.field_named(name);
            return field
                .or_else(|| message.field_named(&name.to_ascii_lowercase()))
                .filter(|field| field.name == name || matches!(field.kind, ProtoKind::Group(_)));
        };
        let is_extension = |symbol| matches!(symbol, ProtoSymbol::Extension { .. });
        let resolved = self.site.types.resolve(self.site.scope, name, is_extension, self.budget);
        let resolved = resolved.ok()??;
        let ProtoSymbol::Extension { number } = resolved.symbol else { return None };
        message.fields.get(&number).filter(|field| field.name == resolved.full_name)
    }

    fn write_value(
        &mut self,
        field: &ProtoField,
        value: &OptionLiteral,
        out: &mut Vec<u8>,
    ) -> Option<()> {
        let encoding = field.kind.encoding();
        match (field.kind, value) {
            (ProtoKind::String | ProtoKind::Bytes, OptionLiteral::Text(bytes)) => {
                WireEntry::of_bytes(field.number, encoding, bytes).write_to(out);
            }
            (_, OptionLiteral::Word(word)) => {
                let named =
                    self.site.types.enum_of(field).and_then(|values| values.numbers.get(word));
                let named = named.map(|number| i64::from(*number) as u64);
                let bits = named.or_else(|| field.kind.parse_number(word))?;
                WireEntry::of_bits(field.number, encoding, bits).write_to(out);
            }
            _ => {
                let bytes = self.message(self.site.types.message_of(field)?, value)?;
                WireEntry::of_bytes(field.number, encoding, &bytes).write_to(out);
            }
        }
        Some(())
    }
}
