//! Prints fields, and the blocks that hold them.

use std::collections::BTreeMap;

use super::{NestedMessages, Printed, ProtoPrinter, bracketed};
use crate::SchemaError;
use crate::protobuf::descriptor::{FieldDeclaration, MessageDeclaration, TYPE_GROUP};
use crate::protobuf::kind::{ProtoKind, scalar_of_code};
use crate::protobuf::link::label_of;
use crate::protobuf::names::{camel_case, join};
use crate::protobuf::options::OptionTarget;
use crate::protobuf::quoting::quote;

impl ProtoPrinter<'_> {
    fn ordered<'f>(&self, fields: &'f [FieldDeclaration]) -> Vec<&'f FieldDeclaration> {
        let mut fields: Vec<&FieldDeclaration> = fields.iter().collect();
        if self.is_sorted {
            fields.sort_by_key(|field| (&field.extendee, field.number));
        }
        fields
    }

    /// The fields outside of oneofs.
    pub(super) fn plain_fields(
        &mut self,
        message: &MessageDeclaration,
        nested: &mut NestedMessages<'_>,
    ) -> Printed {
        let mut text = String::new();
        for field in self.ordered(&message.fields) {
            if field.declared_oneof().is_none() {
                text += &self.messages_before(&[field], nested)?;
                text += &self.field(field, nested)?;
            }
        }
        Ok(text)
    }

    pub(super) fn oneofs(
        &mut self,
        message: &MessageDeclaration,
        nested: &mut NestedMessages<'_>,
    ) -> Printed {
        let mut members = BTreeMap::<usize, Vec<&FieldDeclaration>>::new();
        for field in self.ordered(&message.fields) {
            if let Some(position) = field.declared_oneof() {
                members.entry(position).or_default().push(field);
            }
        }
        let mut members: Vec<_> = members.into_iter().collect();
        if self.is_sorted {
            members.sort_by_key(|(_, fields)| fields.first().map(|field| field.number));
        }
        let mut text = String::new();
        for (position, fields) in members {
            let Some(oneof) = message.oneofs.get(position) else { continue };
            text += &self.messages_before(&fields, nested)?;
            let options =
                self.option_statements(OptionTarget::Oneof, nested.scope, &oneof.options)?;
            let body = self.fields(&fields, nested)?;
            text += &self.block(&format!("oneof {}", oneof.name), &[options, body])?;
        }
        Ok(text)
    }

    pub(super) fn extend_blocks(
        &mut self,
        extensions: &[FieldDeclaration],
        nested: &mut NestedMessages<'_>,
    ) -> Printed {
        let mut text = String::new();
        let extensions = self.ordered(extensions);
        for fields in extensions.chunk_by(|left, right| left.extendee == right.extendee) {
            let Some(first) = fields.first() else { continue };
            let extendee = self.types.written_name(nested.scope, &first.extendee, self.budget)?;
            text += &self.messages_before(fields, nested)?;
            let body = self.fields(fields, nested)?;
            text += &self.block(&format!("extend {extendee}"), &[body])?;
        }
        Ok(text)
    }

    /// The messages that must precede `fields` to keep their positions.
    fn messages_before(
        &mut self,
        fields: &[&FieldDeclaration],
        nested: &mut NestedMessages<'_>,
    ) -> Printed {
        if fields.iter().any(|field| nested.is_inline(field)) {
            self.messages(nested.scope, nested.take_due())
        } else {
            Ok(String::new())
        }
    }

    fn fields(&mut self, fields: &[&FieldDeclaration], nested: &mut NestedMessages<'_>) -> Printed {
        fields.iter().map(|field| self.field(field, nested)).collect()
    }

    fn field(&mut self, field: &FieldDeclaration, nested: &mut NestedMessages<'_>) -> Printed {
        let scope = nested.scope;
        let name = &field.name;
        let tail = format!("= {}{}", field.number, self.field_options(scope, field)?);
        let label = match label_of(field, self.is_proto3).keyword() {
            "" => String::new(),
            keyword => format!("{keyword} "),
        };
        match (nested.take_inline(field), field.type_code) {
            (Some(group), TYPE_GROUP) => {
                self.message(&format!("{label}group {} {tail}", group.name), scope, group)
            }
            (None, TYPE_GROUP) => Err(SchemaError::invalid(format!(
                "field {}: a group must be declared beside its field, with the same name",
                join(scope, name)
            ))),
            (Some(entry), _) => {
                let mut parts: Vec<&FieldDeclaration> = entry.fields.iter().collect();
                parts.sort_by_key(|part| part.number);
                let types = parts.iter().map(|part| self.type_name(scope, part));
                let types = types.collect::<Result<Vec<_>, _>>()?.join(", ");
                Ok(format!("map<{types}> {name} {tail};\n"))
            }
            (None, _) => Ok(format!("{label}{} {name} {tail};\n", self.type_name(scope, field)?)),
        }
    }

    fn type_name(&mut self, scope: &str, field: &FieldDeclaration) -> Printed {
        Ok(match scalar_of_code(field.type_code) {
            Some(scalar) => scalar.keyword.to_owned(),
            None => self.types.written_name(scope, &field.type_name, self.budget)?,
        })
    }

    fn field_options(&mut self, scope: &str, field: &FieldDeclaration) -> Printed {
        let mut options = self.options(OptionTarget::Field, scope, &field.options)?;
        if let Some(text) = &field.default_text {
            let literal = match scalar_of_code(field.type_code).map(|scalar| scalar.kind) {
                Some(ProtoKind::String) => quote(text.as_bytes()),
                Some(ProtoKind::Bytes) => format!("\"{text}\""),
                _ => text.clone(),
            };
            options.push(format!("default = {literal}"));
        }
        if field.json_name != camel_case(&field.name) {
            options.push(format!("json_name = {}", quote(field.json_name.as_bytes())));
        }
        Ok(bracketed(&options))
    }
}
