//! An application changes its protocol while it is stopped. Its offsets and internal topics remain.

use anyhow::Result;
use ottla_tests::Scratch;

use super::application::{GROUP, WordCount, stop};
use super::{SHORT_HEARTBEATS, start_node};

#[tokio::test]
async fn a_classic_application_continues_in_a_streams_group_and_back() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("streams-groups-migration")?;
    let node = start_node(&scratch).await?;
    let mut count = WordCount::new(&scratch, &node.bootstrap()).await?;
    count.configure(SHORT_HEARTBEATS).await?;
    for (protocol, kind) in [("classic", "Classic"), ("streams", "Streams"), ("classic", "Classic")]
    {
        // These words arrive while no instance runs.
        count.send(500)?;
        let instance = count.start("first", &[&format!("group.protocol={protocol}")])?;
        count.count_more(500).await?;
        count.tools.expect("groups", "--list", &[&format!("{GROUP} {kind}")]).await?;
        stop(instance).await?;
    }
    scratch.done();
    Ok(())
}
