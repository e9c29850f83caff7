//! Decides whether a reader's schema reads a writer's records, with the verdicts of Confluent's
//! registry.
//!
//! Messages are matched by name, and fields by number. Enums, extensions, services and options do
//! not count. An imported message counts where a field holds it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::kind::ProtoKind;
use super::limits::steps_for;
use super::types::{ProtoField, ProtoLabel, ProtoMessage, ProtoTypes};
use crate::limits::INCOMPATIBILITIES_MAX;
use crate::{BudgetExceeded, Incompatibility, WorkBudget};

pub(super) fn compare(
    reader: &ProtoTypes,
    writer: &ProtoTypes,
    budget: &mut WorkBudget,
) -> Result<Vec<Incompatibility>, BudgetExceeded> {
    let mut comparison = ProtoComparison {
        types: ProtoPair { reader, writer },
        budget,
        pending: VecDeque::new(),
        seen: BTreeSet::new(),
        findings: Vec::new(),
    };
    if reader.package != writer.package {
        let change =
            change_text(&format!("'{}'", writer.package), &format!("'{}'", reader.package));
        comparison.report("PACKAGE_CHANGED", || "#/".to_owned(), format!("the package {change}"));
    }
    comparison.match_messages(&reader.roots, &writer.roots)?;
    while let Some(pending) = comparison.pending.pop_front() {
        if comparison.findings.len() >= INCOMPATIBILITIES_MAX {
            break;
        }
        comparison.compare_pending(pending)?;
    }
    Ok(comparison.findings)
}

/// The same thing in both schemas.
struct ProtoPair<'a, T> {
    reader: &'a T,
    writer: &'a T,
}

impl<T> Clone for ProtoPair<'_, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for ProtoPair<'_, T> {}

/// A field with its message.
#[derive(Clone, Copy)]
struct FieldPlace<'a> {
    message: &'a ProtoMessage,
    field: &'a ProtoField,
}

impl FieldPlace<'_> {
    fn path(self) -> String {
        let oneof = self.field.oneof.and_then(|position| self.message.oneofs.get(position));
        let oneof = oneof.map(|name| format!("/{name}")).unwrap_or_default();
        format!("{}{oneof}/{}", path_of(self.message), self.field.number)
    }
}

struct PendingPair<'a> {
    messages: ProtoPair<'a, ProtoMessage>,
    /// The reader's field that holds an imported message.
    holder: Option<FieldPlace<'a>>,
}

struct ProtoComparison<'a> {
    types: ProtoPair<'a, ProtoTypes>,
    budget: &'a mut WorkBudget,
    /// A queue instead of recursion, since a chain of imported messages can be long.
    pending: VecDeque<PendingPair<'a>>,
    seen: BTreeSet<[&'a str; 2]>,
    findings: Vec<Incompatibility>,
}

impl<'a> ProtoComparison<'a> {
    fn report(&mut self, rule: &'static str, path: impl FnOnce() -> String, description: String) {
        if self.findings.len() < INCOMPATIBILITIES_MAX {
            self.findings.push(Incompatibility { path: path(), rule, description });
        }
    }

    fn report_field(&mut self, rule: &'static str, place: FieldPlace<'_>, problem: &str) {
        let FieldPlace { message, field } = place;
        let name = format!("{}.{}", message.local_name(), field.name);
        self.report(
            rule,
            || place.path(),
            format!("the field {name} = {} {problem}", field.number),
        );
    }

    fn enqueue(&mut self, messages: ProtoPair<'a, ProtoMessage>, holder: Option<FieldPlace<'a>>) {
        if self.seen.insert([&messages.reader.full_name, &messages.writer.full_name]) {
            self.pending.push_back(PendingPair { messages, holder });
        }
    }

    /// Finds the reader's message for each of the writer's, within one scope.
    fn match_messages(
        &mut self,
        readers: &'a [usize],
        writers: &'a [usize],
    ) -> Result<(), BudgetExceeded> {
        let mut by_name = BTreeMap::new();
        for reader in self.types.reader.messages_at(readers) {
            self.budget.spend(steps_for(reader.full_name.len()))?;
            by_name.insert(reader.local_name(), reader);
        }
        for writer in self.types.writer.messages_at(writers) {
            self.budget.spend(2 * steps_for(writer.full_name.len()))?;
            let name = writer.local_name();
            match by_name.get(name) {
                _ if writer.is_map_entry => {}
                Some(reader) => self.enqueue(ProtoPair { reader, writer }, None),
                None => {
                    let description = format!("the message {name} {ONLY_WRITER}");
                    self.report("MESSAGE_REMOVED", || path_of(writer), description);
                }
            }
        }
        Ok(())
    }

    fn compare_pending(&mut self, pending: PendingPair<'a>) -> Result<(), BudgetExceeded> {
        let ProtoPair { reader, writer } = pending.messages;
        let fields = (reader.fields.len() + writer.fields.len()) as u64;
        self.budget.spend((1 + fields) * 4 * steps_for(reader.full_name.len()))?;
        let findings_before = self.findings.len();
        self.check_new_oneofs(pending.messages);
        self.check_removed_fields(pending.messages);
        for field in declared_fields(reader) {
            let place = FieldPlace { message: reader, field };
            match declared_field(writer, field.number) {
                Some(writer) => self.compare_fields(place, ProtoPair { reader: field, writer })?,
                None if field.label == ProtoLabel::Required => {
                    let problem = "is required in the reader's schema, but not in the writer's";
                    self.report_field("REQUIRED_FIELD_ADDED", place, problem);
                }
                None => {}
            }
        }
        self.match_messages(&reader.nested, &writer.nested)?;
        if let Some(holder) = pending.holder.filter(|_| self.findings.len() > findings_before) {
            let problem = format!("holds {}, which has changed incompatibly", reader.full_name);
            self.report_field("FIELD_NAMED_TYPE_CHANGED", holder, &problem);
        }
        Ok(())
    }

    /// A oneof keeps one value, so its fields must already exclude each other for the writer.
    fn check_new_oneofs(&mut self, messages: ProtoPair<'_, ProtoMessage>) {
        let mut origins = BTreeMap::<usize, Vec<&ProtoField>>::new();
        for field in declared_fields(messages.reader) {
            if let Some(oneof) = field.oneof
                && let Some(written) = declared_field(messages.writer, field.number)
            {
                origins.entry(oneof).or_default().push(written);
            }
        }
        for (oneof, written) in origins {
            let plain = written.iter().filter(|field| field.oneof.is_none()).count();
            let oneofs: BTreeSet<usize> = written.iter().filter_map(|field| field.oneof).collect();
            let rule = match plain {
                _ if plain + oneofs.len() <= 1 => continue,
                0 | 1 => "FIELD_MOVED_TO_EXISTING_ONEOF",
                _ => "MULTIPLE_FIELDS_MOVED_TO_ONEOF",
            };
            let oneof = messages.reader.oneofs.get(oneof).map_or("", String::as_str);
            let names = written.iter().take(NAMED_FIELDS_MAX).map(|field| field.name.as_str());
            let description = format!(
                "the reader's oneof {}.{oneof} has fields that the writer can set together: {}",
                messages.reader.local_name(),
                names.collect::<Vec<_>>().join(", ")
            );
            self.report(rule, || format!("{}/{oneof}", path_of(messages.reader)), description);
        }
    }

    fn check_removed_fields(&mut self, messages: ProtoPair<'_, ProtoMessage>) {
        let ProtoPair { reader, writer } = messages;
        let is_kept = |field: &&ProtoField| declared_field(reader, field.number).is_some();
        let oneof_name = |field: &ProtoField| writer.oneofs.get(field.oneof?);
        // A oneof can be removed as a whole: with its name and all its fields.
        let mut kept_oneofs: BTreeSet<&String> =
            declared_fields(reader).filter_map(|field| reader.oneofs.get(field.oneof?)).collect();
        kept_oneofs.extend(declared_fields(writer).filter(is_kept).filter_map(oneof_name));
        for field in declared_fields(writer).filter(|field| !is_kept(field)) {
            let place = FieldPlace { message: writer, field };
            if field.label == ProtoLabel::Required {
                let problem = format!("is required, and {ONLY_WRITER}");
                self.report_field("REQUIRED_FIELD_REMOVED", place, &problem);
            } else if let Some(oneof) = oneof_name(field).filter(|name| kept_oneofs.contains(name))
            {
                let problem = format!("of the oneof {oneof} {ONLY_WRITER}");
                self.report_field("ONEOF_FIELD_REMOVED", place, &problem);
            }
        }
    }

    fn compare_fields(
        &mut self,
        place: FieldPlace<'a>,
        fields: ProtoPair<'a, ProtoField>,
    ) -> Result<(), BudgetExceeded> {
        let ProtoPair { reader, writer } = self.types;
        let rule = match (reader.map_entry_of(fields.reader), writer.map_entry_of(fields.writer)) {
            (Some(read), Some(written)) => {
                let keys = ProtoPair { reader: read.key, writer: written.key };
                let values = ProtoPair { reader: read.value, writer: written.value };
                self.broken_rule(place, keys)?.or(self.broken_rule(place, values)?)
            }
            (None, None) => self.broken_rule(place, fields)?.or_else(|| label_rule(fields)),
            _ => Some("FIELD_KIND_CHANGED"),
        };
        if let Some(rule) = rule {
            let written = signature(writer, fields.writer);
            let change = change_text(&written, &signature(reader, fields.reader));
            self.report_field(rule, place, &change);
        }
        Ok(())
    }

    /// Compares the types of single values.
    fn broken_rule(
        &mut self,
        place: FieldPlace<'a>,
        fields: ProtoPair<'a, ProtoField>,
    ) -> Result<Option<&'static str>, BudgetExceeded> {
        let read = self.types.reader.message_of(fields.reader);
        let written = self.types.writer.message_of(fields.writer);
        let is_same_family = family(fields.reader.kind) == family(fields.writer.kind);
        Ok(match (read, written) {
            (None, None) => (!is_same_family).then_some("FIELD_SCALAR_KIND_CHANGED"),
            (Some(reader), Some(writer)) if is_same_family => {
                self.budget.spend(2 * steps_for(reader.full_name.len()))?;
                if reader.local_name() != writer.local_name() {
                    return Ok(Some("FIELD_NAMED_TYPE_CHANGED"));
                }
                if reader.is_imported || writer.is_imported {
                    self.enqueue(ProtoPair { reader, writer }, Some(place));
                }
                None
            }
            _ => Some("FIELD_KIND_CHANGED"),
        })
    }
}

const ONLY_WRITER: &str = "is in the writer's schema, but not in the reader's";

/// The fields that the finding about a oneof names.
const NAMED_FIELDS_MAX: usize = 10;

fn change_text(written: &str, read: &str) -> String {
    format!("is {written} in the writer's schema, but {read} in the reader's")
}

fn path_of(message: &ProtoMessage) -> String {
    format!("#/{}", message.local_name().replace('.', "/"))
}

fn declared_fields(message: &ProtoMessage) -> impl Iterator<Item = &ProtoField> {
    message.fields.values().filter(|field| !field.is_extension)
}

fn declared_field(message: &ProtoMessage, number: u32) -> Option<&ProtoField> {
    message.fields.get(&number).filter(|field| !field.is_extension)
}

/// One type that stands for all types with the same bytes for the same value.
fn family(kind: ProtoKind) -> ProtoKind {
    match kind {
        ProtoKind::Int32 | ProtoKind::Uint32 | ProtoKind::Uint64 => ProtoKind::Int64,
        ProtoKind::Bool | ProtoKind::Enum(_) => ProtoKind::Int64,
        ProtoKind::Sint32 => ProtoKind::Sint64,
        ProtoKind::Sfixed32 => ProtoKind::Fixed32,
        ProtoKind::Sfixed64 => ProtoKind::Fixed64,
        ProtoKind::String => ProtoKind::Bytes,
        ProtoKind::Message(_) => ProtoKind::Message(0),
        ProtoKind::Group(_) => ProtoKind::Group(0),
        other => other,
    }
}

/// Repeated numbers are packed, which a single field does not read. Only written labels count.
fn label_rule(fields: ProtoPair<'_, ProtoField>) -> Option<&'static str> {
    let labels = [fields.reader.label, fields.writer.label];
    let is_changed =
        fields.reader.label != fields.writer.label && !labels.contains(&ProtoLabel::Absent);
    (is_changed && fields.reader.kind.is_packable()).then_some("FIELD_NUMERIC_LABEL_CHANGED")
}

/// The label and type of `field`, as its declaration has them.
fn signature(types: &ProtoTypes, field: &ProtoField) -> String {
    if let Some(entry) = types.map_entry_of(field) {
        return format!("map<{}, {}>", types.type_name(entry.key), types.type_name(entry.value));
    }
    let group = if matches!(field.kind, ProtoKind::Group(_)) { "group " } else { "" };
    let signature = format!("{} {group}{}", field.label.keyword(), types.type_name(field));
    signature.trim_start().to_owned()
}
