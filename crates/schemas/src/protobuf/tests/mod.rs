//! Tests of Protobuf schemas. `prost-reflect` is the independent compiler and reader.

mod compatibility;
mod hostile;
mod records;
mod text;

use base64::Engine;
use prost_reflect::DescriptorPool;

use super::ProtobufSchema;
use super::source::BASE64;
use crate::{ReferencedSchema, SchemaError, WorkBudget};

fn try_parse(text: &str, references: &[ReferencedSchema]) -> Result<ProtobufSchema, SchemaError> {
    ProtobufSchema::parse(text, references, &mut WorkBudget::for_schema())
}

#[track_caller]
fn parse(text: &str) -> ProtobufSchema {
    try_parse(text, &[]).unwrap()
}

fn proto3(body: &str) -> String {
    format!("syntax = \"proto3\"; {body}")
}

fn reference(name: &str, body: &str) -> ReferencedSchema {
    ReferencedSchema { name: name.to_owned(), text: proto3(body) }
}

/// The base64 descriptor that the library compiles from `text`.
fn compiled(text: &str) -> String {
    let mut pool = DescriptorPool::global();
    pool.add_file_descriptor_proto(protox_parse::parse("test.proto", text).unwrap()).unwrap();
    BASE64.encode(pool.get_file_by_name("test.proto").unwrap().encode_to_vec())
}

/// The library's view of the descriptor that `schema` serves.
fn pool_of(schema: &ProtobufSchema) -> DescriptorPool {
    let mut pool = DescriptorPool::global();
    let descriptor = BASE64.decode(schema.serialized()).unwrap();
    pool.decode_file_descriptor_proto(descriptor.as_slice()).unwrap();
    pool
}
