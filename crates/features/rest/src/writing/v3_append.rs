//! The steps that the stream and the batch of v3 share: schemas, the append, and the description of each outcome.

use ottla_http_server::{HttpCaller, HttpError, HttpRequest, HttpResult};
use ottla_schemas::framing::RecordPart;
use ottla_service::records::NewRecord;

use super::appender::{AppendedRecords, DurableRecord, TopicAppender};
use super::fields::RecordEncoder;
use super::streamed_record::{DataEncoding, ParsedRecord, StoredData, StoredRecordV3};
use crate::RestState;
use crate::errors::{
    BAD_REQUEST, CONVERSION_FAILED, NOT_FOUND, UNKNOWN_PARTITION, UNKNOWN_TOPIC, UNPROCESSABLE,
    failure, quoted,
};
use crate::schemas::WriterSchemas;
use crate::time::to_rfc3339;

/// Records that are in the write path's buffer, or have failed.
pub struct AppendedV3 {
    records: AppendedRecords,
    parts: Vec<StoredParts>,
    cluster: String,
    topic: String,
}

/// The stored forms of a record's key and value.
#[derive(Default)]
struct StoredParts {
    key: Option<Box<StoredData>>,
    value: Option<Box<StoredData>>,
}

impl AppendedV3 {
    /// Encodes records by their schemas, and appends the valid ones. `topic` is the name in the request.
    pub async fn append(
        state: &RestState,
        caller: &HttpCaller,
        appender: &TopicAppender<'_>,
        topic: &str,
        parsed: Vec<HttpResult<ParsedRecord>>,
    ) -> Self {
        let encoded = encode_all(state, caller, topic, parsed).await;
        let (records, parts): (Vec<_>, Vec<_>) = encoded.into_iter().map(describe).unzip();
        Self {
            records: appender.append(records).await,
            parts,
            cluster: state.backend.service.cluster_id_for(caller).to_string(),
            topic: topic.to_owned(),
        }
    }

    /// Waits until each record is durable or has failed.
    pub async fn outcomes(self) -> impl Iterator<Item = HttpResult<StoredRecordV3>> {
        let Self { records, parts, cluster, topic } = self;
        records.outcomes().await.into_iter().zip(parts).map(move |(outcome, parts)| {
            let DurableRecord { partition, offset, timestamp } = outcome?;
            Ok(StoredRecordV3 {
                cluster_id: cluster.clone(),
                topic_name: topic.clone(),
                partition_id: partition,
                offset,
                timestamp: to_rfc3339(timestamp.0),
                key: parts.key,
                value: parts.value,
            })
        })
    }
}

/// Refuses a request whose path names another cluster.
pub fn check_cluster(state: &RestState, request: &HttpRequest) -> HttpResult<()> {
    let cluster = request.parameter("cluster_id");
    if cluster != state.backend.service.cluster_id_for(request.caller()).to_string() {
        let message =
            format!("{} is not this cluster; GET /v3/clusters has its id", quoted(cluster));
        return Err(failure(NOT_FOUND, message));
    }
    Ok(())
}

/// The code of a failed record. Where v2 has a finer code, v3 has only a status.
pub fn code_in_v3(error: &HttpError) -> u32 {
    match error.code {
        UNPROCESSABLE | CONVERSION_FAILED => BAD_REQUEST,
        UNKNOWN_TOPIC | UNKNOWN_PARTITION => NOT_FOUND,
        code => code,
    }
}

/// Finds the schemas of the records that have any, and encodes their keys and values.
async fn encode_all(
    state: &RestState,
    caller: &HttpCaller,
    topic: &str,
    mut records: Vec<HttpResult<ParsedRecord>>,
) -> Vec<HttpResult<ParsedRecord>> {
    let mut schemas = WriterSchemas::new(&state.backend, caller, topic);
    let mut has_schemas = false;
    for result in &mut records {
        let Ok(record) = result else { continue };
        let mut failure = None;
        for (part, encoding) in
            [(RecordPart::Key, &mut record.key), (RecordPart::Value, &mut record.value)]
        {
            let Some(DataEncoding::Wanted(choice)) = encoding else { continue };
            has_schemas = true;
            match Box::pin(schemas.of_record(part, choice)).await {
                Ok(schema) => *encoding = Some(DataEncoding::Found(schema)),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        if let Some(error) = failure {
            *result = Err(error);
        }
    }
    if !has_schemas {
        return records;
    }
    let mut encoder = RecordEncoder::default();
    let encode = move |parsed: HttpResult<ParsedRecord>| {
        let ParsedRecord { record, key, value } = parsed?;
        let key_schema = key.as_ref().and_then(DataEncoding::schema);
        let value_schema = value.as_ref().and_then(DataEncoding::schema);
        let record = encoder.encode(record, key_schema, value_schema)?;
        Ok(ParsedRecord { record, key, value })
    };
    state.backend.convert(caller, None, move || records.into_iter().map(encode).collect()).await
}

fn describe(parsed: HttpResult<ParsedRecord>) -> (HttpResult<NewRecord>, StoredParts) {
    match parsed {
        Ok(ParsedRecord { record, key, value }) => {
            let key = key.map(|encoding| encoding.describe(record.key.as_ref()));
            let value = value.map(|encoding| encoding.describe(record.value.as_ref()));
            (Ok(record), StoredParts { key, value })
        }
        Err(error) => (Err(error), StoredParts::default()),
    }
}
