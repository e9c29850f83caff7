//! DescribeTransactions (key 65), version 0: the state of transactional ids.
//!
//! Any broker answers for every id. Topics that the caller may not describe are left out.
//!
//! Sources: KIP-664, `DescribeTransactionsRequest.json`.

use kafka_protocol::messages::describe_transactions_response::{TopicData, TransactionState};
use kafka_protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ProducerId, TopicName,
    TransactionalId,
};
use kafka_protocol::protocol::StrBytes;
use ottla_service::{
    Caller, DescribedTransaction, Service, ServiceError, ServiceErrorKind as Kind,
};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKey;
use tokio::time::Instant;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::limits;
use crate::request::text::kafka_text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeTransactions,
    start: |request| request.respond_with_memory(handle),
    refuse: request::refuse::<DescribeTransactionsResponse>,
};

/// Handles a request. The reservation is the memory of the response.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: DescribeTransactionsRequest,
) -> (DescribeTransactionsResponse, Option<Reservation>) {
    let Some(mut memory) = service.groups(caller).reserve(0) else {
        return (
            ApiResponse::refusal(request, version, &Kind::TransactionUnavailable.into()),
            None,
        );
    };
    let deadline = Instant::now() + limits::REQUEST_WAIT_MAX;
    let mut states = Vec::with_capacity(request.transactional_ids.len());
    for id in request.transactional_ids {
        let described = service.describe_transaction(caller, &id, &mut memory, deadline).await;
        states.push(state(id, described));
    }
    (DescribeTransactionsResponse::default().with_transaction_states(states), Some(memory))
}

fn state(id: TransactionalId, described: Result<DescribedTransaction, Kind>) -> TransactionState {
    let state = TransactionState::default().with_transactional_id(id);
    let DescribedTransaction { summary, topics } = match described {
        Ok(described) => described,
        Err(kind) => return state.with_error_code(kind.code()),
    };
    let topics = topics.into_iter().map(|named| {
        TopicData::default()
            .with_topic(TopicName(kafka_text(named.topic.as_str())))
            .with_partitions(named.partitions.into_iter().map(|(index, ())| index).collect())
    });
    state
        .with_transaction_state(StrBytes::from_static_str(summary.state.name()))
        .with_transaction_timeout_ms(summary.timeout_ms)
        .with_transaction_start_time_ms(summary.started.0)
        .with_producer_id(ProducerId(summary.producer.id.0))
        .with_producer_epoch(summary.producer.epoch.0)
        .with_topics(topics.collect())
}

impl ApiResponse for DescribeTransactionsResponse {
    type Request = DescribeTransactionsRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let refused = request.transactional_ids.into_iter().map(|id| state(id, Err(error.kind)));
        Self::default().with_transaction_states(refused.collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DescribeTransactionsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.transaction_states.iter().for_each(|state| count(state.error_code));
    }
}
