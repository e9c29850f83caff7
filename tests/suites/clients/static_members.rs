//! Java consumers with a `group.instance.id` (KIP-345) are restarted without a rebalance, by both protocols.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::driver::{Client, Write};
use ottla_tests::java_members::JavaMembers;
use ottla_tests::ottla::Ottla;
use ottla_tests::{Scratch, topic};

use super::PARTITIONS;

const RECORDS: u64 = 100;

#[tokio::test]
async fn a_static_member_is_restarted_without_a_rebalance() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java");
    for protocol in ["classic", "consumer"] {
        let scratch = Scratch::new(&format!("static-members-{protocol}"))?;
        let server = Ottla::new(&scratch, "ottla")?;
        // Members learn of an assignment with a heartbeat, by default after five seconds.
        let mut server = server.env("OTTLA__CONSUMER_GROUPS__HEARTBEAT_INTERVAL", "300ms");
        server.start().await?;
        restart_one(&scratch, &server.bootstrap(), protocol).await.context(protocol)?;
        drop(server);
        scratch.done();
    }
    Ok(())
}

async fn restart_one(scratch: &Scratch, bootstrap: &str, protocol: &str) -> Result<()> {
    topic::create(bootstrap, "fruit", PARTITIONS as i32).await?;
    let write = Write {
        bootstrap,
        topic: "fruit",
        partitions: PARTITIONS,
        count: RECORDS,
        seed: 7,
        codec: "none",
        idempotent: true,
        pause: Duration::ZERO,
    };
    let mut members = JavaMembers::new(scratch, bootstrap, "fruit", "eaters");
    members.start_static(protocol, "first")?;
    members.start_static(protocol, "second")?;
    members.until(|reads| reads.owners == 2).await?;
    Client::Rdkafka.produce(&write).await?;
    let all = RECORDS as usize;
    let before = members.until(|reads| reads.records.len() == all && reads.is_settled()).await?;

    members.stop().await?;
    Client::Rdkafka.produce(&write).await?;
    members.start_static(protocol, "first")?;
    let after = members.until(|reads| reads.records.len() == 2 * all && reads.is_settled()).await?;
    after.check_repeats()?;
    // After a rebalance the other member would have had an assignment, too.
    ensure!(after.assignments == before.assignments + 1, "{before:?}, and then {after:?}");
    members.stop_all().await
}
