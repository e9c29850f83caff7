//! Mistakes and omissions of operators.

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::cluster::{Cluster, FIRST_BROKER};

use super::{run, until_found, until_healthy, until_logged};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_differing_setting_is_reported_and_logged() -> Result<()> {
    ottla_tests::isolate!(Light);
    const RETENTION: &str = "OTTLA__KAFKA__OFFSETS_RETENTION";
    let scratch = Scratch::new("health-settings")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a"], None)?;
    cluster.brokers[0].set_env(RETENTION, "90d");
    cluster.start().await?;
    let line = until_found(&cluster.controllers[0], "settings_differ", None).await?;
    let values = r#"kafka.offsets_retention differs: "7d" on node 1, "90d" on node 11"#;
    ensure!(line.contains(values), "{line}");
    until_logged(&cluster.brokers[0], &["fault began", "kafka.offsets_retention", "90d"]).await?;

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
        let (status, _, errors) = asked.run_beside(&format!("{job} pause")).await?;
        ensure!(status.success(), "{errors}");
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
