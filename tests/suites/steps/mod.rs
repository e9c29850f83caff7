//! Durable steps beside an operator's commands, lost records and kills. `crates/features/steps` tests their contract.

mod administration;
mod aliases;
mod engine;
mod losses;
mod switches;

use std::fmt::Debug;
use std::ops::Range;

use anyhow::{Result, bail, ensure};
use ottla::{
    ErrorKind, Options, Ottla, Record, Start, StepConsumer, StepFactory, StepInput,
    StepInputConfig, StoredRecord,
};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla as Server;
use ottla_tests::wait::{SOON, within};

const TOPIC: &str = "events";
const NAME: &str = "engine";

/// A node in this process, with [`TOPIC`].
async fn start(partitions: i32) -> Result<(Ottla, StepFactory)> {
    let ottla = Options::new().serve_kafka().open("memory:").await?;
    ottla.create_topic(TOPIC, partitions, &[]).await?;
    let factory = StepFactory::new(&ottla);
    Ok((ottla, factory))
}

/// The same in a process of its own, for commands.
async fn start_process(scratch: &Scratch) -> Result<(Server, Ottla, StepFactory)> {
    let server = Server::start_new(scratch).await?;
    let ottla = ottla::connect(&server.bootstrap()).await?;
    ottla.create_topic(TOPIC, 1, &[]).await?;
    let factory = StepFactory::new(&ottla);
    Ok((server, ottla, factory))
}

fn config() -> StepInputConfig {
    StepInputConfig::new([TOPIC])
}

/// Records of partition 0 with these values.
fn numbered(numbers: Range<u32>) -> Vec<Record> {
    numbers.map(|number| Record::new(number.to_string()).with_partition(0)).collect()
}

async fn send(ottla: &Ottla, records: Vec<Record>) -> Result<()> {
    ottla.producer().await?.send(TOPIC, records).await?;
    Ok(())
}

fn numbers(records: &[StoredRecord]) -> Vec<u32> {
    let number_of =
        |record: &StoredRecord| str::from_utf8(record.value.as_ref()?).ok()?.parse().ok();
    records.iter().filter_map(number_of).collect()
}

/// The records of a recorded step.
async fn replay(input: &StepInput, step: u64) -> Result<Vec<StoredRecord>> {
    let mut records = Vec::new();
    within("a replay", SOON, input.read(step, &mut records)).await??;
    Ok(records)
}

/// Commits the open step with all that the topics have, and returns its records.
async fn next_step(input: &StepInput) -> Result<Vec<StoredRecord>> {
    let step = input.steps().end;
    within("a commit", SOON, input.commit(step)).await??;
    replay(input, step).await
}

/// All committed records of a topic.
async fn committed(ottla: &Ottla, topic: &str) -> Result<Vec<StoredRecord>> {
    let factory = StepFactory::new(ottla);
    let config = StepInputConfig::new([topic]).start(Start::Earliest);
    let records = next_step(&factory.input("auditor", config).await?).await?;
    factory.delete("auditor").await?;
    Ok(records)
}

fn expect_error<T: Debug>(
    result: Result<T, ottla::Error>,
    kind: ErrorKind,
    part: &str,
) -> Result<()> {
    match result {
        Ok(value) => bail!("{value:?} instead of an error with {part:?}"),
        Err(error) => {
            ensure!(error.kind() == kind && error.to_string().contains(part), "{error:?}")
        }
    }
    Ok(())
}

/// The events of a read.
#[derive(Debug, Default)]
struct SeenEvents {
    records: Vec<StoredRecord>,
    signals: Vec<String>,
}

impl StepConsumer for SeenEvents {
    fn records(&mut self, _: u64, records: Vec<StoredRecord>) {
        assert!(self.signals.is_empty(), "records after {:?}", self.signals);
        self.records.extend(records);
    }

    fn full(&mut self, step: u64) {
        self.signals.push(format!("full {step}"));
    }

    fn end(&mut self, step: u64) {
        self.signals.push(format!("end {step}"));
    }

    fn durable(&mut self, step: u64) {
        self.signals.push(format!("durable {step}"));
    }
}

mod manual {
    include!("example.rs");

    #[tokio::test]
    async fn the_example_runs() -> anyhow::Result<()> {
        ottla_tests::isolate!(Light);
        assert!(include_str!("../../../docs/steps.md").contains(include_str!("example.rs")));
        Ok(main()?)
    }
}
