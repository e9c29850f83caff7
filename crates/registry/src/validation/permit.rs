//! Decides whether the records of a topic may use a schema.
//!
//! A schema needs a live version under the subject that the topic's strategy names. Without a strategy, that is
//! `<topic>-value` (or `<topic>-key`), or `<topic>-<record name>`. `<topic>` is the topic's own name, also for a write
//! through an alias.

use std::sync::Arc;

use ottla_control_api::topic_configs::{SchemaChecks, SchemaValidation, SubjectStrategy};
use ottla_control_api::{DeletedSchema, MirrorConfigs};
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
    pub key: SubjectName,
    /// Whether `key` has a live version.
    pub has_key_versions: bool,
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
    pub checks: SchemaChecks,
    pub freshness: Freshness,
}

/// The subjects under which a schema may be registered.
#[derive(Clone, Copy)]
struct AllowedSubjects<'a> {
    /// The subject of the topic's keys or values. The others are in its context.
    of_topic: &'a SubjectName,
    strategy: SubjectStrategy,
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
        match call.versions(&key, Visibility::Live).await {
            Ok(_) => Ok(Self { value, key: call.unaliased(&key).await?, has_key_versions: true }),
            Err(error) if error.is_not_found() => Ok(Self { value, key, has_key_versions: false }),
            Err(error) => Err(error),
        }
    }
}

impl SchemaPermit {
    /// A permit for no record.
    pub fn refused(refusal: String) -> Self {
        Self { covers_all_records: false, record_names: Vec::new(), refusal, parsed: None }
    }

    fn covers_any_record(&self) -> bool {
        self.covers_all_records || !self.record_names.is_empty()
    }
}

impl AllowedSubjects<'_> {
    fn covers_all_records(self, subject: &SubjectName) -> bool {
        use SubjectStrategy::{TopicName, TopicNameOrTopicRecordName};
        matches!(self.strategy, TopicName | TopicNameOrTopicRecordName) && subject == self.of_topic
    }

    /// The type of the records that a version of `subject` covers.
    fn record_name(self, subject: &SubjectName, topic: &str) -> Option<String> {
        if !["", self.of_topic.context()].contains(&subject.context()) {
            return None;
        }
        let subject = SubjectName::stored("", subject.name());
        let name = match self.strategy {
            SubjectStrategy::TopicName => None,
            SubjectStrategy::RecordName => (!subject.is_of_a_topic()).then_some(subject.name()),
            SubjectStrategy::TopicRecordName | SubjectStrategy::TopicNameOrTopicRecordName => {
                subject.record_name_in(topic)
            }
        };
        name.map(str::to_owned)
    }
}

impl PermitLookUp<'_> {
    /// Fails only if the registry has no answer.
    pub async fn permit(&self, claim: SchemaClaim) -> RegistryResult<SchemaPermit> {
        let (of_topic, strategy) = match claim.side {
            RecordPart::Key => (&self.subjects.key, self.checks.key_strategy),
            RecordPart::Value => (&self.subjects.value, self.checks.value_strategy),
        };
        let own = self.permit_under(claim.key, AllowedSubjects { of_topic, strategy }).await?;
        // The registry gives the producers of a former mirror the ids of its link's context.
        if !own.covers_any_record()
            && let Some(context) = self.topic.configs.get(MirrorConfigs::SCHEMAS)
        {
            let copied = SubjectName::of_context(context)?.parse_relative(of_topic.name())?;
            let allowed = AllowedSubjects { of_topic: &copied, strategy };
            let permit = self.permit_under(claim.key, allowed).await?;
            if permit.covers_any_record() {
                return Ok(permit);
            }
        }
        Ok(own)
    }

    async fn permit_under(
        &self,
        key: SchemaKey,
        allowed: AllowedSubjects<'_>,
    ) -> RegistryResult<SchemaPermit> {
        let name = match key {
            SchemaKey::Id(id) => id.to_string(),
            SchemaKey::Guid(guid) => Uuid::from_bytes(guid).to_string(),
        };
        let subject = match allowed.strategy {
            SubjectStrategy::TopicName | SubjectStrategy::TopicNameOrTopicRecordName => {
                format!("the subject '{}'", allowed.of_topic)
            }
            SubjectStrategy::TopicRecordName => {
                format!("the subject '{}-<record name>'", own_name(self.topic))
            }
            SubjectStrategy::RecordName => "the name of the record's type".to_owned(),
        };
        // The deletion comes first, because `ottla doctor` sees only the beginning of a reason.
        let refusal = |deletion: Option<&str>| {
            let deletion = deletion.map(|words| format!("{words}, and ")).unwrap_or_default();
            format!("schema {name} {deletion}is not registered under {subject}")
        };
        match self.decide(key, allowed, refusal).await {
            Err(error) if error.is_not_found() => {
                let deletion =
                    Some(DeletedSchema::PERMANENT).filter(|words| error.message.contains(words));
                Ok(SchemaPermit::refused(refusal(deletion)))
            }
            Err(error) if error.kind == RegistryErrorKind::InvalidSchema => {
                Ok(SchemaPermit::refused(format!("schema {name} cannot be used: {error}")))
            }
            decided => decided,
        }
    }

    /// The records that the schema's versions cover. `refusal` words the reason for all others.
    async fn decide(
        &self,
        key: SchemaKey,
        allowed: AllowedSubjects<'_>,
        refusal: impl Fn(Option<&str>) -> String,
    ) -> RegistryResult<SchemaPermit> {
        let found = self.find(key, allowed.of_topic).await?;
        let current = match self.freshness {
            Freshness::Cached => None,
            Freshness::Current => Some(self.call.uses(&found).await?),
        };
        let uses = current.as_ref().unwrap_or(&found.uses);
        let topic = own_name(self.topic);
        let is_allowed = |subject| {
            allowed.covers_all_records(subject) || allowed.record_name(subject, topic).is_some()
        };
        let is_deleted = uses.iter().any(|used| is_allowed(&used.subject))
            && uses.iter().all(|used| used.is_deleted || !is_allowed(&used.subject));
        let mut permit = SchemaPermit::refused(refusal(is_deleted.then_some(DeletedSchema::SOFT)));
        let live = uses.iter().filter(|used| !used.is_deleted);
        permit.covers_all_records =
            live.clone().any(|used| allowed.covers_all_records(&used.subject));
        if !permit.covers_all_records {
            let names = live.filter_map(|used| allowed.record_name(&used.subject, topic));
            permit.record_names = names.collect();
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
