//! The schema registry, the REST API and schema validation on one node.

use std::ops::Range;

use anyhow::{Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use ottla_benches::produce::{Load, PARTITIONS, RECORD_BYTES};
use ottla_env::Random;
use ottla_tests::api_client::ApiClient;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::server::Server;
use ottla_tests::{Scratch, topic};
use serde_json::{Value, json};
use tokio::runtime::Handle;
use tokio::task::JoinSet;

use crate::Bench;
use crate::side::{Running, Side, Timed};
use crate::targets::http::{
    EMPTY_ROUTE, KAFKA_PORT, LOOK_UP, LOOK_UP_RATIO, REGISTRATIONS, REST_PORT, REST_RATIO,
    SCHEMAS_MEMORY, VALIDATION, VALIDATION_ALONE,
};

/// The connections of each load, except registrations.
const CONNECTIONS: u64 = 16;
const LOOK_UPS: u64 = 200_000;
const LOOKED_UP_SCHEMAS: u64 = 1_000;

const SCHEMAS: u64 = 100_000;
/// Each waits for the archive, which is written once a second under such a load.
const REGISTERING_CONNECTIONS: u64 = 1_000;

/// About a megabyte, like the batches of librdkafka.
const REST_RECORDS: u64 = 1_000;
const AVRO_RECORDS: usize = 5_000;
const AVRO_BATCHES: u64 = 800;

/// A node with both listeners.
struct HttpNode {
    running: Running,
    registry: ApiClient,
    rest: ApiClient,
}

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.binaries_in(run) {
            println!("http, run {run} of {}", bench.runs);
            let mut node = HttpNode::start(side).await?;
            node.validate(bench, side).await?;
            node.produce(bench, side).await?;
            node.running.end();
            let mut node = HttpNode::start(side).await?;
            node.register_and_look_up(bench, side)?;
            node.running.end();
        }
    }
    Ok(())
}

impl HttpNode {
    async fn start(side: Side) -> Result<Self> {
        let scratch = Scratch::new(&format!("bench-{}", side.name()))?;
        let mut node = side.node(&scratch)?.with_http()?;
        node.start().await?;
        let registry = node.registry();
        let rest = node.rest().header("content-type", "application/vnd.kafka.binary.v2+json");
        Ok(Self {
            running: Running { server: Server::Ottla(Box::new(node)), scratch },
            registry,
            rest,
        })
    }

    /// Times tasks that run at once. Each gets its number.
    fn timed<F: Future<Output = Result<()>> + Send + 'static>(
        &mut self,
        tasks: u64,
        task: impl Fn(u64) -> F,
    ) -> Result<Timed> {
        let tasks: Vec<F> = (0..tasks).map(task).collect();
        let all = async { JoinSet::from_iter(tasks).join_all().await.into_iter().collect() };
        self.running.timed(|_| Handle::current().block_on(all))
    }

    fn register_and_look_up(&mut self, bench: &mut Bench, side: Side) -> Result<()> {
        let registry = self.registry.clone();
        let registered = self.timed(REGISTERING_CONNECTIONS, |task| {
            register(registry.clone(), share_of(SCHEMAS, task, REGISTERING_CONNECTIONS))
        })?;
        bench.report.add(REGISTRATIONS, side, SCHEMAS as f64 / registered.seconds);
        let mut get = |requests: u64, path: fn(u64) -> String| {
            let task =
                |task| get_all(registry.clone(), share_of(requests, task, CONNECTIONS), path);
            self.timed(CONNECTIONS, task).map(|timed| requests as f64 / timed.cpu_seconds)
        };
        get(SCHEMAS, |number| format!("/schemas/ids/{}", number + 1))?;
        let empty = get(LOOK_UPS, |_| "/".to_owned())?;
        let by_id =
            get(LOOK_UPS, |number| format!("/schemas/ids/{}", number % LOOKED_UP_SCHEMAS + 1))?;
        bench.report.add(EMPTY_ROUTE, side, empty);
        bench.report.add(LOOK_UP, side, by_id);
        bench.report.add(LOOK_UP_RATIO, side, by_id / empty);
        let resident = self.running.server.process()?.resident_bytes()?;
        bench.report.add(SCHEMAS_MEMORY, side, resident as f64 / 1e6);
        Ok(())
    }

    async fn produce(&mut self, bench: &mut Bench, side: Side) -> Result<()> {
        let load = Load::of("kafka", bench.records);
        self.running.create(load.topic, PARTITIONS).await?;
        self.running.create("rest", PARTITIONS).await?;
        let by_kafka = self.running.timed(|bootstrap| load.run(bootstrap))?;
        bench.add_throughput(KAFKA_PORT, side, load.bytes(), &by_kafka);

        let random = Random::seeded(1);
        let record = |_| {
            let value: Vec<u8> = (0..RECORD_BYTES).map(|_| random.u64() as u8).collect();
            json!({"value": BASE64_STANDARD.encode(value)})
        };
        let body = json!({"records": (0..REST_RECORDS).map(record).collect::<Value>()}).to_string();
        let requests = bench.records / REST_RECORDS;
        let rest = self.rest.clone();
        let by_rest = self.timed(CONNECTIONS, |task| {
            post_all(rest.clone(), share_of(requests, task, CONNECTIONS), body.clone())
        })?;
        bench.add_throughput(REST_PORT, side, load.bytes(), &by_rest);
        bench.report.add(REST_RATIO, side, by_kafka.cpu_seconds / by_rest.cpu_seconds);
        Ok(())
    }

    async fn validate(&mut self, bench: &mut Bench, side: Side) -> Result<()> {
        let bootstrap = self.running.server.bootstrap();
        let values = vec![avro_value(); AVRO_RECORDS];
        let batch = topic::batch(&values, 1_700_000_000_000, None)?;
        let megabytes = (values.concat().len() as u64 * AVRO_BATCHES) as f64 / 1e6;
        let mut cpu_seconds = Vec::new();
        for (level, measure) in VALIDATION {
            self.running.create(level, 1).await?;
            topic::set_config(&bootstrap, Some(level), "ottla.schema.validation", level).await?;
            let schema = json!({"schema": avro_schema().to_string()});
            self.registry
                .post(&format!("/subjects/{level}-value/versions"), &schema)
                .await?
                .json(200)?;
            let timed = self.timed(CONNECTIONS, |_| {
                let request = topic::produce_request(level, 0, batch.clone());
                let bootstrap = bootstrap.clone();
                async move {
                    let mut client = RawClient::connect(&bootstrap).await?;
                    for _ in 0..AVRO_BATCHES / CONNECTIONS {
                        let response = client.call(version::PRODUCE, &request).await?;
                        let result = &response.responses[0].partition_responses[0];
                        ensure!(result.error_code == 0, "{result:?}");
                    }
                    Ok(())
                }
            })?;
            bench.report.add(measure, side, megabytes / timed.cpu_seconds);
            cpu_seconds.push(timed.cpu_seconds);
            topic::delete(&bootstrap, level).await?;
        }
        bench.report.add(
            VALIDATION_ALONE,
            side,
            megabytes / (cpu_seconds[2] - cpu_seconds[0]).max(0.01),
        );
        Ok(())
    }
}

/// The numbers below `count` that one of some tasks handles.
fn share_of(count: u64, task: u64, tasks: u64) -> Range<u64> {
    count * task / tasks..count * (task + 1) / tasks
}

/// Each schema has 2 KB, with random names.
async fn register(registry: ApiClient, numbers: Range<u64>) -> Result<()> {
    let mut connection = registry.connect().await?;
    for number in numbers {
        let random = Random::seeded(number);
        let field = |_| json!({"name": format!("f{:024x}", random.u128() >> 32), "type": "string"});
        let fields: Value = (0..38).map(field).collect();
        let schema = json!({"type": "record", "name": "Order", "fields": fields});
        let body = json!({"schema": schema.to_string()}).to_string();
        let path = format!("/subjects/topic-{number}-value/versions");
        connection.send("POST", &path, body.as_bytes()).await?.json(200)?;
    }
    Ok(())
}

async fn get_all(registry: ApiClient, numbers: Range<u64>, path: fn(u64) -> String) -> Result<()> {
    let mut connection = registry.connect().await?;
    for number in numbers {
        let reply = connection.send("GET", &path(number), &[]).await?;
        ensure!(reply.status == 200, "{}", reply.text());
    }
    Ok(())
}

async fn post_all(rest: ApiClient, requests: Range<u64>, body: String) -> Result<()> {
    let mut connection = rest.connect().await?;
    for _ in requests {
        let reply = connection.send("POST", "/topics/rest", body.as_bytes()).await?.json(200)?;
        let offsets = reply["offsets"].as_array().map_or(&[][..], Vec::as_slice);
        let stored = offsets.iter().filter(|result| result["offset"].is_i64()).count();
        ensure!(stored as u64 == REST_RECORDS, "{stored} records are stored");
    }
    Ok(())
}

fn avro_schema() -> Value {
    let types = [json!("string"), json!("long"), json!("double"), json!(["null", "string"])];
    let field = |at: usize| json!({"name": format!("f{at}"), "type": types[at % types.len()]});
    json!({"type": "record", "name": "Order", "fields": (0..16).map(field).collect::<Value>()})
}

/// A record of [`avro_schema`] with the id 1, in 193 bytes that are also UTF-8.
fn avro_value() -> String {
    let fields =
        ["\x2ctwenty-two bytes, text", "é\x01", "8 bytes.", "\x02\x16eleven more"].concat();
    format!("\0\0\0\0\x01{}", fields.repeat(4))
}
