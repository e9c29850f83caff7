//! UnregisterBroker (key 64), version 0.
//!
//! Ends the registration of a broker that died without a word, before its session does. A broker that
//! lives registers again at once.
//!
//! Sources: Kafka's `UnregisterBrokerRequest.json`, `ReplicationControlManager.unregisterBroker`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::{ApiKey, UnregisterBrokerRequest, UnregisterBrokerResponse};
use ottla_control_api::retry;
use tokio::time::Instant;

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::errors::{self, ApiError};
use crate::limits;
use crate::request::ErrorCodes;

pub(super) const HANDLER: Handler =
    Handler { key: ApiKey::UnregisterBroker, start: |request| Box::pin(request.respond(handle)) };

/// Answers a request.
async fn handle(
    context: &Context,
    _connection: &ConnectionInfo,
    _version: i16,
    request: UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    match unregister(context, request.broker_id.0).await {
        Ok(()) => UnregisterBrokerResponse::default().with_error_message(None),
        Err(error) => UnregisterBrokerResponse::default()
            .with_error_code(error.code())
            .with_error_message(error.text()),
    }
}

impl ErrorCodes for UnregisterBrokerResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

async fn unregister(context: &Context, id: i32) -> Result<(), ApiError> {
    let brokers = context.view.brokers();
    let Some(broker) = brokers.iter().find(|broker| broker.author.broker.0 == id) else {
        let message = format!("Broker ID {id} is not currently registered");
        return Err(ApiError::new(Kafka::BrokerIdNotRegistered, message));
    };
    let author = broker.author;
    let deadline = Instant::now() + limits::CHANGE_WAIT_MAX;
    let fence = || context.control.fence_broker(author);
    let fenced = retry(&context.random, Some(deadline), fence).await;
    fenced.map_err(|error| ApiError::new(errors::call(&error), error.to_string()))
}
