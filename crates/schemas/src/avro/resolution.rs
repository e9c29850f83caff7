//! The specification's rules of schema resolution, for one pair of types.
//!
//! The verdicts are those of Java's `SchemaCompatibility`. Logical types do not count.

use super::limits::REQUIREMENT_STEPS;
use super::types::{AvroEnum, AvroField, AvroKind, AvroNaming, AvroRecord, AvroType};
use super::types::{AvroTypeId, AvroTypes};
use crate::{BudgetExceeded, WorkBudget};

/// A type of the reader's schema and the type of the writer's that it must read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AvroPair {
    pub reader: AvroTypeId,
    pub writer: AvroTypeId,
}

/// A condition of a pair. It holds if one of its alternatives resolves, so never if there is none.
pub struct AvroRequirement<'a> {
    pub rule: AvroRule<'a>,
    pub alternatives: Vec<AvroPair>,
}

/// The rule behind a requirement.
#[derive(Clone, Copy)]
pub enum AvroRule<'a> {
    /// The items of two arrays resolve.
    Items,
    /// The values of two maps resolve.
    Values,
    /// The reader's field at this position reads the writer's.
    FieldType(usize, &'a AvroField),
    /// The reader's type reads the branch at this position of the writer's union.
    WriterBranch(usize),
    /// A branch of the reader's union reads this type, which may be a branch at a position.
    ReaderBranch(Option<usize>, &'a AvroType),
    /// The reader's field is absent from the writer's record, and needs a default.
    FieldDefault(usize, &'a AvroField),
    /// The name and the aliases of the reader's field match at most one field.
    FieldAliases(usize, &'a AvroField),
    /// The reader's enum has all symbols of the writer's, or a default.
    Symbols(&'a AvroEnum, &'a AvroEnum),
    /// The sizes of the reader's and the writer's fixed are equal.
    Size(usize, usize),
    /// The simple names are equal, or the reader has the writer's as an alias.
    Name,
    /// The types are of one kind, or the writer's is promoted.
    Kind,
}

/// The two schemas of a check.
#[derive(Clone, Copy)]
pub struct AvroResolution<'a> {
    pub reader: &'a AvroTypes,
    pub writer: &'a AvroTypes,
}

impl<'a> AvroResolution<'a> {
    /// The conditions under which `pair` resolves.
    pub fn requirements(
        self,
        pair: AvroPair,
        budget: &mut WorkBudget,
    ) -> Result<Vec<AvroRequirement<'a>>, BudgetExceeded> {
        let reader = &self.reader[pair.reader];
        let writer = &self.writer[pair.writer];
        let mut requirements = match (&reader.kind, &writer.kind) {
            (_, AvroKind::Union(branches)) => (branches.iter().enumerate())
                .map(|(position, branch)| {
                    self.branch(AvroPair { writer: *branch, ..pair }, Some(position), budget)
                })
                .collect::<Result<_, _>>()?,
            (AvroKind::Union(_), _) => vec![self.branch(pair, None, budget)?],
            _ if !has_readable_kind(reader, writer) => return Ok(vec![broken(AvroRule::Kind)]),
            (AvroKind::Array(reader), AvroKind::Array(writer)) => {
                vec![nested(AvroRule::Items, *reader, *writer)]
            }
            (AvroKind::Map(reader), AvroKind::Map(writer)) => {
                vec![nested(AvroRule::Values, *reader, *writer)]
            }
            (AvroKind::Record(reader), AvroKind::Record(writer)) => {
                field_requirements(reader, writer, budget)?
            }
            (AvroKind::Enum(reader), AvroKind::Enum(writer)) => {
                budget.spend(2 * writer.symbols.len() as u64)?;
                let is_read = reader.default.is_some()
                    || writer.symbols.iter().all(|symbol| reader.ordinals.contains_key(symbol));
                if is_read { Vec::new() } else { vec![broken(AvroRule::Symbols(reader, writer))] }
            }
            (AvroKind::Fixed(reader), AvroKind::Fixed(writer)) if reader.size != writer.size => {
                vec![broken(AvroRule::Size(reader.size, writer.size))]
            }
            _ => Vec::new(),
        };
        if !has_readable_name(reader, writer, budget)? {
            requirements.insert(0, broken(AvroRule::Name));
        }
        budget.spend(REQUIREMENT_STEPS * requirements.len() as u64)?;
        Ok(requirements)
    }

    /// The requirement for a writer's type that is no union. `position` is its place in one.
    fn branch(
        self,
        pair: AvroPair,
        position: Option<usize>,
        budget: &mut WorkBudget,
    ) -> Result<AvroRequirement<'a>, BudgetExceeded> {
        let AvroKind::Union(branches) = &self.reader[pair.reader].kind else {
            let rule = AvroRule::WriterBranch(position.unwrap_or(0));
            return Ok(nested(rule, pair.reader, pair.writer));
        };
        let writer = &self.writer[pair.writer];
        let mut alternatives = Vec::new();
        for branch in branches {
            budget.spend(1)?;
            let reader = &self.reader[*branch];
            if has_readable_kind(reader, writer) && has_readable_name(reader, writer, budget)? {
                budget.spend(REQUIREMENT_STEPS)?;
                alternatives.push(AvroPair { reader: *branch, ..pair });
            }
        }
        Ok(AvroRequirement { rule: AvroRule::ReaderBranch(position, writer), alternatives })
    }
}

fn field_requirements<'a>(
    reader: &'a AvroRecord,
    writer: &AvroRecord,
    budget: &mut WorkBudget,
) -> Result<Vec<AvroRequirement<'a>>, BudgetExceeded> {
    let mut requirements = Vec::new();
    for (position, field) in reader.fields.iter().enumerate() {
        budget.spend(2 * (1 + field.aliases.len() as u64))?;
        let aliases = field.aliases.iter().filter(|alias| **alias != field.name);
        let mut sources =
            [&field.name].into_iter().chain(aliases).filter_map(|name| writer.field(name));
        requirements.push(match (sources.next(), sources.next()) {
            (Some(_), Some(_)) => broken(AvroRule::FieldAliases(position, field)),
            (Some(source), None) => {
                nested(AvroRule::FieldType(position, field), field.type_id, source.type_id)
            }
            (None, _) if field.default.is_some() => continue,
            (None, _) => broken(AvroRule::FieldDefault(position, field)),
        });
    }
    Ok(requirements)
}

fn has_readable_kind(reader: &AvroType, writer: &AvroType) -> bool {
    match (reader.primitive(), writer.primitive()) {
        (Some(reader), Some(writer)) => reader.reads(writer),
        _ => reader.keyword() == writer.keyword(),
    }
}

/// True also for types without names.
fn has_readable_name(
    reader: &AvroType,
    writer: &AvroType,
    budget: &mut WorkBudget,
) -> Result<bool, BudgetExceeded> {
    let (Some(AvroNaming { name, aliases, .. }), Some(writer)) = (reader.naming(), writer.naming())
    else {
        return Ok(true);
    };
    budget.spend((aliases.len() + (name.full().len() + writer.name.full().len()) / 64) as u64)?;
    Ok(name.simple() == writer.name.simple() || aliases.contains(&writer.name))
}

fn nested(rule: AvroRule<'_>, reader: AvroTypeId, writer: AvroTypeId) -> AvroRequirement<'_> {
    AvroRequirement { rule, alternatives: vec![AvroPair { reader, writer }] }
}

fn broken(rule: AvroRule<'_>) -> AvroRequirement<'_> {
    AvroRequirement { rule, alternatives: Vec::new() }
}
