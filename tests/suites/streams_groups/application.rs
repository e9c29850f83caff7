//! The application under test: its instances, its input and output, and its group as the tool shows it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use ottla_tests::committed::{CommittedReader, client_config};
use ottla_tests::kafka_tools::KafkaTools;
use ottla_tests::process::Process;
use ottla_tests::wait::Wait;
use ottla_tests::{Scratch, jvm, topic};
use rdkafka::producer::{BaseRecord, DefaultProducerContext, ThreadedProducer};

/// The application's id.
pub const GROUP: &str = "count";
pub const PARTITIONS: i32 = 4;
/// Those of both subtopologies.
pub const TASKS: usize = 2 * PARTITIONS as usize;
/// The bound of each step. It covers a session, a transaction's timeout and the start of a JVM on a busy machine.
const WITHIN: Duration = Duration::from_secs(180);
/// The pause between two runs of the tool.
const DESCRIBE_INTERVAL: Duration = Duration::from_millis(300);
const WORDS: usize = 97;

/// The tasks of an instance, with names such as `1_3`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InstanceTasks {
    pub active: BTreeSet<String>,
    pub standby: BTreeSet<String>,
    pub warmup: BTreeSet<String>,
}

/// By the names of the instances.
pub type Instances = BTreeMap<String, InstanceTasks>;

pub struct WordCount {
    pub tools: KafkaTools,
    folder: PathBuf,
    producer: ThreadedProducer<DefaultProducerContext>,
    output: CommittedReader,
    /// The number of words in the input.
    pub sent: usize,
}

impl WordCount {
    /// Creates the topics of the input and the output.
    pub async fn new(scratch: &Scratch, bootstrap: &str) -> Result<Self> {
        topic::create(bootstrap, "words", PARTITIONS).await?;
        topic::create(bootstrap, "counts", PARTITIONS).await?;
        let mut tools = KafkaTools::start(bootstrap)?;
        tools.patience = WITHIN;
        Ok(Self {
            tools,
            folder: scratch.path().to_owned(),
            producer: client_config(bootstrap).set("enable.idempotence", "true").create()?,
            output: CommittedReader::start(bootstrap, "counts", PARTITIONS)?,
            sent: 0,
        })
    }

    /// Sets configs of the group, which commas separate.
    pub async fn configure(&mut self, configs: &str) -> Result<()> {
        let alter = format!("--alter --group {GROUP} --add-config {configs}");
        self.tools.output("configs", &alter).await.map(drop)
    }

    /// Starts an instance. Its name selects its folder of state.
    pub fn start(&self, name: &str, settings: &[&str]) -> Result<Process> {
        let mut command = jvm::command("java/jars")?;
        command.args(["-Xmx256m", "Count", self.tools.bootstrap()]).arg(self.folder.join(name));
        command.args(super::example("properties"));
        command.arg("statestore.cache.max.bytes=0").arg(format!("client.id={name}")).args(settings);
        Process::start(name, command, &self.folder.join(format!("{name}.log")))
    }

    /// Adds words to the input.
    pub fn send(&mut self, words: usize) -> Result<()> {
        for number in self.sent..self.sent + words {
            let word = word(number);
            let record = BaseRecord::<(), _>::to("words").payload(&word);
            let record = record.partition(number as i32 % PARTITIONS);
            self.producer.send(record).map_err(|(error, _)| error)?;
        }
        self.sent += words;
        Ok(())
    }

    /// Adds words, and waits until the committed output counts every word so far: 1, 2, 3, and so on.
    pub async fn count_more(&mut self, words: usize) -> Result<()> {
        self.send(words)?;
        let wait = Wait::new("the counts", WITHIN);
        loop {
            let counted = self.output.poll()?;
            if counted >= self.sent {
                break;
            }
            wait.pause().await.with_context(|| format!("{counted} of {} words", self.sent))?;
        }
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for change in self.output.values.iter().flatten() {
            let (word, count) = change.split_once('=').context("no count")?;
            let before = counts.insert(word.to_owned(), count.parse()?).unwrap_or(0);
            ensure!(counts[word] == before + 1, "{change} follows the count {before}");
        }
        let mut wanted = BTreeMap::new();
        (0..self.sent).for_each(|number| *wanted.entry(word(number)).or_default() += 1);
        ensure!(counts == wanted, "{counts:?} is not {wanted:?}");
        Ok(())
    }

    /// Repeats `kafka-streams-groups` until its output has all of these words.
    pub async fn expect(&mut self, arguments: &str, words: &[&str]) -> Result<()> {
        self.tools.expect("streams-groups", arguments, words).await
    }

    /// The present tasks of each instance.
    pub async fn members(&mut self) -> Result<Instances> {
        let describe = format!("--describe --members --group {GROUP}");
        let text = self.tools.output("streams-groups", &describe).await?;
        let mut instances = Instances::new();
        for line in text.lines() {
            let mut words = line.split_whitespace();
            let Some((name, _)) = words.find_map(|word| word.split_once("-StreamThread-")) else {
                continue;
            };
            instances.entry(name.to_owned()).or_default().add(words)?;
        }
        Ok(instances)
    }

    /// Adds a few words at a time until the members are as `wanted`. No task is ever active in two instances.
    pub async fn until_members(
        &mut self,
        wanted: impl Fn(&Instances) -> bool,
    ) -> Result<Instances> {
        self.watch_members(10, wanted).await
    }

    /// The same with `words` for each look at the group.
    pub async fn watch_members(
        &mut self,
        words: usize,
        wanted: impl Fn(&Instances) -> bool,
    ) -> Result<Instances> {
        let wait = Wait::new("the members", WITHIN);
        loop {
            self.send(words)?;
            let seen = self.members().await;
            if let Ok(instances) = &seen {
                let mut active = BTreeSet::new();
                let mut tasks = instances.values().flat_map(|tasks| &tasks.active);
                ensure!(tasks.all(|task| active.insert(task)), "active twice: {instances:?}");
                if wanted(instances) {
                    return seen;
                }
            }
            wait.pause().await.with_context(|| format!("{seen:?}"))?;
            delay(DESCRIBE_INTERVAL).await;
        }
    }
}

impl InstanceTasks {
    /// Adds tasks in the tool's notation: `ACTIVE: 0:[0,1]; 1:[2]; STANDBY: 1:[3];`.
    fn add<'a>(&mut self, words: impl Iterator<Item = &'a str>) -> Result<()> {
        let mut role = "";
        for word in words {
            let Some((subtopology, partitions)) = word.split_once(":[") else {
                role = word;
                continue;
            };
            let tasks = match role {
                "ACTIVE:" => &mut self.active,
                "STANDBY:" => &mut self.standby,
                "WARMUP:" => &mut self.warmup,
                other => anyhow::bail!("the tool shows the role {other:?}"),
            };
            let partitions = partitions.trim_end_matches("];").split(',');
            tasks.extend(partitions.map(|partition| format!("{subtopology}_{partition}")));
        }
        Ok(())
    }
}

/// Whether exactly these instances share all tasks evenly, and none warms up.
pub fn are_balanced(instances: &Instances, names: &[&str]) -> bool {
    let shares = TASKS / names.len()..=TASKS.div_ceil(names.len());
    let has_share = |name: &&str| {
        let tasks = instances.get(*name);
        tasks.is_some_and(|tasks| shares.contains(&tasks.active.len()) && tasks.warmup.is_empty())
    };
    let active: usize = instances.values().map(|tasks| tasks.active.len()).sum();
    instances.len() == names.len() && active == TASKS && names.iter().all(has_share)
}

/// Ends an instance with SIGTERM.
pub async fn stop(mut instance: Process) -> Result<()> {
    instance.signal("TERM").await?;
    instance.wait(WITHIN).await.map(drop)
}

/// The numbers of changelog records that an instance has restored, one for each task that became active.
pub fn restored(instance: &Process) -> Vec<usize> {
    let count = |line: &str| line.strip_prefix("restored ")?.split(' ').next()?.parse().ok();
    instance.output().lines().filter_map(count).collect()
}

fn word(number: usize) -> String {
    format!("word-{}", number % WORDS)
}
