//! The REST API: records in all formats, consumer instances at any broker, tails, queues and CloudEvents.

mod administration;
mod cluster;
mod conformance;
mod events;
mod instances;
mod kafka;
mod listeners;
mod logins;
mod manual;
mod reads;
mod rights;
mod writes;

use anyhow::Result;
use ottla_route_kit::SeparatedStream;
use ottla_route_kit::rest_calls::{
    acknowledge, create_instance, fetch, media_type, numbers, poll, produce, produce_numbers,
    subscribe,
};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;

async fn start(scratch: &Scratch) -> Result<Ottla> {
    let mut server = Ottla::new(scratch, "server")?.with_http()?;
    server.start().await?;
    Ok(server)
}
