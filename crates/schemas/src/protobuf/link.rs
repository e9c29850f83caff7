//! Resolves the names of a file and of its imports into one table of types.
//!
//! Linking refuses only a file whose records have no single meaning. A registry that is imported
//! can hold files that `protoc` refuses; `strict.rs` has those rules.

use std::collections::{BTreeMap, BTreeSet};

use super::descriptor::{
    EnumDeclaration, FIELD_NUMBER_MAX, FieldDeclaration, FileDeclaration, LABEL_OPTIONAL,
    LABEL_REPEATED, LABEL_REQUIRED, MessageDeclaration, TYPE_ENUM, TYPE_GROUP, TYPE_MESSAGE,
};
use super::kind::{ProtoKind, scalar_of_code};
use super::names::{self, ResolvedSymbol, declared_name};
use super::options::{self, StandardFlag};
use super::quoting;
use super::types::{ProtoEnum, ProtoField, ProtoLabel, ProtoMessage, ProtoSymbol, ProtoTypes};
use crate::json::excerpt;
use crate::{SchemaError, WorkBudget};

/// Builds the table, and completes `file`: its type names are full, and its fields have JSON names.
///
/// Every file sees the symbols of all others. Of two files with one symbol, the later one wins.
pub(super) fn link(
    file: &mut FileDeclaration,
    imports: &[FileDeclaration],
    budget: &mut WorkBudget,
) -> Result<ProtoTypes, SchemaError> {
    let mut imports = imports.to_vec();
    let mut linker = ProtoLinker {
        types: ProtoTypes { package: file.package.clone(), ..ProtoTypes::default() },
        budget,
        declared: BTreeSet::new(),
        defined: 0,
        is_proto3: false,
    };
    for import in &imports {
        linker.declare_file(import).map_err(|error| error.within(excerpt(&import.name)))?;
    }
    linker.types.messages.iter_mut().for_each(|message| message.is_imported = true);
    linker.types.roots = linker.declare_file(file)?;
    for import in &mut imports {
        linker.define_file(import).map_err(|error| error.within(excerpt(&import.name)))?;
    }
    linker.define_file(file)?;
    Ok(linker.types)
}

struct ProtoLinker<'a> {
    types: ProtoTypes,
    budget: &'a mut WorkBudget,
    /// The full names of the types of the file that is being declared.
    declared: BTreeSet<String>,
    /// The messages that have their fields. Both passes visit the messages in the same order.
    defined: usize,
    /// The syntax of the file that is being defined.
    is_proto3: bool,
}

impl ProtoLinker<'_> {
    /// The first pass: enters the names of types. Returns the positions of the top-level messages.
    fn declare_file(&mut self, file: &FileDeclaration) -> Result<Vec<usize>, SchemaError> {
        self.declared.clear();
        let mut package = String::new();
        for part in file.package.split('.').filter(|_| !file.package.is_empty()) {
            package = declared_name(&package, part, self.budget)?;
            self.types.symbols.entry(package.clone()).or_insert(ProtoSymbol::Package);
        }
        file.enums.iter().try_for_each(|declared| self.declare_enum(&package, declared))?;
        let package_bytes = if package.is_empty() { 0 } else { package.len() + 1 };
        self.declare_messages(&package, &file.messages, package_bytes)
    }

    fn declare_messages(
        &mut self,
        scope: &str,
        messages: &[MessageDeclaration],
        package_bytes: usize,
    ) -> Result<Vec<usize>, SchemaError> {
        let mut positions = Vec::with_capacity(messages.len());
        for message in messages {
            let position = self.types.messages.len();
            let full_name = self.declare(scope, &message.name, ProtoSymbol::Message(position))?;
            self.types.messages.push(ProtoMessage {
                full_name: full_name.clone(),
                package_bytes,
                oneofs: message.oneofs.iter().map(|oneof| oneof.name.clone()).collect(),
                is_map_entry: options::flag(&message.options, StandardFlag::MAP_ENTRY)
                    == Some(true),
                ..ProtoMessage::default()
            });
            message.enums.iter().try_for_each(|nested| self.declare_enum(&full_name, nested))?;
            self.types.messages[position].nested =
                self.declare_messages(&full_name, &message.messages, package_bytes)?;
            positions.push(position);
        }
        Ok(positions)
    }

    fn declare_enum(&mut self, scope: &str, declared: &EnumDeclaration) -> Result<(), SchemaError> {
        let symbol = ProtoSymbol::Enum(self.types.enums.len());
        let full_name = self.declare(scope, &declared.name, symbol)?;
        let mut linked = ProtoEnum { full_name, names: BTreeMap::new(), numbers: BTreeMap::new() };
        for value in &declared.values {
            let value_name = declared_name(&linked.full_name, &value.name, self.budget)?;
            linked.names.entry(value.number).or_insert_with(|| value.name.clone());
            if linked.numbers.insert(value.name.clone(), value.number).is_some() {
                return Err(declared_twice(&value_name));
            }
        }
        self.types.enums.push(linked);
        Ok(())
    }

    fn declare(
        &mut self,
        scope: &str,
        name: &str,
        symbol: ProtoSymbol,
    ) -> Result<String, SchemaError> {
        let full_name = declared_name(scope, name, self.budget)?;
        if !self.declared.insert(full_name.clone()) {
            return Err(declared_twice(&full_name));
        }
        self.types.symbols.insert(full_name.clone(), symbol);
        Ok(full_name)
    }

    /// The second pass: resolves the types of fields, extensions and methods.
    fn define_file(&mut self, file: &mut FileDeclaration) -> Result<(), SchemaError> {
        self.is_proto3 = file.is_proto3();
        file.messages.iter_mut().try_for_each(|message| self.define_message(message))?;
        for extension in &mut file.extensions {
            self.define_extension(&file.package, extension)?;
        }
        for service in &mut file.services {
            let service_name = declared_name(&file.package, &service.name, self.budget)?;
            for method in &mut service.methods {
                let method_name = declared_name(&service_name, &method.name, self.budget)?;
                for name in [&mut method.input_type, &mut method.output_type] {
                    self.qualify_message(&file.package, name)
                        .map_err(|error| error.within(format_args!("method {method_name}")))?;
                }
            }
        }
        Ok(())
    }

    fn define_message(&mut self, message: &mut MessageDeclaration) -> Result<(), SchemaError> {
        let position = self.defined;
        self.defined += 1;
        let scope = self.types.messages[position].full_name.clone();
        for oneof in &message.oneofs {
            declared_name(&scope, &oneof.name, self.budget)?;
        }
        let mut field_names = BTreeSet::new();
        for declared in &mut message.fields {
            let full_name = declared_name(&scope, &declared.name, self.budget)?;
            if !field_names.insert(declared.name.clone()) {
                return Err(declared_twice(&full_name));
            }
            self.define_field(&scope, declared)
                .and_then(|field| add_field(&mut self.types.messages[position], field))
                .map_err(|error| error.within(format_args!("field {full_name}")))?;
        }
        check_map_entry(&self.types.messages[position])?;
        message.messages.iter_mut().try_for_each(|nested| self.define_message(nested))?;
        message.extensions.iter_mut().try_for_each(|field| self.define_extension(&scope, field))
    }

    fn define_extension(
        &mut self,
        scope: &str,
        declared: &mut FieldDeclaration,
    ) -> Result<(), SchemaError> {
        let full_name = declared_name(scope, &declared.name, self.budget)?;
        let within = |error: SchemaError| error.within(format_args!("extension {full_name}"));
        let extendee = self.qualify_message(scope, &mut declared.extendee).map_err(within)?;
        declared.oneof_position = None;
        declared.json_name.clear();
        let field = ProtoField {
            name: full_name.clone(),
            json_name: format!("[{full_name}]"),
            is_extension: true,
            ..self.define_field(scope, declared).map_err(within)?
        };
        let number = field.number;
        let extended = &mut self.types.messages[extendee];
        // Unrelated files can choose the same number. The first one keeps it.
        if !extended.fields.contains_key(&number) {
            add_field(extended, field).map_err(within)?;
            let symbol = ProtoSymbol::Extension { number };
            self.types.symbols.entry(full_name).or_insert(symbol);
        }
        Ok(())
    }

    fn define_field(
        &mut self,
        scope: &str,
        declared: &mut FieldDeclaration,
    ) -> Result<ProtoField, SchemaError> {
        if !(1..=FIELD_NUMBER_MAX).contains(&declared.number) {
            return Err(SchemaError::invalid(format!(
                "its number must be 1 to {FIELD_NUMBER_MAX}"
            )));
        }
        let kind = self.resolve_kind(scope, declared)?;
        if let Some(text) = &mut declared.default_text {
            *text = self.canonical_default(kind, text).ok_or_else(|| {
                SchemaError::invalid(format!("the default '{}' is not of its type", excerpt(text)))
            })?;
        }
        if declared.json_name.is_empty() {
            declared.json_name = names::camel_case(&declared.name);
        }
        let label = label_of(declared, self.is_proto3);
        if !matches!(declared.label, LABEL_REPEATED | LABEL_REQUIRED) {
            declared.label = LABEL_OPTIONAL;
        }
        let packed = options::flag(&declared.options, StandardFlag::PACKED);
        Ok(ProtoField {
            name: declared.name.clone(),
            json_name: declared.json_name.clone(),
            number: declared.number.unsigned_abs(),
            kind,
            label,
            oneof: declared.declared_oneof(),
            is_packed: kind.is_packable() && packed.unwrap_or(self.is_proto3),
            is_extension: false,
            is_proto3: self.is_proto3,
        })
    }

    fn resolve_kind(
        &mut self,
        scope: &str,
        declared: &mut FieldDeclaration,
    ) -> Result<ProtoKind, SchemaError> {
        if declared.type_name.is_empty() {
            let scalar = scalar_of_code(declared.type_code);
            return Ok(scalar.ok_or_else(|| SchemaError::invalid("it has no type"))?.kind);
        }
        let is_type = |symbol| matches!(symbol, ProtoSymbol::Message(_) | ProtoSymbol::Enum(_));
        match self.qualify(scope, &mut declared.type_name, is_type)? {
            ProtoSymbol::Message(position) => {
                self.types.messages[position].uses += 1;
                if declared.type_code == TYPE_GROUP {
                    return Ok(ProtoKind::Group(position));
                }
                declared.type_code = TYPE_MESSAGE;
                Ok(ProtoKind::Message(position))
            }
            ProtoSymbol::Enum(position) => {
                declared.type_code = TYPE_ENUM;
                Ok(ProtoKind::Enum(position))
            }
            _ => Err(unknown_type(&declared.type_name)),
        }
    }

    fn qualify_message(&mut self, scope: &str, name: &mut String) -> Result<usize, SchemaError> {
        match self.qualify(scope, name, |symbol| matches!(symbol, ProtoSymbol::Message(_)))? {
            ProtoSymbol::Message(position) => Ok(position),
            _ => Err(unknown_type(name)),
        }
    }

    /// Replaces `name` by the full name with a leading dot.
    fn qualify(
        &mut self,
        scope: &str,
        name: &mut String,
        wanted: fn(ProtoSymbol) -> bool,
    ) -> Result<ProtoSymbol, SchemaError> {
        let resolved = self.types.resolve(scope, name, wanted, self.budget)?;
        let ResolvedSymbol { full_name, symbol } = resolved.ok_or_else(|| unknown_type(name))?;
        *name = format!(".{full_name}");
        Ok(symbol)
    }

    /// One spelling for each default, since compilers differ in their floats and escapes.
    fn canonical_default(&self, kind: ProtoKind, text: &str) -> Option<String> {
        match kind {
            ProtoKind::String => Some(text.to_owned()),
            ProtoKind::Bytes => Some(quoting::escape(&quoting::unescape(text)?)),
            ProtoKind::Enum(position) => {
                self.types.enums.get(position)?.numbers.contains_key(text).then(|| text.to_owned())
            }
            _ => Some(kind.number_text(kind.parse_number(text)?)),
        }
    }
}

/// The label as the text of a field shows it.
pub(super) fn label_of(field: &FieldDeclaration, is_proto3: bool) -> ProtoLabel {
    match field.label {
        LABEL_REPEATED => ProtoLabel::Repeated,
        LABEL_REQUIRED => ProtoLabel::Required,
        _ if field.declared_oneof().is_some() => ProtoLabel::Absent,
        _ if is_proto3 && !field.proto3_optional => ProtoLabel::Absent,
        _ => ProtoLabel::Optional,
    }
}

fn add_field(message: &mut ProtoMessage, field: ProtoField) -> Result<(), SchemaError> {
    if let Some(other) = message.fields.get(&field.number) {
        let problem = format!("the field {} already has the number {}", other.name, other.number);
        return Err(SchemaError::invalid(problem));
    }
    if field.oneof.is_some_and(|position| position >= message.oneofs.len()) {
        return Err(SchemaError::invalid("its oneof is not declared"));
    }
    if field.label == ProtoLabel::Required {
        message.required.push(field.number);
    }
    message.numbers.insert(field.json_name.clone(), field.number);
    message.numbers.entry(field.name.clone()).or_insert(field.number);
    message.fields.insert(field.number, field);
    Ok(())
}

fn check_map_entry(message: &ProtoMessage) -> Result<(), SchemaError> {
    let is_key = |key: &ProtoField| {
        use ProtoKind::{Bytes, Double, Enum, Float, Group, Message};
        !matches!(key.kind, Double | Float | Bytes | Enum(_) | Message(_) | Group(_))
    };
    let is_plain = |field: &ProtoField| !field.is_repeated() && field.oneof.is_none();
    let is_valid = || {
        message.fields.keys().eq(&[1, 2])
            && message.fields.get(&1).is_some_and(is_key)
            && message.fields.values().all(is_plain)
            && message.nested.is_empty()
    };
    if message.is_map_entry && !is_valid() {
        return Err(SchemaError::invalid(format!(
            "the map entry {} must have only a key with the number 1 and a value with the number 2",
            message.full_name
        )));
    }
    Ok(())
}

pub(super) fn declared_twice(full_name: &str) -> SchemaError {
    SchemaError::invalid(format!("{full_name} is declared twice"))
}

fn unknown_type(name: &str) -> SchemaError {
    SchemaError::invalid(format!(
        "the type '{}' is unknown; declare it, or import its file and add a reference whose name \
         is the import path",
        excerpt(name)
    ))
}
