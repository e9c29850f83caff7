//! Options, in their two forms.
//!
//! Text has options as names and literals. A descriptor has them serialized, as fields and
//! extensions of a message such as `FieldOptions`. [`interpret`] serializes the first form, and the
//! printer shows the second, so both give one text. An option without a declaration stays as it was
//! written, since other registries accept it.

mod literal;
mod serialize;
mod show;

use std::sync::LazyLock;

use prost::Message;
use prost_reflect::prost_types::UninterpretedOption;

use super::descriptor::{EnumDeclaration, FileDeclaration, MessageDeclaration};
use super::names::join;
use super::types::{ProtoMessage, ProtoTypes};
use super::wire::{self, WireEntry};
use super::{builtin, link};
use crate::{SchemaError, WorkBudget};
pub(super) use show::show;

/// The field of every options message that holds the options as they were written.
const UNINTERPRETED: u32 = 999;

/// The types of `descriptor.proto`, for the files that do not import it.
static STANDARD_TYPES: LazyLock<ProtoTypes> = LazyLock::new(|| {
    let file = builtin::file("google/protobuf/descriptor.proto");
    let mut file = file.expect("descriptor.proto is built in").clone();
    link::link(&mut file, &[], &mut WorkBudget::for_schema()).expect("descriptor.proto is valid")
});

/// The kind of declaration that has options.
#[derive(Clone, Copy)]
pub(super) enum OptionTarget {
    File,
    Message,
    Field,
    Oneof,
    ExtensionRange,
    Enum,
    EnumValue,
    Service,
    Method,
}

impl OptionTarget {
    fn message_name(self) -> &'static str {
        match self {
            Self::File => "google.protobuf.FileOptions",
            Self::Message => "google.protobuf.MessageOptions",
            Self::Field => "google.protobuf.FieldOptions",
            Self::Oneof => "google.protobuf.OneofOptions",
            Self::ExtensionRange => "google.protobuf.ExtensionRangeOptions",
            Self::Enum => "google.protobuf.EnumOptions",
            Self::EnumValue => "google.protobuf.EnumValueOptions",
            Self::Service => "google.protobuf.ServiceOptions",
            Self::Method => "google.protobuf.MethodOptions",
        }
    }
}

/// The place of a list of options.
#[derive(Clone, Copy)]
pub(super) struct OptionSite<'a> {
    types: &'a ProtoTypes,
    message: &'a ProtoMessage,
    /// The scope in which the names of extensions are resolved.
    scope: &'a str,
}

impl<'a> OptionSite<'a> {
    pub fn new(types: &'a ProtoTypes, target: OptionTarget, scope: &'a str) -> Self {
        let name = target.message_name();
        let types = if types.message_named(name).is_some() { types } else { &STANDARD_TYPES };
        let message = types.message_named(name).expect("descriptor.proto has every target");
        Self { types, message, scope }
    }
}

/// A standard option that linking needs before options are interpreted.
#[derive(Clone, Copy)]
pub(super) struct StandardFlag {
    name: &'static str,
    number: u32,
}

impl StandardFlag {
    pub const MAP_ENTRY: Self = Self { name: "map_entry", number: 7 };
    pub const PACKED: Self = Self { name: "packed", number: 2 };
    pub const ALLOW_ALIAS: Self = Self { name: "allow_alias", number: 2 };
}

/// The value of `flag`, in either form.
pub(super) fn flag(options: &[u8], flag: StandardFlag) -> Option<bool> {
    let value_of = |entry: WireEntry<'_>| {
        if entry.number == flag.number {
            return Some(entry.bits != 0);
        }
        let option = uninterpreted(entry)?;
        let [name] = option.name.as_slice() else { return None };
        let is_flag = name.name_part == flag.name && !name.is_extension;
        option.identifier_value.filter(|_| is_flag)?.parse().ok()
    };
    wire::entries(options).filter_map(value_of).last()
}

fn uninterpreted(entry: WireEntry<'_>) -> Option<UninterpretedOption> {
    (entry.number == UNINTERPRETED).then(|| UninterpretedOption::decode(entry.bytes).ok())?
}

/// Serializes every option of `file` that has a declaration and a value of its type.
pub(super) fn interpret(
    file: &mut FileDeclaration,
    types: &ProtoTypes,
    budget: &mut WorkBudget,
) -> Result<(), SchemaError> {
    visit_file(file, &mut |target, scope, options| {
        if options.is_empty() {
            return Ok(());
        }
        let site = OptionSite::new(types, target, scope);
        let mut serialized = Vec::new();
        for entry in wire::entries(options) {
            let bytes = match uninterpreted(entry) {
                Some(option) => serialize::serialize(site, &option, budget)?,
                None => None,
            };
            match bytes {
                Some(bytes) => serialized.extend(bytes),
                None => entry.write_to(&mut serialized),
            }
        }
        *options = serialized;
        Ok(())
    })
}

/// Removes the options that [`interpret`] has left. Some client libraries refuse them.
pub(super) fn remove_uninterpreted(file: &mut FileDeclaration) -> Result<(), SchemaError> {
    retain(file, |number| number != UNINTERPRETED)
}

/// Keeps the options with some field numbers.
pub(super) fn retain(
    file: &mut FileDeclaration,
    is_kept: fn(u32) -> bool,
) -> Result<(), SchemaError> {
    visit_file(file, &mut |_, _, options| {
        let mut kept = Vec::new();
        let entries = wire::entries(options).filter(|entry| is_kept(entry.number));
        entries.for_each(|entry| entry.write_to(&mut kept));
        *options = kept;
        Ok(())
    })
}

/// Receives the target, the scope and the serialized options of a declaration.
type OptionVisitor<'a> =
    dyn FnMut(OptionTarget, &str, &mut Vec<u8>) -> Result<(), SchemaError> + 'a;

fn visit_file(
    file: &mut FileDeclaration,
    visit: &mut OptionVisitor<'_>,
) -> Result<(), SchemaError> {
    let scope = &file.package;
    visit(OptionTarget::File, scope, &mut file.options)?;
    file.messages.iter_mut().try_for_each(|message| visit_message(scope, message, visit))?;
    file.enums.iter_mut().try_for_each(|declared| visit_enum(scope, declared, visit))?;
    for extension in &mut file.extensions {
        visit(OptionTarget::Field, scope, &mut extension.options)?;
    }
    for service in &mut file.services {
        visit(OptionTarget::Service, scope, &mut service.options)?;
        for method in &mut service.methods {
            visit(OptionTarget::Method, scope, &mut method.options)?;
        }
    }
    Ok(())
}

fn visit_message(
    outer_scope: &str,
    message: &mut MessageDeclaration,
    visit: &mut OptionVisitor<'_>,
) -> Result<(), SchemaError> {
    let scope = &join(outer_scope, &message.name);
    visit(OptionTarget::Message, outer_scope, &mut message.options)?;
    for field in message.fields.iter_mut().chain(&mut message.extensions) {
        visit(OptionTarget::Field, scope, &mut field.options)?;
    }
    for oneof in &mut message.oneofs {
        visit(OptionTarget::Oneof, scope, &mut oneof.options)?;
    }
    for range in &mut message.extension_ranges {
        visit(OptionTarget::ExtensionRange, outer_scope, &mut range.options)?;
    }
    message.enums.iter_mut().try_for_each(|declared| visit_enum(scope, declared, visit))?;
    message.messages.iter_mut().try_for_each(|nested| visit_message(scope, nested, visit))
}

fn visit_enum(
    scope: &str,
    declared: &mut EnumDeclaration,
    visit: &mut OptionVisitor<'_>,
) -> Result<(), SchemaError> {
    visit(OptionTarget::Enum, scope, &mut declared.options)?;
    let mut values = declared.values.iter_mut();
    values.try_for_each(|value| visit(OptionTarget::EnumValue, scope, &mut value.options))
}
