//! From types to the text that Java's `Schema.toString` prints.
//!
//! A GUID is a hash of this text, so every byte counts: the order of attributes, the place of each
//! namespace, and the spelling of numbers.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::normal_form::{normal_default, normal_properties};
use super::types::{AvroField, AvroKind, AvroNaming, AvroType, AvroTypeId, AvroTypes};
use crate::SchemaError;
use crate::json::{JsonObject, write_string};
use crate::limits::{JSON_DEPTH_MAX, SCHEMA_BYTES_MAX};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AvroTextForm {
    /// Properties, aliases and defaults are as the author wrote them.
    Stored,
    /// They are sorted. The text has the same length as the stored one.
    Sorted,
    /// They are sorted and spelt in one way.
    Normalized,
}

/// Prints `root`. The types in `referenced` appear as names, and every other one is defined once.
pub fn print(
    types: &AvroTypes,
    root: AvroTypeId,
    referenced: &[AvroTypeId],
    form: AvroTextForm,
) -> Result<String, SchemaError> {
    let defined = referenced.iter().copied().collect();
    let mut printer = AvroPrinter { types, form, defined, depth: 0, out: String::new() };
    printer.any_type(root, "")?;
    Ok(printer.out)
}

struct AvroPrinter<'a> {
    types: &'a AvroTypes,
    form: AvroTextForm,
    defined: BTreeSet<AvroTypeId>,
    depth: usize,
    out: String,
}

impl AvroPrinter<'_> {
    fn any_type(&mut self, id: AvroTypeId, namespace: &str) -> Result<(), SchemaError> {
        // A definition moves to the first use of its name, so the text can be deeper than its source.
        if self.depth >= JSON_DEPTH_MAX {
            let message = format!("the types are nested deeper than {JSON_DEPTH_MAX} levels");
            return Err(SchemaError::limit(message));
        }
        self.depth += 1;
        let avro_type = &self.types[id];
        match (&avro_type.kind, avro_type.naming()) {
            (_, Some(naming)) if !self.defined.insert(id) => {
                write_string(&mut self.out, naming.name.relative_to(namespace));
            }
            (AvroKind::Primitive(primitive), _) if avro_type.properties.is_empty() => {
                write_string(&mut self.out, primitive.name());
            }
            (AvroKind::Union(branches), _) => {
                self.out.push('[');
                for branch in branches {
                    self.separate();
                    self.any_type(*branch, namespace)?;
                }
                self.out.push(']');
            }
            _ => self.definition(avro_type, namespace)?,
        }
        self.depth -= 1;
        if self.out.len() > SCHEMA_BYTES_MAX {
            let message = format!("the schema's stored text has over {SCHEMA_BYTES_MAX} bytes");
            return Err(SchemaError::limit(message));
        }
        Ok(())
    }

    fn definition(&mut self, avro_type: &AvroType, namespace: &str) -> Result<(), SchemaError> {
        let is_error = matches!(&avro_type.kind, AvroKind::Record(record) if record.is_error);
        let keeps_error = is_error && self.form != AvroTextForm::Normalized;
        self.out.push('{');
        self.text("type", Some(if keeps_error { "error" } else { avro_type.keyword() }));
        if let Some(naming) = avro_type.naming() {
            self.name_and_doc(naming, namespace);
        }
        match &avro_type.kind {
            AvroKind::Primitive(_) | AvroKind::Union(_) => {}
            AvroKind::Array(items) => self.key("items").any_type(*items, namespace)?,
            AvroKind::Map(values) => self.key("values").any_type(*values, namespace)?,
            AvroKind::Record(record) => {
                self.key("fields").out.push('[');
                for field in &record.fields {
                    self.field(field, record.naming.name.namespace())?;
                }
                self.out.push(']');
            }
            AvroKind::Enum(enumeration) => {
                self.texts("symbols", &enumeration.symbols);
                self.text("default", enumeration.default.as_deref());
            }
            AvroKind::Fixed(fixed) => self.key("size").out.push_str(&fixed.size.to_string()),
        }
        self.properties(&avro_type.properties, Some(avro_type));
        if let Some(naming) = avro_type.naming() {
            self.type_aliases(naming);
        }
        self.out.push('}');
        Ok(())
    }

    fn name_and_doc(&mut self, naming: &AvroNaming, namespace: &str) {
        self.text("name", Some(naming.name.simple()));
        self.text("namespace", Some(naming.name.namespace()).filter(|own| *own != namespace));
        let keeps_empty_doc = self.form != AvroTextForm::Normalized;
        self.text("doc", naming.doc.as_deref().filter(|doc| keeps_empty_doc || !doc.is_empty()));
    }

    fn type_aliases(&mut self, naming: &AvroNaming) {
        let mut aliases: Vec<_> = naming.aliases.iter().collect();
        if self.form != AvroTextForm::Stored {
            aliases.sort();
        }
        let namespace = naming.name.namespace();
        let spellings: Vec<_> = aliases.iter().map(|alias| alias.relative_to(namespace)).collect();
        if !spellings.is_empty() {
            self.texts("aliases", &spellings);
        }
    }

    fn field(&mut self, field: &AvroField, namespace: &str) -> Result<(), SchemaError> {
        self.separate();
        self.out.push('{');
        self.text("name", Some(&field.name));
        self.key("type").any_type(field.type_id, namespace)?;
        self.text("doc", field.doc.as_deref());
        let mut default = field.default.as_ref().map(Cow::Borrowed);
        let mut aliases: Vec<_> = field.aliases.iter().collect();
        if self.form == AvroTextForm::Normalized {
            default =
                default.map(|value| Cow::Owned(normal_default(self.types, field.type_id, &value)));
        }
        if self.form != AvroTextForm::Stored {
            default.iter_mut().for_each(|value| value.to_mut().sort_keys());
            aliases.sort();
        }
        if let Some(default) = default {
            default.write_to(&mut self.key("default").out);
        }
        self.text("order", field.order);
        if !aliases.is_empty() {
            self.texts("aliases", &aliases);
        }
        self.properties(&field.properties, None);
        self.out.push('}');
        Ok(())
    }

    /// Prints the properties of the type `owner`, or of a field.
    fn properties(&mut self, properties: &JsonObject, owner: Option<&AvroType>) {
        let properties = match self.form {
            AvroTextForm::Stored => Cow::Borrowed(properties),
            AvroTextForm::Sorted | AvroTextForm::Normalized => {
                Cow::Owned(normal_properties(properties, owner))
            }
        };
        for (key, value) in properties.iter() {
            value.write_to(&mut self.key(key).out);
        }
    }

    fn text(&mut self, key: &str, text: Option<&str>) {
        if let Some(text) = text {
            write_string(&mut self.key(key).out, text);
        }
    }

    fn texts(&mut self, key: &str, texts: &[impl AsRef<str>]) {
        self.key(key).out.push('[');
        for text in texts {
            self.separate();
            write_string(&mut self.out, text.as_ref());
        }
        self.out.push(']');
    }

    fn key(&mut self, key: &str) -> &mut Self {
        self.separate();
        write_string(&mut self.out, key);
        self.out.push(':');
        self
    }

    /// Writes a comma, except before the first item or member.
    fn separate(&mut self) {
        if !self.out.ends_with(['[', '{']) {
            self.out.push(',');
        }
    }
}
