//! The resolved types of a file and of its imports. Records and comparisons need nothing else.

use std::collections::BTreeMap;

use super::kind::{ProtoKind, SCALARS};

/// The meaning of a full name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProtoSymbol {
    Package,
    Message(usize),
    Enum(usize),
    Extension { number: u32 },
}

/// All types that a schema can name. Types refer to each other by their positions here.
#[derive(Debug, Default)]
pub(super) struct ProtoTypes {
    pub messages: Vec<ProtoMessage>,
    pub enums: Vec<ProtoEnum>,
    /// By full name, without a leading dot.
    pub symbols: BTreeMap<String, ProtoSymbol>,
    /// The package of the schema's own file.
    pub package: String,
    /// The top-level messages of the schema's own file, in order.
    pub roots: Vec<usize>,
}

#[derive(Debug, Default)]
pub(super) struct ProtoMessage {
    pub full_name: String,
    /// The size of the package's part of `full_name`, with its dot.
    pub package_bytes: usize,
    /// With the known extensions.
    pub fields: BTreeMap<u32, ProtoField>,
    /// The numbers of fields, by their declared names and their JSON names.
    pub numbers: BTreeMap<String, u32>,
    /// The numbers of the required fields.
    pub required: Vec<u32>,
    pub oneofs: Vec<String>,
    /// In the order of the descriptor, with the entries of maps.
    pub nested: Vec<usize>,
    pub is_map_entry: bool,
    pub is_imported: bool,
    /// The fields that have this type.
    pub uses: usize,
}

/// The keyword before a field's type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProtoLabel {
    Absent,
    Optional,
    Required,
    Repeated,
}

#[derive(Debug)]
pub(super) struct ProtoField {
    /// The full name, for an extension.
    pub name: String,
    pub json_name: String,
    pub number: u32,
    pub kind: ProtoKind,
    pub label: ProtoLabel,
    /// A position in the message's `oneofs`.
    pub oneof: Option<usize>,
    pub is_packed: bool,
    pub is_extension: bool,
    /// Only proto3 demands that a string is valid UTF-8.
    pub is_proto3: bool,
}

#[derive(Debug)]
pub(super) struct ProtoEnum {
    pub full_name: String,
    /// The first name of each number.
    pub names: BTreeMap<i32, String>,
    pub numbers: BTreeMap<String, i32>,
}

/// The two fields of a map's entry.
pub(super) struct ProtoMapEntry<'a> {
    pub message: &'a ProtoMessage,
    pub key: &'a ProtoField,
    pub value: &'a ProtoField,
}

impl ProtoLabel {
    pub fn keyword(self) -> &'static str {
        match self {
            Self::Absent => "",
            Self::Optional => "optional",
            Self::Required => "required",
            Self::Repeated => "repeated",
        }
    }
}

impl ProtoField {
    pub fn is_repeated(&self) -> bool {
        self.label == ProtoLabel::Repeated
    }

    /// True if a default value means the same as no value.
    pub fn has_implicit_presence(&self) -> bool {
        self.label == ProtoLabel::Absent
            && self.oneof.is_none()
            && !self.is_extension
            && self.kind.message().is_none()
    }
}

impl ProtoMessage {
    /// The name without the package.
    pub fn local_name(&self) -> &str {
        self.full_name.get(self.package_bytes..).unwrap_or(&self.full_name)
    }

    pub fn field_named(&self, name: &str) -> Option<&ProtoField> {
        self.fields.get(self.numbers.get(name)?)
    }
}

impl ProtoTypes {
    pub fn message_named(&self, full_name: &str) -> Option<&ProtoMessage> {
        match self.symbols.get(full_name)? {
            ProtoSymbol::Message(position) => self.messages.get(*position),
            _ => None,
        }
    }

    /// The message or group that `field` holds.
    pub fn message_of(&self, field: &ProtoField) -> Option<&ProtoMessage> {
        self.messages.get(field.kind.message()?)
    }

    pub fn enum_of(&self, field: &ProtoField) -> Option<&ProtoEnum> {
        match field.kind {
            ProtoKind::Enum(position) => self.enums.get(position),
            _ => None,
        }
    }

    /// The entry of `field`, if it is a map.
    pub fn map_entry_of(&self, field: &ProtoField) -> Option<ProtoMapEntry<'_>> {
        let message = self.message_of(field).filter(|message| message.is_map_entry)?;
        let key = message.fields.get(&1)?;
        let value = message.fields.get(&2)?;
        field.is_repeated().then_some(ProtoMapEntry { message, key, value })
    }

    /// The keyword or the full name of the type of `field`'s values.
    pub fn type_name(&self, field: &ProtoField) -> &str {
        let scalar = SCALARS.iter().find(|scalar| scalar.kind == field.kind);
        scalar
            .map(|scalar| scalar.keyword)
            .or_else(|| Some(self.message_of(field)?.full_name.as_str()))
            .or_else(|| Some(self.enum_of(field)?.full_name.as_str()))
            .unwrap_or_default()
    }

    /// The messages at `positions`.
    pub fn messages_at<'a>(
        &'a self,
        positions: &'a [usize],
    ) -> impl Iterator<Item = &'a ProtoMessage> {
        positions.iter().filter_map(|position| self.messages.get(*position))
    }

    /// An estimate of the table's size.
    pub fn memory_bytes(&self) -> usize {
        // A tree's node has room for eleven entries, and is often half empty.
        const MESSAGE_BYTES: usize = 1500;
        const FIELD_BYTES: usize = 300;
        const NAME_BYTES: usize = 120;
        let names = |names: &mut dyn Iterator<Item = &String>| -> usize {
            names.map(|name| NAME_BYTES + 2 * name.len()).sum()
        };
        let mut bytes = names(&mut self.symbols.keys());
        for message in &self.messages {
            bytes += MESSAGE_BYTES + FIELD_BYTES * message.fields.len();
            bytes += names(&mut message.numbers.keys());
        }
        bytes + names(&mut self.enums.iter().flat_map(|declared| declared.numbers.keys()))
    }
}
