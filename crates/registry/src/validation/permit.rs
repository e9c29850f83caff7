//! Decides whether the records of a topic may use a schema.
//!
//! A schema needs a live version under `<topic>-value` (or `<topic>-key`), or under
//! `<topic>-<record name>`. A subject that is only a record's name ties the schema to no topic, so
//! it does not count. `<topic>` is the topic's own name, also for a write through an alias.

use std::sync::Arc;

use ottla_control_api::MirrorConfigs;
use ottla_control_api::topic_configs::SchemaValidation;
use ottla_model::NamespaceName;
use ottla_schemas::framing::RecordPart;
use ottla_schemas::{Schema, SchemaKey};
use ottla_service::ClientTopic;
use uuid::Uuid;

use crate::call::RegistryCall;
use crate::error::{RegistryErrorKind, RegistryResult};
use crate::subject::SubjectName;
use crate::version::{FoundSchema, Visibility};

/// A schema that keys or values name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SchemaClaim {
    pub side: RecordPart,
    pub key: SchemaKey,
}

/// The source of the registry's answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// The broker's caches, which may lack a recent registration.
    Cached,
    /// The leader.
    Current,
}

/// The subjects of a topic, after their aliases.
pub struct TopicSubjects {
    pub value: SubjectName,
    /// `None` if it has no live version. Keys are not checked then.
    pub key: Option<SubjectName>,
}

/// The records that may use a schema.
pub struct SchemaPermit {
    /// True if the schema is under the topic's own subject.
    pub covers_all_records: bool,
    /// The names of the types whose records it covers otherwise.
    pub record_names: Vec<String>,
    /// The reason for all other records.
    pub refusal: String,
    /// `None` if no record needs it.
    pub parsed: Option<Arc<Schema>>,
}

/// The look-ups for the batches of one topic.
pub struct PermitLookUp<'a> {
    pub call: &'a RegistryCall<'a>,
    pub topic: &'a ClientTopic,
    pub subjects: &'a TopicSubjects,
    pub freshness: Freshness,
}

/// The name of a topic in its namespace, whichever name the client has used.
fn own_name(topic: &ClientTopic) -> &str {
    NamespaceName::split(topic.stored_name().as_str()).1
}

impl TopicSubjects {
    /// Asks the leader.
    pub async fn read(call: &RegistryCall<'_>, topic: &ClientTopic) -> RegistryResult<Self> {
        let subject = |part: RecordPart| SubjectName::parse(&part.subject(own_name(topic)));
        let value = call.unaliased(&subject(RecordPart::Value)?).await?;
        let key = subject(RecordPart::Key)?;
        let key = match call.versions(&key, Visibility::Live).await {
            Ok(_) => Some(call.unaliased(&key).await?),
            Err(error) if error.is_not_found() => None,
            Err(error) => return Err(error),
        };
        Ok(Self { value, key })
    }
}

impl SchemaPermit {
    /// A permit for no record.
    pub fn refused(refusal: String) -> Self {
        Self { covers_all_records: false, record_names: Vec::new(), refusal, parsed: None }
    }
}

impl PermitLookUp<'_> {
    /// Fails only if the registry has no answer.
    pub async fn permit(&self, claim: SchemaClaim) -> RegistryResult<SchemaPermit> {
        let subject = match (claim.side, &self.subjects.key) {
            (RecordPart::Key, Some(subject)) => subject,
            _ => &self.subjects.value,
        };
        let own = self.permit_under(claim.key, subject).await?;
        let is_refused = !own.covers_all_records && own.record_names.is_empty();
        // The registry gives the producers of a former mirror the ids of its link's context.
        if is_refused && let Some(context) = self.topic.configs.get(MirrorConfigs::SCHEMAS) {
            let copied = SubjectName::of_context(context)?.parse_relative(subject.name())?;
            let permit = self.permit_under(claim.key, &copied).await?;
            if permit.covers_all_records {
                return Ok(permit);
            }
        }
        Ok(own)
    }

    async fn permit_under(
        &self,
        key: SchemaKey,
        subject: &SubjectName,
    ) -> RegistryResult<SchemaPermit> {
        let name = match key {
            SchemaKey::Id(id) => id.to_string(),
            SchemaKey::Guid(guid) => Uuid::from_bytes(guid).to_string(),
        };
        let refusal = format!("schema {name} is not registered under the subject '{subject}'");
        match self.decide(key, subject, SchemaPermit::refused(refusal.clone())).await {
            Err(error) if error.is_not_found() => Ok(SchemaPermit::refused(refusal)),
            Err(error) if error.kind == RegistryErrorKind::InvalidSchema => {
                Ok(SchemaPermit::refused(format!("schema {name} cannot be used: {error}")))
            }
            decided => decided,
        }
    }

    /// Adds the records that the schema's versions cover to `permit`.
    async fn decide(
        &self,
        key: SchemaKey,
        subject: &SubjectName,
        mut permit: SchemaPermit,
    ) -> RegistryResult<SchemaPermit> {
        let found = self.find(key, subject).await?;
        let current = match self.freshness {
            Freshness::Cached => None,
            Freshness::Current => Some(self.call.uses(&found).await?),
        };
        let live = current.as_ref().unwrap_or(&found.uses).iter().filter(|used| !used.is_deleted);
        permit.covers_all_records = live.clone().any(|used| used.subject == *subject);
        if !permit.covers_all_records {
            let names = live.filter_map(|used| used.subject.record_name_in(own_name(self.topic)));
            permit.record_names = names.map(str::to_owned).collect();
        }
        let is_full = self.topic.settings.schema_validation == SchemaValidation::Full;
        if permit.covers_all_records && is_full || !permit.record_names.is_empty() {
            permit.parsed = Some(self.call.parsed(&found).await?);
        }
        Ok(permit)
    }

    async fn find(
        &self,
        key: SchemaKey,
        subject: &SubjectName,
    ) -> RegistryResult<Arc<FoundSchema>> {
        let context = subject.parent();
        if self.freshness == Freshness::Current {
            // With a subject, the look-up renews a cached entry that lacks it.
            let found = self.call.by_key(key, Some(subject)).await?;
            if found.context == context {
                return Ok(found);
            }
        }
        self.call.by_key(key, Some(&context)).await
    }
}
