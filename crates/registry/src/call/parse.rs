//! Parses schemas with the schemas that they refer to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_model::AclOperation;
use ottla_schemas::framing::RecordPart;
use ottla_schemas::{ReferencedSchema, Schema, SchemaError, SchemaFormat, WorkBudget};

use super::RegistryCall;
use crate::content::{SchemaContent, SchemaReference};
use crate::error::{RegistryError, RegistryResult};
use crate::limits::{REFERENCE_DEPTH_MAX, REFERENCED_BYTES_MAX, REFERENCES_MAX};
use crate::store::RegistryTransaction;
use crate::store::values::{SchemaPlace, StoredVersion};
use crate::subject::SubjectName;
use crate::version::{FoundSchema, Visibility};

/// A reference, with the context in which its subject is read.
struct PendingReference {
    context: SubjectName,
    reference: SchemaReference,
}

/// The schema that a reference names.
struct ReferenceTarget {
    subject: SubjectName,
    content: SchemaContent,
}

impl RegistryCall<'_> {
    /// The parsed form of a schema, for records.
    pub async fn parsed(&self, found: &FoundSchema) -> RegistryResult<Arc<Schema>> {
        let place = SchemaPlace { context: found.context.clone(), id: found.id };
        self.parsed_at(&place, Arc::clone(&found.key)).await
    }

    /// The parsed form of the schema of a version.
    pub(super) async fn parsed_version(
        &self,
        version: &StoredVersion,
    ) -> RegistryResult<Arc<Schema>> {
        let place = version.schema();
        self.parsed_at(&place, self.keys.schema(&place.context, place.id).key()).await
    }

    async fn parsed_at(&self, place: &SchemaPlace, key: Arc<str>) -> RegistryResult<Arc<Schema>> {
        let cache = &self.parts.cache;
        let (cached, epoch) =
            cache.get(self.service(), self.caller, |entries| entries.parsed.get(&key)).await;
        if let Some(schema) = cached {
            return Ok(schema);
        }
        let mut transaction = self.begin();
        let stored = transaction.schemas(std::slice::from_ref(place)).await?.remove(0);
        let parse =
            prepare_parse(&mut transaction, &place.context, &stored.content, Visibility::All);
        let parse = Box::pin(parse).await?;
        let schema = Arc::new(self.service().work_for(self.caller, parse).await?);
        let bytes = schema.memory_bytes();
        cache.insert(epoch, |entries| entries.parsed.insert(key, Arc::clone(&schema), bytes));
        Ok(schema)
    }

    /// Checks that the caller may read all schemas that one refers to, directly or not.
    pub(crate) async fn require_references(&self, found: &FoundSchema) -> RegistryResult<()> {
        if self.service().security().authorizer.is_none() {
            return Ok(());
        }
        let transaction = &mut self.begin();
        let read = read_references(transaction, &found.context, &found.schema, Visibility::All);
        let referenced = Box::pin(read).await?;
        referenced
            .values()
            .try_for_each(|schema| self.require(AclOperation::Describe, &schema.subject))
    }

    /// Checks the caller's right on each reference, and replaces the version -1 by the latest.
    pub(super) async fn pin_references(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        subject: &SubjectName,
        references: &mut [SchemaReference],
    ) -> RegistryResult<()> {
        if references.len() > REFERENCES_MAX {
            return Err(too_many_references());
        }
        for reference in references {
            let target = subject.parse_relative(&reference.subject)?;
            self.require(AclOperation::Describe, &target)?;
            if reference.version == -1 {
                let versions = transaction.versions(&target).await?;
                let latest = versions.iter().rfind(|version| version.is_live());
                reference.version = latest.ok_or_else(|| missing(reference))?.number;
            }
        }
        Ok(())
    }
}

/// The context of the ids in some values.
#[derive(Clone, Copy, Debug)]
pub enum IdContext<'a> {
    /// This one; empty for the default context.
    Fixed(&'a str),
    /// The context that has the id under the subject nearest to the topic. In a tie, the default one.
    FormerMirror {
        /// The name of the topic.
        topic: &'a str,
        /// The context into which its link has copied schemas.
        of_link: &'a str,
    },
}

impl IdContext<'_> {
    pub(super) async fn place(
        self,
        transaction: &mut RegistryTransaction<'_>,
        id: i32,
    ) -> RegistryResult<SchemaPlace> {
        let place = |name| SubjectName::of_context(name).map(|context| SchemaPlace { context, id });
        match self {
            Self::Fixed(name) => place(name),
            Self::FormerMirror { topic, of_link } => {
                let uses = transaction.uses(&[place("")?, place(of_link)?]).await?;
                let distance = |used: &&StoredVersion| SubjectDistance::of(&used.subject, topic);
                let nearest = uses.iter().flatten().min_by_key(distance);
                nearest.map_or_else(|| place(""), |used| Ok(used.schema()))
            }
        }
    }
}

/// The relation of a subject to the values of a topic, the nearest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum SubjectDistance {
    /// `<topic>-value` or `<topic>-<record name>`.
    SameTopic,
    /// Such as a record's name, whose records can be in any topic.
    NoTopic,
    OtherRecords,
}

impl SubjectDistance {
    fn of(subject: &SubjectName, topic: &str) -> Self {
        let is_of_values = subject.name() == RecordPart::Value.subject(topic);
        if is_of_values || subject.record_name_in(topic).is_some() {
            Self::SameTopic
        } else if subject.is_of_a_topic() {
            Self::OtherRecords
        } else {
            Self::NoTopic
        }
    }
}

/// The subjects that a schema refers to, directly or not.
pub(super) async fn referenced_subjects(
    transaction: &mut RegistryTransaction<'_>,
    subject: &SubjectName,
    content: &SchemaContent,
) -> RegistryResult<Vec<SubjectName>> {
    let referenced = read_references(transaction, subject, content, Visibility::All).await?;
    Ok(referenced.into_values().map(|target| target.subject).collect())
}

/// Reads the references of a schema, and returns the work that parses it. `visibility` applies to the versions that it
/// refers to directly.
pub(super) async fn prepare_parse(
    transaction: &mut RegistryTransaction<'_>,
    subject: &SubjectName,
    content: &SchemaContent,
    visibility: Visibility,
) -> RegistryResult<impl FnOnce() -> Result<Schema, SchemaError> + Send + use<>> {
    let mut by_name = read_references(transaction, subject, content, visibility).await?;
    let mut references = Vec::new();
    order_by_dependency(&content.references, &mut by_name, &mut references);
    let format = content.format;
    let text = content.text.clone();
    Ok(move || Schema::parse(format, &text, &references, &mut WorkBudget::for_schema()))
}

/// All schemas that one refers to, level by level. Of two references with one name, the nearer or earlier counts.
async fn read_references(
    transaction: &mut RegistryTransaction<'_>,
    subject: &SubjectName,
    content: &SchemaContent,
    mut visibility: Visibility,
) -> RegistryResult<BTreeMap<String, ReferenceTarget>> {
    let mut found = BTreeMap::new();
    let mut bytes = 0;
    let mut names = BTreeSet::new();
    let mut level = pending(subject, content, &mut names);
    for _ in 0..=REFERENCE_DEPTH_MAX {
        if level.is_empty() {
            return Ok(found);
        }
        if names.len() > REFERENCES_MAX {
            return Err(too_many_references());
        }
        let versions = read_targets(transaction, &level, visibility).await?;
        let mut next = Vec::new();
        // In parts, so that the size is checked before much more than its limit is in memory.
        for (targets, versions) in level.chunks(16).zip(versions.chunks(16)) {
            let places: Vec<_> = versions.iter().map(StoredVersion::schema).collect();
            let schemas = transaction.schemas(&places).await?;
            for ((target, version), schema) in targets.iter().zip(versions).zip(schemas) {
                check_format(&target.reference, schema.content.format, content.format)?;
                bytes += schema.content.text.len();
                next.extend(pending(&version.subject, &schema.content, &mut names));
                let read =
                    ReferenceTarget { subject: version.subject.clone(), content: schema.content };
                found.insert(target.reference.name.clone(), read);
            }
            if bytes > REFERENCED_BYTES_MAX {
                let text = format!("its references have more than {REFERENCED_BYTES_MAX} bytes");
                return Err(RegistryError::invalid_schema(text));
            }
        }
        level = next;
        visibility = Visibility::All;
    }
    let text = format!("a chain of its references is longer than {REFERENCE_DEPTH_MAX}");
    Err(RegistryError::invalid_schema(text))
}

async fn read_targets(
    transaction: &mut RegistryTransaction<'_>,
    level: &[PendingReference],
    visibility: Visibility,
) -> RegistryResult<Vec<StoredVersion>> {
    let mut ranges = Vec::new();
    for PendingReference { context, reference } in level {
        let target = context.parse_relative(&reference.subject)?;
        ranges.push(transaction.keys.versions(&target).number(reference.version).exactly());
    }
    let versions = transaction.versions_in(ranges).await?;
    let visible = |(target, mut found): (&PendingReference, Vec<StoredVersion>)| {
        let version = found.pop().filter(|version| visibility.shows(version.value.deleted));
        version.ok_or_else(|| missing(&target.reference))
    };
    level.iter().zip(versions).map(visible).collect()
}

/// The references of a schema whose names are new.
fn pending(
    context: &SubjectName,
    content: &SchemaContent,
    names: &mut BTreeSet<String>,
) -> Vec<PendingReference> {
    let new = content.references.iter().filter(|reference| names.insert(reference.name.clone()));
    new.map(|reference| PendingReference {
        context: context.parent(),
        reference: reference.clone(),
    })
    .collect()
}

/// Moves each schema behind those that it refers to. The recursion is at most [`REFERENCES_MAX`] deep.
fn order_by_dependency(
    references: &[SchemaReference],
    by_name: &mut BTreeMap<String, ReferenceTarget>,
    ordered: &mut Vec<ReferencedSchema>,
) {
    for reference in references {
        if let Some((name, ReferenceTarget { content, .. })) = by_name.remove_entry(&reference.name)
        {
            order_by_dependency(&content.references, by_name, ordered);
            ordered.push(ReferencedSchema { name, text: content.text });
        }
    }
}

fn check_format(
    reference: &SchemaReference,
    found: SchemaFormat,
    wanted: SchemaFormat,
) -> RegistryResult<()> {
    if found == wanted {
        return Ok(());
    }
    let text =
        format!("the reference '{}' is {}, not {}", reference.name, found.name(), wanted.name());
    Err(RegistryError::invalid_schema(text))
}

fn missing(SchemaReference { name, subject, version }: &SchemaReference) -> RegistryError {
    RegistryError::invalid_schema(format!(
        "the reference '{name}' names version {version} of the subject '{subject}', which does not exist: register it first"
    ))
}

fn too_many_references() -> RegistryError {
    RegistryError::invalid_schema(format!("it refers to more than {REFERENCES_MAX} schemas"))
}
