//! Mistakes and omissions of operators.

use std::time::Duration;

use anyhow::{Result, ensure};
use kafka_protocol::messages::OffsetFetchRequest;
use ottla_env::delay;
use ottla_tests::cluster::{Cluster, FIRST_BROKER};
use ottla_tests::member::{Member, group_id};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, topic};

use super::{run, until_found, until_healthy};

const RETENTION: &str = "OTTLA__KAFKA__OFFSETS_RETENTION";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_differing_setting_is_reported_and_logged() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("health-settings")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a"], None)?;
    cluster.brokers[0].set_env(RETENTION, "90d");
    cluster.start().await?;
    let line = until_found(&cluster.controllers[0], "settings_differ", None).await?;
    let values = r#"kafka.offsets_retention differs: "7d" on node 1, "90d" on node 11"#;
    ensure!(line.contains(values), "{line}");
    cluster.brokers[0].until_logged(&["fault began", "kafka.offsets_retention", "90d"]).await?;

    cluster.brokers[0].stop().await?;
    cluster.brokers[0].set_env(RETENTION, "168h");
    cluster.start().await?;
    until_healthy(&cluster.controllers[0]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_jobs_and_a_lack_of_compactors_are_reported() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("health-jobs")?;
    let objects = format!("file://{}", scratch.path().join("objects").display());
    let mut cluster = Cluster::new(&scratch, 1, &["a"], None)?
        .with_compactor(&scratch, |node| Ok(node.flag("--object-store", &objects)))?;
    cluster.start().await?;
    let asked = &cluster.brokers[0];
    for job in ["merge", "sweep"] {
        asked.succeed(&format!("{job} pause")).await?;
        let line = until_found(asked, "job_paused", None).await?;
        ensure!(line == format!("the {job} is paused; run `ottla {job} resume`"), "{line}");
        asked.run_beside(&format!("{job} resume")).await?;
        until_healthy(asked).await?;
    }

    cluster.compactors[0].stop().await?;
    let line = until_found(&cluster.brokers[0], "no_compactor", None).await?;
    let printed = run(&cluster.brokers[0], "cluster health").await?;
    ensure!(!printed.errors.contains("vanished"), "it has left: {line}, {printed:?}");
    cluster.start().await?;
    until_healthy(&cluster.brokers[0]).await?;
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_that_hangs_and_then_vanishes_is_reported_until_it_is_forgotten() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("health-vanished")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a", "a"], None)?;
    cluster.start().await?;
    let gone = FIRST_BROKER + 1;
    cluster.brokers[1].process()?.signal("STOP").await?;
    // Its session may be over already on a busy machine.
    let hanging = run(&cluster.brokers[0], "cluster health").await?;
    ensure!(hanging.errors.contains(&format!(" {gone} at ")), "{hanging:?}");
    cluster.brokers[1].kill().await?;
    let asked = &cluster.brokers[0];
    let line = until_found(asked, "broker_vanished", Some(gone)).await?;
    let forget = format!("node forget {gone}");
    ensure!(line.contains(&forget), "{line}");
    asked.ask(&format!("{forget} --dry-run")).await?;
    until_found(asked, "broker_vanished", Some(gone)).await?;
    asked.ask(&format!("{forget} --yes")).await?;
    until_healthy(asked).await?;
    scratch.done();
    Ok(())
}

/// Commits an offset of a group without members.
async fn commit_offset(broker: &Ottla, group: &str) -> Result<()> {
    let mut client = RawClient::connect(&broker.bootstrap()).await?;
    let wait = Wait::new("a committed offset", SOON);
    while let Err(error) = Member::outside(group).commit(&mut client, "t", 7).await {
        wait.pause().await.map_err(|late| error.context(late))?;
    }
    Ok(())
}

async fn has_offset(broker: &Ottla, group: &str) -> Result<bool> {
    let mut client = RawClient::connect(&broker.bootstrap()).await?;
    let request = OffsetFetchRequest::default().with_group_id(group_id(group)).with_topics(None);
    let wait = Wait::new("the offsets of a group", SOON);
    loop {
        match client.call(version::OFFSET_FETCH, &request).await? {
            fetched if fetched.error_code == 0 => return Ok(!fetched.topics.is_empty()),
            _ => wait.pause().await?,
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_brokers_longer_offsets_retention_applies_once_the_upgrade_is_finalized()
-> Result<()> {
    ottla_tests::isolate!(Light);
    const LEVEL_MAX: &str = "OTTLA__NODE__FEATURE_LEVEL_MAX";
    let scratch = Scratch::new("health-retention")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a"], None)?;
    cluster.brokers[0].set_env(RETENTION, "90d");
    let controller = &mut cluster.controllers[0];
    controller.set_env(RETENTION, "1s");
    controller.set_env(LEVEL_MAX, "7");
    controller.start_within(SOON).await?;
    controller.stop().await?;
    controller.set_env(LEVEL_MAX, "8");
    cluster.start().await?;
    let broker = &cluster.brokers[0];
    topic::create(&broker.bootstrap(), "t", 1).await?;
    commit_offset(broker, "before").await?;
    let wait = Wait::new("the expiry of an offset at feature level 7", SOON);
    while has_offset(broker, "before").await? {
        wait.pause().await?;
    }

    cluster.ask("cluster upgrade finalize --level 8 --yes").await?;
    broker.until_logged(&["declared kafka.offsets_retention"]).await?;
    commit_offset(broker, "after").await?;
    // The controller's retention, and several of its looks for expired groups.
    delay(Duration::from_secs(4)).await;
    ensure!(has_offset(broker, "after").await?, "the controller's retention has applied");
    scratch.done();
    Ok(())
}
