//! The messages of `google/protobuf/descriptor.proto` that describe a file.
//!
//! Options stay serialized here. Generated types would drop the custom ones, which are extensions.

use prost::Message;

/// The largest field number.
pub(super) const FIELD_NUMBER_MAX: i32 = (1 << 29) - 1;

/// Values of [`FieldDeclaration::label`].
pub(super) const LABEL_OPTIONAL: i32 = 1;
pub(super) const LABEL_REQUIRED: i32 = 2;
pub(super) const LABEL_REPEATED: i32 = 3;

/// Values of [`FieldDeclaration::type_code`] that come with a type name.
pub(super) const TYPE_GROUP: i32 = 10;
pub(super) const TYPE_MESSAGE: i32 = 11;
pub(super) const TYPE_ENUM: i32 = 14;

/// `FileDescriptorProto`, without comments and source positions.
#[derive(Clone, PartialEq, Message)]
pub(super) struct FileDeclaration {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub package: String,
    #[prost(string, repeated, tag = "3")]
    pub imports: Vec<String>,
    #[prost(message, repeated, tag = "4")]
    pub messages: Vec<MessageDeclaration>,
    #[prost(message, repeated, tag = "5")]
    pub enums: Vec<EnumDeclaration>,
    #[prost(message, repeated, tag = "6")]
    pub services: Vec<ServiceDeclaration>,
    #[prost(message, repeated, tag = "7")]
    pub extensions: Vec<FieldDeclaration>,
    #[prost(bytes = "vec", tag = "8")]
    pub options: Vec<u8>,
    /// Positions in `imports`.
    #[prost(int32, repeated, packed = "false", tag = "10")]
    pub public_imports: Vec<i32>,
    /// Positions in `imports`.
    #[prost(int32, repeated, packed = "false", tag = "11")]
    pub weak_imports: Vec<i32>,
    /// Empty for proto2.
    #[prost(string, tag = "12")]
    pub syntax: String,
}

impl FileDeclaration {
    pub fn is_proto3(&self) -> bool {
        self.syntax == "proto3"
    }
}

/// `DescriptorProto`.
#[derive(Clone, PartialEq, Message)]
pub(super) struct MessageDeclaration {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(message, repeated, tag = "2")]
    pub fields: Vec<FieldDeclaration>,
    #[prost(message, repeated, tag = "3")]
    pub messages: Vec<MessageDeclaration>,
    #[prost(message, repeated, tag = "4")]
    pub enums: Vec<EnumDeclaration>,
    #[prost(message, repeated, tag = "5")]
    pub extension_ranges: Vec<RangeDeclaration>,
    #[prost(message, repeated, tag = "6")]
    pub extensions: Vec<FieldDeclaration>,
    #[prost(bytes = "vec", tag = "7")]
    pub options: Vec<u8>,
    #[prost(message, repeated, tag = "8")]
    pub oneofs: Vec<OneofDeclaration>,
    #[prost(message, repeated, tag = "9")]
    pub reserved_ranges: Vec<RangeDeclaration>,
    #[prost(string, repeated, tag = "10")]
    pub reserved_names: Vec<String>,
}

/// A range of numbers. A message's range excludes its end, and an enum's includes it.
#[derive(Clone, PartialEq, Message)]
pub(super) struct RangeDeclaration {
    #[prost(int32, required, tag = "1")]
    pub start: i32,
    #[prost(int32, required, tag = "2")]
    pub end: i32,
    /// Only a range of extensions has options.
    #[prost(bytes = "vec", tag = "3")]
    pub options: Vec<u8>,
}

/// `FieldDescriptorProto`.
#[derive(Clone, PartialEq, Message)]
pub(super) struct FieldDeclaration {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub extendee: String,
    #[prost(int32, tag = "3")]
    pub number: i32,
    #[prost(int32, tag = "4")]
    pub label: i32,
    #[prost(int32, tag = "5")]
    pub type_code: i32,
    #[prost(string, tag = "6")]
    pub type_name: String,
    #[prost(string, optional, tag = "7")]
    pub default_text: Option<String>,
    #[prost(bytes = "vec", tag = "8")]
    pub options: Vec<u8>,
    #[prost(int32, optional, tag = "9")]
    pub oneof_position: Option<i32>,
    #[prost(string, tag = "10")]
    pub json_name: String,
    /// Such a field is the only member of a oneof that the text does not show.
    #[prost(bool, tag = "17")]
    pub proto3_optional: bool,
}

impl FieldDeclaration {
    /// The position of the oneof in which the text declares the field.
    pub fn declared_oneof(&self) -> Option<usize> {
        let position = self.oneof_position.filter(|_| !self.proto3_optional)?;
        Some(usize::try_from(position).unwrap_or(usize::MAX))
    }
}

/// `OneofDescriptorProto`.
#[derive(Clone, PartialEq, Message)]
pub(super) struct OneofDeclaration {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(bytes = "vec", tag = "2")]
    pub options: Vec<u8>,
}

/// `EnumDescriptorProto`.
#[derive(Clone, PartialEq, Message)]
pub(super) struct EnumDeclaration {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(message, repeated, tag = "2")]
    pub values: Vec<EnumValueDeclaration>,
    #[prost(bytes = "vec", tag = "3")]
    pub options: Vec<u8>,
    #[prost(message, repeated, tag = "4")]
    pub reserved_ranges: Vec<RangeDeclaration>,
    #[prost(string, repeated, tag = "5")]
    pub reserved_names: Vec<String>,
}

/// `EnumValueDescriptorProto`.
#[derive(Clone, PartialEq, Message)]
pub(super) struct EnumValueDeclaration {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(int32, required, tag = "2")]
    pub number: i32,
    #[prost(bytes = "vec", tag = "3")]
    pub options: Vec<u8>,
}

/// `ServiceDescriptorProto`.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ServiceDeclaration {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(message, repeated, tag = "2")]
    pub methods: Vec<MethodDeclaration>,
    #[prost(bytes = "vec", tag = "3")]
    pub options: Vec<u8>,
}

/// `MethodDescriptorProto`.
#[derive(Clone, PartialEq, Message)]
pub(super) struct MethodDeclaration {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub input_type: String,
    #[prost(string, tag = "3")]
    pub output_type: String,
    #[prost(bytes = "vec", tag = "4")]
    pub options: Vec<u8>,
    #[prost(bool, tag = "5")]
    pub client_streaming: bool,
    #[prost(bool, tag = "6")]
    pub server_streaming: bool,
}
