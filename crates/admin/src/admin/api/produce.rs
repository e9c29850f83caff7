//! The write of one record.
//!
//! The batch has no producer id, as in the REST API. So nothing is repeated after an unknown outcome: a person decides.

use std::time::Duration;

use axum::http::StatusCode;
use ottla_model::ResourceType;
use ottla_registry::{SubjectName, VersionSelector, Visibility};
use ottla_schemas::SchemaKey;
use ottla_schemas::framing::{self, RecordPart};
use ottla_service::records::Partitioner;
use ottla_service::{
    AddressedBatch, BatchRejection, BatchWrite, ServiceErrorKind as Kind, TopicKey,
};
use ottla_wire::batch::packer::{BatchSender, PackedBatch};
use ottla_wire::fetched::FetchedRecord;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::operation::integer;
use super::{ApiCall, ApiError, ApiResult, only};

/// The wait for the record's commit, within the time of an operation.
const WRITE_TIME_MAX: Duration = Duration::from_secs(6);

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct TypedRecord {
    /// An existing topic.
    topic: String,
    /// Not set: by the key's hash, as in the Java client, or any without a key.
    #[serde(default, deserialize_with = "integer")]
    partition: Option<i32>,
    /// Stored as UTF-8, unless it has a schema.
    key: Option<String>,
    /// Stored as UTF-8, unless it has a schema. Null is a tombstone.
    value: Option<String>,
    /// The key is JSON, which this schema encodes.
    key_schema: Option<EncodingSchema>,
    /// The value is JSON, which this schema encodes.
    value_schema: Option<EncodingSchema>,
    /// In their order. A name may repeat.
    #[serde(default)]
    headers: Vec<TypedHeader>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct TypedHeader {
    key: String,
    value: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct EncodingSchema {
    /// The subject; `:.context:name` in another context.
    subject: String,
    /// Not set: the latest.
    #[serde(default, deserialize_with = "integer")]
    version: Option<i32>,
    /// A message of Protobuf. Not set: the first.
    message: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ProducedPlace {
    partition: i32,
    offset: i64,
}

impl TypedRecord {
    /// The record without its key and its value.
    fn content(&self) -> FetchedRecord<'_> {
        let headers = self.headers.iter();
        let headers = headers
            .map(|header| (header.key.as_bytes(), header.value.as_deref().map(str::as_bytes)));
        FetchedRecord { headers: headers.collect(), ..FetchedRecord::default() }
    }
}

/// The audit log has the topic, and nothing of the record.
pub(super) async fn produce_record(
    call: &ApiCall,
    record: TypedRecord,
) -> ApiResult<ProducedPlace> {
    let entry = call.shared.gate.audit(call.request(), &call.user, "ProduceRecord");
    let namespace = call.entered.clone().unwrap_or_else(|| call.user.namespace());
    let stored = format!("{}{}", namespace.prefix(), record.topic);
    let entry = entry.resource(ResourceType::Topic, &stored);
    let result = store(call, &record).await;
    entry.finish(&result.as_ref().map_err(|error| error.status));
    result
}

async fn store(call: &ApiCall, record: &TypedRecord) -> ApiResult<ProducedPlace> {
    let (service, caller) = call.caller()?;
    // A typo creates no topic.
    only(service.describe_topics(&caller, vec![TopicKey::Name(&record.topic)], false).await)?;
    let (topic, batch_bytes_max) = service.topic_to_write(&caller, &record.topic).await?;
    let key = stored_bytes(call, record, RecordPart::Key).await?;
    let value = stored_bytes(call, record, RecordPart::Value).await?;
    let partition = record.partition.unwrap_or_else(|| {
        Partitioner::Java.partition(key.as_deref(), topic.partitions, service.random().u64() as u32)
    });
    let too_large = |limit: &str| ApiError::invalid(format!("the record exceeds {limit}"));
    let now = service.now();
    let contents = std::iter::once(record).map(|record| {
        FetchedRecord { key: key.as_deref(), value: value.as_deref(), ..record.content() }.at(now)
    });
    let batch = PackedBatch::of_first(contents, batch_bytes_max).stamp(BatchSender::Plain);
    if batch.len() > batch_bytes_max {
        return Err(too_large(&format!("the topic's max.message.bytes of {batch_bytes_max}")));
    }
    let batch = AddressedBatch { topic: TopicKey::Id(topic.client_id()), partition, bytes: batch };
    let write =
        BatchWrite { batches: vec![batch], transactional_id: None, timeout: WRITE_TIME_MAX };
    let channel = service.open_channel(&caller);
    let produce = service.write_batches(&caller, &channel, write).await;
    let outcomes = produce.map_err(|_| too_large("produce.budget_bytes"))?.outcomes().await;
    let (_, outcome) = only(outcomes.into_iter().flatten().collect());
    Ok(ProducedPlace { partition, offset: outcome.map_err(refusal)?.base_offset.0 })
}

/// The key or the value: its text, or the encoding of that by its schema.
async fn stored_bytes(
    call: &ApiCall,
    record: &TypedRecord,
    part: RecordPart,
) -> ApiResult<Option<Vec<u8>>> {
    let (text, wanted) = match part {
        RecordPart::Key => (&record.key, &record.key_schema),
        RecordPart::Value => (&record.value, &record.value_schema),
    };
    let Some(text) = text.clone() else { return Ok(None) };
    let Some(wanted) = wanted else { return Ok(Some(text.into_bytes())) };
    let (service, caller) = call.caller()?;
    let registry = call.registry()?;
    let registry = registry.call(&caller);
    let subject = SubjectName::parse(&wanted.subject)?;
    let selector = wanted.version.map_or(VersionSelector::Latest, VersionSelector::Number);
    let version = Box::pin(registry.version(&subject, selector, Visibility::Live)).await?;
    let id = version.id;
    let found = Box::pin(registry.by_key(SchemaKey::Id(id), Some(&version.subject))).await?;
    let schema = Box::pin(registry.parsed(&found)).await?;
    let message = wanted.message.clone();
    let encode = move || framing::encode(&schema, id, &text, message.as_deref());
    let encoded = service.work_for(&caller, encode).await;
    encoded.map(Some).map_err(|error| {
        ApiError::invalid(format!("the {} does not fit schema {id}: {error}", part.name()))
    })
}

fn refusal(rejection: BatchRejection) -> ApiError {
    if let Some((_, reason)) = rejection.records.first() {
        return ApiError::invalid(format!("the topic refuses the record: {reason}"));
    }
    match rejection.error.kind {
        Kind::TimedOut => {
            "the write has timed out; the record may or may not be stored".to_owned().into()
        }
        Kind::InvalidTopic => ApiError::new(StatusCode::CONFLICT, "this topic takes no records"),
        _ => rejection.error.into(),
    }
}
