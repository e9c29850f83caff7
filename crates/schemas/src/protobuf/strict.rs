//! The rules of `protoc` that linking does not need. Client libraries refuse a file that breaks one.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::descriptor::{EnumDeclaration, FileDeclaration, MessageDeclaration, RangeDeclaration};
use super::link::declared_twice;
use super::names::join;
use super::options::{self, StandardFlag};
use crate::SchemaError;

/// The field numbers that Protobuf keeps for itself.
const IMPLEMENTATION_NUMBERS: RangeInclusive<i32> = 19_000..=19_999;

/// Checks a linked file.
pub(super) fn check(file: &FileDeclaration) -> Result<(), SchemaError> {
    let services = file.services.iter().map(|service| &service.name);
    let extensions = file.extensions.iter().map(|extension| &extension.name);
    let scope = CheckedScope { name: &file.package, is_proto3: file.is_proto3() };
    scope.check(&file.messages, &file.enums, services.chain(extensions))
}

struct CheckedScope<'a> {
    name: &'a str,
    is_proto3: bool,
}

impl CheckedScope<'_> {
    fn check<'a>(
        &self,
        messages: &'a [MessageDeclaration],
        enums: &'a [EnumDeclaration],
        other_names: impl Iterator<Item = &'a String>,
    ) -> Result<(), SchemaError> {
        // The values of an enum are in the scope around it.
        let values = enums.iter().flat_map(|declared| &declared.values);
        let mut names = other_names
            .chain(messages.iter().map(|message| &message.name))
            .chain(enums.iter().map(|declared| &declared.name))
            .chain(values.map(|value| &value.name));
        let mut seen = BTreeSet::new();
        if let Some(name) = names.find(|name| !seen.insert(*name)) {
            return Err(declared_twice(&join(self.name, name)));
        }
        enums.iter().try_for_each(|declared| self.check_enum(declared))?;
        messages.iter().try_for_each(|message| self.check_message(message))
    }

    fn check_message(&self, message: &MessageDeclaration) -> Result<(), SchemaError> {
        let name = join(self.name, &message.name);
        let reserved = NumberRanges::new(&message.reserved_ranges, 0);
        let extensions = NumberRanges::new(&message.extension_ranges, 0);
        let reserved_names: BTreeSet<&String> = message.reserved_names.iter().collect();
        for field in &message.fields {
            let problem = if IMPLEMENTATION_NUMBERS.contains(&field.number) {
                "Protobuf reserves the numbers 19000 to 19999"
            } else if reserved.contains(field.number) {
                "its number is reserved"
            } else if reserved_names.contains(&field.name) {
                "its name is reserved"
            } else if extensions.contains(field.number) {
                "its number is in a range of extensions"
            } else {
                continue;
            };
            return Err(SchemaError::invalid(format!("field {name}.{}: {problem}", field.name)));
        }
        let fields = message.fields.iter().chain(&message.extensions).map(|field| &field.name);
        let oneofs = message.oneofs.iter().map(|oneof| &oneof.name);
        let scope = CheckedScope { name: &name, is_proto3: self.is_proto3 };
        let names: Vec<&String> = fields.chain(oneofs).collect();
        scope.check(&message.messages, &message.enums, names.into_iter())
    }

    fn check_enum(&self, declared: &EnumDeclaration) -> Result<(), SchemaError> {
        let refuse = |problem: &str| {
            let name = join(self.name, &declared.name);
            Err(SchemaError::invalid(format!("enum {name}: {problem}")))
        };
        match declared.values.first() {
            None => return refuse("it has no value"),
            Some(first) if self.is_proto3 && first.number != 0 => {
                return refuse("its first value must be 0 in proto3");
            }
            Some(_) => {}
        }
        let allows_aliases =
            options::flag(&declared.options, StandardFlag::ALLOW_ALIAS) == Some(true);
        let reserved = NumberRanges::new(&declared.reserved_ranges, 1);
        let reserved_names: BTreeSet<&String> = declared.reserved_names.iter().collect();
        let mut numbers = BTreeSet::new();
        for value in &declared.values {
            let name = &value.name;
            if reserved.contains(value.number) || reserved_names.contains(name) {
                return refuse(&format!("the name or number of {name} is reserved"));
            }
            if !numbers.insert(value.number) && !allows_aliases {
                return refuse(&format!("{name} repeats a number; set option allow_alias = true"));
            }
        }
        Ok(())
    }
}

/// For each start of a range, the highest exclusive end of the ranges that start there or before.
struct NumberRanges(BTreeMap<i32, i64>);

impl NumberRanges {
    /// `end_offset` is 1 for ranges that include their end, and 0 for others.
    fn new(ranges: &[RangeDeclaration], end_offset: i64) -> Self {
        let mut sorted: Vec<&RangeDeclaration> = ranges.iter().collect();
        sorted.sort_by_key(|range| range.start);
        let mut ends = BTreeMap::new();
        let mut highest = i64::MIN;
        for range in sorted {
            highest = highest.max(i64::from(range.end) + end_offset);
            ends.insert(range.start, highest);
        }
        Self(ends)
    }

    fn contains(&self, number: i32) -> bool {
        self.0.range(..=number).next_back().is_some_and(|(_, end)| i64::from(number) < *end)
    }
}
