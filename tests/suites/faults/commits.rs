//! F01 to F05: faults between the upload of an object and its acknowledgement.

use std::time::Duration;

use anyhow::Result;
use ottla_env::delay;
use ottla_object_io::faults::FaultRates;
use ottla_test_kit::CallFaults;
use ottla_tests::clients::CALM;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Route, short_or};

use super::round::Round;
use super::{FAULTY, seconds};

/// Kills of a node during other faults.
fn kills() -> usize {
    short_or(2, 3)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f01_uploaded_objects_without_a_commit_are_never_seen() -> Result<()> {
    ottla_tests::isolate!(Light);
    let mut round = Round::of_uploads("f01").await?;
    for _ in 0..kills() {
        round.node.set_control_faults(CallFaults::NO_LEADER)?;
        delay(CALM).await;
        let wait = Wait::new("an upload without a commit", SOON);
        while round.node.surplus_objects().await?.is_empty() {
            wait.pause().await?;
        }
        round.node.kill().await?;
        round.node.start_again().await?;
        round.clients.until_caught_up().await?;
    }
    let ended = round.finish().await?;
    ended.node.until_counted("ottla_sweep_objects_total", "orphan", 1).await?;
    ended.close().await
}

async fn f02_commits_that_nobody_heard_of_are_found_by_the_retry(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let mut round = Round::on_route("f02", route).await?;
    for _ in 0..kills() {
        let lost = CallFaults { lost_reply: 1.0, ..CallFaults::default() };
        round.node.set_control_faults(lost)?;
        delay(CALM).await;
        round.node.kill().await?;
        round.node.start_again().await?;
        round.clients.until_caught_up().await?;
    }
    round.finish().await?.close().await
}
ottla_tests::on_both_routes!(
    f02_commits_that_nobody_heard_of_are_found_by_the_retry,
    flavor = "multi_thread",
    worker_threads = 2
);

/// Held calls take effect long after the replies to later ones.
async fn f03_lost_late_and_doubled_calls_are_applied_once(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let round = Round::on_route("f03", route).await?;
    round.node.set_control_faults(CallFaults {
        lost_request: 0.1,
        lost_reply: 0.3,
        doubled: 0.1,
        held: 0.1,
        delay_max: Duration::from_millis(50),
    })?;
    delay(FAULTY).await;
    let wait = Wait::new("a held call", SOON);
    while round.node.release_calls().await? == 0 {
        wait.pause().await?;
    }
    round.finish().await?.close().await
}
ottla_tests::on_both_routes!(
    f03_lost_late_and_doubled_calls_are_applied_once,
    flavor = "multi_thread",
    worker_threads = 2
);

/// Longer than the session lasts, so that the broker registers again.
async fn f04_a_leader_that_is_away_for_ten_seconds_costs_no_record(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let round = Round::on_route("f04", route).await?;
    round.node.set_control_faults(CallFaults::NO_LEADER)?;
    delay(seconds(10)).await;
    round.finish().await?.close().await
}
ottla_tests::on_both_routes!(
    f04_a_leader_that_is_away_for_ten_seconds_costs_no_record,
    flavor = "multi_thread",
    worker_threads = 2
);

/// Abandonments and commits are late and repeated; so are the uploads themselves.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f05_an_upload_that_is_given_up_is_never_committed() -> Result<()> {
    ottla_tests::isolate!(Light);
    let round = Round::of_uploads("f05").await?;
    let faults =
        CallFaults { lost_reply: 0.3, held: 0.3, delay_max: CALM, ..CallFaults::default() };
    round.node.set_control_faults(faults)?;
    delay(CALM).await;
    // The leader loses its lease on a store without writes. A commit that is still undecided then
    // would block every abandonment, so calls succeed until the last uploaded object is committed.
    round.node.set_control_faults(CallFaults::default())?;
    round.clients.until_caught_up().await?;
    round.node.store().set_rates(FaultRates {
        write_failed_before: 0.7,
        write_late: 1.0,
        late_by: seconds(3),
        ..FaultRates::default()
    });
    delay(FAULTY).await;
    round.node.set_control_faults(faults)?;
    // Uploads are abandoned after ten seconds; the control plane must then commit the abandonment,
    // too.
    round.node.until_counted("ottla_objects_abandoned_total", "", 1).await?;
    round.node.end_faults()?;
    round.clients.until_caught_up().await?;
    round.node.release_calls().await?;
    round.finish().await?.close().await
}
