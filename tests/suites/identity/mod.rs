//! Who a node is: names that lead to other nodes, ids that two processes have, and automatic ids.

mod node_ids;
mod stale_names;

use anyhow::Result;
use ottla_env::Clock;
use ottla_tests::topic;
use ottla_tests::wait::{SOON, Wait};

const TOPIC: &str = "events";

/// Sends a record until a broker acknowledges it.
async fn until_written(bootstrap: &str) -> Result<()> {
    let batch = topic::batch(&["v".to_owned()], Clock::system().now().0, None)?;
    let request = topic::produce_request(TOPIC, 0, batch);
    let wait = Wait::new("an acknowledged record", SOON);
    while topic::produce_one(bootstrap, &request).await?.0 != 0 {
        wait.pause().await?;
    }
    Ok(())
}
