//! Questions about transactional ids, and the abort of a transaction. Every broker of Ottla serves every id.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_transactions_response::TransactionState;
use kafka_protocol::messages::{
    DescribeTransactionsRequest, InitProducerIdRequest, ListTransactionsRequest, MetadataRequest,
    ProducerId, TransactionalId,
};
use kafka_protocol::protocol::StrBytes;
use serde::Serialize;

use crate::cluster::{
    ClusterClient, RetryTimer, broker_addresses, is_transient, outcome_unknown, refusal,
};
use crate::failure::Failure;
use crate::topics::METADATA_VERSION;

/// The versions of the requests.
mod version {
    pub const DESCRIBE_TRANSACTIONS: i16 = 0;
    pub const INIT_PRODUCER_ID: i16 = 4;
    pub const LIST_TRANSACTIONS: i16 = 0;
}

/// Transactional ids in one request.
const REQUEST_IDS_MAX: usize = 500;
/// Kafka's state of an open transaction.
const ONGOING: &str = "Ongoing";

const UNKNOWN_ID: i16 = ResponseError::TransactionalIdNotFound.code();
const FENCED: i16 = ResponseError::ProducerFenced.code();

/// A transactional id with its open or last transaction.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TransactionRow {
    /// The id.
    pub transactional_id: String,
    /// `Empty`, `Ongoing`, `CompleteCommit` or `CompleteAbort`.
    pub state: String,
    /// Its present producer.
    pub producer_id: i64,
    /// That producer's epoch.
    pub producer_epoch: i16,
    /// The timeout of its transactions.
    pub timeout_ms: i32,
    /// The begin of the transaction, in milliseconds since 1970.
    pub start_time_ms: Option<i64>,
    /// The partitions of an open transaction, by topic.
    pub partitions: BTreeMap<String, Vec<i32>>,
}

impl TransactionRow {
    /// Whether it has a transaction without an end.
    pub fn is_open(&self) -> bool {
        self.state == ONGOING
    }

    fn of(found: TransactionState) -> Self {
        let topics = found.topics.into_iter();
        Self {
            transactional_id: found.transactional_id.to_string(),
            state: found.transaction_state.to_string(),
            producer_id: found.producer_id.0,
            producer_epoch: found.producer_epoch,
            timeout_ms: found.transaction_timeout_ms,
            start_time_ms: Some(found.transaction_start_time_ms).filter(|ms| *ms >= 0),
            partitions: topics.map(|one| (one.topic.to_string(), one.partitions)).collect(),
        }
    }
}

fn wire_id(id: &str) -> TransactionalId {
    TransactionalId(StrBytes::from_string(id.to_owned()))
}

/// Pauses after a transient error, and fails after any other.
async fn retry_after(retries: &mut RetryTimer, subject: String, code: i16) -> Result<(), Failure> {
    let failure = refusal(subject, code, None);
    if is_transient(code) { retries.pause(failure).await } else { Err(failure) }
}

/// All transactional ids, sorted; or only those with an open transaction. Each broker lists those that it coordinates.
pub async fn list_transactions(
    client: &mut ClusterClient,
    only_open: bool,
) -> Result<Vec<TransactionRow>, Failure> {
    let states = only_open.then(|| StrBytes::from_static_str(ONGOING));
    let request =
        ListTransactionsRequest::default().with_state_filters(states.into_iter().collect());
    let brokers = MetadataRequest::default().with_topics(Some(Vec::new()));
    let mut ids = BTreeSet::new();
    let mut retries = client.retries();
    'again: loop {
        for (broker, address) in broker_addresses(&client.read(METADATA_VERSION, &brokers).await?) {
            match client.call_at(&address, version::LIST_TRANSACTIONS, &request).await {
                Ok(listed) if listed.error_code == 0 => {
                    ids.extend(
                        listed
                            .transaction_states
                            .iter()
                            .map(|one| one.transactional_id.to_string()),
                    );
                    continue;
                }
                Ok(refused) => {
                    retry_after(&mut retries, format!("broker {broker}"), refused.error_code)
                        .await?
                }
                Err(failure) => retries.pause(failure).await?,
            }
            continue 'again;
        }
        let mut rows = describe_transactions(client, &Vec::from_iter(ids)).await?;
        rows.retain(|row| row.is_open() || !only_open);
        return Ok(rows);
    }
}

/// Those of the ids that exist.
pub async fn describe_transactions(
    client: &mut ClusterClient,
    ids: &[String],
) -> Result<Vec<TransactionRow>, Failure> {
    let mut rows = Vec::with_capacity(ids.len());
    for ids in ids.chunks(REQUEST_IDS_MAX) {
        let request = DescribeTransactionsRequest::default()
            .with_transactional_ids(ids.iter().map(|id| wire_id(id)).collect());
        let mut retries = client.retries();
        let found = loop {
            let found =
                client.read(version::DESCRIBE_TRANSACTIONS, &request).await?.transaction_states;
            let Some(refused) = found.iter().find(|one| ![0, UNKNOWN_ID].contains(&one.error_code))
            else {
                break found;
            };
            let subject = format!("transactional id {}", refused.transactional_id.as_str());
            retry_after(&mut retries, subject, refused.error_code).await?;
        };
        rows.extend(found.into_iter().filter(|one| one.error_code == 0).map(TransactionRow::of));
    }
    Ok(rows)
}

/// Ends the epoch of a described producer, which aborts its open transaction. Returns `false` if it had ended before.
pub async fn end_epoch(client: &mut ClusterClient, open: &TransactionRow) -> Result<bool, Failure> {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(wire_id(&open.transactional_id)))
        .with_transaction_timeout_ms(open.timeout_ms)
        .with_producer_id(ProducerId(open.producer_id))
        .with_producer_epoch(open.producer_epoch);
    let mut retries = client.retries();
    loop {
        let failure = match client
            .call(version::INIT_PRODUCER_ID, &request)
            .await
            .map(|response| response.error_code)
        {
            Ok(0) => return Ok(true),
            Ok(FENCED) => return Ok(false),
            Ok(code) => {
                let failure =
                    refusal(format_args!("transactional id {}", open.transactional_id), code, None);
                if !is_transient(code) {
                    return Err(failure);
                }
                failure
            }
            Err(failure) => failure,
        };
        let paused = retries.pause(failure).await;
        paused.map_err(|failure| failure.with_advice(&outcome_unknown("ottla txn list --open")))?;
    }
}
