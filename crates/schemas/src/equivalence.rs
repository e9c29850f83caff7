//! Recognizes a schema in another spelling than the stored one.
//!
//! The stored text is a schema's identity, and never changes. Yet serializers send their own spelling: Avro with its
//! references inside and its properties in any order, and Protobuf with its maps at their declared places.

use crate::Schema;
use crate::schema::ParsedSchema;

impl Schema {
    /// A text that is equal for all such spellings. With `normalizes`, it also ignores what `normalize=true` does.
    pub fn comparable_text(&self, normalizes: bool) -> String {
        match self.parsed() {
            ParsedSchema::Avro(schema) => schema.comparable_text(normalizes),
            ParsedSchema::Protobuf(schema) => schema.comparable_text(normalizes).to_owned(),
            ParsedSchema::Json(schema) if normalizes => schema.normalized_text(),
            ParsedSchema::Json(schema) => schema.text().to_owned(),
        }
    }

    /// False if a stored text with the same references is no spelling of this schema, short of normalization.
    /// It saves parsing that text.
    pub fn may_have_text(&self, stored: &str) -> bool {
        match self.parsed() {
            ParsedSchema::Avro(schema) => schema.text().len() == stored.len(),
            ParsedSchema::Protobuf(schema) => schema.may_have_text(stored),
            ParsedSchema::Json(schema) => schema.text() == stored,
        }
    }

    /// The text under which records name the types that they name in another registry, whose text is `source`.
    ///
    /// Java's clients do not count the entry of a `map<>` among the nested messages. The usual text spells that entry out
    /// before a nested type of records, which would shift the index of that type.
    pub fn imported_text(&self, source: &str) -> &str {
        let lacks_entries = source.contains('{') && !source.contains("map_entry");
        match self.as_protobuf() {
            Some(schema) if lacks_entries && schema.text().contains("map_entry") => {
                schema.comparable_text(false)
            }
            _ => self.text(),
        }
    }

    /// Whether another spelling reads the records of a writer with this one. Protobuf's name their type by its place.
    pub fn is_read_by(&self, spelling: &Self) -> bool {
        let pair = self.as_protobuf().zip(spelling.as_protobuf());
        pair.is_none_or(|(writer, reader)| writer.has_indexes_of(reader))
    }
}

#[cfg(test)]
mod tests {
    use crate::{Schema, SchemaFormat, WorkBudget};

    fn message(body: &str) -> Schema {
        let text = format!("syntax = 'proto3'; message A {{ {body} }}");
        Schema::parse(SchemaFormat::Protobuf, &text, &[], &mut WorkBudget::for_schema()).unwrap()
    }

    #[test]
    fn place_of_a_map_counts_only_where_a_record_would_get_another_type() {
        let map = "map<string, int32> m = 1;";
        for (messages, is_read) in [
            ("message B { int32 x = 1; }", true),
            ("message B {} message C {} B b = 2; C c = 3;", true),
            ("message B {} message C {}", false),
        ] {
            let (declared, fields) = messages.split_at(messages.rfind('}').unwrap() + 1);
            let before = message(&format!("{declared} {map} {fields}"));
            let behind = message(&format!("{map} {fields} {declared}"));
            assert_ne!(before.text(), behind.text());
            for (writer, reader) in [(&before, &behind), (&behind, &before)] {
                assert!(writer.may_have_text(reader.text()), "{messages}");
                assert_eq!(writer.comparable_text(false), reader.comparable_text(false));
                assert_eq!(writer.comparable_text(true), reader.comparable_text(true));
                assert_eq!(writer.is_read_by(reader), is_read, "{messages}");
            }
        }
        let [first, swapped] = ["message B {} message C {}", "message C {} message B {}"]
            .map(|messages| message(&format!("{map} {messages}")).comparable_text(true));
        assert_ne!(first, swapped);
    }
}
