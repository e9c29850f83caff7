//! ListTransactions (key 66), versions 0–2: the transactional ids that this broker coordinates.
//!
//! Clients ask every broker. Kafka's states that do not occur here are known in a filter, and match nothing.
//!
//! - 1: a filter by duration (KIP-994)
//! - 2: a filter by a regular expression (KIP-1152)
//!
//! Sources: KIP-664, `ListTransactionsRequest.json`, `TransactionStateManager.listTransactionStates`.

use kafka_protocol::messages::list_transactions_response::TransactionState as ListedTransaction;
use kafka_protocol::messages::{
    ListTransactionsRequest, ListTransactionsResponse, ProducerId as WireId, TransactionalId,
};
use kafka_protocol::protocol::StrBytes;
use ottla_model::ProducerId;
use ottla_model::TransactionState::{self, CompleteAbort, CompleteCommit, Empty, Ongoing};
use ottla_service::{Caller, Service, ServiceError, TransactionFilter};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::text::kafka_text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ListTransactions,
    start: |request| request.respond_with_memory(handle),
    refuse: request::refuse::<ListTransactionsResponse>,
};

const STATES: [TransactionState; 4] = [Empty, Ongoing, CompleteCommit, CompleteAbort];
const KAFKA_ONLY_STATES: [&str; 4] = ["PrepareCommit", "PrepareAbort", "PrepareEpochFence", "Dead"];

/// Handles a request. The reservation is the memory of the response.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: ListTransactionsRequest,
) -> (ListTransactionsResponse, Option<Reservation>) {
    let listed = service.list_transactions(caller, &filter(&request)).await;
    let (listed, memory) = match listed {
        Ok(listed) => listed,
        Err(kind) => return (ApiResponse::refusal(request, version, &kind.into()), None),
    };
    let states = listed.into_iter().map(|one| {
        ListedTransaction::default()
            .with_transactional_id(TransactionalId(kafka_text(one.id.as_str())))
            .with_producer_id(WireId(one.producer.id.0))
            .with_transaction_state(StrBytes::from_static_str(one.state.name()))
    });
    let mut unknown = request.state_filters;
    unknown.retain(|name| {
        !STATES
            .map(TransactionState::name)
            .iter()
            .chain(&KAFKA_ONLY_STATES)
            .any(|known| *known == name.as_str())
    });
    let response = ListTransactionsResponse::default().with_unknown_state_filters(unknown);
    (response.with_transaction_states(states.collect()), Some(memory))
}

fn filter(request: &ListTransactionsRequest) -> TransactionFilter {
    let (names, ids) = (&request.state_filters, &request.producer_id_filters);
    let is_named =
        |state: &TransactionState| names.iter().any(|name| name.as_str() == state.name());
    let pattern = request.transactional_id_pattern.as_deref().filter(|text| !text.is_empty());
    TransactionFilter {
        states: (!names.is_empty()).then(|| STATES.into_iter().filter(is_named).collect()),
        producers: (!ids.is_empty()).then(|| ids.iter().map(|id| ProducerId(id.0)).collect()),
        older_than_ms: Some(request.duration_filter).filter(|ms| *ms >= 0),
        pattern: pattern.map(str::to_owned),
    }
}

impl ApiResponse for ListTransactionsResponse {
    type Request = ListTransactionsRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for ListTransactionsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}
