//! Client libraries under test, each a program of its own with one common command line (see
//! [`crate::records`]); kcat is driven by [`crate::kcat`].

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::process::Command;

use crate::process::{Process, run};
use crate::records::{Lines, Report, TestRecord};
use crate::{jvm, kcat, root, tool};

/// Time of a driver's run, at most. Drivers give up by themselves after 240 s without the end.
pub const WITHIN: Duration = Duration::from_secs(300);

/// A Kafka client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Client {
    /// kcat with an old librdkafka.
    Kcat,
    /// librdkafka in a Rust program.
    Rdkafka,
    /// kafka-python.
    KafkaPython,
    /// confluent-kafka: a new librdkafka in Python.
    Confluent,
    /// confluent-kafka of 2024, whose librdkafka follows a new leader only if the leader epoch has risen.
    OldConfluent,
    /// The Java client.
    Java,
    /// franz-go.
    FranzGo,
    /// aiokafka.
    Aiokafka,
    /// KafkaJS.
    Kafkajs,
    /// Sarama.
    Sarama,
    /// kafka-go.
    KafkaGo,
    /// @platformatic/kafka.
    Platformatic,
    /// @confluentinc/kafka-javascript: a new librdkafka in Node.js.
    ConfluentJavascript,
    /// rskafka.
    Rskafka,
}

/// Records to write.
#[derive(Clone, Copy, Debug)]
pub struct Write<'a> {
    /// Addresses of brokers, separated by commas.
    pub bootstrap: &'a str,
    /// Name of the topic.
    pub topic: &'a str,
    /// Partitions of the topic.
    pub partitions: u64,
    /// Number of records.
    pub count: u64,
    /// Seed of the records.
    pub seed: u64,
    /// Compression codec.
    pub codec: &'a str,
    /// Whether the producer is idempotent.
    pub idempotent: bool,
    /// Pause after each record, in whole milliseconds. kcat makes none.
    pub pause: Duration,
}

impl Write<'_> {
    /// The report of a reader of all these records, in a topic that had none before.
    pub fn report(&self) -> Report {
        let mut lines = Lines::new();
        for index in 0..self.count {
            let at = ((index % self.partitions) as i32, (index / self.partitions) as i64);
            lines.insert(at, TestRecord::new(self.seed, index).line(at.0, at.1));
        }
        Report::of(&lines)
    }
}

/// Records to read.
#[derive(Clone, Copy, Debug)]
pub struct Read<'a> {
    /// Addresses of brokers, separated by commas.
    pub bootstrap: &'a str,
    /// Name of the topic.
    pub topic: &'a str,
    /// Partitions of the topic.
    pub partitions: u64,
    /// Number of records.
    pub count: u64,
}

impl Client {
    /// The clients that are tested with each other.
    pub const ALL: [Self; 6] =
        [Self::Kcat, Self::Rdkafka, Self::KafkaPython, Self::Confluent, Self::Java, Self::FranzGo];

    /// The clients that are tested with librdkafka only: tests with each other grow with the square.
    pub const FURTHER: [Self; 6] = [
        Self::Aiokafka,
        Self::Kafkajs,
        Self::Sarama,
        Self::KafkaGo,
        Self::Platformatic,
        Self::ConfluentJavascript,
    ];

    /// Every client that the tests install.
    pub fn every() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().chain(Self::FURTHER).chain([Self::OldConfluent, Self::Rskafka])
    }

    /// The clients among them that have methods for operators.
    pub const ADMINS: [Self; 5] =
        [Self::Rdkafka, Self::KafkaPython, Self::Confluent, Self::Java, Self::FranzGo];

    /// Its name, fit for a topic.
    pub fn name(self) -> &'static str {
        match self {
            Self::Kcat => "kcat",
            Self::Rdkafka => "rdkafka",
            Self::KafkaPython => "kafka-python",
            Self::Confluent => "confluent-kafka",
            Self::OldConfluent => "old-confluent-kafka",
            Self::Java => "java",
            Self::FranzGo => "franz-go",
            Self::Aiokafka => "aiokafka",
            Self::Kafkajs => "kafkajs",
            Self::Sarama => "sarama",
            Self::KafkaGo => "kafka-go",
            Self::Platformatic => "platformatic",
            Self::ConfluentJavascript => "confluent-kafka-javascript",
            Self::Rskafka => "rskafka",
        }
    }

    /// The codecs that it has.
    pub fn codecs(self) -> &'static [&'static str] {
        match self {
            // LZ4 and Zstandard need plug-ins that compile native code.
            Self::Kafkajs => &["none", "gzip", "snappy"],
            _ => &["none", "gzip", "snappy", "lz4", "zstd"],
        }
    }

    /// Whether its installation compiles for minutes, so that `make test` does without it.
    pub fn is_slow_to_install(self) -> bool {
        matches!(self, Self::ConfluentJavascript | Self::Rskafka)
    }

    /// Whether it has an idempotent producer.
    pub fn has_idempotence(self) -> bool {
        ![Self::KafkaGo, Self::Rskafka].contains(&self)
    }

    fn command(self) -> Result<Command> {
        let python = |environment: &str, program: &str| -> Result<Command> {
            let mut command = Command::new(tool(&format!("{environment}/bin/python"))?);
            command.arg(root().join("tests/clients/python").join(program));
            // Python must write no cache into the checkout.
            command.env("PYTHONDONTWRITEBYTECODE", "1");
            Ok(command)
        };
        let node = |program: &str| -> Result<Command> {
            let mut command = Command::new("node");
            command.arg(tool(program)?);
            Ok(command)
        };
        match self {
            Self::Kcat => unreachable!("kcat has no driver program"),
            Self::Rdkafka => Ok(Command::new(rdkafka_driver()?)),
            Self::KafkaPython => python("python", "client_kafka_python.py"),
            Self::Confluent => python("python", "client_confluent.py"),
            Self::OldConfluent => python("old-confluent", "client_confluent.py"),
            Self::Aiokafka => python("python", "client_aiokafka.py"),
            Self::FranzGo => Ok(Command::new(tool("bin/client-franz-go")?)),
            Self::Sarama => Ok(Command::new(tool("bin/client-sarama")?)),
            Self::KafkaGo => Ok(Command::new(tool("bin/client-kafka-go")?)),
            Self::Kafkajs => node("node/client-kafkajs.js"),
            Self::Platformatic => node("node/client-platformatic.js"),
            Self::ConfluentJavascript => node("node-native/client-confluent.js"),
            Self::Rskafka => Ok(Command::new(tool("rskafka/debug/client-rskafka")?)),
            Self::Java => {
                let mut command = jvm::command("java/jars")?;
                command.arg("Driver");
                Ok(command)
            }
        }
    }

    /// Writes records.
    pub async fn produce(self, write: &Write<'_>) -> Result<()> {
        if self == Self::Kcat {
            return kcat::produce(write).await;
        }
        self.produce_with(write, &[]).await
    }

    /// Writes records with more options of the driver's command line. Not kcat.
    pub async fn produce_with(self, write: &Write<'_>, more: &[&str]) -> Result<()> {
        let mut command = self.command()?;
        command.args(["produce", "--bootstrap", write.bootstrap, "--topic", write.topic]);
        command.args(["--partitions", &write.partitions.to_string()]);
        command.args(["--count", &write.count.to_string(), "--seed", &write.seed.to_string()]);
        command.args(["--codec", write.codec, "--idempotent", &write.idempotent.to_string()]);
        command.args(["--pause", &write.pause.as_millis().to_string()]).args(more);
        let output = run(command, WITHIN).await?;
        ensure!(
            output.trim() == format!("count={}", write.count),
            "{} wrote not all: {output}",
            self.name()
        );
        Ok(())
    }

    /// Writes records with their pauses while `event` runs, and the rest without pauses. The file `end` is created in
    /// between. Not kcat.
    pub async fn produce_during(
        self,
        write: &Write<'_>,
        end: &Path,
        event: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        let options = ["--pause-until", &end.to_string_lossy()];
        let end_pauses = async {
            event.await?;
            Ok(std::fs::write(end, "")?)
        };
        tokio::try_join!(self.produce_with(write, &options), end_pauses).map(drop)
    }

    /// Starts a producer that writes records of 1 KiB to a topic with one partition until the process ends: one for
    /// each `pause`, or without one as fast as the library accepts them. `settings` are the library's own, as `name=value` with spaces between them; all
    /// others have their defaults. kcat, rdkafka and @confluentinc/kafka-javascript cannot do it: they are librdkafka,
    /// as [`Client::Confluent`] is.
    pub fn load(
        self,
        bootstrap: &str,
        topic: &str,
        settings: &str,
        pause: Duration,
        output: &Path,
    ) -> Result<Process> {
        let mut command = self.command()?;
        command.args(["load", "--bootstrap", bootstrap, "--topic", topic]);
        command.args(["--partitions", "1", "--count", "0", "--settings", settings]);
        command.args(["--pause", &pause.as_millis().to_string()]);
        Process::start(self.name(), command, output)
    }

    /// Starts a program that copies a topic into the topic `name`, in transactions. confluent-kafka, kafka-python,
    /// franz-go and Sarama only.
    pub fn copy(self, bootstrap: &str, topic: &str, name: &str, output: &Path) -> Result<Process> {
        let mut command = self.command()?;
        command.args(["copy", "--bootstrap", bootstrap, "--topic", topic, "--group", name]);
        command.args(["--partitions", "0", "--count", "0"]);
        Process::start(self.name(), command, output)
    }

    /// Starts a share consumer of Java, confluent-kafka or franz-go. It prints `delivered PARTITION OFFSET COUNT` for each
    /// record, and does what the value says: `reject`, `release`, `retry` (release the first delivery), or else accept.
    /// franz-go also knows `crash`.
    pub fn share(
        self,
        bootstrap: &str,
        topic: &str,
        group: &str,
        rack: &str,
        output: &Path,
    ) -> Result<Process> {
        let mut command = self.command()?;
        command.args(["share", "--bootstrap", bootstrap, "--topic", topic, "--group", group]);
        command.args(["--partitions", "0", "--count", "0", "--rack", rack]);
        Process::start(self.name(), command, output)
    }

    /// Reads records from the beginning.
    pub async fn consume(self, read: &Read<'_>) -> Result<Report> {
        match self {
            Self::Kcat => kcat::consume(read).await,
            _ => self.read("consume", read, &[]).await,
        }
    }

    /// Reads records as the one member of a group, and commits them.
    pub async fn group(self, read: &Read<'_>, group: &str) -> Result<Report> {
        match self {
            Self::Kcat => kcat::group(read, group).await,
            _ => self.read("group", read, &["--group", group]).await,
        }
    }

    /// Like [`Client::group`], but begins at the end where the next record does not exist any more. Java, librdkafka and
    /// franz-go only.
    pub async fn group_or_end(self, read: &Read<'_>, group: &str) -> Result<Report> {
        self.read("group", read, &["--group", group, "--reset", "latest"]).await
    }

    /// Like [`Client::group`], by the consumer protocol (KIP-848). Java only.
    pub async fn consumer_group(self, read: &Read<'_>, group: &str) -> Result<Report> {
        self.read("group", read, &["--group", group, "--settings", "group.protocol=consumer"]).await
    }

    /// Calls the library's methods for operators, and checks their answers. `read` says what the topic has, from one
    /// idempotent producer; there is no such group yet.
    pub async fn administer(self, read: &Read<'_>, group: &str) -> Result<()> {
        let output = self.call("admin", read, &["--group", group]).await?;
        ensure!(output.trim() == "done", "{output}");
        Ok(())
    }

    /// Reads in a mode of the driver's command line, with more of its options. Not kcat.
    pub async fn read(self, mode: &str, read: &Read<'_>, more: &[&str]) -> Result<Report> {
        Report::parse(&self.call(mode, read, more).await?)
    }

    async fn call(self, mode: &str, read: &Read<'_>, more: &[&str]) -> Result<String> {
        let mut command = self.command()?;
        command.args([mode, "--bootstrap", read.bootstrap, "--topic", read.topic]);
        command.args(["--partitions", &read.partitions.to_string()]);
        command.args(["--count", &read.count.to_string()]).args(more);
        run(command, WITHIN).await
    }
}

/// Cargo builds it with the suites: `target/<profile>/client-rdkafka`.
fn rdkafka_driver() -> Result<PathBuf> {
    let profile = if cfg!(debug_assertions) { "debug" } else { "release" };
    let driver = root().join("target").join(profile).join("client-rdkafka");
    ensure!(
        driver.exists(),
        "{} is missing: cargo test -p ottla-tests builds it",
        driver.display()
    );
    Ok(driver)
}
