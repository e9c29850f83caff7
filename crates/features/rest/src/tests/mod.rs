//! The statuses and formats of the routes, on a broker in memory.

mod events;
mod instances;
mod listener;
mod queues;
mod reads;
mod schemas;
mod writes;

use anyhow::Result;
use ottla_registry::Registry;
use ottla_route_kit::MemoryBroker;
use ottla_route_kit::api_client::ApiClient;
use ottla_route_kit::rest_calls::{
    acknowledge, column, create_instance, fetch, media_type, numbers, poll, produce,
    produce_numbers, subscribe,
};

use crate::{RestState, http_api};

async fn start() -> Result<(MemoryBroker, ApiClient)> {
    let broker = MemoryBroker::start().await?;
    let state = RestState::start(broker.service(), Registry::new(broker.service()));
    let client = broker.serve(http_api(state));
    Ok((broker, client))
}
