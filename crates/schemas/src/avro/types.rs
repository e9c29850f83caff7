//! The types of a parsed schema. They refer to each other by index, so recursion needs no pointer.

use std::collections::BTreeMap;
use std::ops::Index;

use super::name::AvroName;
use crate::json::{JsonObject, JsonValue};

/// The position of a type in its [`AvroTypes`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AvroTypeId(usize);

/// All types of a schema and of its references.
#[derive(Debug)]
pub struct AvroTypes(Vec<AvroType>);

#[derive(Debug)]
pub struct AvroType {
    pub kind: AvroKind,
    /// The attributes that the specification does not reserve, such as `logicalType`.
    pub properties: JsonObject,
}

#[derive(Debug)]
pub enum AvroKind {
    Primitive(AvroPrimitive),
    Array(AvroTypeId),
    Map(AvroTypeId),
    Union(Vec<AvroTypeId>),
    Record(Box<AvroRecord>),
    Enum(Box<AvroEnum>),
    Fixed(Box<AvroFixed>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AvroPrimitive {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
}

/// The attributes that records, enums and fixed types share.
#[derive(Debug)]
pub struct AvroNaming {
    pub name: AvroName,
    pub doc: Option<String>,
    pub aliases: Vec<AvroName>,
}

#[derive(Debug)]
pub struct AvroRecord {
    pub naming: AvroNaming,
    /// True if the type is spelt `error`, as in protocols.
    pub is_error: bool,
    pub fields: Vec<AvroField>,
    /// The positions of the fields, sorted by name.
    by_name: Vec<usize>,
}

#[derive(Debug)]
pub struct AvroField {
    pub name: String,
    pub type_id: AvroTypeId,
    pub doc: Option<String>,
    pub default: Option<JsonValue>,
    /// `descending` or `ignore`. `None` is ascending.
    pub order: Option<&'static str>,
    pub aliases: Vec<String>,
    pub properties: JsonObject,
}

#[derive(Debug)]
pub struct AvroEnum {
    pub naming: AvroNaming,
    pub symbols: Vec<String>,
    /// The position of each symbol.
    pub ordinals: BTreeMap<String, usize>,
    /// The symbol that a reader substitutes for an unknown one.
    pub default: Option<String>,
}

#[derive(Debug)]
pub struct AvroFixed {
    pub naming: AvroNaming,
    pub size: usize,
}

impl AvroPrimitive {
    /// In the order of declaration, which [`AvroPrimitive::id`] relies on.
    const ALL: [Self; 8] = [
        Self::Null,
        Self::Boolean,
        Self::Int,
        Self::Long,
        Self::Float,
        Self::Double,
        Self::Bytes,
        Self::String,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bytes => "bytes",
            Self::String => "string",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|primitive| primitive.name() == name)
    }

    /// The one instance of this type without properties.
    pub fn id(self) -> AvroTypeId {
        AvroTypeId(self as usize)
    }

    /// True if the specification promotes a value of `writer` to this type, or they are equal.
    pub fn reads(self, writer: Self) -> bool {
        self == writer
            || matches!(
                (writer, self),
                (Self::Int, Self::Long | Self::Float | Self::Double)
                    | (Self::Long, Self::Float | Self::Double)
                    | (Self::Float, Self::Double)
                    | (Self::String, Self::Bytes)
                    | (Self::Bytes, Self::String)
            )
    }
}

impl AvroRecord {
    pub fn new(naming: AvroNaming, is_error: bool, fields: Vec<AvroField>) -> Self {
        let mut by_name: Vec<usize> = (0..fields.len()).collect();
        by_name.sort_by_key(|position| &fields[*position].name);
        Self { naming, is_error, fields, by_name }
    }

    pub fn field(&self, name: &str) -> Option<&AvroField> {
        let name_at = |position: &usize| self.fields[*position].name.as_str();
        let rank = self.by_name.binary_search_by_key(&name, name_at).ok()?;
        Some(&self.fields[self.by_name[rank]])
    }
}

impl AvroType {
    pub fn plain(kind: AvroKind) -> Self {
        Self { kind, properties: JsonObject::new() }
    }

    pub fn primitive(&self) -> Option<AvroPrimitive> {
        if let AvroKind::Primitive(primitive) = self.kind { Some(primitive) } else { None }
    }

    pub fn naming(&self) -> Option<&AvroNaming> {
        match &self.kind {
            AvroKind::Record(record) => Some(&record.naming),
            AvroKind::Enum(symbols) => Some(&symbols.naming),
            AvroKind::Fixed(fixed) => Some(&fixed.naming),
            _ => None,
        }
    }

    /// The word of the specification for this kind of type, such as `int` or `record`.
    pub fn keyword(&self) -> &'static str {
        match &self.kind {
            AvroKind::Primitive(primitive) => primitive.name(),
            AvroKind::Array(_) => "array",
            AvroKind::Map(_) => "map",
            AvroKind::Union(_) => "union",
            AvroKind::Record(_) => "record",
            AvroKind::Enum(_) => "enum",
            AvroKind::Fixed(_) => "fixed",
        }
    }

    /// The name of this type as a branch of a union: its full name, or else its keyword.
    pub fn branch_name(&self) -> &str {
        self.naming().map_or_else(|| self.keyword(), |naming| naming.name.full())
    }

    /// The keyword and the name, for a message.
    pub fn description(&self) -> String {
        match self.naming() {
            Some(naming) => format!("{} {}", self.keyword(), naming.name.full()),
            None => self.keyword().to_owned(),
        }
    }
}

impl AvroTypes {
    /// A table with the primitive types.
    pub fn new() -> Self {
        Self(AvroPrimitive::ALL.map(AvroKind::Primitive).map(AvroType::plain).into())
    }

    pub fn add(&mut self, avro_type: AvroType) -> AvroTypeId {
        self.0.push(avro_type);
        AvroTypeId(self.0.len() - 1)
    }

    pub fn replace(&mut self, id: AvroTypeId, avro_type: AvroType) {
        self.0[id.0] = avro_type;
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = &AvroType> {
        self.0.iter()
    }

    /// An estimate of the memory of all types.
    pub fn memory_bytes(&self) -> usize {
        self.0.capacity() * size_of::<AvroType>() + self.iter().map(heap_bytes).sum::<usize>()
    }
}

fn heap_bytes(avro_type: &AvroType) -> usize {
    let naming_bytes = avro_type.naming().map_or(0, |naming| {
        let names = naming.aliases.iter().chain([&naming.name]).map(AvroName::full);
        size_of::<AvroEnum>() + texts_bytes(names.chain(naming.doc.as_deref()))
    });
    let kind_bytes = match &avro_type.kind {
        AvroKind::Union(branches) => size_of_val(branches.as_slice()),
        AvroKind::Record(record) => record.fields.iter().map(field_bytes).sum(),
        AvroKind::Enum(enumeration) => 3 * texts_bytes(&enumeration.symbols),
        _ => 0,
    };
    naming_bytes + kind_bytes + properties_bytes(&avro_type.properties)
}

fn field_bytes(field: &AvroField) -> usize {
    size_of::<AvroField>()
        + texts_bytes(field.aliases.iter().chain([&field.name]).chain(&field.doc))
        + field.default.as_ref().map_or(0, JsonValue::memory_bytes)
        + properties_bytes(&field.properties)
}

fn properties_bytes(properties: &JsonObject) -> usize {
    texts_bytes(properties.keys()) + properties.values().map(JsonValue::memory_bytes).sum::<usize>()
}

fn texts_bytes(texts: impl IntoIterator<Item: AsRef<str>>) -> usize {
    texts.into_iter().map(|text| size_of::<String>() + text.as_ref().len()).sum()
}

impl Index<AvroTypeId> for AvroTypes {
    type Output = AvroType;

    /// Only this table creates ids, and it removes no type.
    #[inline]
    fn index(&self, id: AvroTypeId) -> &AvroType {
        &self.0[id.0]
    }
}
