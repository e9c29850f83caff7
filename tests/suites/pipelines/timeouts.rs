//! A time-out runs only while a worker has the task.

use kafka_protocol::messages::MetadataRequest;
use ottla_test_kit::share::requests::{self, SessionRequests};
use ottla_tests::raw::RawClient;

use super::*;

fn impatient(retries: u32) -> Value {
    definition(
        json!([{"name": "a", "outputs": [{"name": "x"}], "timeoutMs": 200, "retries": retries}]),
    )
}

impl TestedPipeline {
    async fn until_unserved(&self) -> Result<Value> {
        let wait = Wait::new("a stage without workers", SOON);
        loop {
            let status = self.status().await?;
            if status["stages"][0]["unservedSince"].is_number() {
                return Ok(status);
            }
            wait.pause().await.with_context(|| status.to_string())?;
        }
    }

    /// Locks the next task of the queue.
    async fn lock_task(&self) -> Result<Value> {
        let body = json!({"topics": ["pipeline.p.a.tasks"], "format": "json", "max_records": 1, "timeout": 1_000});
        let wait = Wait::new("a task in the queue", SOON);
        loop {
            let mut fetched =
                self.rest.post("/queues/pipeline.p.a.queue/fetch", &body).await?.json(200)?;
            if let Some(record) = fetched.pointer_mut("/records/0") {
                return Ok(record.take());
            }
            wait.pause().await?;
        }
    }

    async fn accept(&self, record: &Value) -> Result<()> {
        let body = json!({"acknowledgements": [{"receipt": record["receipt"]}]});
        self.rest.post("/queues/pipeline.p.a.queue/acknowledge", &body).await?.json(200).map(drop)
    }
}

#[tokio::test]
async fn a_task_times_out_once_a_queue_has_delivered_it() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-queue")?;
    let (_server, pipeline) = start(&scratch).await?;
    pipeline.order(0..1).await?;
    pipeline.apply(&impatient(2)).await?;
    let status = pipeline.until_unserved().await?;
    ensure!(status["stages"][0]["waiting"] == 1, "{status}");
    pipeline.tasks("a", 1).await?;

    // The worker drops the first task, keeps the lock of the second, and answers the third.
    pipeline.accept(&pipeline.lock_task().await?).await?;
    let kept = pipeline.lock_task().await?;
    ensure!(kept["value"]["attempt"] == 2, "{kept}");
    pipeline.tasks("a", 3).await?;
    ensure!(pipeline.instance("0-0").await?["stages"][0]["state"] == "running");
    pipeline.succeed(&pipeline.tasks("a", 3).await?[2], "third").await?;
    pipeline.until("/counts/completed", 1).await?;
    let history = column(&pipeline.instance("0-0").await?["history"], "/kind");
    ensure!(
        history == json!(["issued", "timedOut", "issued", "timedOut", "issued", "completed"]),
        "{history}"
    );
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_silent_consumer_with_default_settings_gets_earlier_tasks_and_fails_them() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-consumer")?;
    let (_server, pipeline) = start(&scratch).await?;
    pipeline.order(0..1).await?;
    pipeline.apply(&impatient(1)).await?;
    pipeline.tasks("a", 1).await?;
    let group = "/consumers/pipeline.p.a.workers";
    pipeline.rest.post(group, &json!({"name": "w", "format": "json"})).await?.json(200)?;
    let subscription = json!({"topics": ["pipeline.p.a.tasks"]});
    pipeline
        .rest
        .post(&format!("{group}/instances/w/subscription"), &subscription)
        .await?
        .json(204)?;
    let wait = Wait::new("the first task", SOON);
    let polled = loop {
        let polled = pipeline.rest.get(&format!("{group}/instances/w/records")).await?.json(200)?;
        if polled != json!([]) {
            break polled;
        }
        wait.pause().await?;
    };
    ensure!(polled[0]["value"]["attempt"] == 1, "{polled}");
    pipeline.until("/counts/failed", 1).await?;
    let stage = pipeline.instance("0-0").await?["stages"][0].take();
    ensure!(
        stage["attempts"] == 2
            && stage["error"].as_str().is_some_and(|error| error.contains("200 ms")),
        "{stage}"
    );
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_deleted_task_returns_without_an_attempt_and_an_idle_pipeline_commits_nothing()
-> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-retention")?;
    let (server, pipeline) = start(&scratch).await?;
    pipeline.order(0..1).await?;
    pipeline.apply(&impatient(0)).await?;
    let task = pipeline.tasks("a", 1).await?;
    let commits = server.metric("ottla_pipeline_commits_total").await?;
    pipeline.until_unserved().await?;
    ensure!(
        commits <= Some(1.0) && server.metric("ottla_pipeline_commits_total").await? == Some(1.0)
    );
    let mut client = RawClient::connect(&server.bootstrap()).await?;
    ensure!(topic::delete_records(&mut client, "pipeline.p.a.tasks", 1).await? == (1, 0));
    ensure!(pipeline.tasks("a", 1).await? == task);

    topic::delete(&server.bootstrap(), "pipeline.p.a.tasks").await?;
    pipeline.until("/error", "pipeline.p.a.tasks does not exist: apply the pipeline again").await?;
    ensure!(pipeline.apply(&impatient(0)).await? == "repaired");
    ensure!(pipeline.tasks("a", 1).await? == task);
    pipeline.succeed(&task[0], 1).await?;
    pipeline.until("/counts/completed", 1).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn share_consumers_divide_one_batch_of_tasks_and_count_as_workers_of_an_idle_stage()
-> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-share")?;
    let (server, pipeline) = start(&scratch).await?;
    pipeline.apply(&chain()).await?;
    let mut client = RawClient::connect(&server.bootstrap()).await?;
    let join = requests::join("pipeline.p.a.queue", "ada", "pipeline.p.a.tasks");
    let wait = Wait::new("a member", SOON);
    while client.call(1, &join).await?.error_code != 0 {
        wait.pause().await?;
    }
    pipeline.until("/stages/0/workers", 1).await?;

    pipeline.order(0..20).await?;
    pipeline.tasks("a", 20).await?;
    let topics = client.call(12, &MetadataRequest::default().with_topics(None)).await?.topics;
    let tasks = topics.iter().find(|topic| {
        topic.name.as_ref().is_some_and(|name| name.as_str() == "pipeline.p.a.tasks")
    });
    let id = tasks.context("no task topic")?.topic_id;
    for (offset, member) in (0..).zip(["ada", "bob"]) {
        let mut session = SessionRequests::new("pipeline.p.a.queue", member, id);
        let acquired = loop {
            let fetched = client.call(1, &session.fetch(500, &[])).await?;
            let partitions = fetched.responses.into_iter().flat_map(|topic| topic.partitions);
            if let Some(acquired) = partitions.flat_map(|found| found.acquired_records).next() {
                break acquired;
            }
            wait.pause().await?;
        };
        ensure!(acquired.first_offset == offset && acquired.last_offset == offset, "{acquired:?}");
    }
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_first_fetch_of_an_http_worker_leaves_the_other_tasks_to_other_workers() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("pipeline-pace")?;
    let (_server, pipeline) = start(&scratch).await?;
    pipeline.order(0..5).await?;
    pipeline.apply(&chain()).await?;
    pipeline.tasks("a", 5).await?;
    let body = json!({"topics": ["pipeline.p.a.tasks"], "max_records": 100, "timeout": 30_000});
    for _worker in 0..2 {
        let fetched =
            pipeline.rest.post("/queues/pipeline.p.a.queue/fetch", &body).await?.json(200)?;
        ensure!(fetched["records"].as_array().map(Vec::len) == Some(1), "{fetched}");
    }
    scratch.done();
    Ok(())
}
