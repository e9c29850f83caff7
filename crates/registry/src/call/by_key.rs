//! Finds a schema by the id or the GUID that a record carries.

use std::sync::Arc;

use ottla_control_api::DeletedSchema;
use ottla_model::AclOperation;
use ottla_schemas::SchemaKey;
use ottla_service::TopicKey;
use uuid::Uuid;

use super::RegistryCall;
use crate::error::{RegistryErrorKind, RegistryResult};
use crate::store::RegistryTransaction;
use crate::store::values::{SchemaPlace, StoredVersion};
use crate::subject::SubjectName;
use crate::version::{FoundSchema, SchemaUse};

/// The memory of a cached schema beside its texts, and that of each of its uses.
const ENTRY_BYTES: usize = 256;

impl RegistryCall<'_> {
    /// A schema, a soft-deleted one too. Needs DESCRIBE on one of its subjects.
    ///
    /// An id is that of the subject's context. If the subject is in the default context and does not have the id there,
    /// a subject of that name in another context is preferred.
    pub async fn by_key(
        &self,
        key: SchemaKey,
        subject: Option<&SubjectName>,
    ) -> RegistryResult<Arc<FoundSchema>> {
        let context = subject.map(SubjectName::parent).unwrap_or_default();
        let subject = subject.filter(|subject| !subject.is_context());
        let cache_key = match key {
            SchemaKey::Id(id) => self.keys.schema(&context, id).key(),
            SchemaKey::Guid(guid) => self.keys.guid(Uuid::from_bytes(guid)).key(),
        };
        let cache = &self.parts.cache;
        let (cached, epoch) =
            cache.get(self.service(), self.caller, |entries| entries.found.get(&cache_key)).await;
        // A cached entry lacks the versions that were registered after it was read.
        let is_complete = |found: &Arc<FoundSchema>| {
            subject.is_none_or(|subject| found.is_under(subject))
                && self.shown_use(found, None).is_some()
        };
        if let Some(found) = cached.filter(is_complete) {
            return Ok(found);
        }
        let found = Box::pin(self.read_by_key(key, &context, subject)).await?;
        if matches!(key, SchemaKey::Guid(_)) || found.context == context {
            let uses_bytes: usize =
                found.uses.iter().map(|used| used.subject.name().len() + ENTRY_BYTES).sum();
            let bytes = 2 * found.json.len() + uses_bytes + ENTRY_BYTES;
            cache.insert(epoch, |entries| {
                entries.found.insert(cache_key, Arc::clone(&found), bytes)
            });
        }
        if let Some(used) = found.uses.first().filter(|_| self.shown_use(&found, None).is_none()) {
            // The name of the subject is for the audit log, and not for the caller.
            drop(self.require(AclOperation::Describe, &used.subject));
            let text = format!(
                "{} lacks DESCRIBE on the subjects of this schema",
                self.caller.principal.local()
            );
            return Err(RegistryErrorKind::Denied.saying(text));
        }
        Ok(found)
    }

    /// Refuses the schema of an id that a deserializer has read from a shared topic. That id is of another namespace,
    /// unless the schema was imported under the deserializer's subject.
    pub(crate) fn check_namespace(
        &self,
        found: &FoundSchema,
        subject: &SubjectName,
    ) -> RegistryResult<()> {
        let Some((name, "key" | "value")) = subject.name().rsplit_once('-') else { return Ok(()) };
        let topic = self.service().groups(self.caller).described_topic(TopicKey::Name(name));
        if found.is_under(subject) || !topic.is_some_and(|topic| topic.is_shared()) {
            return Ok(());
        }
        Err(RegistryErrorKind::UnknownSchema.saying(format!(
            "Schema {} not found: the ids in the topic {name} are those of another namespace; read it through the REST API or the console",
            found.id
        )))
    }

    /// The version that a response names for a schema: one of `subject` if there is any, and a live one if there is any.
    pub fn shown_use<'f>(
        &self,
        found: &'f FoundSchema,
        subject: Option<&SubjectName>,
    ) -> Option<&'f SchemaUse> {
        let of_subject = || {
            found
                .uses
                .iter()
                .rfind(|used| Some(&used.subject) == subject && self.may_read(&used.subject))
        };
        let visible = || found.uses.iter().filter(|used| self.may_read(&used.subject));
        subject
            .and_then(|_| of_subject())
            .or_else(|| visible().find(|used| !used.is_deleted))
            .or_else(|| visible().next())
    }

    /// The versions that have a schema now, as far as the caller may see them.
    pub async fn uses(&self, found: &FoundSchema) -> RegistryResult<Vec<SchemaUse>> {
        let place = SchemaPlace { context: found.context.clone(), id: found.id };
        let versions = self.begin().uses(&[place]).await?.into_iter().flatten();
        let visible = versions.filter(|version| self.may_read(&version.subject));
        Ok(visible.map(StoredVersion::into_use).collect())
    }

    /// The schemas with a GUID that the caller may read: one for each context that has it.
    pub async fn with_guid(&self, guid: Uuid) -> RegistryResult<Vec<FoundSchema>> {
        let mut transaction = self.begin();
        let mut found = self.read_guid(&mut transaction, guid).await?;
        found.retain(|schema| self.shown_use(schema, None).is_some());
        Ok(found)
    }

    /// The highest id of a context.
    pub async fn last_id(&self, context: &SubjectName) -> RegistryResult<i64> {
        Ok(self.begin().context(context).await?.unwrap_or_default().last_id)
    }

    async fn read_by_key(
        &self,
        key: SchemaKey,
        context: &SubjectName,
        subject: Option<&SubjectName>,
    ) -> RegistryResult<Arc<FoundSchema>> {
        let transaction = &mut self.begin();
        let (mut candidates, name) = match key {
            SchemaKey::Guid(guid) => {
                let guid = Uuid::from_bytes(guid);
                (self.read_guid(transaction, guid).await?, guid.to_string())
            }
            SchemaKey::Id(id) => {
                (self.read_id(transaction, id, context, subject).await?, id.to_string())
            }
        };
        let has_name = |found: &FoundSchema| {
            subject.is_some_and(|subject| {
                found.uses.iter().any(|used| used.subject.name() == subject.name())
            })
        };
        candidates.sort_by_cached_key(|found| {
            (self.shown_use(found, None).is_none(), !has_name(found), found.context != *context)
        });
        if let Some(found) = candidates.into_iter().next() {
            return Ok(Arc::new(found));
        }
        // A permanent deletion leaves no trace, but no id above the last one has existed.
        let may_have_existed = match key {
            SchemaKey::Guid(_) => true,
            SchemaKey::Id(id) => (1..=self.last_id(context).await?).contains(&id.into()),
        };
        Err(RegistryErrorKind::UnknownSchema.saying(match may_have_existed {
            true => format!("Schema {name} not found: it {}", DeletedSchema::PERMANENT),
            false => format!("Schema {name} not found"),
        }))
    }

    async fn read_id(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        id: i32,
        context: &SubjectName,
        subject: Option<&SubjectName>,
    ) -> RegistryResult<Vec<FoundSchema>> {
        let own =
            self.read_schema(transaction, SchemaPlace { context: context.clone(), id }).await?;
        let is_missing =
            |subject: &&SubjectName| !own.as_ref().is_some_and(|own| own.is_under(subject));
        if let Some(subject) = subject.filter(is_missing) {
            for namesake in self.namesakes(subject).await? {
                let place = SchemaPlace { context: namesake.parent(), id };
                let other = self.read_schema(transaction, place).await?;
                if let Some(other) = other.filter(|other| other.is_under(&namesake)) {
                    return Ok(vec![other]);
                }
            }
        }
        Ok(own.into_iter().collect())
    }

    async fn read_guid(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        guid: Uuid,
    ) -> RegistryResult<Vec<FoundSchema>> {
        let mut found = Vec::new();
        for place in transaction.with_guid(guid).await? {
            found.extend(
                self.read_schema(transaction, place).await?.filter(|schema| schema.guid == guid),
            );
        }
        Ok(found)
    }

    async fn read_schema(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        place: SchemaPlace,
    ) -> RegistryResult<Option<FoundSchema>> {
        let Some(stored) = transaction.schema(&place).await? else { return Ok(None) };
        let versions = transaction.uses(std::slice::from_ref(&place)).await?.remove(0);
        // It was deleted between the two reads.
        let Some(oldest) = versions.iter().map(|version| version.revision).min() else {
            return Ok(None);
        };
        self.confirm(transaction, oldest).await?;
        Ok(Some(FoundSchema {
            key: self.keys.schema(&place.context, place.id).key(),
            json: stored.json().into(),
            context: place.context,
            id: place.id,
            guid: stored.guid,
            schema: stored.content,
            uses: versions.into_iter().map(StoredVersion::into_use).collect(),
        }))
    }
}
