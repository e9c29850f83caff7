//! Prints a linked file as its stored text, in the layout that Confluent's registry has.
//!
//! The text has no comments. A block has its sections in a fixed order, with an empty line between
//! them. Types have the names that a person writes, whatever the input had.

mod fields;
mod nesting;

use std::collections::BTreeSet;

use super::descriptor::{
    EnumDeclaration, EnumValueDeclaration, FIELD_NUMBER_MAX, FileDeclaration, MessageDeclaration,
    MethodDeclaration, RangeDeclaration, ServiceDeclaration,
};
use super::limits::steps_for;
use super::names::join;
use super::options::{self, OptionSite, OptionTarget};
use super::quoting::quote;
use super::types::ProtoTypes;
use crate::{SchemaError, WorkBudget};
use nesting::NestedMessages;

/// The order of imports, fields, enum values and reserved numbers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PrintOrder {
    Declared,
    Sorted,
}

type Printed = Result<String, SchemaError>;

pub(super) fn print(
    file: &FileDeclaration,
    types: &ProtoTypes,
    order: PrintOrder,
    budget: &mut WorkBudget,
) -> Printed {
    let is_sorted = order == PrintOrder::Sorted;
    ProtoPrinter { types, is_sorted, is_proto3: file.is_proto3(), budget }.file(file)
}

/// `items` between two brackets, one on each line, with commas.
pub(super) fn indented_list(open: char, items: &[String], close: char) -> String {
    format!("{open}\n{}{close}", indent(&items.join(",\n")))
}

fn indent(text: &str) -> String {
    let mut indented = String::with_capacity(text.len() * 5 / 4);
    for line in text.lines() {
        indented.extend([if line.is_empty() { "" } else { "  " }, line, "\n"]);
    }
    indented
}

/// The sections that are not empty, with an empty line between them.
fn join_sections(sections: &[String]) -> String {
    let filled = sections.iter().filter(|section| !section.is_empty());
    filled.map(String::as_str).collect::<Vec<_>>().join("\n")
}

/// The options of a field or an enum value, with a space before them.
fn bracketed(options: &[String]) -> String {
    match options {
        [] => String::new(),
        [option] => format!(" [{option}]"),
        _ => format!(" {}", indented_list('[', options, ']')),
    }
}

fn range_text(start: i32, last: i32, max: i32) -> String {
    match last {
        _ if last == start => start.to_string(),
        _ if last >= max => format!("{start} to max"),
        _ => format!("{start} to {last}"),
    }
}

fn message_range_text(range: &RangeDeclaration) -> String {
    range_text(range.start, range.end.saturating_sub(1), FIELD_NUMBER_MAX)
}

fn enum_range_text(range: &RangeDeclaration) -> String {
    range_text(range.start, range.end, i32::MAX)
}

struct ProtoPrinter<'a> {
    types: &'a ProtoTypes,
    is_sorted: bool,
    is_proto3: bool,
    budget: &'a mut WorkBudget,
}

impl ProtoPrinter<'_> {
    fn file(&mut self, file: &FileDeclaration) -> Printed {
        let scope = &file.package;
        let mut head = format!("syntax = \"proto{}\";\n", if self.is_proto3 { 3 } else { 2 });
        if !scope.is_empty() {
            head += &format!("package {scope};\n");
        }
        let mut nested = NestedMessages::new(self.types, scope, &file.messages, &file.extensions);
        let declarations =
            self.messages(scope, nested.take_all())? + &self.enums(scope, &file.enums)?;
        let services = file.services.iter().map(|service| self.service(scope, service));
        let services = services.collect::<Printed>()?;
        Ok(join_sections(&[
            head,
            self.imports(file),
            self.option_statements(OptionTarget::File, scope, &file.options)?,
            declarations,
            self.extend_blocks(&file.extensions, &mut nested)?,
            services,
        ]))
    }

    fn imports(&self, file: &FileDeclaration) -> String {
        let public: BTreeSet<&i32> = file.public_imports.iter().collect();
        let weak: BTreeSet<&i32> = file.weak_imports.iter().collect();
        let mut seen = BTreeSet::new();
        let mut sections = [Vec::new(), Vec::new(), Vec::new()];
        let [plain_lines, public_lines, weak_lines] = &mut sections;
        for (position, path) in (0..).zip(&file.imports).filter(|(_, path)| seen.insert(*path)) {
            let path = quote(path.as_bytes());
            if public.contains(&position) {
                public_lines.push(format!("import public {path};\n"));
            } else if weak.contains(&position) {
                weak_lines.push(format!("import weak {path};\n"));
            } else {
                plain_lines.push(format!("import {path};\n"));
            }
        }
        if self.is_sorted {
            sections.iter_mut().for_each(|lines| lines.sort());
        }
        sections.concat().concat()
    }

    /// `head`, then `sections` in braces.
    fn block(&mut self, head: &str, sections: &[String]) -> Printed {
        let body = indent(&join_sections(sections));
        self.budget.spend(steps_for(head.len() + body.len()))?;
        Ok(if body.is_empty() {
            format!("{head} {{}}\n")
        } else {
            format!("{head} {{\n{body}}}\n")
        })
    }

    fn messages(&mut self, scope: &str, messages: Vec<&MessageDeclaration>) -> Printed {
        let print = |message: &MessageDeclaration| {
            self.message(&format!("message {}", message.name), scope, message)
        };
        messages.into_iter().map(print).collect()
    }

    /// Prints the body of a message or a group after `head`.
    fn message(&mut self, head: &str, outer_scope: &str, message: &MessageDeclaration) -> Printed {
        let scope = &join(outer_scope, &message.name);
        let all_fields = message.fields.iter().chain(&message.extensions);
        let mut nested = NestedMessages::new(self.types, scope, &message.messages, all_fields);
        // Each section is printed after those before it, since `nested` tracks the position.
        let sections = [
            self.reserved(&message.reserved_ranges, &message.reserved_names, message_range_text),
            self.option_statements(OptionTarget::Message, outer_scope, &message.options)?,
            self.messages(scope, nested.take_due())?,
            self.plain_fields(message, &mut nested)?,
            self.oneofs(message, &mut nested)?,
            self.extension_ranges(outer_scope, &message.extension_ranges)?,
            self.extend_blocks(&message.extensions, &mut nested)?,
            self.messages(scope, nested.take_all())? + &self.enums(scope, &message.enums)?,
        ];
        self.block(head, &sections)
    }

    fn ordered_ranges<'r>(&self, ranges: &'r [RangeDeclaration]) -> Vec<&'r RangeDeclaration> {
        let mut ranges: Vec<&RangeDeclaration> = ranges.iter().collect();
        if self.is_sorted {
            ranges.sort_by_key(|range| range.start);
        }
        ranges
    }

    fn reserved(
        &self,
        ranges: &[RangeDeclaration],
        names: &[String],
        range_text: fn(&RangeDeclaration) -> String,
    ) -> String {
        let mut names: Vec<String> = names.iter().map(|name| quote(name.as_bytes())).collect();
        if self.is_sorted {
            names.sort();
        }
        let values = self.ordered_ranges(ranges).into_iter().map(range_text).chain(names);
        values.map(|value| format!("reserved {value};\n")).collect()
    }

    fn extension_ranges(&mut self, scope: &str, ranges: &[RangeDeclaration]) -> Printed {
        let mut text = String::new();
        for range in self.ordered_ranges(ranges) {
            let options = self.options(OptionTarget::ExtensionRange, scope, &range.options)?;
            let numbers = message_range_text(range);
            text += &format!("extensions {numbers}{};\n", bracketed(&options));
        }
        Ok(text)
    }

    fn enums(&mut self, scope: &str, enums: &[EnumDeclaration]) -> Printed {
        enums.iter().map(|declared| self.enumeration(scope, declared)).collect()
    }

    fn enumeration(&mut self, scope: &str, declared: &EnumDeclaration) -> Printed {
        let mut values: Vec<&EnumValueDeclaration> = declared.values.iter().collect();
        if self.is_sorted {
            // In proto3 the value 0 comes first, also before negative ones.
            let is_proto3 = self.is_proto3;
            values.sort_by_key(|value| (is_proto3 && value.number != 0, value.number, &value.name));
        }
        let mut body = self.option_statements(OptionTarget::Enum, scope, &declared.options)?;
        for value in values {
            let options = self.options(OptionTarget::EnumValue, scope, &value.options)?;
            body += &format!("{} = {}{};\n", value.name, value.number, bracketed(&options));
        }
        let reserved =
            self.reserved(&declared.reserved_ranges, &declared.reserved_names, enum_range_text);
        self.block(&format!("enum {}", declared.name), &[reserved, body])
    }

    fn service(&mut self, scope: &str, service: &ServiceDeclaration) -> Printed {
        let options = self.option_statements(OptionTarget::Service, scope, &service.options)?;
        let methods = service.methods.iter().map(|method| self.method(scope, method));
        let methods = methods.collect::<Printed>()?;
        self.block(&format!("service {}", service.name), &[options, methods])
    }

    fn method(&mut self, scope: &str, method: &MethodDeclaration) -> Printed {
        let stream = |is_stream: bool| if is_stream { "stream " } else { "" };
        let head = format!(
            "rpc {} ({}{}) returns ({}{})",
            method.name,
            stream(method.client_streaming),
            self.types.written_name(scope, &method.input_type, self.budget)?,
            stream(method.server_streaming),
            self.types.written_name(scope, &method.output_type, self.budget)?,
        );
        let options = self.option_statements(OptionTarget::Method, scope, &method.options)?;
        Ok(match options.as_str() {
            "" => format!("{head};\n"),
            _ => format!("{head} {{\n{}}};\n", indent(&options)),
        })
    }

    fn options(
        &mut self,
        target: OptionTarget,
        scope: &str,
        options: &[u8],
    ) -> Result<Vec<String>, SchemaError> {
        if options.is_empty() {
            return Ok(Vec::new());
        }
        options::show(OptionSite::new(self.types, target, scope), options, self.budget)
    }

    fn option_statements(&mut self, target: OptionTarget, scope: &str, options: &[u8]) -> Printed {
        let options = self.options(target, scope, options)?;
        Ok(options.iter().map(|option| format!("option {option};\n")).collect())
    }
}
