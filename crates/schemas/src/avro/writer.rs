//! From Avro's JSON encoding to its binary encoding.
//!
//! The writer accepts more than the specification's JSON. A field with a default may be absent. A
//! union's value needs no branch name if exactly one branch fits it. On request, the
//! members that a record lacks are dropped.

use std::str::FromStr;

use super::attributes::NON_FINITE_NAMES;
use super::limits::BYTES_PER_STEP;
use super::name::list_names;
use super::types::{AvroKind, AvroPrimitive, AvroRecord, AvroType, AvroTypeId, AvroTypes};
use crate::WorkBudget;
use crate::datum_error::{DatumError, DatumResult};
use crate::json::{JsonObject, JsonValue, excerpt};
use crate::limits::{CONVERTED_BYTES_MAX, PAYLOAD_DEPTH_MAX};
use crate::varint::write_zigzag;

/// Doubles hold every integer up to this size.
const EXACT_DOUBLE_MAX: f64 = (1_u64 << 53) as f64;

/// The steps for a branch that does not fit, which builds an error.
const MISFIT_STEPS: u64 = 4;

/// The treatment of members that their record has no field for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ExtraMembers {
    Refused,
    Dropped,
}

pub struct AvroWriter<'a> {
    types: &'a AvroTypes,
    extra_members: ExtraMembers,
    budget: WorkBudget,
    out: Vec<u8>,
}

/// The surroundings of a value.
#[derive(Clone, Copy)]
struct AvroNesting {
    depth: usize,
    /// True inside a schema's default, where the first fitting branch of a union is meant.
    is_default: bool,
}

impl<'a> AvroWriter<'a> {
    /// Encodes `value` as the type `root`.
    pub fn write(
        types: &'a AvroTypes,
        root: AvroTypeId,
        value: &JsonValue,
        extra_members: ExtraMembers,
        budget: WorkBudget,
    ) -> DatumResult<Vec<u8>> {
        if types[root].primitive() == Some(AvroPrimitive::Bytes) {
            // Serializers write a value of the schema "bytes" without its length.
            return as_bytes(value).ok_or_else(|| misfit(&types[root], value));
        }
        let mut writer = Self { types, extra_members, budget, out: Vec::new() };
        writer.value(root, value, AvroNesting { depth: 0, is_default: false })?;
        Ok(writer.out)
    }

    fn value(&mut self, id: AvroTypeId, value: &JsonValue, nesting: AvroNesting) -> DatumResult {
        self.budget.spend(1)?;
        if self.out.len() > CONVERTED_BYTES_MAX {
            return Err(DatumError::too_large());
        }
        let avro_type = &self.types[id];
        let inner = AvroNesting { depth: nesting.depth + 1, ..nesting };
        match (&avro_type.kind, value) {
            (AvroKind::Union(branches), _) => self.union(branches, value, nesting),
            (_, JsonValue::Array(_) | JsonValue::Object(_)) if inner.depth > PAYLOAD_DEPTH_MAX => {
                Err(DatumError::too_deep())
            }
            (AvroKind::Record(record), JsonValue::Object(members)) => {
                self.record(record, members, inner)
            }
            (AvroKind::Array(id), JsonValue::Array(items)) => self.array(*id, items, inner),
            (AvroKind::Map(id), JsonValue::Object(entries)) => self.map(*id, entries, inner),
            _ => {
                let text = value.as_str().or(value.as_number().map(|number| number.text()));
                self.budget.spend((text.map_or(0, str::len) / BYTES_PER_STEP) as u64)?;
                self.scalar(avro_type, value).ok_or_else(|| misfit(avro_type, value))
            }
        }
    }

    /// Writes a value without inner values. It is `None` if the value does not fit.
    fn scalar(&mut self, avro_type: &AvroType, value: &JsonValue) -> Option<()> {
        match &avro_type.kind {
            AvroKind::Primitive(primitive) => match primitive {
                AvroPrimitive::Null => value.is_null().then_some(())?,
                AvroPrimitive::Boolean => self.out.push(value.as_bool()?.into()),
                AvroPrimitive::Int => self.long(i32::try_from(as_long(value)?).ok()?.into()),
                AvroPrimitive::Long => self.long(as_long(value)?),
                AvroPrimitive::Float => self.out.extend(as_float::<f32>(value)?.to_le_bytes()),
                AvroPrimitive::Double => self.out.extend(as_float::<f64>(value)?.to_le_bytes()),
                AvroPrimitive::Bytes => self.bytes(&as_bytes(value)?),
                AvroPrimitive::String => self.bytes(value.as_str()?.as_bytes()),
            },
            AvroKind::Enum(symbols) => self.count(*symbols.ordinals.get(value.as_str()?)?),
            AvroKind::Fixed(fixed) => {
                self.out.extend(as_bytes(value).filter(|bytes| bytes.len() == fixed.size)?);
            }
            _ => return None,
        }
        Some(())
    }

    fn record(
        &mut self,
        record: &AvroRecord,
        members: &JsonObject,
        nesting: AvroNesting,
    ) -> DatumResult {
        let refuses_extra = self.extra_members == ExtraMembers::Refused && !nesting.is_default;
        for key in members.keys().filter(|_| refuses_extra) {
            self.budget.spend(1)?;
            if record.field(key).is_none() {
                let reason = format!("the record {} has no such field", record.naming.name.full());
                return Err(DatumError::new(reason).in_member(key));
            }
        }
        for field in &record.fields {
            let written = match (members.get(&field.name), &field.default) {
                (Some(member), _) => self.value(field.type_id, member, nesting),
                (None, Some(default)) => {
                    self.value(field.type_id, default, AvroNesting { is_default: true, ..nesting })
                }
                (None, None) => Err(DatumError::new("the field is missing, and has no default")),
            };
            written.map_err(|error| error.in_member(&field.name))?;
        }
        Ok(())
    }

    fn array(&mut self, id: AvroTypeId, items: &[JsonValue], nesting: AvroNesting) -> DatumResult {
        if !items.is_empty() {
            self.count(items.len());
        }
        for (item, index) in items.iter().zip(0..) {
            self.value(id, item, nesting).map_err(|error| error.in_item(index))?;
        }
        self.count(0);
        Ok(())
    }

    fn map(&mut self, id: AvroTypeId, entries: &JsonObject, nesting: AvroNesting) -> DatumResult {
        if !entries.is_empty() {
            self.count(entries.len());
        }
        for (key, entry) in entries.iter() {
            self.budget.spend((key.len() / BYTES_PER_STEP) as u64)?;
            self.bytes(key.as_bytes());
            self.value(id, entry, nesting).map_err(|error| error.in_member(key))?;
        }
        self.count(0);
        Ok(())
    }

    fn union(
        &mut self,
        branches: &[AvroTypeId],
        value: &JsonValue,
        nesting: AvroNesting,
    ) -> DatumResult {
        let start = self.out.len();
        let mut reason = None;
        if let Some(tagged) = self.tagged_branch(branches, value, nesting)? {
            self.count(tagged.position);
            match self.value(tagged.id, tagged.value, nesting) {
                // The object may still be a map or a record with a member of that name.
                Err(error) if !error.is_limit => reason = Some(error),
                written => return written,
            }
            self.out.truncate(start);
        }
        let mut fitting = Vec::new();
        let mut misfits = Vec::new();
        for (position, id) in branches.iter().enumerate() {
            self.budget.spend(1)?;
            if !has_json_type_of(&self.types[*id], value) || self.drops_all(*id, value, nesting)? {
                continue;
            }
            let end = self.out.len();
            self.count(position);
            match self.value(*id, value, nesting) {
                Ok(()) if nesting.is_default => return Ok(()),
                Ok(()) => fitting.push(*id),
                Err(error) if error.is_limit => return Err(error),
                Err(error) => {
                    self.budget.spend(MISFIT_STEPS)?;
                    self.out.truncate(end);
                    misfits.push(error);
                }
            }
        }
        if fitting.len() == 1 {
            return Ok(());
        }
        // With a single candidate, its own error says more than a list of branches.
        let reason = reason.or_else(|| misfits.pop().filter(|_| misfits.is_empty()));
        Err(match reason {
            _ if !fitting.is_empty() => self.ambiguous(&fitting),
            Some(reason) => reason,
            None => self.no_branch(branches, value),
        })
    }

    /// True if a record would drop every member of an object. That is a misspelt name of a branch, not such a record.
    fn drops_all(
        &mut self,
        id: AvroTypeId,
        value: &JsonValue,
        nesting: AvroNesting,
    ) -> DatumResult<bool> {
        let drops = self.extra_members == ExtraMembers::Dropped && !nesting.is_default;
        let AvroKind::Record(record) = &self.types[id].kind else { return Ok(false) };
        let Some(members) = value.as_object().filter(|_| drops) else { return Ok(false) };
        self.budget.spend(members.len() as u64)?;
        Ok(!members.is_empty() && members.keys().all(|key| record.field(key).is_none()))
    }

    /// The branch that an object of one member names, by its full name or a unique simple name.
    fn tagged_branch<'v>(
        &mut self,
        branches: &[AvroTypeId],
        value: &'v JsonValue,
        nesting: AvroNesting,
    ) -> DatumResult<Option<TaggedBranch<'v>>> {
        let object = value.as_object().filter(|object| object.len() == 1 && !nesting.is_default);
        let Some((tag, value)) = object.and_then(|object| object.iter().next()) else {
            return Ok(None);
        };
        self.budget.spend(branches.len() as u64 / 8)?;
        let all = branches.iter().enumerate();
        let by_full_name = all.clone().find(|(_, id)| self.types[**id].branch_name() == tag);
        let found = by_full_name.or_else(|| {
            let mut by_simple_name = all.filter(|(_, id)| {
                self.types[**id].naming().is_some_and(|naming| naming.name.simple() == tag)
            });
            by_simple_name.next().filter(|_| by_simple_name.next().is_none())
        });
        Ok(found.map(|(position, id)| TaggedBranch { position, id: *id, value }))
    }

    fn ambiguous(&self, fitting: &[AvroTypeId]) -> Box<DatumError> {
        let names = list_names(fitting.iter().map(|id| self.types[*id].branch_name()));
        DatumError::new(format!(
            "the value fits several branches of the union ({names}); write {{\"branch\": value}}"
        ))
    }

    fn no_branch(&self, branches: &[AvroTypeId], value: &JsonValue) -> Box<DatumError> {
        let names = list_names(branches.iter().map(|id| self.types[*id].branch_name()));
        DatumError::new(format!("expected one of [{names}], found {}", describe(value)))
    }

    fn long(&mut self, number: i64) {
        write_zigzag(&mut self.out, number);
    }

    fn count(&mut self, count: usize) {
        self.long(count as i64);
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.out.extend_from_slice(bytes);
    }
}

/// The content of `{"branch": value}`.
struct TaggedBranch<'v> {
    position: usize,
    id: AvroTypeId,
    value: &'v JsonValue,
}

/// True if values of `avro_type` can have the JSON type of `value`.
fn has_json_type_of(avro_type: &AvroType, value: &JsonValue) -> bool {
    let keywords: &[&str] = match value {
        JsonValue::Null => &["null"],
        JsonValue::Bool(_) => &["boolean"],
        JsonValue::Number(_) => &["int", "long", "float", "double"],
        JsonValue::String(text) if NON_FINITE_NAMES.contains(&text.as_str()) => {
            &["string", "bytes", "enum", "fixed", "float", "double"]
        }
        JsonValue::String(_) => &["string", "bytes", "enum", "fixed"],
        JsonValue::Array(_) => &["array"],
        JsonValue::Object(_) => &["record", "map"],
    };
    keywords.contains(&avro_type.keyword())
}

/// An integer, also one that is spelt with a fraction or an exponent.
fn as_long(value: &JsonValue) -> Option<i64> {
    let number = value.as_number()?;
    number.as_i64().or_else(|| {
        let double = number.as_f64();
        (double.fract() == 0.0 && double.abs() < EXACT_DOUBLE_MAX).then_some(double as i64)
    })
}

/// A number within the range of `T`, or the name of a value that is not finite.
fn as_float<T: FromStr + Copy + Into<f64>>(value: &JsonValue) -> Option<T> {
    match value {
        JsonValue::Number(number) => {
            number.text().parse().ok().filter(|float: &T| (*float).into().is_finite())
        }
        JsonValue::String(name) if NON_FINITE_NAMES.contains(&name.as_str()) => name.parse().ok(),
        _ => None,
    }
}

fn as_bytes(value: &JsonValue) -> Option<Vec<u8>> {
    value.as_str()?.chars().map(|character| u8::try_from(character).ok()).collect()
}

#[cold]
fn misfit(avro_type: &AvroType, value: &JsonValue) -> Box<DatumError> {
    let detail = match &avro_type.kind {
        AvroKind::Enum(enumeration) => {
            format!(" ({})", list_names(enumeration.symbols.iter().map(String::as_str)))
        }
        AvroKind::Fixed(fixed) => format!(" ({} characters up to U+00FF)", fixed.size),
        AvroKind::Primitive(AvroPrimitive::Bytes) => " (characters up to U+00FF)".to_owned(),
        _ => String::new(),
    };
    let expected = avro_type.description();
    DatumError::new(format!("expected {expected}{detail}, found {}", describe(value)))
}

fn describe(value: &JsonValue) -> String {
    match value {
        JsonValue::Array(_) | JsonValue::Object(_) => format!("an {}", value.type_name()),
        JsonValue::String(text) => format!("{:?}", excerpt(text)),
        _ => excerpt(&value.to_string()),
    }
}
