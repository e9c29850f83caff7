//! Registers a schema with the id, the version and the GUID that it has in another registry.
//!
//! An import overwrites nothing, and can be repeated. It is not compared with other versions, and inherits no annotations.
//! It skips the checks of new schemas. A text that only the other registry parses is stored as it is.

use ottla_env::compiled_once;
use ottla_model::AclOperation;
use uuid::Uuid;

use super::RegistryCall;
use super::look_up::LookUpOptions;
use super::register::{
    PlannedId, PlannedVersion, RegisterOptions, context_ids, next_version, reserve_id,
};
use crate::content::SchemaContent;
use crate::error::{RegistryError, RegistryErrorKind, RegistryResult};
use crate::limits::IDS_SKIPPED;
use crate::store::RegistryTransaction;
use crate::store::values::{ContextValue, SchemaPlace, StoredSchema, StoredVersion};
use crate::subject::SubjectName;
use crate::version::{NewSchema, SubjectVersion, Visibility};

impl RegistryCall<'_> {
    /// Keeps the later ids of a context above one that another registry has assigned. Needs ALTER on the cluster.
    pub async fn raise_last_id(&self, context: &SubjectName, id: i32) -> RegistryResult<()> {
        self.require_on_cluster(AclOperation::Alter)?;
        let mut attempts = self.attempts();
        loop {
            let transaction = &mut self.begin();
            reserve_id(transaction, context, PlannedId::Imported(id)).await?;
            if self.commit(transaction).await? {
                self.audit("RaiseSchemaId", context).with("id", id).succeed();
                return Ok(());
            }
            attempts.after_conflict().await?;
        }
    }

    /// Skips the ids that the source of a link may have assigned unseen, as a restore skips those of a lost end of the log.
    /// A repetition changes nothing. Needs ALTER on the cluster.
    ///
    /// The distance is random, because the source may skip from the same id, in a restore or in a switch of its own.
    pub async fn skip_ids_for_switch(&self) -> RegistryResult<()> {
        self.require_on_cluster(AclOperation::Alter)?;
        let skipped = IDS_SKIPPED + self.service().random().below(IDS_SKIPPED as u64) as i64;
        let mut attempts = self.attempts();
        loop {
            let transaction = &mut self.begin();
            let mut contexts = transaction.contexts().await?;
            contexts.retain(|context| !context.context().is_empty());
            contexts.push(SubjectName::default());
            let mut has_skipped = false;
            for context in contexts {
                let ids = context_ids(transaction, &context).await?;
                if !ids.switched {
                    let last_id = ids.last_id.saturating_add(skipped);
                    let ids = ContextValue { last_id, switched: true, ..ids };
                    transaction.put(transaction.keys.context(&context), Some(&ids));
                    has_skipped = true;
                }
            }
            if !has_skipped || self.commit(transaction).await? {
                return Ok(());
            }
            attempts.after_conflict().await?;
        }
    }

    /// Imports a version that has an id, whatever the mode and the alias of its subject. Needs ALTER on the cluster.
    #[compiled_once]
    pub async fn import(
        &self,
        subject: &SubjectName,
        request: &NewSchema,
    ) -> RegistryResult<SubjectVersion> {
        subject.check_registrable()?;
        request.wanted_id().ok_or_else(|| RegistryError::invalid_schema("it has no id"))?;
        let mut attempts = self.attempts();
        loop {
            let transaction = &mut self.begin();
            let versions = transaction.versions(subject).await?;
            let options = RegisterOptions::default();
            match Box::pin(self.try_to_import(transaction, subject, request, &versions, options))
                .await?
            {
                Some(version) => return Ok(version),
                None => attempts.after_conflict().await?,
            }
        }
    }

    /// `None` after a conflict. Needs ALTER on the cluster: all subjects of a context share its ids.
    pub(super) async fn try_to_import(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        subject: &SubjectName,
        request: &NewSchema,
        versions: &[StoredVersion],
        RegisterOptions { normalize }: RegisterOptions,
    ) -> RegistryResult<Option<SubjectVersion>> {
        self.require_on_cluster(AclOperation::Alter)?;
        let id = request.wanted_id().expect("an import has an id");
        let stored = transaction.schema(&SchemaPlace { context: subject.parent(), id }).await?;
        let earlier = stored.as_ref().map(|stored| &stored.content);
        let content = self.imported_content(transaction, subject, request, earlier, normalize);
        let content = Box::pin(content).await?;
        let guid = request.guid.as_deref().filter(|guid| !guid.is_empty()).map(Uuid::try_parse);
        let guid =
            guid.transpose().map_err(|_| RegistryError::invalid_schema("guid is no UUID"))?;
        let (planned_id, schema) = match stored {
            Some(stored)
                if stored.content == content && guid.is_none_or(|guid| guid == stored.guid) =>
            {
                (PlannedId::Existing(id), stored)
            }
            Some(_) => return Err(overwrite(format!("new schema with id {id}"))),
            None => {
                let schema =
                    StoredSchema { guid: guid.unwrap_or_else(|| content.digest()), content };
                check_guid(transaction, &schema).await?;
                (PlannedId::Imported(id), schema)
            }
        };
        let present = match request.wanted_version() {
            Some(wanted) => versions.iter().find(|version| version.number == wanted),
            None => versions.iter().rfind(|version| version.is_live() && version.value.id == id),
        };
        let number = match present {
            Some(version) if version.value.id != id => {
                return Err(overwrite(format!("version {} of '{subject}'", version.number)));
            }
            Some(version) if version.is_live() => {
                self.confirm(transaction, version.revision).await?;
                return Ok(Some(version.with(schema)));
            }
            Some(deleted) => {
                transaction.invalidate_caches();
                deleted.number
            }
            None => request
                .wanted_version()
                .map_or_else(|| next_version(subject, versions, request), Ok)?,
        };
        let ts = request.ts.unwrap_or(self.service().now().0);
        let planned = PlannedVersion { subject, versions, number, ts, schema, id: planned_id };
        self.commit_version(transaction, planned).await
    }

    /// The content to store. A repetition gets the `present` content of its id, in whichever spelling that was imported.
    async fn imported_content(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        subject: &SubjectName,
        request: &NewSchema,
        present: Option<&SchemaContent>,
        normalize: bool,
    ) -> RegistryResult<SchemaContent> {
        let options = LookUpOptions { normalize: false, visibility: Visibility::All };
        let candidate = self.candidate(transaction, subject, request, options).await?;
        let source = request.schema.as_deref().unwrap_or_default();
        let text = candidate.parsed().ok().map(|parsed| parsed.imported_text(source).to_owned());
        let mut content = candidate.content;
        if present == Some(&content) {
            return Ok(content);
        }
        content.text = text.unwrap_or(content.text);
        if !normalize || present == Some(&content) {
            return Ok(content);
        }
        let request = NewSchema { schema: Some(content.text), ..request.clone() };
        let options = LookUpOptions { normalize, ..options };
        Ok(Box::pin(self.candidate(transaction, subject, &request, options)).await?.content)
    }
}

/// Records name their schema by its GUID alone, so it has one text in all contexts.
async fn check_guid(
    transaction: &mut RegistryTransaction<'_>,
    schema: &StoredSchema,
) -> RegistryResult<()> {
    let places = transaction.with_guid(schema.guid).await?;
    let others = transaction.schemas(&places).await?;
    match others
        .iter()
        .any(|other| other.guid == schema.guid && other.content.text != schema.content.text)
    {
        true => Err(overwrite(format!("new schema with GUID {}", schema.guid))),
        false => Ok(()),
    }
}

fn overwrite(what: String) -> RegistryError {
    RegistryErrorKind::NotPermitted.saying(format!(
        "Overwrite {what} is not permitted: it belongs to another schema. Import into another context"
    ))
}
