//! Registers a schema as the next version of a subject.

use ottla_format::limits::DOCUMENT_BYTES_MAX;
use ottla_model::{AclOperation, AppliedIndex};

use super::RegistryCall;
use super::candidate::{SchemaCandidate, check_annotations};
use super::compatibility::CompatibilityCheck;
use super::look_up::{LookUpOptions, SearchPurpose, equal_schemas};
use crate::content::{SchemaContent, SchemaMetadata, VERSION_PROPERTY};
use crate::error::{RegistryError, RegistryErrorKind, RegistryResult};
use crate::limits::{SUBJECT_SCHEMAS_BYTES_MAX, VERSIONS_MAX};
use crate::rule_set::RuleSet;
use crate::settings::{RegistryMode, SubjectConfig};
use crate::store::RegistryTransaction;
use crate::store::values::{ContextValue, SchemaPlace, StoredSchema, StoredVersion, VersionValue};
use crate::subject::SubjectName;
use crate::version::{NewSchema, SubjectVersion, Visibility};

/// The flags of a registration.
#[derive(Clone, Copy, Debug, Default)]
pub struct RegisterOptions {
    /// Whether the schema is stored in its normalized spelling.
    pub normalize: bool,
}

/// A version that is about to be committed.
pub(super) struct PlannedVersion<'a> {
    pub subject: &'a SubjectName,
    /// All present versions of the subject.
    pub versions: &'a [StoredVersion],
    pub number: i32,
    pub ts: i64,
    pub schema: StoredSchema,
    pub id: PlannedId,
}

#[derive(Clone, Copy)]
pub(super) enum PlannedId {
    /// The schema is stored under this id already.
    Existing(i32),
    /// An import has chosen a free one.
    Imported(i32),
    Next,
}

impl RegistryCall<'_> {
    /// Returns the live version that has the schema, or adds one. Needs WRITE on the subject.
    pub async fn register(
        &self,
        subject: &SubjectName,
        schema: NewSchema,
        options: RegisterOptions,
    ) -> RegistryResult<SubjectVersion> {
        subject.check_registrable()?;
        let subject = self.unaliased(subject).await?;
        subject.check_registrable()?;
        self.require(AclOperation::Write, &subject)?;
        let mut check = self.compatibility_check();
        loop {
            let attempt = self.try_to_register(&subject, schema.clone(), options, &mut check);
            match Box::pin(attempt).await? {
                Some(version) => return Ok(version),
                None => check.attempts.after_conflict().await?,
            }
        }
    }

    /// `None` after a conflict.
    async fn try_to_register(
        &self,
        subject: &SubjectName,
        mut schema: NewSchema,
        options: RegisterOptions,
        check: &mut CompatibilityCheck<'_>,
    ) -> RegistryResult<Option<SubjectVersion>> {
        let transaction = &mut self.begin();
        let settings = transaction.settings(subject).await?;
        let versions = transaction.versions(subject).await?;
        if settings.mode == RegistryMode::Import && schema.wanted_id().is_some() {
            return self.try_to_import(transaction, subject, &schema, &versions, options).await;
        }
        let live: Vec<_> = versions.iter().filter(|version| version.is_live()).cloned().collect();
        if let Some(latest) = live.last().filter(|_| is_only_annotations(&schema)) {
            let latest = transaction.schema_of(latest).await?.content;
            schema.schema_type = Some(latest.format.name().to_owned());
            schema.schema = Some(latest.text);
            schema.references = latest.references;
        }
        let normalize = options.normalize || settings.config.normalize == Some(true);
        let options = LookUpOptions { normalize, visibility: Visibility::Live };
        let mut candidate = self.candidate(transaction, subject, &schema, options).await?;
        self.annotate(transaction, &mut candidate, &schema, live.last(), &settings.config).await?;
        // Any other number is left over from the version that the metadata was copied from.
        let next = versions.last().map_or(1, |last| i64::from(last.number) + 1).to_string();
        candidate.stated_version.take_if(|stated| *stated != next);
        let searched = acceptable_versions(&live, &schema);
        if let Some(found) =
            self.find(transaction, searched, &candidate, SearchPurpose::Registration).await?
            && schema.wanted_id().is_none_or(|id| id == found.id)
        {
            return Ok(Some(found));
        }

        check_mode(settings.mode, subject, &schema)?;
        let number = next_version(subject, &versions, &schema)?;
        candidate.check_as_new(&schema, &settings.config)?;
        check_propagation(transaction, &schema, live.last()).await?;
        if schema.names_version() || candidate.content.property(VERSION_PROPERTY).is_some() {
            candidate.content.set_version_property(number);
        }
        let reasons =
            self.incompatibilities(transaction, check, &candidate, &live, &settings.config).await?;
        if !reasons.is_empty() {
            return Err(RegistryErrorKind::Incompatible.saying(format!(
                "Schema being registered is incompatible with an earlier schema for subject \"{subject}\": {}",
                reasons.join("; ")
            )));
        }
        let (id, schema) = identify(transaction, subject, candidate.content).await?;
        // The schema is live again, so its soft-deleted versions need not keep it.
        if let PlannedId::Existing(id) = id {
            for replaced in versions.iter().filter(|old| !old.is_live() && old.value.id == id) {
                if transaction.referrers(subject, Some(replaced.number)).await?.is_empty() {
                    transaction.remove_version(replaced);
                    transaction.invalidate_caches();
                }
            }
        }
        let ts = self.service().now().0;
        let planned = PlannedVersion { subject, versions: &versions, number, ts, schema, id };
        self.commit_version(transaction, planned).await
    }

    /// Adds the annotations that the candidate inherits from the latest version and from the config.
    pub(super) async fn annotate(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        candidate: &mut SchemaCandidate,
        request: &NewSchema,
        latest: Option<&StoredVersion>,
        config: &SubjectConfig,
    ) -> RegistryResult<()> {
        let latest = match latest {
            Some(latest) => Some(transaction.schema_of(latest).await?.content),
            None => None,
        };
        let metadata =
            request.metadata.as_ref().or(latest.as_ref().and_then(|old| old.metadata.as_ref()));
        let rule_set =
            request.rule_set.as_ref().or(latest.as_ref().and_then(|old| old.rule_set.as_ref()));
        candidate.content.metadata = SchemaMetadata::merged([
            config.default_metadata.as_ref(),
            metadata,
            config.override_metadata.as_ref(),
        ]);
        candidate.content.rule_set = RuleSet::merged([
            config.default_rule_set.as_ref(),
            rule_set,
            config.override_rule_set.as_ref(),
        ]);
        check_annotations(&candidate.content)
    }

    /// Assigns the id, commits, and waits for the archive. `None` after a conflict.
    pub(super) async fn commit_version(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        planned: PlannedVersion<'_>,
    ) -> RegistryResult<Option<SubjectVersion>> {
        let PlannedVersion { subject, versions, number, ts, schema, id } = planned;
        let encoded = schema.encode();
        let bytes = encoded.len();
        check_room(subject, versions, bytes)?;
        let turn = self.parts.id_turn.acquire(self.caller.key()).await;
        let id = match id {
            PlannedId::Existing(id) => id,
            PlannedId::Imported(_) | PlannedId::Next => {
                let id = reserve_id(transaction, subject, id).await?;
                let place = SchemaPlace { context: subject.parent(), id };
                transaction.set_schema(&place, &schema, Some(encoded))?;
                id
            }
        };
        let value = VersionValue { id, bytes, ts, deleted: false };
        let version =
            StoredVersion { subject: subject.clone(), number, value, revision: AppliedIndex(0) };
        transaction.put_version(&version);
        let audit = self.audit("RegisterSchema", subject).with("version", number).with("id", id);
        let committed = transaction.commit().await;
        drop(turn);
        match committed {
            Ok(None) => audit.discard(),
            _ => audit.finish(&committed),
        }
        let Some(revision) = committed? else { return Ok(None) };
        self.confirm(transaction, revision).await?;
        Ok(Some(version.with(schema)))
    }
}

fn is_only_annotations(schema: &NewSchema) -> bool {
    schema.schema.as_deref().is_none_or(|text| text.trim().is_empty())
        && (schema.metadata.is_some() || schema.rule_set.is_some() || schema.names_version())
}

/// The live versions that answer a request if they have its schema.
fn acceptable_versions<'v>(live: &'v [StoredVersion], schema: &NewSchema) -> &'v [StoredVersion] {
    match schema.wanted_version() {
        Some(wanted) => {
            let found = live.iter().find(|version| version.number == wanted);
            found.map_or(&[], std::slice::from_ref)
        }
        None if schema.must_be_latest() => live.last().map_or(&[], std::slice::from_ref),
        None => live,
    }
}

/// Refuses `propagateSchemaTags` where it would have to edit the schema.
async fn check_propagation(
    transaction: &mut RegistryTransaction<'_>,
    schema: &NewSchema,
    latest: Option<&StoredVersion>,
) -> RegistryResult<()> {
    let Some(latest) = latest.filter(|_| schema.propagate_schema_tags) else { return Ok(()) };
    if transaction.schema_of(latest).await?.content.has_inline_tags() {
        return Err(RegistryError::invalid_schema(format!(
            "this registry does not edit tags: copy those of version {} into the schema, and omit propagateSchemaTags",
            latest.number
        )));
    }
    Ok(())
}

fn check_mode(mode: RegistryMode, subject: &SubjectName, schema: &NewSchema) -> RegistryResult<()> {
    mode.check_writable(subject)?;
    let flaw = match (mode, schema.wanted_id()) {
        (RegistryMode::Import, _) => "is not in read-write mode: send an id, or change its mode",
        (_, Some(_)) => "is not in import mode: send no id, or change its mode",
        (_, None) => return Ok(()),
    };
    Err(RegistryErrorKind::NotPermitted.saying(format!("Subject '{subject}' {flaw}")))
}

/// The number of a soft-deleted version stays used.
pub(super) fn next_version(
    subject: &SubjectName,
    versions: &[StoredVersion],
    schema: &NewSchema,
) -> RegistryResult<i32> {
    let last = versions.last().map_or(0, |version| version.number);
    let text = format!("Subject '{subject}' has used the highest version: use another subject");
    let next = last.checked_add(1).ok_or_else(|| RegistryErrorKind::NotPermitted.saying(text))?;
    match schema.wanted_version() {
        Some(wanted) if wanted != next => Err(RegistryError::invalid_schema(format!(
            "version {wanted} is not one more than the previous version, {last}"
        ))),
        _ => Ok(next),
    }
}

fn check_room(
    subject: &SubjectName,
    versions: &[StoredVersion],
    bytes: usize,
) -> RegistryResult<()> {
    if bytes > DOCUMENT_BYTES_MAX {
        let text = format!("it has more than {DOCUMENT_BYTES_MAX} bytes after compression");
        return Err(RegistryError::invalid_schema(text));
    }
    let stored: usize = versions.iter().map(|version| version.value.bytes).sum();
    if versions.len() < VERSIONS_MAX && stored + bytes <= SUBJECT_SCHEMAS_BYTES_MAX {
        return Ok(());
    }
    Err(RegistryErrorKind::NotPermitted.saying(format!(
        "Subject '{subject}' is at its limit of {VERSIONS_MAX} versions or {SUBJECT_SCHEMAS_BYTES_MAX} \
         bytes: delete old versions permanently"
    )))
}

/// The id and the GUID of a content. An equal schema of the context has both already.
async fn identify(
    transaction: &mut RegistryTransaction<'_>,
    subject: &SubjectName,
    content: SchemaContent,
) -> RegistryResult<(PlannedId, StoredSchema)> {
    let equal = equal_schemas(transaction, subject, &content).await?.into_iter().next();
    Ok(match equal {
        Some((id, stored)) => (PlannedId::Existing(id), stored),
        None => (PlannedId::Next, StoredSchema { guid: content.digest(), content }),
    })
}

/// Takes the next id of a context, or keeps later registrations above an imported one.
pub(super) async fn reserve_id(
    transaction: &mut RegistryTransaction<'_>,
    subject: &SubjectName,
    planned: PlannedId,
) -> RegistryResult<i32> {
    let ids = context_ids(transaction, subject).await?;
    let id = match planned {
        PlannedId::Existing(id) | PlannedId::Imported(id) => id,
        PlannedId::Next => i32::try_from(ids.last_id.saturating_add(1)).map_err(|_| {
            let text = "this context has used the highest id: use another context";
            RegistryErrorKind::NotPermitted.saying(text)
        })?,
    };
    let is_overtaken = !matches!(planned, PlannedId::Next) && i64::from(id) > ids.last_id;
    let ids = ContextValue {
        last_id: ids.last_id.max(id.into()),
        deleted: false,
        switched: ids.switched && !is_overtaken,
        ..ids
    };
    transaction.put(transaction.keys.context(subject), Some(&ids));
    Ok(id)
}

/// The ids of a context, which the caller then stores.
pub(super) async fn context_ids(
    transaction: &mut RegistryTransaction<'_>,
    subject: &SubjectName,
) -> RegistryResult<ContextValue> {
    let mut stored = transaction.context(subject).await?;
    if stored.is_none() {
        // It exists from now on, so a deletion needs no room in a full table.
        transaction.invalidate_caches();
        // The source of a link may have had this context, and the link may never have seen it.
        stored = transaction.context(&SubjectName::default()).await?.filter(|ids| ids.switched);
    }
    Ok(stored.unwrap_or_default().after_losses(transaction.documents.losses()))
}
