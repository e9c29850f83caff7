//! The check of everything that the diamond has written: its tasks, results and outputs.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::committed::client_config;
use ottla_tests::wait::{SOON, Wait};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::message::Headers;
use rdkafka::{Message, Offset, TopicPartitionList};
use serde_json::{Value, json};

/// A stage of the page's pipeline.
struct Stage {
    name: &'static str,
    output: &'static str,
    output_topic: &'static str,
    /// The stages that must be complete before it.
    conditions: &'static [&'static str],
    /// The stages whose outputs it receives.
    dependencies: &'static [&'static str],
}

/// Each comes after its conditions.
const STAGES: [Stage; 4] = [
    Stage {
        name: "price",
        output: "quote",
        output_topic: "pipeline.orders.price.out.quote",
        conditions: &[],
        dependencies: &[],
    },
    Stage {
        name: "tax",
        output: "amount",
        output_topic: "pipeline.orders.tax.out.amount",
        conditions: &["price"],
        dependencies: &["price"],
    },
    Stage {
        name: "pack",
        output: "parcel",
        output_topic: "pipeline.orders.pack.out.parcel",
        conditions: &["price"],
        dependencies: &[],
    },
    Stage {
        name: "bill",
        output: "invoice",
        output_topic: "invoices",
        conditions: &["price", "tax", "pack"],
        dependencies: &["price", "tax", "pack"],
    },
];

/// The source record of this number.
pub fn order(number: u64) -> Value {
    json!({"number": number, "quantity": 1 + number % 6})
}

fn invoice(number: u64) -> Value {
    json!({"number": number, "due": 15 * (1 + number % 6), "parcel": format!("parcel-{number}")})
}

#[derive(Debug)]
pub struct ReadRecord {
    key: String,
    value: Value,
    timestamp: i64,
    /// The header `ottla.instance`.
    instance: Option<String>,
}

/// The tasks of a stage so far, also those of open and aborted transactions: a worker can see them.
pub async fn tasks(bootstrap: &str, stage: &str) -> Result<Vec<ReadRecord>> {
    read(bootstrap, &format!("pipeline.orders.{stage}.tasks"), "read_uncommitted").await
}

async fn read(bootstrap: &str, topic: &str, isolation: &str) -> Result<Vec<ReadRecord>> {
    let consumer: BaseConsumer = client_config(bootstrap)
        .set("group.id", "checker")
        .set("enable.auto.commit", "false")
        .set("enable.partition.eof", "true")
        .set("fetch.wait.max.ms", "10")
        .set("isolation.level", isolation)
        .create()?;
    let metadata = consumer.fetch_metadata(Some(topic), SOON)?;
    let mut assigned = TopicPartitionList::new();
    for partition in metadata.topics().iter().flat_map(|topic| topic.partitions()) {
        assigned.add_partition_offset(topic, partition.id(), Offset::Offset(0))?;
    }
    ensure!(assigned.count() > 0, "there is no topic {topic}");
    consumer.assign(&assigned)?;
    let mut is_at_end = vec![false; assigned.count()];
    let mut records = Vec::new();
    let wait = Wait::new("the end of a topic", SOON);
    while is_at_end.contains(&false) {
        match consumer.poll(Duration::ZERO) {
            Some(Ok(message)) => records.push(decode(&message).with_context(|| topic.to_owned())?),
            Some(Err(KafkaError::PartitionEOF(partition))) => is_at_end[partition as usize] = true,
            // The library recovers from the errors of connections.
            Some(Err(_)) | None => wait.pause().await.with_context(|| topic.to_owned())?,
        }
    }
    Ok(records)
}

fn decode(message: &impl Message) -> Result<ReadRecord> {
    let text = |bytes: Option<&[u8]>| String::from_utf8(bytes.unwrap_or_default().to_vec());
    let instance = message.headers().and_then(|headers| {
        let mut all = (0..headers.count()).map(|index| headers.get(index));
        all.find(|header| header.key == "ottla.instance")
    });
    Ok(ReadRecord {
        key: text(message.key())?,
        value: serde_json::from_slice(message.payload().context("no value")?)?,
        timestamp: message.timestamp().to_millis().context("no timestamp")?,
        instance: instance.map(|header| text(header.value)).transpose()?,
    })
}

/// One stage of one instance, as its output topic and its result topic show it.
struct Completion {
    /// The number of the order.
    number: u64,
    /// The published output, under its name.
    outputs: Value,
    /// The time of the first result with this output.
    answered: Option<i64>,
}

/// By instance.
type Completions = BTreeMap<String, Completion>;

/// Checks the topics after the orders below `orders` have completed. Returns the number of surplus tasks and results.
pub async fn check(bootstrap: &str, orders: u64) -> Result<usize> {
    let mut completed: BTreeMap<&str, Completions> = BTreeMap::new();
    let mut surplus = 0;
    for stage in &STAGES {
        let result_topic = format!("pipeline.orders.{}.results", stage.name);
        let (tasks, results, outputs) = tokio::try_join!(
            tasks(bootstrap, stage.name),
            read(bootstrap, &result_topic, "read_committed"),
            read(bootstrap, stage.output_topic, "read_committed"),
        )?;
        let mut completions = once_each(stage, outputs, orders).context(stage.name)?;
        match_results(&mut completions, &tasks, &results).context(stage.name)?;
        completed.insert(stage.name, completions);
        for task in &tasks {
            check_task(stage, task, &completed).with_context(|| format!("{task:?}"))?;
        }
        surplus += tasks.len() + results.len() - 2 * orders as usize;
    }
    for Completion { number, outputs, .. } in completed["bill"].values() {
        ensure!(outputs["invoice"] == invoice(*number), "order {number} has {outputs}");
    }
    Ok(surplus)
}

/// Each order has exactly one output, with the key of its source record.
fn once_each(stage: &Stage, outputs: Vec<ReadRecord>, orders: u64) -> Result<Completions> {
    let mut copies = vec![0; orders as usize];
    let mut completions = Completions::new();
    for output in outputs {
        let number: u64 = output.key.parse().with_context(|| format!("{output:?}"))?;
        *copies.get_mut(number as usize).with_context(|| format!("no order: {output:?}"))? += 1;
        let outputs = json!({stage.output: output.value});
        let instance = output.instance.context("an output names no instance")?;
        completions.insert(instance, Completion { number, outputs, answered: None });
    }
    let wrong: Vec<_> = copies.iter().enumerate().filter(|(_, copies)| **copies != 1).collect();
    ensure!(wrong.is_empty(), "{} orders with their outputs: {:?}", wrong.len(), wrong.first());
    ensure!(completions.len() == copies.len(), "several orders share an instance");
    Ok(completions)
}

/// Each output is the result of a task of its instance.
fn match_results(
    completions: &mut Completions,
    tasks: &[ReadRecord],
    results: &[ReadRecord],
) -> Result<()> {
    let by_key: BTreeMap<&str, &ReadRecord> =
        tasks.iter().map(|task| (task.key.as_str(), task)).collect();
    for result in results {
        let task =
            by_key.get(result.key.as_str()).with_context(|| format!("no task: {result:?}"))?;
        let completion = completions.get_mut(instance_of(task)?).context("no output")?;
        if result.value["outputs"] == completion.outputs {
            let earlier = completion.answered.unwrap_or(i64::MAX);
            completion.answered = Some(earlier.min(result.timestamp));
        }
    }
    for (instance, completion) in completions {
        ensure!(completion.answered.is_some(), "no worker has written the output of {instance}");
    }
    Ok(())
}

/// A task has its order and exactly its dependencies, and is not older than the results that it must follow.
fn check_task(
    stage: &Stage,
    task: &ReadRecord,
    completed: &BTreeMap<&str, Completions>,
) -> Result<()> {
    let instance = instance_of(task)?;
    let completion = |stage: &str| completed[stage].get(instance).context("an unknown instance");
    let expected = order(completion(stage.name)?.number);
    ensure!(task.value["source"]["value"] == expected, "its source is not {expected}");
    for condition in stage.conditions {
        // All processes share the clock of this machine.
        let answered = completion(condition)?.answered.context("no result")?;
        ensure!(task.timestamp >= answered, "it precedes the result of {condition} at {answered}");
    }
    let mut inputs = json!({});
    for dependency in stage.dependencies {
        inputs[*dependency] = completion(dependency)?.outputs.clone();
    }
    ensure!(task.value["inputs"] == inputs, "its inputs are not the published outputs {inputs}");
    Ok(())
}

fn instance_of(task: &ReadRecord) -> Result<&str> {
    task.value["instance"].as_str().with_context(|| format!("no instance: {task:?}"))
}
