//! The steps that bring a registry to the declared schemas.
//!
//! Every new schema is parsed before the first change. The registry also checks its compatibility
//! then, unless the plan itself changes the subject's level or adds a schema that it refers to.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::failure::{Failure, FailureKind};
use ottla_client::registry::{
    RegistryClient, RegistryFailure, RemoteConfig, RemoteReference, RemoteSchema, RemoteVisibility,
    VersionChoice, parse_remote, qualified_subject,
};
use ottla_model::printable;
use ottla_schemas::ReferencedSchema;

use super::entry::{DeclaredSchemas, SchemaEntryKey};
use crate::apply::PlanLine;
use crate::schemas::{concurrently, register_schema};

const LEVEL_KEY: &str = "compatibility";

/// The error code of a deletion of a version that another schema refers to.
const STILL_REFERENCED: u32 = 42206;

/// A change of a subject's own level. `None` is that of its context.
struct LevelChange {
    subject: String,
    before: Option<String>,
    after: Option<&'static str>,
}

/// A schema that its subject lacks.
struct NewSchemaEntry {
    key: SchemaEntryKey,
    content: RemoteSchema,
    /// For each position in its references, the new entry whose version belongs there.
    awaited: BTreeMap<usize, SchemaEntryKey>,
    /// The texts that it needs, dependencies first.
    referenced: Vec<ReferencedSchema>,
}

/// The changes of a registry.
pub struct SchemaPlan {
    registry: RegistryClient,
    /// The subjects that it has.
    subjects: BTreeSet<String>,
    levels: Vec<LevelChange>,
    /// The version of each entry that it has.
    present: BTreeMap<SchemaEntryKey, i32>,
    additions: Vec<NewSchemaEntry>,
    deletions: BTreeSet<String>,
    /// The reasons why the declaration cannot be applied.
    pub errors: Vec<String>,
}

impl SchemaPlan {
    /// Refuses new schemas beside a link that is about to import others. They would take the ids in its records.
    pub fn yield_to(&mut self, link: &str) {
        if !self.additions.is_empty() {
            self.errors.push(format!(
                "link {link} copies schemas with their ids, and the new schemas would take those ids: apply the link \
                 without `schemas` first, and these once it has copied its own"
            ));
        }
    }

    /// With `prunes`, it soft-deletes the subjects that are neither declared nor referred to.
    pub async fn new(
        registry: &RegistryClient,
        declared: &DeclaredSchemas,
        prunes: bool,
    ) -> Result<Self, Failure> {
        let subjects = registry.subjects(RemoteVisibility::Live).await?;
        let undeclared =
            subjects.iter().filter(|subject| prunes && declared.last_of(subject).is_none());
        // A manifest cannot declare the versions that an alias hides.
        let prunable = undeclared.map(|subject| async move {
            Ok((!registry.config(subject).await?.contains_key("alias")).then(|| subject.clone()))
        });
        let deletions = concurrently(prunable).await?.into_iter().flatten().collect();
        let mut plan = Self {
            registry: registry.clone(),
            levels: level_changes(registry, declared, prunes).await?,
            present: BTreeMap::new(),
            additions: Vec::new(),
            deletions,
            errors: Vec::new(),
            subjects,
        };
        for key in declared.in_order().map_err(|reason| Failure::new(printable(&reason)))? {
            match Box::pin(plan.add_entry(declared, key)).await {
                Err(failure) if failure.is_denied() || failure.is_timeout() => return Err(failure),
                Err(failure) => plan.errors.push(format!("schema of {}: {failure}", key.subject)),
                Ok(()) => {}
            }
        }
        Ok(plan)
    }

    async fn add_entry(
        &mut self,
        declared: &DeclaredSchemas,
        key: &SchemaEntryKey,
    ) -> Result<(), Failure> {
        let mut entry = self.with_references(declared, key).await?;
        let subject = &key.subject;
        let is_askable = entry.awaited.is_empty() && self.subjects.contains(subject);
        if is_askable
            && let Some(found) = self.registry.look_up(subject, &entry.content, false).await?
            // A registry also searches the subjects of this name in other contexts.
            && found.subject == *subject
        {
            self.present.insert(key.clone(), found.version);
            return Ok(());
        }
        entry.referenced = self.referenced_texts(&entry).await?;
        let parsed = parse_remote(&entry.content, &entry.referenced)?;
        parsed.check_strictly().map_err(Failure::new)?;
        if is_askable && self.levels.iter().all(|change| change.subject != *subject) {
            let verdict = self.registry.check(subject, &entry.content, None).await?;
            if !verdict.is_compatible {
                return Err(Failure::new(format!("incompatible: {}", verdict.messages.join("; "))));
            }
        }
        self.additions.push(entry);
        Ok(())
    }

    /// The entry with the versions of its references, as far as they exist.
    async fn with_references(
        &mut self,
        declared: &DeclaredSchemas,
        key: &SchemaEntryKey,
    ) -> Result<NewSchemaEntry, Failure> {
        let schema = &declared.entries[key];
        let mut entry = NewSchemaEntry {
            key: key.clone(),
            content: schema.content.clone(),
            awaited: BTreeMap::new(),
            referenced: Vec::new(),
        };
        for (position, reference) in schema.references.iter().enumerate() {
            let subject = qualified_subject(&reference.subject, &key.subject);
            self.deletions.remove(&subject);
            let version = match declared.target_of(reference, &key.subject) {
                Some(target) => self.present.get(target).copied().unwrap_or_else(|| {
                    entry.awaited.insert(position, target.clone());
                    0
                }),
                None => {
                    let choice =
                        reference.version.map_or(VersionChoice::Latest, VersionChoice::Number);
                    self.registry.version(&subject, choice, RemoteVisibility::Live).await?.version
                }
            };
            let name = reference.name.clone();
            entry.content.references.push(RemoteReference {
                name,
                subject: reference.subject.clone(),
                version,
            });
        }
        Ok(entry)
    }

    async fn referenced_texts(
        &self,
        entry: &NewSchemaEntry,
    ) -> Result<Vec<ReferencedSchema>, Failure> {
        let mut texts = Vec::new();
        for (position, reference) in entry.content.references.iter().enumerate() {
            let Some(awaited) = entry.awaited.get(&position) else {
                texts.extend(
                    self.registry
                        .referenced(std::slice::from_ref(reference), &entry.key.subject)
                        .await?,
                );
                continue;
            };
            let refused =
                || Failure::new(format!("it refers to {}, which has an error", awaited.subject));
            let added =
                self.additions.iter().rfind(|added| added.key == *awaited).ok_or_else(refused)?;
            texts.extend(added.referenced.iter().cloned());
            texts.push(ReferencedSchema {
                name: reference.name.clone(),
                text: added.content.schema.clone(),
            });
        }
        let mut names = BTreeSet::new();
        texts.retain(|text| names.insert(text.name.clone()));
        Ok(texts)
    }

    /// The lines of [`Self::add`].
    pub fn addition_lines(&self) -> Vec<PlanLine> {
        let levels = self.levels.iter().map(|LevelChange { subject, before, after }| {
            let action = if after.is_some() { "update" } else { "delete" };
            let [before, after] =
                [before.as_deref(), *after].map(|level| level.unwrap_or("(default)"));
            PlanLine {
                action,
                kind: "compatibility",
                name: subject.clone(),
                detail: format!("{before} -> {after}"),
            }
        });
        let schemas = self.additions.iter().map(|NewSchemaEntry { key, content, .. }| PlanLine {
            action: if self.subjects.contains(&key.subject) { "update" } else { "create" },
            kind: "schema",
            name: key.subject.clone(),
            detail: format!("a new {} version", content.schema_type),
        });
        levels.chain(schemas).collect()
    }

    /// The lines of [`Self::delete`].
    pub fn deletion_lines(&self) -> Vec<PlanLine> {
        let line = |subject: &String| PlanLine {
            action: "delete",
            kind: "schema",
            name: subject.clone(),
            detail: "soft; its records stay readable".to_owned(),
        };
        self.deletions.iter().map(line).collect()
    }

    /// Sets the levels, and registers the new schemas.
    pub async fn add(&self) -> Result<(), Failure> {
        for (done, LevelChange { subject, after, .. }) in self.levels.iter().enumerate() {
            let changed = match after {
                Some(level) => {
                    self.registry
                        .set_config(
                            subject,
                            &RemoteConfig::from_iter([(LEVEL_KEY.to_owned(), (*level).into())]),
                        )
                        .await
                }
                None => self.registry.delete_config(subject).await,
            };
            changed.map_err(|refused| failure_after(done, subject, &refused.failure))?;
        }
        let mut versions = BTreeMap::new();
        for NewSchemaEntry { key, content, awaited, .. } in &self.additions {
            let mut content = content.clone();
            for (position, target) in awaited {
                content.references[*position].version = versions[target];
            }
            let registered =
                Box::pin(register_schema(&self.registry, &key.subject, &content, false)).await;
            let done = self.levels.len() + versions.len();
            versions.insert(
                key,
                registered.map_err(|failure| failure_after(done, &key.subject, &failure))?.version,
            );
        }
        Ok(())
    }

    /// Deletes the undeclared subjects. One that another refers to waits for the deletion of that one.
    pub async fn delete(&self) -> Result<(), Failure> {
        let mut remaining: Vec<&String> = self.deletions.iter().collect();
        while !remaining.is_empty() {
            let attempts = remaining.iter().map(|subject| async move {
                Ok(self.registry.delete(subject, None, false).await.err())
            });
            let refusals = remaining.iter().copied().zip(concurrently(attempts).await?);
            let refusals: Vec<(&String, RegistryFailure)> =
                refusals.filter_map(|(subject, refused)| Some((subject, refused?))).collect();
            let is_stuck = refusals.len() == remaining.len();
            if let Some((subject, refused)) = refusals
                .iter()
                .find(|(_, refused)| is_stuck || refused.code != Some(STILL_REFERENCED))
            {
                return Err(failure_after(
                    self.deletions.len() - refusals.len(),
                    subject,
                    &refused.failure,
                ));
            }
            remaining = refusals.into_iter().map(|(subject, _)| subject).collect();
        }
        Ok(())
    }
}

/// The failure about a subject, after `done` changes.
fn failure_after(done: usize, subject: &str, failure: &Failure) -> Failure {
    let kind = if done > 0 { FailureKind::Partial } else { failure.kind() };
    Failure::new(printable(&format!("schema of {subject}: {failure}"))).with_kind(kind)
}

async fn level_changes(
    registry: &RegistryClient,
    declared: &DeclaredSchemas,
    prunes: bool,
) -> Result<Vec<LevelChange>, Failure> {
    let subjects: BTreeSet<&String> = declared.entries.keys().map(|key| &key.subject).collect();
    let managed =
        subjects.into_iter().filter(|subject| prunes || declared.levels.contains_key(*subject));
    let changes = managed.map(|subject| async move {
        let config = registry.config(subject).await?;
        let before = config.get(LEVEL_KEY).and_then(|level| level.as_str()).map(str::to_owned);
        let after = declared.levels.get(subject).copied();
        // The API removes only a whole config, and a manifest has none of its other settings.
        let is_change = before.as_deref() != after && (after.is_some() || config.len() == 1);
        // An export names the level that a subject inherits, unless that is the default.
        let is_inherited = before.is_none()
            && after.is_some_and(|level| level != "BACKWARD")
            && registry.effective_level(subject).await?.as_deref() == after;
        Ok((is_change && !is_inherited).then(|| LevelChange {
            subject: subject.clone(),
            before,
            after,
        }))
    });
    Ok(concurrently(changes).await?.into_iter().flatten().collect())
}
