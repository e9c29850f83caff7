//! The tests of the crates rdkafka and rskafka. Each of their files is a program.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::{Scratch, tool, topic};
use tokio::process::Command;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::start_server;

/// Time of one program, at most.
const WITHIN: Duration = Duration::from_secs(300);
/// Most tests wait most of the time.
const THREADS: &str = "--test-threads=8";

/// The tests of a library.
struct OwnTests {
    library: &'static str,
    /// The settings of the server, and the environment variable for its address.
    settings: &'static [(&'static str, &'static str)],
    address: &'static str,
    environment: &'static [(&'static str, &'static str)],
    /// Tests that must fail, and tests that do not run, by program and name, with what they need. Both lists
    /// only shrink.
    failing: &'static [(&'static str, &'static str)],
    left_out: &'static [(&'static str, &'static str)],
}

const RDKAFKA: OwnTests = OwnTests {
    library: "rdkafka",
    settings: &[("KAFKA__NUM_PARTITIONS", "3"), ("KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "0ms")],
    address: "KAFKA_HOST",
    environment: &[],
    failing: &[],
    left_out: &[
        ("test_high_producers::test_future_producer_send", "port 9092, which others may use"),
        ("test_high_producers::test_future_producer_send_fail", "port 9092, which others may use"),
        ("test_high_producers::test_future_producer_send_full", "milliseconds, and no server"),
        (
            "test_low_consumers::test_produce_consume_message_queue_nonempty_callback",
            "a client that never overtakes itself",
        ),
        ("test_low_producers::test_base_producer_timeout", "a server that takes more than 100 ms"),
        ("test_metadata::test_metadata", "port 9092, which others may use"),
    ],
};

/// Its tests with Java's client return at once: they would fetch that by themselves.
const RSKAFKA: OwnTests = OwnTests {
    library: "rskafka",
    settings: &[("KAFKA__AUTO_CREATE_TOPICS", "false")],
    address: "KAFKA_CONNECT",
    environment: &[("TEST_BROKER_IMPL", "kafka"), ("TEST_INTEGRATION", "1")],
    failing: &[],
    left_out: &[("client::test_sasl", "authentication")],
};

#[tokio::test]
#[ignore = "make test-long"]
async fn rdkafkas_own_tests_pass() -> Result<()> {
    ottla_tests::isolate!(Heavy, "librdkafka", "rust-tests");
    RDKAFKA.pass().await
}

#[tokio::test]
#[ignore = "make test-long"]
async fn rskafkas_own_tests_pass() -> Result<()> {
    ottla_tests::isolate!(Heavy, "librdkafka", "rust-tests");
    RSKAFKA.pass().await
}

/// Whether each test passed, by program and name. `None`: it did not run.
type Outcomes = BTreeMap<String, Option<bool>>;

impl OwnTests {
    /// Runs all tests, and compares those that did not pass with the lists.
    async fn pass(&'static self) -> Result<()> {
        let scratch = Scratch::new(&format!("{}-tests", self.library))?;
        let server = start_server(&scratch, self.settings).await?;
        // Some records are of the year 1970. Kafka looks for old ones every five minutes, Ottla at once.
        topic::keep_records(&server.bootstrap()).await?;
        let mut programs = JoinSet::new();
        for program in fs::read_dir(tool(&format!("rust-tests/{}/programs", self.library))?)? {
            let path = program?.path();
            let name = path.file_name().context("no name")?.to_string_lossy().into_owned();
            let log = scratch.path().join(format!("{name}.log"));
            let program = Program { tests: self, path, name, log, server: server.bootstrap() };
            programs.spawn(async move { program.outcomes().await.context(program.name) });
        }
        let mut others = Outcomes::new();
        while let Some(outcomes) = programs.join_next().await {
            others.extend(outcomes??.into_iter().filter(|(_, passed)| *passed != Some(true)));
        }
        let failing = self.failing.iter().map(|(test, _)| ((*test).to_owned(), Some(false)));
        let left_out = self.left_out.iter().map(|(test, _)| ((*test).to_owned(), None));
        let expected: Outcomes = failing.chain(left_out).collect();
        ensure!(others == expected, "not passed: {others:#?}\nlisted: {expected:#?}");
        scratch.done();
        Ok(())
    }
}

/// A program with some tests of a library.
struct Program {
    tests: &'static OwnTests,
    path: PathBuf,
    name: String,
    log: PathBuf,
    /// The server's address.
    server: String,
}

impl Program {
    /// Runs all its tests but those that are left out.
    async fn outcomes(&self) -> Result<Outcomes> {
        let list = self.run(&["--list"]).await?;
        let listed = list.lines().filter_map(|line| line.strip_suffix(": test"));
        let mut outcomes: Outcomes =
            listed.map(|test| (format!("{}::{test}", self.name), None)).collect();
        let mut arguments = vec![THREADS, "--exact"];
        for (test, _) in self.tests.left_out {
            let (program, test) = test.split_once("::").context("no program")?;
            arguments.extend(["--skip", test].iter().filter(|_| program == self.name));
        }
        let output = self.run(&arguments).await?;
        outcomes.extend(output.lines().filter_map(|line| {
            let (test, outcome) = line.strip_prefix("test ")?.split_once(" ... ")?;
            Some((format!("{}::{test}", self.name), Some(outcome == "ok")))
        }));
        Ok(outcomes)
    }

    async fn run(&self, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new(&self.path);
        command.args(arguments).kill_on_drop(true);
        command.env("LD_LIBRARY_PATH", tool("librdkafka/lib")?);
        command.env(self.tests.address, &self.server).envs(self.tests.environment.iter().copied());
        let output = timeout(WITHIN, command.output()).await.context("it hangs")??;
        OpenOptions::new().create(true).append(true).open(&self.log)?.write_all(&output.stdout)?;
        Ok(String::from_utf8(output.stdout)?)
    }
}
