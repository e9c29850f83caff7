//! The status of jobs that cannot work: their state, their lag and their losses, in `ottla job list` and `ottla doctor`.

use anyhow::{Context, Result, ensure};
use ottla::Record;
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use serde_json::Value;

/// A node that observes twice a second. With the defaults, a finding takes up to a minute.
pub fn watchful(node: Ottla) -> Ottla {
    node.env("OTTLA__MONITORING__INTERVAL", "500ms").env("OTTLA__MONITORING__STALL_TIME", "1s")
}

/// Waits until `ottla job list` shows the job of a kind as wanted, and returns it.
pub async fn until_job(node: &Ottla, kind: &str, wanted: impl Fn(&Value) -> bool) -> Result<Value> {
    let wait = Wait::new("a status of the job", SOON);
    loop {
        let printed = node.ask(&format!("job list --kind {kind} -o json")).await;
        let list: Value = serde_json::from_str(printed.as_deref().unwrap_or("null"))?;
        if list["items"][0].is_object() && wanted(&list["items"][0]) {
            return Ok(list["items"][0].clone());
        }
        wait.pause().await.with_context(|| format!("the last was {printed:?}"))?;
    }
}

/// Waits until `ottla doctor` has a finding, or lacks it.
pub async fn until_finding(node: &Ottla, id: &str, is_expected: bool) -> Result<()> {
    let wait = Wait::new("the finding", SOON);
    loop {
        let (_, report, errors) = node.run_beside("doctor -o json").await?;
        let is_observed = report.contains("items") && !report.contains("not_observed");
        if is_observed && report.contains(&format!("\"{id}\"")) == is_expected {
            return Ok(());
        }
        wait.pause().await.with_context(|| format!("{id}: {report}{errors}"))?;
    }
}

async fn produce(node: &Ottla, topic: &str, count: usize) -> Result<()> {
    let records: Vec<Record> = (0..count).map(|_| Record::new("{}")).collect();
    ottla::connect(&node.bootstrap()).await?.producer().await?.send(topic, records).await?;
    Ok(())
}

#[tokio::test]
async fn a_link_shows_the_lag_that_it_cannot_fetch_and_the_records_that_it_has_missed() -> Result<()>
{
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("job-status-link")?;
    let mut east = Ottla::new(&scratch, "east")?
        .env("OTTLA__SECURITY__AUTHORIZATION", "true")
        .env("OTTLA__SECURITY__ALLOW_EVERYONE_IF_NO_ACL_FOUND", "true");
    let mut west = watchful(Ottla::new(&scratch, "west")?);
    tokio::try_join!(east.start(), west.start())?;
    let acl = async |change: &str| {
        east.ask_as_client(&format!("acl {change} User:ANONYMOUS --topic orders")).await
    };
    east.ask_as_client("topic create orders --partitions 1").await?;
    acl("create --operation all --allow-principal").await?;
    west.ask(&format!("link create east --source {}", east.bootstrap())).await?;
    until_job(&west, "link", |job| job["state"] == "running" && job["progress"]["lag"] == 0)
        .await?;
    west.ask("link status east --wait 60s").await?;

    acl("create --operation read --deny-principal").await?;
    until_job(&west, "link", |job| job["state"] == "failing").await?;
    produce(&east, "orders", 7).await?;
    until_job(&west, "link", |job| job["progress"]["lag"] == 7).await?;
    until_finding(&west, "link_failing", true).await?;

    east.ask_as_client("topic trim orders --partition 0 --before-offset 5 --yes").await?;
    acl("create --operation describe --deny-principal").await?;
    until_job(&west, "link", |job| job["state"] == "failing" && job["progress"]["lag"].is_null())
        .await?;
    let listed = west.ask("link list").await?;
    ensure!(listed.contains("unknown") && listed.contains("denies DESCRIBE"), "{listed}");

    for operation in ["read", "describe"] {
        acl(&format!("delete --yes --operation {operation} --deny-principal")).await?;
    }
    let job = until_job(&west, "link", |job| {
        job["state"] == "running" && job["progress"]["position"] == 7
    })
    .await?;
    ensure!(job["losses"]["unacknowledgedLost"] == 5, "{job}");
    until_finding(&west, "job_lost_records", true).await?;

    west.ask("link pause east").await?;
    east.ask_as_client("topic delete orders --yes").await?;
    west.ask("link resume east").await?;
    until_job(&west, "link", |job| job["losses"]["hasUncountedLoss"] == true).await?;
    scratch.done();
    Ok(())
}

const PIPELINE: &str = "pipelines: [{name: audit, source: orders, stages: [{name: check}]}]";

#[tokio::test]
async fn losses_and_rejections_outlast_a_restart_and_their_job_until_they_are_acknowledged()
-> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("job-status-losses")?;
    let mut node = watchful(Ottla::new(&scratch, "ottla")?);
    node.start().await?;
    let table = "--config ottla.iceberg.mode=schema --config ottla.iceberg.lag.ms=1000";
    node.ask_as_client(&format!("topic create sales --partitions 1 {table}")).await?;
    node.ask_as_client("topic create orders --partitions 1").await?;
    let file = scratch.path().join("pipeline.yaml");
    std::fs::write(&file, PIPELINE)?;
    node.succeed(&format!("apply -f {}", file.display())).await?;
    node.ask("pipeline pause audit").await?;

    produce(&node, "sales", 4).await?;
    produce(&node, "orders", 6).await?;
    until_job(&node, "pipeline", |job| job["state"] == "paused" && job["progress"]["lag"] == 6)
        .await?;
    node.ask_as_client("topic trim orders --partition 0 --before-offset 5 --yes").await?;
    node.ask("pipeline resume audit").await?;
    until_job(&node, "pipeline", |job| job["losses"]["lost"] == 5).await?;
    until_job(&node, "table", |job| job["state"] == "rejecting" && job["losses"]["rejected"] == 4)
        .await?;
    let described = node.ask("table describe sales").await?;
    ensure!(described.contains("failing") && described.contains("rejects"), "{described}");

    node.ask("pipeline delete audit --yes").await?;
    node.kill().await?;
    node.start().await?;
    until_job(&node, "pipeline", |job| job["state"] == "deleted").await?;
    until_finding(&node, "job_lost_records", true).await?;
    until_finding(&node, "job_rejects_input", true).await?;

    let printed = node.ask("job acknowledge pipeline audit").await?;
    ensure!(printed.contains("5 lost records"), "{printed}");
    node.ask("job acknowledge table sales").await?;
    until_finding(&node, "job_lost_records", false).await?;
    until_finding(&node, "job_rejects_input", false).await?;
    ensure!(!node.ask("job list").await?.contains("audit"));
    let unknown = node.ask("job acknowledge pipeline audit").await.unwrap_err();
    ensure!(format!("{unknown:#}").contains("has no job"), "{unknown:#}");
    scratch.done();
    Ok(())
}
