//! The offsets of a stage's consumer group. Its members have the default settings.

use super::*;

const GROUP: &str = "/consumers/pipeline.p.a.workers";

impl TestedPipeline {
    /// Joins the consumer group, and returns the member's first task.
    async fn join(&self) -> Result<Value> {
        let member = json!({"name": "w", "format": "json", "auto.commit.enable": "false"});
        self.rest.post(GROUP, &member).await?.json(200)?;
        let subscription = json!({"topics": ["pipeline.p.a.tasks"]});
        self.rest
            .post(&format!("{GROUP}/instances/w/subscription"), &subscription)
            .await?
            .json(204)?;
        let wait = Wait::new("a task", SOON);
        loop {
            let mut polled =
                self.rest.get(&format!("{GROUP}/instances/w/records")).await?.json(200)?;
            if let Some(task) = polled.pointer_mut("/0/value") {
                return Ok(task.take());
            }
            wait.pause().await?;
        }
    }
}

#[tokio::test]
async fn a_worker_without_offsets_begins_at_the_first_task() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-offsets")?;
    let (server, pipeline) = start(&scratch).await?;
    pipeline.order(0..1).await?;
    pipeline.apply(&chain()).await?;
    let task = pipeline.tasks("a", 1).await?.remove(0);
    server.ask_as_client("group delete pipeline.p.a.workers --yes").await?;
    ensure!(pipeline.join().await? == task);
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_task_whose_workers_keep_leaving_fails_and_frees_its_partition() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-crashes")?;
    // Each of the workers would wait for three seconds.
    let mut server = Ottla::new(&scratch, "server")?
        .env("OTTLA__KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "0s")
        .with_http()?;
    server.start().await?;
    topic::create(&server.bootstrap(), "orders", 1).await?;
    let pipeline = TestedPipeline::at(&server);
    pipeline.order(0..2).await?;
    pipeline
        .apply(&definition(json!([{"name": "a", "outputs": [{"name": "x"}], "retries": 0}])))
        .await?;
    let wait = Wait::new("the second task", SOON);
    let next = loop {
        let task = pipeline.join().await?;
        if task["source"]["value"] == 1 {
            break task;
        }
        pipeline.rest.delete(&format!("{GROUP}/instances/w")).await?.json(204)?;
        wait.pause().await?;
    };
    pipeline.succeed(&next, 1).await?;
    let status = pipeline.until("/counts/completed", 1).await?;
    ensure!(status["counts"]["failed"] == 1 && next["attempt"] == 1, "{status}");
    ensure!(pipeline.instance("0-0").await?["stages"][0]["error"].to_string().contains("crashed"));
    scratch.done();
    Ok(())
}
