//! The findings and the metrics of pipelines.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, http};
use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use serde_json::json;

use super::PipelineSite;

/// Four stages that get a task at once.
const STAGES: &str = "echo '
topics: [{name: payments}]
pipelines:
  - name: billing
    source: payments
    stages: [{name: classic}, {name: http}, {name: lonely}, {name: strict}]
' | ottla apply -f -; echo 1 | ottla topic produce payments";

/// Waits until the findings about pipelines and groups have exactly these messages.
async fn until_found(site: &PipelineSite, expected: &[&str]) -> Result<()> {
    let wait = Wait::new("the findings", SOON);
    loop {
        let printed = site.run("ottla doctor -o json || test $? = 10", 0).await?;
        let report: serde_json::Value = serde_json::from_str(&printed)?;
        let findings = report["items"].as_array().into_iter().flatten();
        let messages = findings.filter_map(|finding| finding["message"].as_str());
        if messages.filter(|message| message.contains("billing")).eq(expected.iter().copied()) {
            return Ok(());
        }
        wait.pause().await.with_context(|| format!("expected {expected:?}: {printed}"))?;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_stage_without_workers_of_a_running_pipeline_is_reported() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipelines-signals")?;
    // A finding needs 50 s with the defaults.
    let node = Ottla::new(&scratch, "ottla")?
        .env("OTTLA__MONITORING__INTERVAL", "500ms")
        .env("OTTLA__MONITORING__STALL_TIME", "1s")
        .env("OTTLA__KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "0s");
    let site = PipelineSite::start_with(&scratch, node, Vec::new()).await?;
    site.run(STAGES, 0).await?;
    let [classic, of_http, lonely, strict] = ["classic", "http", "lonely", "strict"]
        .map(|stage| format!("stage {stage} of pipeline billing has tasks and no workers"));
    until_found(&site, &[&classic, &of_http, &lonely, &strict]).await?;

    // Two workers take their tasks, and are busy with them.
    let consumer: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", site.node.bootstrap())
        .set("group.id", "pipeline.billing.classic.workers")
        .create()?;
    consumer.subscribe(&["pipeline.billing.classic.tasks"])?;
    let wait = Wait::new("a task", SOON);
    while consumer.poll(Duration::ZERO).transpose()?.is_none() {
        wait.pause().await?;
    }
    let fetch = json!({"topics": ["pipeline.billing.http.tasks"], "timeout": 30_000});
    let fetched =
        site.node.rest().post("/queues/pipeline.billing.http.queue/fetch", &fetch).await?;
    ensure!(fetched.json(200)?["records"][0].is_object(), "{}", fetched.text());
    site.run(r#"answer billing.strict 1 '"error": "no", "retry": false'"#, 0).await?;
    until_found(&site, &[&lonely]).await?;

    let (_, series) = http::get(site.node.admin_port(), "/metrics/cluster").await?;
    for line in [
        r#"ottla_pipeline_instances{namespace="default",pipeline="billing",state="running"} 1"#,
        r#"ottla_pipeline_tasks{namespace="default",pipeline="billing",stage="lonely",state="waiting"} 1"#,
        r#"ottla_pipeline_paused{namespace="default",pipeline="billing"} 0"#,
    ] {
        ensure!(series.contains(line), "{line} is missing: {series}");
    }
    ensure!(!http::get(site.node.admin_port(), "/metrics").await?.1.contains("billing"));

    site.run("ottla pipeline pause billing", 0).await?;
    until_found(&site, &[]).await?;
    let finish = r#"ottla pipeline resume billing
        for stage in classic http lonely; do answer billing.$stage 1 '"outputs": {}'; done"#;
    site.run(finish, 0).await?;
    until_found(&site, &["pipeline billing has 1 failed instance"]).await?;
    site.run("ottla pipeline discard billing --yes; ottla topic delete payments --yes", 0).await?;
    site.says(
        "until ottla doctor | grep -A9 'billing has been failing'; do sleep 1; done",
        0,
        &["payments"],
    )
    .await?;
    drop(consumer);
    scratch.done();
    Ok(())
}
