//! Kafka's own shell tools, such as `kafka-topics.sh`: their classes, in one process
//! (`tests/clients/java/Tools.java`).

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::time::{Instant, timeout};

use crate::{jvm, process};

/// Time of one command, at most.
const COMMAND_WITHIN: Duration = Duration::from_secs(120);
/// The options of each JVM with tools.
const JVM: [&str; 2] = ["-Xmx256m", "-Dlog4j2.level=OFF"];

/// The classes of the tools, by the names of their scripts without `kafka-` and `.sh`.
const CLASSES: &[(&str, &str)] = &[
    ("acls", "org.apache.kafka.tools.AclCommand"),
    ("broker-api-versions", "org.apache.kafka.tools.BrokerApiVersionsCommand"),
    ("client-metrics", "org.apache.kafka.tools.ClientMetricsCommand"),
    ("cluster", "org.apache.kafka.tools.ClusterTool"),
    ("configs", "org.apache.kafka.tools.ConfigCommand"),
    ("console-consumer", "org.apache.kafka.tools.consumer.ConsoleConsumer"),
    ("console-producer", "org.apache.kafka.tools.ConsoleProducer"),
    ("console-share-consumer", "org.apache.kafka.tools.consumer.ConsoleShareConsumer"),
    ("consumer-groups", "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"),
    ("consumer-perf-test", "org.apache.kafka.tools.ConsumerPerformance"),
    ("delegation-tokens", "org.apache.kafka.tools.DelegationTokenCommand"),
    ("delete-records", "org.apache.kafka.tools.DeleteRecordsCommand"),
    ("features", "org.apache.kafka.tools.FeatureCommand"),
    ("get-offsets", "org.apache.kafka.tools.GetOffsetShell"),
    ("groups", "org.apache.kafka.tools.GroupsCommand"),
    ("leader-election", "org.apache.kafka.tools.LeaderElectionCommand"),
    ("log-dirs", "org.apache.kafka.tools.LogDirsCommand"),
    ("metadata-quorum", "org.apache.kafka.tools.MetadataQuorumCommand"),
    ("producer-perf-test", "org.apache.kafka.tools.ProducerPerformance"),
    ("reassign-partitions", "org.apache.kafka.tools.reassign.ReassignPartitionsCommand"),
    ("share-consumer-perf-test", "org.apache.kafka.tools.ShareConsumerPerformance"),
    ("share-groups", "org.apache.kafka.tools.consumer.group.ShareGroupCommand"),
    ("streams-groups", "org.apache.kafka.tools.streams.StreamsGroupCommand"),
    ("topics", "org.apache.kafka.tools.TopicCommand"),
    ("transactions", "org.apache.kafka.tools.TransactionsCommand"),
    ("verifiable-consumer", "org.apache.kafka.tools.VerifiableConsumer"),
    ("verifiable-producer", "org.apache.kafka.tools.VerifiableProducer"),
];

/// The output of a tool, and its exit status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToolOutput {
    /// Standard output and standard error together.
    pub text: String,
    /// 0 for success.
    pub status: i32,
}

/// A running process with all tools. It ends when its value is dropped.
#[derive(Debug)]
pub struct KafkaTools {
    /// How long [`Self::expect`] repeats a command with another output. A broker of Apache Kafka shows a change some time
    /// after its controller has confirmed it.
    pub patience: Duration,
    bootstrap: String,
    _process: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl KafkaTools {
    /// Starts the process. Its tools connect to `bootstrap`.
    pub fn start(bootstrap: &str) -> Result<Self> {
        Self::start_secured(bootstrap, "")
    }

    /// The same for tools that may fetch tokens from this endpoint.
    pub fn start_secured(bootstrap: &str, token_url: &str) -> Result<Self> {
        let mut command = jvm::command("kafka")?;
        command.args(JVM).arg(jvm::allow_token_url(token_url)).arg("Tools");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut process = command.kill_on_drop(true).spawn().context("start java")?;
        let input = process.stdin.take().context("no input")?;
        let output = BufReader::new(process.stdout.take().context("no output")?);
        let bootstrap = bootstrap.to_owned();
        Ok(Self { patience: Duration::ZERO, bootstrap, _process: process, input, output })
    }

    /// The address that the tools connect to.
    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// The class of a tool and its arguments, with the address of the cluster.
    fn words<'a>(&'a self, name: &str, arguments: &'a str) -> Result<Vec<&'a str>> {
        let class = CLASSES.iter().find(|(known, _)| *known == name).context("no such tool")?.1;
        // One tool has subcommands, and takes the address behind them.
        let address = ["--bootstrap-server", &self.bootstrap];
        let arguments = arguments.split(' ').filter(|word| !word.is_empty());
        Ok(match name {
            "cluster" => [class].into_iter().chain(arguments).chain(address).collect(),
            _ => [class].into_iter().chain(address).chain(arguments).collect(),
        })
    }

    /// Runs a tool with arguments that spaces separate. The address of the cluster is added. ` < FILE` at the end is its
    /// input.
    pub async fn run(&mut self, name: &str, arguments: &str) -> Result<ToolOutput> {
        let line = format!("{}\n", self.words(name, arguments)?.join("\t"));
        let run = async {
            self.input.write_all(line.as_bytes()).await?;
            let (mut text, mut status) = (Vec::new(), String::new());
            self.output.read_until(0, &mut text).await?;
            self.output.read_line(&mut status).await?;
            ensure!(text.pop() == Some(0), "the process with Kafka's tools has ended");
            let text = String::from_utf8_lossy(&text).into_owned();
            Ok(ToolOutput { text, status: status.trim().parse()? })
        };
        let ran = timeout(COMMAND_WITHIN, run).await;
        ran.with_context(|| format!("kafka-{name}.sh takes longer than {COMMAND_WITHIN:?}"))?
    }

    /// Runs a tool that must succeed in a process of its own, and returns its standard output. Some results come only when
    /// the process ends.
    pub async fn output_to_the_end(&self, name: &str, arguments: &str) -> Result<String> {
        let mut command = jvm::command("kafka")?;
        command.args(JVM).args(self.words(name, arguments)?);
        process::run(command, COMMAND_WITHIN).await
    }

    /// Runs a tool that must succeed, and returns its output.
    pub async fn output(&mut self, name: &str, arguments: &str) -> Result<String> {
        let ToolOutput { text, status } = self.run(name, arguments).await?;
        ensure!(status == 0, "kafka-{name}.sh {arguments} ends with {status}:\n{text}");
        Ok(text)
    }

    /// Runs a tool that must succeed, with all of these words in its output. Spaces in between may differ.
    pub async fn expect(&mut self, name: &str, arguments: &str, words: &[&str]) -> Result<()> {
        let begin = Instant::now();
        loop {
            let text = self.output(name, arguments).await?;
            let shown = text.split_whitespace().collect::<Vec<_>>().join(" ");
            let Some(word) = words.iter().find(|word| !shown.contains(**word)) else {
                return Ok(());
            };
            let is_over = begin.elapsed() >= self.patience;
            ensure!(!is_over, "kafka-{name}.sh {arguments} lacks {word:?}:\n{text}");
        }
    }
}
