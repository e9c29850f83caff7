//! An operator fails a running instance, or runs a completed one again. Late results count, or are in the history.

use ottla_tests::raw::RawClient;

use super::*;

impl TestedPipeline {
    async fn last_detail(&self, id: &str) -> Result<String> {
        let instance = self.instance(id).await?;
        let last = instance["history"].as_array().and_then(|events| events.last());
        Ok(last.context("no history")?["detail"].to_string())
    }
}

#[tokio::test]
async fn an_instance_is_failed_retried_and_run_again() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-overrule")?;
    let (server, pipeline) = start(&scratch).await?;
    pipeline.order(0..1).await?;
    pipeline.apply(&definition(json!([{"name": "a", "outputs": [{"name": "x"}]}]))).await?;
    let first = pipeline.tasks("a", 1).await?.remove(0);
    let named = json!({"instance": "0-0"});
    pipeline.operate("rerun", named.clone()).await?.json(409)?;
    pipeline.operate("fail", json!({"instance": "0-0", "reason": "cancelled"})).await?.json(200)?;
    pipeline.operate("fail", named.clone()).await?.json(404)?;
    ensure!(pipeline.last_detail("0-0").await?.contains("cancelled"));
    pipeline.succeed(&first, "after the failure").await?;
    let status = pipeline.until("/stages/0/ignored", 1).await?;
    ensure!(status["counts"]["failed"] == 1 && status["counts"]["running"] == 0, "{status}");
    ensure!(pipeline.last_detail("0-0").await?.contains("too late"));

    for (run, operation) in [(2, "retry"), (3, "rerun")] {
        pipeline.operate(operation, named.clone()).await?.json(200)?;
        let task = pipeline.tasks("a", run).await?.remove(run - 1);
        ensure!(task["run"] == run && task["source"] == first["source"], "{task}");
        pipeline.succeed(&task, run).await?;
        pipeline.until("/counts/completed", run - 1).await?;
    }
    pipeline.succeed(&first, "after the end").await?;
    pipeline.until("/stages/0/ignored", 2).await?;
    ensure!(pipeline.last_detail("0-0").await?.contains("too late"));
    ensure!(pipeline.outputs("a").await? == json!([2, 3]));

    // The number of a discarded run is not used again.
    pipeline.operate("rerun", named.clone()).await?.json(200)?;
    pipeline.tasks("a", 4).await?;
    for operation in ["fail", "discard", "rerun"] {
        pipeline.operate(operation, named.clone()).await?.json(200)?;
    }
    let task = pipeline.tasks("a", 5).await?.remove(4);
    ensure!(task["run"] == 5, "{task}");
    pipeline.succeed(&task, 5).await?;
    pipeline.until("/counts/completed", 3).await?;

    let mut client = RawClient::connect(&server.bootstrap()).await?;
    topic::delete_records(&mut client, "orders", 1).await?;
    let refusal = pipeline.operate("rerun", named).await?.json(404)?;
    ensure!(refusal.to_string().contains("no longer has the record"), "{refusal}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn restarts_of_the_engine_delay_no_time_out_and_the_late_result_counts() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-late")?;
    let (_server, pipeline) = start(&scratch).await?;
    pipeline.order(0..2).await?;
    let stages =
        json!([{"name": "a", "outputs": [{"name": "x"}], "timeoutMs": 3_000, "retries": 0}]);
    pipeline.apply(&definition(stages)).await?;
    let slow = pipeline.tasks("a", 2).await?.remove(0);
    pipeline.answer(&slow, json!({"started": true})).await?;
    let wait = Wait::new("the time-out", SOON);
    let other = json!({"instance": "0-1"});
    while pipeline.instance("0-0").await?["state"] != "failed" {
        for operation in ["fail", "retry"] {
            pipeline.operate(operation, other.clone()).await?.json(200)?;
        }
        pipeline.until("/counts/queued", 0).await?;
        wait.pause().await?;
    }
    pipeline.succeed(&slow, "late").await?;
    pipeline.until("/counts/completed", 1).await?;
    ensure!(pipeline.outputs("a").await? == json!(["late"]));
    scratch.done();
    Ok(())
}
