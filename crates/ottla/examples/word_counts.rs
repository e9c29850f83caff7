//! A stream engine with state and checkpoints. It counts the keys of some topics, and writes each new count exactly once.
//!
//! `cargo run --example word_counts -- BOOTSTRAP CHECKPOINT_FILE OUTPUT_TOPIC INPUT_TOPIC...`
//!
//! Kill it at any time, and start it again.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::Path;
use std::time::Duration;

use ottla::{
    Record, StepEvent, StepFactory, StepInput, StepInputConfig, StepOutputConfig, StoredRecord,
};
use tokio::time::{Instant, timeout_at};

const USAGE: &str = "usage: word_counts BOOTSTRAP CHECKPOINT_FILE OUTPUT_TOPIC INPUT_TOPIC...";
const STEP_RECORDS_MAX: u64 = 10_000;
const STEP_TIME: Duration = Duration::from_millis(50);
const STEPS_PER_CHECKPOINT: u64 = 10;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// The state of the engine before a step.
#[derive(Default)]
struct WordCounts {
    step: u64,
    counts: BTreeMap<String, u64>,
}

impl WordCounts {
    fn load(path: &Path) -> Result<Self> {
        let text = match fs::read_to_string(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Self::default()),
            text => text?,
        };
        let mut lines = text.lines();
        let step = lines.next().unwrap_or_default().parse()?;
        let mut counts = BTreeMap::new();
        for line in lines {
            let (count, word) = line.split_once(' ').ok_or("the checkpoint is damaged")?;
            counts.insert(word.to_owned(), count.parse()?);
        }
        Ok(Self { step, counts })
    }

    /// A crash leaves the old checkpoint or the new one.
    fn save(&self, path: &Path) -> Result<()> {
        let draft = path.with_extension("draft");
        let lines = self.counts.iter().map(|(word, count)| format!("{count} {word}\n"));
        let mut file = File::create(&draft)?;
        file.write_all(format!("{}\n{}", self.step, lines.collect::<String>()).as_bytes())?;
        file.sync_all()?;
        fs::rename(draft, path)?;
        let folder = fs::canonicalize(path)?.with_file_name("");
        Ok(File::open(folder)?.sync_all()?)
    }

    fn count(&mut self, record: &StoredRecord) -> Record {
        let word = record.key.as_deref().unwrap_or_default().escape_ascii().to_string();
        let count = self.counts.entry(word.clone()).or_default();
        *count += 1;
        Record::new(count.to_string()).with_key(word)
    }

    /// Processes the next step. Returns its output once the step is recorded.
    async fn process(&mut self, input: &StepInput, until_durable: bool) -> Result<Vec<Record>> {
        let step = self.step;
        let mut reader = input.reader(step);
        let mut results = Vec::new();
        // The time begins with the first record, so an idle engine commits nothing.
        let mut commit_at = None;
        loop {
            let event = match commit_at {
                None => reader.next_event().await?,
                Some(time) => match timeout_at(time, reader.next_event()).await {
                    Ok(event) => event?,
                    Err(_) => Some(StepEvent::Full),
                },
            };
            match event {
                Some(StepEvent::Records(records)) => {
                    if results.is_empty() && step == input.steps().end {
                        commit_at = Some(Instant::now() + STEP_TIME);
                    }
                    results.extend(records.iter().map(|record| self.count(record)));
                }
                Some(StepEvent::Full) => {
                    commit_at = None;
                    input.commit(step).await?;
                }
                Some(StepEvent::End) if until_durable => {}
                _ => break,
            }
        }
        self.step += 1;
        Ok(results)
    }
}

/// Runs until an error.
pub async fn run(arguments: &[String]) -> Result<()> {
    let [bootstrap, checkpoint, output_topic, input_topics @ ..] = arguments else {
        return Err(USAGE.into());
    };
    let checkpoint = Path::new(checkpoint);
    let factory = StepFactory::new(&ottla::connect(bootstrap).await?);
    let config = StepInputConfig::new(input_topics).records_max(STEP_RECORDS_MAX);
    let input = factory.input(&format!("{output_topic}-input"), config).await?;
    let config = StepOutputConfig::new(output_topic);
    let mut output = factory.output(&format!("{output_topic}-output"), config).await?;
    let mut state = WordCounts::load(checkpoint)?;
    loop {
        let ends_with_checkpoint = (state.step + 1).is_multiple_of(STEPS_PER_CHECKPOINT);
        let of_earlier_step = output.start_step(state.step)?;
        let results = state.process(&input, ends_with_checkpoint).await?;
        let receipt = output.write(results).await?;
        if let Some(warning) = of_earlier_step.iter().chain(&receipt.warnings).next() {
            return Err(format!("the engine is not deterministic: {warning}").into());
        }
        if ends_with_checkpoint {
            output.flush().await?;
            state.save(checkpoint)?;
            input.expire(state.step).await?;
            output.expire_step(state.step).await?;
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    run(&std::env::args().skip(1).collect::<Vec<_>>()).await
}
