//! The creation and the update of a pipeline: its topics, then its documents, then its job. A repetition completes one
//! that was interrupted.
//!
//! A definition and the name of its owner change in one command. The job has the owner's identity, and changes in
//! others. An engine runs only while both name the same user, so no interruption or race lends a user's rights to the
//! definition of another.

use ottla_control_api::JobStatus;
use ottla_env::compiled_once;
use ottla_format::command::WorkOwner;
use ottla_format::feature_level::PIPELINE_OWNERS_FROM;
use ottla_model::{AclOperation, Principal, ResourceType};
use ottla_service::owned::{OwnedChange, OwnedHold, OwnedOutcome, OwnedVersion};
use ottla_service::{Caller, OwnedJobChange, ServiceErrorKind};

use super::topics::OwnTopic;
use super::{Pipelines, change_job, give_up, take_over, topics};
use crate::definition::{PipelineDefinition, PipelineStart};
use crate::engine::CLIENT_ID;
use crate::error::{PipelineError, PipelineErrorKind, PipelineResult};
use crate::limits::{STAGE_NAMES_MAX, VERSIONS_MAX};
use crate::log::{PipelineAccess, PipelineWriter, check_no_loop, check_output};
use crate::reports::{AppliedPipeline, PipelineChange};
use crate::stored::{
    self, OWNER_KEY, PROGRESS_KEY, PipelineDocuments, PipelineProgress, TopicPositions, WRITER_KEY,
    version_key,
};
use ottla_format::owned::PIPELINE_KIND;

impl Pipelines {
    /// Creates a pipeline, or gives it a new version for the instances that start afterwards. The caller becomes its
    /// owner, unless the definition is the same and the present owner can run it.
    ///
    /// With `validate_only` nothing changes, and the source and the topics of outputs need not exist yet.
    #[compiled_once]
    pub async fn apply(
        &self,
        caller: &Caller,
        definition: &PipelineDefinition,
        validate_only: bool,
    ) -> Result<AppliedPipeline, PipelineError> {
        definition.check()?;
        let access = self.access(caller, &definition.name)?;
        let id = access.names.transactional_id();
        let present = PipelineDocuments::decode(&access.read_owned("").await?)?;
        let job = self.service.owned_job(caller, PIPELINE_KIND, &id).await?;
        let owner = job.as_ref().and_then(|job| job.entry.definition.owner.as_ref());
        let owner = owner.filter(|owner| {
            present.as_ref().is_none_or(|known| known.may_run_as(&owner.principal))
        });
        let has_owner = owner.is_some_and(|owner| can_run(access, owner, definition));
        let missing = topics::missing(access, definition, present.as_ref()).await?;
        let planned = match &present {
            None => AppliedPipeline { change: PipelineChange::Created, version: 1 },
            Some(documents) if documents.present().definition != *definition => {
                let version = updated(documents, definition)?.version;
                AppliedPipeline { change: PipelineChange::Updated, version }
            }
            Some(documents) => {
                let is_whole = has_owner && missing.is_empty();
                let change =
                    if is_whole { PipelineChange::Unchanged } else { PipelineChange::Repaired };
                AppliedPipeline { change, version: documents.progress.version }
            }
        };
        if planned.change == PipelineChange::Unchanged {
            return Ok(planned);
        }
        check_rights(access, definition)?;
        if job.is_none() {
            self.service.check_owned_job_room(caller, PIPELINE_KIND).await?;
        }
        Box::pin(check_foreign_topics(access, definition, validate_only)).await?;
        match &present {
            // A new state topic would not have the instances.
            Some(documents) => Box::pin(access.state(documents)).await.map(drop)?,
            None => Box::pin(topics::unused_state(access)).await.map(drop)?,
        }
        Box::pin(topics::create(access, &missing, true)).await?;
        if validate_only {
            return Ok(planned);
        }
        if present.is_none() {
            return Box::pin(create_whole(access, definition, &missing)).await.map(|()| planned);
        }
        Box::pin(topics::prepare(access, definition, &missing)).await?;
        let is_own = has_owner && owner.is_some_and(|owner| owner.principal == caller.principal);
        if is_own && planned.change != PipelineChange::Updated {
            return Ok(planned);
        }
        let (mut writer, documents) = take_over(access).await?;
        match Box::pin(update(access, &mut writer, &documents, definition, is_own)).await {
            Ok(version) => Ok(AppliedPipeline { version, ..planned }),
            Err(error) => Err(give_up(writer, error).await),
        }
    }
}

fn can_run(access: PipelineAccess<'_>, owner: &WorkOwner, definition: &PipelineDefinition) -> bool {
    let owner = access.service.caller_for(owner, CLIENT_ID);
    owner.is_ok_and(|caller| {
        check_rights(PipelineAccess { caller: &caller, ..access }, definition).is_ok()
    })
}

/// Checks that the caller has the rights of an engine.
fn check_rights(access: PipelineAccess<'_>, definition: &PipelineDefinition) -> PipelineResult<()> {
    use AclOperation::{Read, Write};
    use ResourceType::{Group, Topic, TransactionalId};
    let names = access.names;
    let require = |operation, kind, name: &str| topics::require(access, operation, kind, name);
    require(Write, TransactionalId, &names.transactional_id())?;
    require(Read, Topic, &definition.source)?;
    require(Read, Topic, &names.state_topic())?;
    require(Write, Topic, &names.state_topic())?;
    require(Write, Topic, &names.history_topic())?;
    for stage in &definition.stages {
        require(Write, Topic, &names.task_topic(&stage.name))?;
        require(Read, Topic, &names.result_topic(&stage.name))?;
        require(Read, Group, &names.consumer_group(&stage.name))?;
        require(Read, Group, &names.share_group(&stage.name))?;
        for topic in stage.outputs.iter().filter_map(|output| output.topic_name(names, &stage.name))
        {
            require(Write, Topic, &topic)?;
        }
    }
    Ok(())
}

/// Checks the source and the topics of outputs. `may_be_missing`: the caller's plan may create them first.
async fn check_foreign_topics(
    access: PipelineAccess<'_>,
    definition: &PipelineDefinition,
    may_be_missing: bool,
) -> PipelineResult<()> {
    let invalid = |path: &str, reason: String| PipelineError::invalid(format!("{path}: {reason}"));
    let source = access.find_topic(&definition.source).await?;
    match &source {
        Some(source) => access.check_source(source).map_err(|reason| invalid("source", reason))?,
        None if may_be_missing => {}
        None => return Err(invalid("source", access.missing(&definition.source).message)),
    }
    for (position, stage) in definition.stages.iter().enumerate() {
        for (index, output) in stage.outputs.iter().enumerate() {
            let Some(name) = &output.topic_name(access.names, &stage.name) else { continue };
            let path = format!("stages[{position}].outputs[{index}].topic");
            let topic = match access.find_topic(name).await? {
                Some(topic) => topic,
                None if may_be_missing || output.topic.is_none() => continue,
                None => return Err(invalid(&path, access.missing(name).message)),
            };
            check_output(&topic).map_err(|reason| invalid(&path, reason))?;
            if let Some(source) = &source {
                check_no_loop(source, &topic).map_err(|reason| invalid(&path, reason))?;
            }
            access.target(&topic).await?;
        }
    }
    Ok(())
}

/// Creates the topics, the documents and the job. A refusal by a limit leaves none of these topics.
async fn create_whole(
    access: PipelineAccess<'_>,
    definition: &PipelineDefinition,
    missing: &[OwnTopic],
) -> PipelineResult<()> {
    let mut created = Box::pin(topics::prepare(access, definition, missing)).await;
    if created.is_ok() {
        created = Box::pin(create(access, definition)).await;
    }
    let over_limit = PipelineErrorKind::Service(ServiceErrorKind::PolicyViolation);
    // Another request may have created the pipeline with these topics.
    if created.as_ref().is_err_and(|error| error.kind == over_limit)
        && access.read_owned(WRITER_KEY).await.is_ok_and(|owned| !owned.version.exists())
    {
        Box::pin(topics::remove_new(access, missing)).await;
    }
    created?;
    // The job of deleted documents may be about to delete itself.
    change_job(access, OwnedJobChange::Delete).await?;
    change_job(access, OwnedJobChange::Create).await
}

/// The progress after an update.
fn updated(
    documents: &PipelineDocuments,
    definition: &PipelineDefinition,
) -> PipelineResult<PipelineProgress> {
    let source = &documents.present().definition.source;
    if *source != definition.source {
        let message = format!(
            "source: it cannot change from {source}: delete the pipeline, or choose another name"
        );
        return Err(PipelineError::invalid(message));
    }
    let mut progress = documents.progress.clone();
    progress.add_version(definition);
    progress.remove_unused_versions();
    if progress.versions.len() > VERSIONS_MAX {
        return Err(PipelineError::conflict(format!(
            "instances still have {VERSIONS_MAX} versions: wait for the running ones, and retry or discard the failed ones"
        )));
    }
    if progress.stages.len() > STAGE_NAMES_MAX {
        return Err(PipelineError::conflict(format!(
            "stages: its versions would have had more than {STAGE_NAMES_MAX} names of stages: use an earlier name"
        )));
    }
    Ok(progress)
}

async fn create(access: PipelineAccess<'_>, definition: &PipelineDefinition) -> PipelineResult<()> {
    let (source, bounds) = access.bounds(&definition.source).await?;
    let offsets = bounds.iter().map(|bounds| match definition.start {
        PipelineStart::Earliest => bounds.log_start,
        PipelineStart::Latest => bounds.last_stable,
    });
    let hold = OwnedHold { topic: source.client_id(), offsets: offsets.collect() };
    let offsets = hold.offsets.iter().map(|offset| offset.0).collect();
    let positions = TopicPositions { topic: source.id, offsets };
    let state = topics::unused_state(access).await?;
    let state = state.ok_or_else(|| access.missing(&access.names.state_topic()))?;
    let mut progress = PipelineProgress::new(state, positions);
    progress.add_version(definition);
    let change = OwnedChange::new(PIPELINE_KIND, OwnedVersion::NONE)
        .holding(vec![hold])
        .put(PROGRESS_KEY, stored::encode(&progress))
        .put(&version_key(progress.version), definition.encode());
    let change = with_owner(access, change, &access.caller.principal);
    let id = access.names.transactional_id();
    match access.service.change_owned(access.caller, &id, &change).await? {
        OwnedOutcome::Applied(_) => Ok(()),
        OwnedOutcome::Conflict => {
            Err(PipelineError::conflict("another request has created the pipeline: apply it again"))
        }
    }
}

/// Makes the caller the owner, and a changed definition the next version. Returns the present version.
///
/// `was_own`: the job was the caller's before the takeover, and can run the definition.
async fn update(
    access: PipelineAccess<'_>,
    writer: &mut PipelineWriter<'_>,
    documents: &PipelineDocuments,
    definition: &PipelineDefinition,
    was_own: bool,
) -> PipelineResult<u32> {
    let is_changed = documents.present().definition != *definition;
    let progress = is_changed.then(|| updated(documents, definition)).transpose()?;
    let id = access.names.transactional_id();
    let job = access.service.owned_job(access.caller, PIPELINE_KIND, &id).await?;
    let former = job.as_ref().and_then(|job| job.entry.definition.owner.as_ref());
    let former = former.map(|owner| &owner.principal);
    if !was_own || former != Some(&access.caller.principal) {
        if documents.owner.is_none() {
            // Otherwise an interruption would leave the former owner's definition with the caller's job.
            let former = former.cloned().unwrap_or_else(Principal::anonymous);
            writer.change(with_owner(access, writer.next_change(), &former)).await?;
        }
        replace_job(access, job.as_ref()).await?;
    }
    let change = writer.next_change().remove(WRITER_KEY);
    let mut change = with_owner(access, change, &access.caller.principal);
    if let Some(progress) = &progress {
        change = change
            .put(PROGRESS_KEY, stored::encode(progress))
            .put(&version_key(progress.version), definition.encode());
        let versions = documents.versions.keys();
        for unused in versions.filter(|version| !progress.versions.contains_key(version)) {
            change = change.remove(&version_key(*unused));
        }
    }
    writer.change(change).await?;
    Ok(progress.as_ref().unwrap_or(&documents.progress).version)
}

/// Names the owner in a change. A broker of an earlier release would replace a job and leave that name.
fn with_owner(access: PipelineAccess<'_>, change: OwnedChange, owner: &Principal) -> OwnedChange {
    // A document that exists must stay right, also at a broker that has not yet seen the level.
    match access.service.feature_level() >= PIPELINE_OWNERS_FROM {
        true => change.put(OWNER_KEY, stored::encode(owner)),
        false => change.remove(OWNER_KEY),
    }
}

/// Replaces the job, whose owner cannot change. A paused pipeline stays so.
///
/// The new engine waits for the caller's takeover to end, so it commits nothing before a pause.
async fn replace_job(access: PipelineAccess<'_>, job: Option<&JobStatus>) -> PipelineResult<()> {
    let pause = job.filter(|job| job.entry.is_paused).map(|_| OwnedJobChange::SetPaused(true));
    for change in [OwnedJobChange::Delete, OwnedJobChange::Create].into_iter().chain(pause) {
        change_job(access, change).await?;
    }
    Ok(())
}
