//! F01 to F05: faults between the upload of an object and its acknowledgement.

use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_env::delay;
use ottla_object_io::faults::FaultRates;
use ottla_test_kit::CallFaults;
use ottla_tests::clients::CALM;
use tokio::time::Instant;

use super::round::Round;
use super::{FAULTY, seconds};

/// Kills of a node during other faults.
const KILLS: usize = 3;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f01_uploaded_objects_without_a_commit_are_never_seen() -> Result<()> {
    ottla_tests::isolate!(Light);
    let mut round = Round::start("f01").await?;
    for _ in 0..KILLS {
        round.node.set_control_faults(CallFaults::NO_LEADER)?;
        delay(CALM).await;
        round.node.kill().await?;
        round.node.start_again().await?;
        delay(CALM).await;
    }
    let ended = round.finish().await?;
    let swept = ended.node.metric("ottla_sweep_objects_total", "orphan")?;
    ensure!(swept > 0.0, "no orphan was left to sweep");
    ended.close().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f02_commits_that_nobody_heard_of_are_found_by_the_retry() -> Result<()> {
    ottla_tests::isolate!(Light);
    let mut round = Round::start("f02").await?;
    for _ in 0..KILLS {
        let lost = CallFaults { lost_reply: 1.0, ..CallFaults::default() };
        round.node.set_control_faults(lost)?;
        delay(CALM).await;
        round.node.kill().await?;
        round.node.start_again().await?;
        delay(CALM).await;
    }
    round.finish().await?.close().await
}

/// Held calls take effect long after the replies to later ones.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f03_lost_late_and_doubled_calls_are_applied_once() -> Result<()> {
    ottla_tests::isolate!(Light);
    let round = Round::start("f03").await?;
    round.node.set_control_faults(CallFaults {
        lost_request: 0.1,
        lost_reply: 0.3,
        doubled: 0.1,
        held: 0.1,
        delay_max: Duration::from_millis(50),
    })?;
    delay(FAULTY).await;
    let held = round.node.release_calls().await?;
    ensure!(held > 0, "no call was held");
    round.finish().await?.close().await
}

/// Longer than the session lasts, so that the broker registers again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f04_a_leader_that_is_away_for_ten_seconds_costs_no_record() -> Result<()> {
    ottla_tests::isolate!(Light);
    let round = Round::start("f04").await?;
    round.node.set_control_faults(CallFaults::NO_LEADER)?;
    delay(seconds(10)).await;
    round.finish().await?.close().await
}

/// Abandonments and commits are late and repeated; so are the uploads themselves.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f05_an_upload_that_is_given_up_is_never_committed() -> Result<()> {
    ottla_tests::isolate!(Light);
    let round = Round::start("f05").await?;
    let faults =
        CallFaults { lost_reply: 0.3, held: 0.3, delay_max: CALM, ..CallFaults::default() };
    round.node.set_control_faults(faults)?;
    delay(CALM).await;
    // The leader loses its lease on a store without writes. A commit that is still undecided then
    // would block every abandonment, so calls succeed until the last uploaded object is committed.
    round.node.set_control_faults(CallFaults::default())?;
    delay(2 * CALM).await;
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
    let begin = Instant::now();
    while round.node.metric("ottla_objects_abandoned_total", "")? == 0.0 {
        ensure!(begin.elapsed() < seconds(40), "no upload was given up");
        delay(CALM / 10).await;
    }
    round.node.end_faults()?;
    delay(CALM).await;
    round.node.release_calls().await?;
    round.finish().await?.close().await
}
