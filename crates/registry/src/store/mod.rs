//! The registry's documents, as typed reads and writes of one transaction.
//!
//! Each version is stored twice, under its subject and under its schema. A schema exists while a version has it, with
//! index entries for its GUID, its digest and each of its references. Only this module writes, and it keeps those rules.

pub(crate) mod keys;
pub(crate) mod share;
pub(crate) mod values;

use std::sync::Arc;

use bytes::Bytes;
use ottla_format::command::{DocumentRange, DocumentRefusal};
use ottla_format::state::DocumentEntry;
use ottla_model::AppliedIndex;
use ottla_service::{DocumentCommitError, DocumentTransaction, ServiceErrorKind};
use serde::Serialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use self::keys::{KeyPath, RegistryKeys, last_parts};
use self::share::{SchemaShare, memory_of};
use self::values::{
    ContextValue, SchemaPlace, StoredSchema, StoredVersion, decode_json, unreadable,
};
use crate::content::json_of;
use crate::error::{RegistryErrorKind, RegistryResult};
use crate::settings::{RegistryMode, SubjectConfig};
use crate::subject::{SubjectName, SubjectPrefix};

/// One attempt of an operation. Its commit fails if anything that it has read has changed.
pub(crate) struct RegistryTransaction<'a> {
    pub documents: DocumentTransaction<'a>,
    pub keys: &'a RegistryKeys,
    /// `None` for a job that only reads.
    pub share: Option<SchemaShare<'a>>,
}

/// The config and the mode of a subject.
pub(crate) struct SubjectSettings {
    pub own_config: Option<SubjectConfig>,
    pub own_mode: Option<RegistryMode>,
    /// With the inherited fields.
    pub config: SubjectConfig,
    /// The mode that applies.
    pub mode: RegistryMode,
}

impl RegistryTransaction<'_> {
    async fn read_one(&mut self, range: DocumentRange) -> RegistryResult<Vec<DocumentEntry>> {
        Ok(self.documents.read(vec![range]).await?.pop().unwrap_or_default())
    }

    async fn read_versions(&mut self, range: DocumentRange) -> RegistryResult<Vec<StoredVersion>> {
        self.read_one(range).await?.iter().map(StoredVersion::decode).collect()
    }

    /// All versions of a subject, the oldest first.
    pub async fn versions(&mut self, subject: &SubjectName) -> RegistryResult<Vec<StoredVersion>> {
        self.read_versions(self.keys.versions(subject).below()).await
    }

    /// The versions of subjects, in the order of context, name and number.
    pub async fn versions_with_prefix(
        &mut self,
        prefix: &SubjectPrefix,
    ) -> RegistryResult<Vec<StoredVersion>> {
        let mut versions = self.read_versions(self.keys.versions_with_prefix(prefix)).await?;
        versions.retain(|version| version.subject.name().starts_with(prefix.name()));
        Ok(versions)
    }

    /// The versions in each range of version keys.
    pub async fn versions_in(
        &mut self,
        ranges: Vec<DocumentRange>,
    ) -> RegistryResult<Vec<Vec<StoredVersion>>> {
        let found = self.documents.read(ranges).await?;
        found
            .iter()
            .map(|documents| documents.iter().map(StoredVersion::decode).collect())
            .collect()
    }

    /// The versions that have each of these schemas.
    pub async fn uses(
        &mut self,
        schemas: &[SchemaPlace],
    ) -> RegistryResult<Vec<Vec<StoredVersion>>> {
        let range = |place: &SchemaPlace| self.keys.uses(&place.context, place.id).below();
        self.versions_in(schemas.iter().map(range).collect()).await
    }

    pub async fn schema(&mut self, place: &SchemaPlace) -> RegistryResult<Option<StoredSchema>> {
        let found = self.read_one(self.keys.schema(&place.context, place.id).exactly()).await?;
        found.first().map(StoredSchema::decode).transpose()
    }

    /// The schemas of versions that were read before. One may have been deleted since.
    pub async fn schemas(&mut self, places: &[SchemaPlace]) -> RegistryResult<Vec<StoredSchema>> {
        let range = |place: &SchemaPlace| self.keys.schema(&place.context, place.id).exactly();
        let found = self.documents.read(places.iter().map(range).collect()).await?;
        let decode = |documents: &Vec<DocumentEntry>| {
            let text = "a schema was deleted during this request: try again";
            StoredSchema::decode(
                documents.first().ok_or(RegistryErrorKind::Unavailable.saying(text))?,
            )
        };
        found.iter().map(decode).collect()
    }

    pub async fn schema_of(&mut self, version: &StoredVersion) -> RegistryResult<StoredSchema> {
        Ok(self.schemas(&[version.schema()]).await?.remove(0))
    }

    /// The schemas of all contexts that have a GUID, or have it as their digest.
    pub async fn with_guid(&mut self, guid: Uuid) -> RegistryResult<Vec<SchemaPlace>> {
        self.read_one(self.keys.guid(guid).below()).await?.iter().map(SchemaPlace::decode).collect()
    }

    /// The schemas that refer to one version of a subject, or to any.
    pub async fn referrers(
        &mut self,
        subject: &SubjectName,
        version: Option<i32>,
    ) -> RegistryResult<Vec<SchemaPlace>> {
        let path = version.into_iter().fold(self.keys.referrers(subject), KeyPath::number);
        self.read_one(path.below()).await?.iter().map(SchemaPlace::decode).collect()
    }

    pub async fn settings(&mut self, subject: &SubjectName) -> RegistryResult<SubjectSettings> {
        let layers = [subject.clone(), subject.parent(), SubjectName::global()];
        let configs = layers.iter().map(|layer| self.keys.config(layer).exactly());
        let modes = layers.iter().map(|layer| self.keys.mode(layer).exactly());
        let found = self.documents.read(configs.chain(modes).collect()).await?;
        let (configs, modes) = found.split_at(layers.len());
        let configs: Vec<Option<SubjectConfig>> = decode_each(configs)?;
        let modes: Vec<Option<RegistryMode>> = decode_each(modes)?;
        let own_config = configs[0].clone();
        let mut config =
            configs.into_iter().flatten().reduce(SubjectConfig::over).unwrap_or_default();
        config.alias = own_config.as_ref().and_then(|own| own.alias.clone());
        let mode = match modes.contains(&Some(RegistryMode::ReadOnlyOverride)) {
            true => RegistryMode::ReadOnlyOverride,
            false => modes.iter().flatten().next().copied().unwrap_or_default(),
        };
        Ok(SubjectSettings { own_config, own_mode: modes[0], config, mode })
    }

    /// The own configs of the subjects with a prefix.
    pub async fn configs_with_prefix(
        &mut self,
        prefix: &SubjectPrefix,
    ) -> RegistryResult<Vec<(SubjectName, SubjectConfig)>> {
        let mut configs = Vec::new();
        for document in self.read_one(self.keys.configs_with_prefix(prefix)).await? {
            let subject = subject_of_setting(&document)?;
            if subject.name().starts_with(prefix.name()) {
                configs.push((subject, decode_json(&document)?));
            }
        }
        Ok(configs)
    }

    /// The subjects of a context that have a mode of their own.
    pub async fn subjects_with_mode(
        &mut self,
        context: &SubjectName,
    ) -> RegistryResult<Vec<SubjectName>> {
        let modes = self.read_one(self.keys.modes_in(context)).await?;
        let mut subjects: Vec<_> =
            modes.iter().map(subject_of_setting).collect::<RegistryResult<_>>()?;
        subjects.retain(|subject| !subject.is_context());
        Ok(subjects)
    }

    /// The contexts that have had a schema, and are not deleted.
    pub async fn contexts(&mut self) -> RegistryResult<Vec<SubjectName>> {
        let mut contexts = Vec::new();
        for document in self.read_one(self.keys.contexts().below()).await? {
            let [context] = last_parts(&document.key).ok_or_else(|| unreadable(&document))?;
            if !decode_json::<ContextValue>(&document)?.deleted {
                contexts.push(SubjectName::stored(context, ""));
            }
        }
        Ok(contexts)
    }

    /// The ids of a subject's context; `None` before its first schema.
    pub async fn context(&mut self, subject: &SubjectName) -> RegistryResult<Option<ContextValue>> {
        let found = self.read_one(self.keys.context(subject).exactly()).await?;
        found.first().map(decode_json).transpose()
    }

    fn write(&mut self, key: Arc<str>, value: Option<Bytes>) {
        if let Some(share) = &mut self.share {
            share.note_write(&key, value.as_deref());
        }
        self.documents.write(key, value);
    }

    pub fn put(&mut self, path: KeyPath, value: Option<&impl Serialize>) {
        let json = value.map(json_of);
        let value = json.map(|json| self.charged(&json, 0).unwrap_or_else(|| json.into()));
        self.write(path.key(), value);
    }

    /// See [`SchemaShare::charged`].
    fn charged(&self, json: &[u8], other_bytes: usize) -> Option<Bytes> {
        self.share.as_ref()?.charged(json, other_bytes).map(Bytes::from)
    }

    /// Sets or removes the mode of a subject.
    pub fn set_mode(&mut self, subject: &SubjectName, mode: Option<&RegistryMode>) {
        let key = self.keys.mode(subject).key();
        let json = mode.map(json_of);
        if self.share.as_ref().is_some_and(SchemaShare::has_users) {
            let charge = json.as_ref().and_then(|json| self.charged(b"{}", memory_of(&key, json)));
            self.write(self.keys.charge_of_mode(subject).key(), charge);
        }
        self.write(key, json.map(Bytes::from));
    }

    pub fn put_version(&mut self, version: &StoredVersion) {
        self.set_version(version, true);
    }

    pub fn remove_version(&mut self, version: &StoredVersion) {
        self.set_version(version, false);
    }

    fn set_version(&mut self, version: &StoredVersion, exists: bool) {
        let StoredVersion { subject, number, value, .. } = version;
        self.put(self.keys.versions(subject).number(*number), exists.then_some(value));
        self.put(self.keys.use_of(value.id, subject, *number), exists.then_some(value));
    }

    /// Writes a schema with its index entries. `None` removes them.
    pub fn set_schema(
        &mut self,
        place: &SchemaPlace,
        schema: &StoredSchema,
        encoded: Option<Bytes>,
    ) -> RegistryResult<()> {
        let mut entries = vec![self.keys.guid(schema.guid)];
        let digest = schema.content.digest();
        if digest != schema.guid {
            entries.push(self.keys.guid(digest));
        }
        for reference in &schema.content.references {
            let target = place.context.parse_relative(&reference.subject)?;
            entries.push(self.keys.referrers(&target).number(reference.version));
        }
        let key = self.keys.schema(&place.context, place.id).key();
        let index_key = |entry: KeyPath| entry.schema(&place.context, place.id).key();
        let index_keys: Vec<_> = entries.into_iter().map(index_key).collect();
        // The schema is compressed, so its first index entry has the charge for all of them.
        let other_entries: usize = index_keys.iter().skip(1).map(|key| memory_of(key, &[])).sum();
        let bytes = encoded.as_ref().map(|encoded| memory_of(&key, encoded) + other_entries);
        let mut charge = bytes.and_then(|bytes| self.charged(b"{}", bytes));
        for index_key in index_keys {
            self.write(index_key, encoded.as_ref().map(|_| charge.take().unwrap_or_default()));
        }
        self.write(key, encoded);
        Ok(())
    }

    /// Makes all brokers clear their caches.
    pub fn invalidate_caches(&mut self) {
        self.documents.write(RegistryKeys::deletions().key(), Some(Bytes::new()));
    }

    /// `None` after a conflict with another transaction.
    pub async fn commit(&mut self) -> RegistryResult<Option<AppliedIndex>> {
        if let Some(share) = &self.share {
            Box::pin(share.charge(&mut self.documents)).await?;
        }
        match self.documents.commit().await {
            Ok(revision) => Ok(Some(revision)),
            Err(DocumentCommitError::Refused(DocumentRefusal::Conflict)) => Ok(None),
            Err(DocumentCommitError::Refused(DocumentRefusal::Full)) => {
                let text = "the table of schemas is full: delete unused subjects permanently";
                Err(RegistryErrorKind::NotPermitted.saying(text))
            }
            // The leader has refused it for a share, so a retry would not help.
            Err(DocumentCommitError::Failed(error))
                if error.kind == ServiceErrorKind::PolicyViolation =>
            {
                Err(RegistryErrorKind::NotPermitted.saying(error.to_string()))
            }
            Err(DocumentCommitError::Failed(error)) => Err(error.into()),
        }
    }
}

fn subject_of_setting(document: &DocumentEntry) -> RegistryResult<SubjectName> {
    let [context, name] = last_parts(&document.key).ok_or_else(|| unreadable(document))?;
    Ok(SubjectName::stored(context, name))
}

fn decode_each<T: DeserializeOwned>(
    found: &[Vec<DocumentEntry>],
) -> RegistryResult<Vec<Option<T>>> {
    found.iter().map(|documents| documents.first().map(decode_json).transpose()).collect()
}
