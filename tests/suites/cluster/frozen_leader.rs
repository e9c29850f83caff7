//! The leader of the controllers does not run for a while, and does not know it when it continues.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use ottla_tests::real_clients::RealClients;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, http, short_or};
use serde_json::Value;

use super::{ZONES, start_cluster};

/// Time of a freeze.
const FROZEN: Duration = Duration::from_secs(9);
const FROZEN_LONG: Duration = Duration::from_secs(60);
/// Time in which a question is on its way to a frozen process.
const SENT_WITHIN: Duration = Duration::from_millis(100);

/// Waits while a controller is frozen, for longer than the others keep their connections to it.
pub(super) async fn stay_frozen() {
    delay(short_or(FROZEN, FROZEN_LONG)).await;
}

/// The Raft term, as a node has it from the leader: a linearizable read.
async fn term(admin_port: u16) -> Result<u64> {
    let wait = Wait::new("a report from the leader", SOON);
    loop {
        let (status, answer) = http::get(admin_port, "/cluster").await?;
        if status == 200 {
            let report: Value = serde_json::from_str(&answer)?;
            return report["term"].as_u64().context("a report without a term");
        }
        wait.pause().await.with_context(|| format!("{status}: {answer}"))?;
    }
}

/// Commits wait in the sockets of the frozen leader, and it reads them when it continues. If it acknowledged one, records
/// would be lost or doubled, which the clients check.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_resume_beside_a_frozen_leader_that_answers_nothing_stale_later() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("cluster-frozen-leader")?;
    let (_store, mut cluster) = start_cluster(&scratch, &ZONES).await?;
    let clients = RealClients::start(&cluster.bootstrap()).await?;
    clients.until_progress().await?;
    let leader = cluster.leader().await?;
    let frozen = cluster.controllers[leader].admin_port();
    let broker = cluster.brokers[0].admin_port();
    let before = term(broker).await?;

    cluster.controllers[leader].process()?.signal("STOP").await?;
    stay_frozen().await;
    clients.until_progress().await?;
    let present = term(broker).await?;
    ensure!(present > before, "no other controller leads in term {present}");
    // The question is there before the frozen leader can hear of the other one.
    let question = tokio::spawn(term(frozen));
    delay(SENT_WITHIN).await;
    cluster.controllers[leader].process()?.signal("CONT").await?;
    let answered = question.await??;
    ensure!(answered >= present, "it answered for term {answered} in term {present}");

    clients.until_progress().await?;
    let summary = clients.stop().await?;
    println!("a frozen leader: {summary:?}");
    scratch.done();
    Ok(())
}
