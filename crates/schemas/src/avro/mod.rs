//! Apache Avro 1.12: schemas, their resolution, and the binary and JSON encodings.
//!
//! Java's Avro is the reference. A schema has the text that Java prints, and a pair of schemas has
//! Java's verdict. `tests/suites/registry/avro_oracle.rs` compares both on generated schemas.

mod attributes;
mod compatibility;
mod finding;
mod limits;
mod name;
mod normal_form;
mod parser;
mod printer;
mod reader;
mod redefinition;
mod resolution;
mod rows;
mod strict;
#[cfg(test)]
mod tests;
mod types;
mod writer;

use self::parser::AvroParser;
use self::printer::{AvroTextForm, print};
use self::reader::AvroReader;
use self::resolution::{AvroPair, AvroResolution};
pub use self::rows::AvroRowPlan;
use self::types::{AvroKind, AvroTypeId, AvroTypes};
use self::writer::{AvroWriter, ExtraMembers};
use crate::json::{self, excerpt};
use crate::{
    EncodedPayload, Incompatibility, PayloadError, ReferencedSchema, SchemaError, SchemaPayload,
    WorkBudget,
};

/// A parsed Avro schema. [`crate::Schema`] documents the methods.
#[derive(Debug)]
pub struct AvroSchema {
    types: AvroTypes,
    root: AvroTypeId,
    /// The outermost type of each reference.
    referenced: Vec<AvroTypeId>,
    /// The number of types that precede those of the schema's own text.
    referenced_types: usize,
    text: String,
}

impl AvroSchema {
    pub fn parse(
        source: &str,
        references: &[ReferencedSchema],
        budget: &mut WorkBudget,
    ) -> Result<Self, SchemaError> {
        let mut parser = AvroParser::new(budget);
        let mut referenced = Vec::new();
        for reference in references {
            referenced.push(parser.parse(&reference.text).map_err(|error| {
                error.within(format_args!("in the reference {:?}", excerpt(&reference.name)))
            })?);
        }
        let referenced_types = parser.type_count();
        let root = parser.parse(source)?;
        let types = parser.into_types();
        let text = print(&types, root, &referenced, AvroTextForm::Stored)?;
        if text != source {
            // The stored text must parse again, although definitions may have moved deeper.
            json::parse(&text)
                .map_err(|error| SchemaError::from(error).within("the stored text"))?;
        }
        Ok(Self { types, root, referenced, referenced_types, text })
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    pub fn normalized_text(&self) -> String {
        // Only a text within a few bytes of the size limit can grow beyond it.
        print(&self.types, self.root, &self.referenced, AvroTextForm::Normalized)
            .unwrap_or_else(|_| self.text.clone())
    }

    pub fn resolved_text(&self) -> Result<String, SchemaError> {
        print(&self.types, self.root, &[], AvroTextForm::Stored)
    }

    /// The text with its references inside, and with sorted properties.
    pub fn comparable_text(&self, normalizes: bool) -> String {
        let form = if normalizes { AvroTextForm::Normalized } else { AvroTextForm::Sorted };
        // No request can inline references that exceed the limits.
        print(&self.types, self.root, &[], form)
            .or_else(|_| print(&self.types, self.root, &self.referenced, form))
            .unwrap_or_else(|_| self.text.clone())
    }

    /// The names of the fields of the outermost type.
    pub fn field_names(&self) -> Vec<String> {
        let AvroKind::Record(record) = &self.types[self.root].kind else { return Vec::new() };
        record.fields.iter().map(|field| field.name.clone()).collect()
    }

    /// The full name of the outermost type, if it has one.
    pub fn record_name(&self) -> Option<&str> {
        self.types[self.root].naming().map(|naming| naming.name.full())
    }

    pub fn check_strictly(&self) -> Result<(), SchemaError> {
        strict::check_strictly(&self.types, self.referenced_types)
    }

    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.text.capacity() + self.types.memory_bytes()
    }

    pub fn incompatibilities(
        &self,
        writer: &Self,
        budget: &mut WorkBudget,
    ) -> Result<Vec<Incompatibility>, SchemaError> {
        let resolution = AvroResolution { reader: &self.types, writer: &writer.types };
        let root = AvroPair { reader: self.root, writer: writer.root };
        Ok(compatibility::incompatibilities(resolution, root, budget)?)
    }

    pub fn validate(&self, payload: SchemaPayload<'_>) -> Result<(), PayloadError> {
        AvroReader::<false>::read(&self.types, self.root, payload.bytes)?;
        Ok(())
    }

    pub fn decode(&self, payload: SchemaPayload<'_>) -> Result<String, PayloadError> {
        Ok(AvroReader::<true>::read(&self.types, self.root, payload.bytes)?)
    }

    pub fn encode(
        &self,
        json: &str,
        _message: Option<&str>,
    ) -> Result<EncodedPayload, PayloadError> {
        self.encode_with(json, ExtraMembers::Refused)
    }

    /// Drops the members that a record lacks, unless another reading of a union keeps all of them.
    pub fn encode_known_fields(&self, json: &str) -> Result<EncodedPayload, PayloadError> {
        let whole = self.encode_with(json, ExtraMembers::Refused);
        whole.or_else(|_| self.encode_with(json, ExtraMembers::Dropped))
    }

    fn encode_with(
        &self,
        json: &str,
        extra_members: ExtraMembers,
    ) -> Result<EncodedPayload, PayloadError> {
        let value = json::parse(json)?;
        let budget = WorkBudget::for_conversion(json.len());
        let bytes = AvroWriter::write(&self.types, self.root, &value, extra_members, budget)?;
        Ok(EncodedPayload { message_indexes: Vec::new(), bytes })
    }
}
