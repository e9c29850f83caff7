//! The rules of a pipeline's engine. The tests are their own workers, through the REST API.

mod changes;
mod guards;
mod layers;
mod offsets;
mod overrule;
mod rules;
mod tenants;
mod timeouts;

use anyhow::{Context, Result, ensure};
use ottla_tests::api_client::{ApiClient, ApiReply};
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, topic};
use serde_json::{Value, json};

/// The pipeline `p` on the topic `orders`, for one user.
struct TestedPipeline {
    admin: ApiClient,
    rest: ApiClient,
}

/// A server with the topic `orders`.
async fn start(scratch: &Scratch) -> Result<(Ottla, TestedPipeline)> {
    let mut server = Ottla::new(scratch, "server")?.with_http()?;
    server.start().await?;
    topic::create(&server.bootstrap(), "orders", 1).await?;
    let pipeline = TestedPipeline::at(&server);
    Ok((server, pipeline))
}

/// A definition with these stages. Each has one partition, and retries at once.
fn definition(mut stages: Value) -> Value {
    for stage in stages.as_array_mut().into_iter().flatten() {
        stage["partitions"] = json!(1);
        stage["backoffMs"] = json!(1);
    }
    json!({"name": "p", "source": "orders", "stages": stages})
}

/// One field of each object in a list.
fn column(list: &Value, pointer: &str) -> Value {
    let objects = list.as_array().into_iter().flatten();
    objects.map(|object| object.pointer(pointer).cloned().unwrap_or_default()).collect()
}

impl TestedPipeline {
    fn at(server: &Ottla) -> Self {
        let admin = server.admin_api();
        Self { admin: admin.header("ottla-command", "test"), rest: server.rest() }
    }

    async fn try_apply(&self, definition: &Value) -> Result<ApiReply> {
        self.admin.put("/v1/pipeline", &json!({"definition": definition})).await
    }

    /// Returns the effect.
    async fn apply(&self, definition: &Value) -> Result<Value> {
        Ok(self.try_apply(definition).await?.json(200)?["change"].take())
    }

    async fn operate(&self, operation: &str, mut body: Value) -> Result<ApiReply> {
        body["pipeline"] = json!("p");
        self.admin.post(&format!("/v1/pipeline-{operation}"), &body).await
    }

    async fn status(&self) -> Result<Value> {
        self.admin.get("/v1/pipeline?pipeline=p").await?.json(200)
    }

    /// Waits until a part of the status has a value, or a text with it. Returns that status.
    async fn until(&self, pointer: &str, expected: impl Into<Value>) -> Result<Value> {
        let expected = expected.into();
        let wait = Wait::new("the status of a pipeline", SOON);
        loop {
            let status = self.status().await?;
            let found = status.pointer(pointer).unwrap_or(&Value::Null);
            let texts = found.as_str().zip(expected.as_str());
            if *found == expected || texts.is_some_and(|(found, part)| found.contains(part)) {
                return Ok(status);
            }
            wait.pause().await.with_context(|| format!("{pointer} is not {expected}: {status}"))?;
        }
    }

    async fn instance(&self, id: &str) -> Result<Value> {
        self.admin.get(&format!("/v1/pipeline-instance?pipeline=p&instance={id}")).await?.json(200)
    }

    async fn produce(&self, topic: &str, records: Value) -> Result<()> {
        let rest = self.rest.header("content-type", "application/vnd.kafka.json.v2+json");
        let stored = rest
            .post(&format!("/topics/{topic}"), &json!({"records": records}))
            .await?
            .json(200)?;
        let errors = column(&stored["offsets"], "/error");
        ensure!(
            errors.as_array().is_some_and(|errors| errors.iter().all(Value::is_null)),
            "{stored}"
        );
        Ok(())
    }

    /// Writes source records with these values.
    async fn order(&self, numbers: std::ops::Range<i64>) -> Result<()> {
        self.produce(
            "orders",
            numbers.map(|number| json!({"value": number, "partition": 0})).collect(),
        )
        .await
    }

    /// The committed records of a topic's first partition.
    async fn records(&self, topic: &str) -> Result<Value> {
        let path = format!("/topics/{topic}/partitions/0/records?format=json&count=1000");
        Ok(self.rest.get(&path).await?.json(200)?["records"].take())
    }

    async fn outputs(&self, stage: &str) -> Result<Value> {
        Ok(column(&self.records(&format!("pipeline.p.{stage}.out.x")).await?, "/value"))
    }

    /// Waits until a stage has had this many tasks, and returns all. It reads them without a group.
    async fn tasks(&self, stage: &str, count: usize) -> Result<Vec<Value>> {
        let wait = Wait::new("the tasks of a stage", SOON);
        loop {
            let tasks =
                column(&self.records(&format!("pipeline.p.{stage}.tasks")).await?, "/value");
            if let Some(tasks) = tasks.as_array().filter(|tasks| tasks.len() >= count) {
                ensure!(tasks.len() == count, "{tasks:?}");
                return Ok(tasks.clone());
            }
            let status = self.status().await?;
            wait.pause().await.with_context(|| format!("{stage} has {tasks}: {status}"))?;
        }
    }

    async fn answer(&self, task: &Value, result: Value) -> Result<()> {
        let topic = format!("pipeline.p.{}.results", task["stage"].as_str().context("no stage")?);
        self.produce(&topic, json!([{"key": task["task"], "value": result}])).await
    }

    async fn succeed(&self, task: &Value, output: impl Into<Value>) -> Result<()> {
        self.answer(task, json!({"outputs": {"x": output.into()}})).await
    }
}

/// The stages `a` and `b`, each with the output `x`. `b` needs that of `a`.
fn chain() -> Value {
    definition(json!([
        {"name": "a", "outputs": [{"name": "x"}]},
        {"name": "b", "outputs": [{"name": "x"}], "dependencies": ["a.x"]},
    ]))
}
