//! AddPartitionsToTxn (key 24), versions 0–5: lets a transaction write partitions, and begins it.
//!
//! All partitions are added, or none: when one is refused, the others get OPERATION_NOT_ATTEMPTED.
//! CONCURRENT_TRANSACTIONS is never sent, because the previous transaction has ended in one step.
//!
//! - 1: throttled clients are answered at once
//! - 2: PRODUCER_FENCED (KIP-588)
//! - 3: flexible
//! - 4: for nodes only: several transactions, and verification (KIP-890)
//! - 5: TRANSACTION_ABORTABLE
//!
//! Sources: `AddPartitionsToTxnRequest.json`, `KafkaApis.handleAddPartitionsToTxnRequest`.

use std::iter::repeat;

use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use kafka_protocol::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};
use ottla_model::AclOperation;
use ottla_service::{Caller, PartitionsOf, Service, ServiceError, ServiceErrorKind as Kind};
use ottla_wire::apis::ApiKey;
use tokio::time::Instant;

use super::Handler;
use super::transaction_fields::{fenced_as, sender};
use crate::errors::KafkaError as _;
use crate::limits;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::AddPartitionsToTxn,
    start: |request| request.respond(handle),
    refuse: request::refuse::<AddPartitionsToTxnResponse>,
};

/// From this version on clients know PRODUCER_FENCED.
const FENCED_FROM: i16 = 2;
/// From this version on a request is of a node, and has a list of transactions.
const LIST_FROM: i16 = 4;

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: AddPartitionsToTxnRequest,
) -> AddPartitionsToTxnResponse {
    if version < LIST_FROM {
        let (id, topics) = (&request.v3_and_below_transactional_id, request.v3_and_below_topics);
        let sender =
            sender(id, request.v3_and_below_producer_id, request.v3_and_below_producer_epoch);
        let added = service.add_to_transaction(caller, sender, &requested(&topics)).await;
        let results = topic_results(topics, added, version);
        return AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(results);
    }
    if let Err(kind) = service.access(caller).cluster(AclOperation::ClusterAction) {
        return ApiResponse::refusal(request, version, &kind.into());
    }
    let deadline = Instant::now() + limits::REQUEST_WAIT_MAX;
    let mut results = Vec::with_capacity(request.transactions.len());
    for one in request.transactions {
        let topics = if Instant::now() < deadline {
            let sender = sender(&one.transactional_id, one.producer_id, one.producer_epoch);
            let requested = requested(&one.topics);
            let added = service
                .add_partitions_for_node(caller, (sender, one.verify_only), &requested)
                .await;
            topic_results(one.topics, added, version)
        } else {
            topic_results(one.topics, repeat(repeat(Err(Kind::TransactionUnavailable))), version)
        };
        let result =
            AddPartitionsToTxnResult::default().with_transactional_id(one.transactional_id);
        results.push(result.with_topic_results(topics));
    }
    AddPartitionsToTxnResponse::default().with_results_by_transaction(results)
}

fn requested(topics: &[AddPartitionsToTxnTopic]) -> Vec<PartitionsOf<&str, ()>> {
    let named = topics.iter();
    named
        .map(|one| PartitionsOf::indexed(one.name.as_str(), one.partitions.iter().copied()))
        .collect()
}

fn topic_results(
    topics: Vec<AddPartitionsToTxnTopic>,
    results: impl IntoIterator<Item: IntoIterator<Item = Result<(), Kind>>>,
    version: i16,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let of_partition = |(index, result): (i32, Result<(), Kind>)| {
        let code = result.err().map_or(0, |kind| fenced_as(kind, version >= FENCED_FROM).code());
        AddPartitionsToTxnPartitionResult::default()
            .with_partition_index(index)
            .with_partition_error_code(code)
    };
    let topics = topics.into_iter().zip(results).map(|(topic, results)| {
        let partitions = topic.partitions.into_iter().zip(results).map(of_partition);
        AddPartitionsToTxnTopicResult::default()
            .with_name(topic.name)
            .with_results_by_partition(partitions.collect())
    });
    topics.collect()
}

impl ApiResponse for AddPartitionsToTxnResponse {
    type Request = AddPartitionsToTxnRequest;

    fn refusal(request: Self::Request, version: i16, error: &ServiceError) -> Self {
        if version >= LIST_FROM {
            return Self::default().with_error_code(error.code());
        }
        let refused = repeat(repeat(Err(error.kind)));
        let results = topic_results(request.v3_and_below_topics, refused, version);
        Self::default().with_results_by_topic_v3_and_below(results)
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for AddPartitionsToTxnResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        let of_list = self.results_by_transaction.iter().flat_map(|one| &one.topic_results);
        let topics = self.results_by_topic_v3_and_below.iter().chain(of_list);
        let partitions = topics.flat_map(|topic| &topic.results_by_partition);
        partitions.for_each(|partition| count(partition.partition_error_code));
    }
}
