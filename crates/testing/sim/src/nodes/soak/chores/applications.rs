//! The chores of the features above the service layer: schemas, appends, tables, pipelines and links.

use std::sync::Arc;

use anyhow::anyhow;
use ottla_appends::{
    OrderedAppend, PositionedRecord, ServiceSourcePort, SourcePosition, SourceWriter,
};
use ottla_control_api::topic_configs::{TABLE_MODE, TABLE_RETENTION};
use ottla_env::delay;
use ottla_links::reports::CreateLinkOptions;
use ottla_links::{LinkDefinition, LinkSecret, LinkSettings, Links};
use ottla_model::AclOperation;
use ottla_pipelines::{
    PipelineDefinition, PipelineErrorKind, PipelineNames, Pipelines, StageDefinition, StageOutput,
};
use ottla_registry::{NewSchema, RegisterOptions, RegistryErrorKind, SchemaDeletion, SubjectName};
use ottla_schemas::{SchemaFormat, SchemaKey};
use ottla_service::records::NewRecord;

use super::shift::{ChoreShift, POLL_WAIT, promise, unless_missing};

/// The lasting source of appends, and the topic of all sources.
const APPENDED: &str = "appended";
const TABLE: &str = "table";
/// The lasting pipeline, and its source.
const PIPELINE: &str = "orders";
const STAGE: &str = "check";
const OUTPUT: &str = "verdict";
const MIRRORED: &str = "mirrored";

/// A table keeps its rows for ever by default. This one keeps them as long as its topic.
const TABLE_RETENTION_MS: &str = "604800000";

pub async fn set_up(shift: &ChoreShift) -> anyhow::Result<()> {
    shift.create_topic(APPENDED, 1, &[]).await?;
    let table = [(TABLE_MODE, "key_value"), (TABLE_RETENTION, TABLE_RETENTION_MS)];
    shift.create_topic(TABLE, 1, &table).await?;
    create_pipeline(shift, PIPELINE).await
}

/// SR2: the id of a new schema leads to its text.
pub async fn register_schema(shift: ChoreShift) -> anyhow::Result<()> {
    let name = shift.name("subject");
    let text = format!(r#"{{"type":"record","name":"R","doc":"{name}","fields":[]}}"#);
    let schema = NewSchema::new(SchemaFormat::Avro, &text);
    let subject = SubjectName::parse(&name)?;
    let call = shift.registry.call(&shift.caller);
    let id = Box::pin(call.register(&subject, schema, RegisterOptions::default())).await?.id;
    let found = Box::pin(call.by_key(SchemaKey::Id(id), None)).await?;
    promise(found.schema.text == text, || format!("SR2: {id} has {}", found.schema.text))
}

pub async fn delete_schema(shift: ChoreShift) -> anyhow::Result<()> {
    let subject = SubjectName::parse(&shift.name("subject"))?;
    let call = shift.registry.call(&shift.caller);
    for deletion in [SchemaDeletion::Soft, SchemaDeletion::Permanent] {
        match Box::pin(call.delete(&subject, None, deletion)).await {
            // A fault has interrupted an earlier turn between the two steps.
            Err(error) if error.kind == RegistryErrorKind::SubjectDeleted => {}
            Err(error) if !error.is_not_found() => return Err(error.into()),
            _ => {}
        }
    }
    Ok(())
}

/// Appends to the lasting source, and to a new one.
pub async fn append(shift: ChoreShift) -> anyhow::Result<()> {
    for source in [APPENDED, &shift.name("source")] {
        Box::pin(append_next(&shift, source)).await?;
    }
    Ok(())
}

/// A1: an append moves the position to that of its record.
async fn append_next(shift: &ChoreShift, name: &str) -> anyhow::Result<()> {
    let ChoreShift { service, caller, .. } = shift;
    let channel = Arc::new(service.open_channel(caller));
    let port = ServiceSourcePort { service, caller, channel, name };
    let surroundings = port.surroundings();
    let opened = Box::pin(SourceWriter::open(port, surroundings)).await;
    let mut writer = opened.map_err(|error| anyhow!("open a source: {error:?}"))?;
    let next = writer.position().and_then(SourcePosition::as_number).unwrap_or(0) + 1;
    let position = SourcePosition::number(next);
    let records = [PositionedRecord {
        position: &position,
        topic: APPENDED,
        key: None,
        value: Some(position.as_bytes()),
        headers: &[],
        timestamp: None,
        partition: Some(0),
    }];
    let append = OrderedAppend { records: &records, ..OrderedAppend::default() };
    let appended = Box::pin(writer.append(append)).await;
    let reached = appended.map_err(|error| anyhow!("append: {error:?}"))?.position;
    promise(reached.as_ref().and_then(SourcePosition::as_number) == Some(next), || {
        format!("A1: the source {name} is at {reached:?}, and not at {next}")
    })
}

pub async fn delete_source(shift: ChoreShift) -> anyhow::Result<()> {
    let name = shift.name("source");
    Ok(unless_missing(Box::pin(shift.service.delete_owned(&shift.caller, &name)).await)?)
}

/// Writes a record, and waits until the table has it. T1: the table has missed none.
pub async fn fill_table(shift: ChoreShift) -> anyhow::Result<()> {
    shift.write(TABLE, &shift.name("row")).await?;
    loop {
        delay(POLL_WAIT).await;
        let describe = shift.service.describe_table(&shift.caller, AclOperation::Describe, TABLE);
        let table = Box::pin(describe).await?;
        let Some(record) = table.record.filter(|_| table.lag_records == 0) else { continue };
        let status = record.status;
        return promise(status.missed_records == 0, || format!("T1: the table has {status:?}"));
    }
}

/// Creates a pipeline of one stage, and its source of the same name.
async fn create_pipeline(shift: &ChoreShift, name: &str) -> anyhow::Result<()> {
    shift.create_topic(name, 1, &[]).await?;
    let stage = StageDefinition {
        outputs: vec![StageOutput::new(OUTPUT)],
        partitions: 1,
        ..StageDefinition::new(STAGE)
    };
    let definition = PipelineDefinition::new(name, name, vec![stage]);
    let pipelines = Pipelines::new(shift.service.clone());
    Box::pin(pipelines.apply(&shift.caller, &definition, false)).await?;
    Ok(())
}

/// Starts an instance, answers the open tasks, and waits until the pipeline has completed more than before.
async fn run_instance(shift: &ChoreShift, name: &str) -> anyhow::Result<()> {
    let pipelines = Pipelines::new(shift.service.clone());
    let before = Box::pin(pipelines.describe(&shift.caller, name)).await?.counts.completed;
    let names = PipelineNames(name);
    let mut producer = shift.producer(None).await?;
    producer.write(name, "{}").await?;
    let mut worker = shift.consumer(&names.consumer_group(STAGE), &names.task_topic(STAGE));
    loop {
        for task in Box::pin(worker.poll(POLL_WAIT)).await? {
            let value = Some(format!(r#"{{"outputs":{{"{OUTPUT}":true}}}}"#).into());
            let result = NewRecord { key: task.key, value, ..NewRecord::default() };
            producer.send(&names.result_topic(STAGE), result).await?;
        }
        if Box::pin(pipelines.describe(&shift.caller, name)).await?.counts.completed > before {
            Box::pin(worker.commit()).await?;
            return Ok(Box::pin(worker.close()).await?);
        }
    }
}

pub async fn run_lasting_pipeline(shift: ChoreShift) -> anyhow::Result<()> {
    run_instance(&shift, PIPELINE).await
}

pub async fn run_brief_pipeline(shift: ChoreShift) -> anyhow::Result<()> {
    let name = shift.name("pipeline");
    create_pipeline(&shift, &name).await?;
    run_instance(&shift, &name).await?;
    // An idle engine still polls, which would cost time until the next turn.
    delete_pipeline(shift).await
}

pub async fn delete_pipeline(shift: ChoreShift) -> anyhow::Result<()> {
    let name = shift.name("pipeline");
    match Box::pin(Pipelines::new(shift.service.clone()).delete(&shift.caller, &name)).await {
        Err(error) if error.kind != PipelineErrorKind::NotFound => return Err(error.into()),
        _ => {}
    }
    shift.delete_topic(&PipelineNames(&name).output_topic(STAGE, OUTPUT)).await?;
    Ok(shift.delete_topic(&name).await?)
}

/// Writes a record at the source of the link, and commits it in a group, whose offset the link copies.
pub async fn write_link_source(shift: ChoreShift) -> anyhow::Result<()> {
    let value = shift.name("copied");
    shift.write(MIRRORED, &value).await?;
    shift.read("at-source", MIRRORED, &value).await?;
    Ok(())
}

/// Creates the link if it is missing, and reads the record of this hour from the mirror.
pub async fn read_mirror(shift: ChoreShift) -> anyhow::Result<()> {
    let settings = LinkSettings {
        source: vec![shift.memory.source.to_string()],
        topics: vec![MIRRORED.to_owned()],
        ..LinkSettings::default()
    };
    let definition = LinkDefinition { name: "link".to_owned(), settings, ..Default::default() };
    let links = Links::new(shift.service.clone(), LinkSecret::default());
    if !Box::pin(links.exists(&shift.caller, &definition)).await? {
        let options = CreateLinkOptions { replace: false, reverse: false };
        Box::pin(links.create(&shift.caller, &definition, options)).await?;
    }
    shift.read("at-mirror", MIRRORED, &shift.name("copied")).await?;
    Ok(())
}
