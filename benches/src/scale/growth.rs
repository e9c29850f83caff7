//! The extents of a real server beside those of the model in `control-plane/examples/state_growth`.

use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_benches::machine::beside_this_program;
use ottla_env::{Clock, delay};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::{Scratch, process, topic};
use tokio::process::Command;

use crate::table::Table;

const TOPIC: &str = "growing";
const PARTITIONS: i32 = 2_000;
/// The server gets the time to merge after so many objects, because the model's merges take none.
const PASS_OBJECTS: u32 = 32;
const PASS_TIME: Duration = Duration::from_secs(2);

/// See the module.
pub async fn run() -> Result<()> {
    let scratch = Scratch::new("scale-growth")?;
    let mut server = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__MERGE__AGE", "0ms")
        .env("OTTLA__MERGE__INTERVAL", "100ms");
    server.start().await?;
    topic::create_with(&server.bootstrap(), TOPIC, PARTITIONS, &[("ottla.write.class", "bulk")])
        .await?;
    let mut request = topic::produce_request(
        TOPIC,
        0,
        topic::batch(&["x".repeat(32)], Clock::system().now().0, None)?,
    );
    let data = &mut request.topic_data[0].partition_data;
    *data = (0..PARTITIONS).map(|index| data[0].clone().with_index(index)).collect();
    let mut client = RawClient::connect(&server.bootstrap()).await?;
    let table = Table::begin(&["objects written", "extents of the server", "extents of the model"]);
    for pass in 1..=40 {
        for _ in 0..PASS_OBJECTS {
            let response = client.call(version::PRODUCE, &request).await?;
            ensure!(
                response.responses[0].partition_responses.iter().all(|one| one.error_code == 0)
            );
        }
        delay(PASS_TIME).await;
        if pass % 10 == 0 {
            let objects = (pass * PASS_OBJECTS).to_string();
            let mut model = Command::new(beside_this_program("examples/state_growth")?);
            model.args(["extents", &PARTITIONS.to_string(), &objects]);
            let modelled = process::run(model, Duration::from_secs(300)).await?;
            let real = server.scrape().await?.sum("ottla_state_entries", &[("kind", "extent")]);
            table.row(&[objects, real.to_string(), modelled.trim().to_owned()]);
        }
    }
    server.stop().await?;
    scratch.done();
    Ok(())
}
