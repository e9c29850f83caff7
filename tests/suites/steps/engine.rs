//! The example engine as a process: killed, and carried through an upgrade, it writes what an undisturbed one writes.

#[expect(dead_code, reason = "the tests call `run`, and not `main`")]
#[path = "../../../crates/ottla/examples/word_counts.rs"]
mod word_counts;

use std::collections::BTreeMap;
use std::env;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ottla::Bytes;
use ottla_env::delay;
use ottla_format::feature_level::DOCUMENTS_FROM;
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::Ottla as Server;
use ottla_tests::process::Process;
use ottla_tests::wait::Wait;
use ottla_tests::{Scratch, short_or};
use tokio::process::Command;
use tokio::sync::watch;

use super::*;
use crate::cluster::upgrade::old_binary;

const INPUTS: [&str; 2] = ["books", "letters"];
const ZONES: [&str; 3] = ["a"; 3];
const SEND_RECORDS: usize = 20;

/// With this variable, the test below is the engine. It has an argument in each line.
const ENGINE_ARGUMENTS: &str = "OTTLA_TEST_ENGINE";

#[test]
fn the_example_explains_its_arguments() -> Result<()> {
    let given = env::var(ENGINE_ARGUMENTS).unwrap_or_default();
    let arguments: Vec<String> = given.lines().map(str::to_owned).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let ended = runtime.block_on(word_counts::run(&arguments));
    ensure!(ended.as_ref().is_err_and(|error| error.to_string().starts_with("usage")), "{ended:?}");
    Ok(())
}

/// The engine that writes one topic.
struct ExampleEngine<'a> {
    bootstrap: &'a str,
    folder: &'a Path,
    output: &'static str,
}

impl ExampleEngine<'_> {
    fn checkpoint(&self) -> PathBuf {
        self.folder.join(format!("{}.checkpoint", self.output))
    }

    fn start(&self) -> Result<Process> {
        let checkpoint = self.checkpoint().display().to_string();
        let arguments = [self.bootstrap, &checkpoint, self.output, INPUTS[0], INPUTS[1]];
        let mut command = Command::new(env::current_exe()?);
        command.args(["--exact", "steps::engine::the_example_explains_its_arguments"]);
        command.env(ENGINE_ARGUMENTS, arguments.join("\n"));
        Process::start(self.output, command, &self.folder.join(format!("{}.log", self.output)))
    }

    async fn written(&self, ottla: &Ottla) -> Result<i64> {
        Ok(ottla.offsets(self.output).await?.iter().map(|range| range.end).sum())
    }

    /// Waits until the engine has written more.
    async fn until_progress(&self, ottla: &Ottla, process: &mut Process) -> Result<()> {
        let before = self.written(ottla).await?;
        let wait = Wait::new("the engine's output", SOON);
        while self.written(ottla).await? == before {
            process.check_running()?;
            wait.pause().await?;
        }
        Ok(())
    }

    /// Waits for all output, and returns the values of each key.
    async fn finish(
        &self,
        ottla: &Ottla,
        mut process: Process,
        count: usize,
    ) -> Result<BTreeMap<Option<Bytes>, Vec<u32>>> {
        let mut reader = ottla.reader(self.output, Start::Earliest).await?;
        let wait = Wait::new("all output", 2 * SOON);
        let mut seen = 0;
        while seen < count {
            process.check_running()?;
            seen += reader.poll(Duration::from_millis(200)).await?.len();
            wait.pause().await?;
        }
        process.check_running()?;
        process.kill().await?;
        let mut values: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        for record in committed(ottla, self.output).await? {
            values.entry(record.key.clone()).or_default().extend(numbers(&[record]));
        }
        Ok(values)
    }
}

async fn create_topics(ottla: &Ottla) -> Result<()> {
    for topic in [INPUTS[0], INPUTS[1], "disturbed", "undisturbed"] {
        ottla.create_topic(topic, 3, &[]).await?;
    }
    Ok(())
}

/// Sends words until the faults are over. Returns their number.
async fn send_words(
    ottla: &Ottla,
    faults: impl Future<Output = Result<Process>>,
) -> Result<(usize, Process)> {
    let is_over = watch::Sender::new(false);
    let send = async {
        let mut producer = ottla.producer().await?;
        let mut count = 0;
        while !*is_over.borrow() {
            let word =
                |number: usize| Record::new("").with_key(format!("word {}", number * number % 37));
            let topic = INPUTS[count / SEND_RECORDS % INPUTS.len()];
            producer.send(topic, (count..count + SEND_RECORDS).map(word)).await?;
            count += SEND_RECORDS;
            delay(Duration::from_millis(20)).await;
        }
        Ok(count)
    };
    let disturb = async {
        let process = faults.await?;
        is_over.send_replace(true);
        anyhow::Ok(process)
    };
    tokio::try_join!(send, disturb)
}

async fn compare_with_undisturbed(
    ottla: &Ottla,
    engine: &ExampleEngine<'_>,
    process: Process,
    count: usize,
) -> Result<()> {
    let disturbed = engine.finish(ottla, process, count).await?;
    let engine = ExampleEngine { output: "undisturbed", ..*engine };
    let undisturbed = engine.finish(ottla, engine.start()?, count).await?;
    ensure!(undisturbed.values().map(Vec::len).sum::<usize>() == count);
    ensure!(disturbed == undisturbed, "{disturbed:?} instead of {undisturbed:?}");
    Ok(())
}

#[tokio::test]
async fn a_killed_engine_writes_the_output_of_an_undisturbed_one() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("steps-kills")?;
    let server = Server::start_new(&scratch).await?;
    let bootstrap = server.bootstrap();
    let ottla = ottla::connect(&bootstrap).await?;
    create_topics(&ottla).await?;
    let engine =
        ExampleEngine { bootstrap: &bootstrap, folder: scratch.path(), output: "disturbed" };
    let kills = async {
        let mut process = engine.start()?;
        let mut kill: u64 = 0;
        while kill < short_or(8, 100) || !engine.checkpoint().exists() {
            // A quarter of the kills hit the opening or the replay.
            if kill % 4 != 3 {
                engine.until_progress(&ottla, &mut process).await?;
            }
            delay(Duration::from_millis(kill * 37 % 200)).await;
            process.check_running()?;
            process.kill().await?;
            process = engine.start()?;
            kill += 1;
        }
        Ok(process)
    };
    let (count, process) = Box::pin(send_words(&ottla, kills)).await?;
    compare_with_undisturbed(&ottla, &engine, process, count).await?;
    scratch.done();
    Ok(())
}

/// Restarts every node, and finalizes the upgrade if there was one. The engine is also killed while every second node is down.
async fn run_through_restarts(scratch: &Scratch, cluster: &mut Cluster) -> Result<()> {
    let bootstrap = cluster.bootstrap();
    let ottla = ottla::connect(&bootstrap).await?;
    create_topics(&ottla).await?;
    let engine =
        ExampleEngine { bootstrap: &bootstrap, folder: scratch.path(), output: "disturbed" };
    let restarts = async {
        let mut process = engine.start()?;
        for (place, node) in cluster.nodes().enumerate() {
            engine.until_progress(&ottla, &mut process).await?;
            node.stop().await?;
            if place % 2 == 1 {
                process.check_running()?;
                process.kill().await?;
                process = engine.start()?;
            }
            node.start().await?;
        }
        cluster.ask("cluster upgrade finalize").await?;
        engine.until_progress(&ottla, &mut process).await?;
        Ok(process)
    };
    let (count, process) = Box::pin(send_words(&ottla, restarts)).await?;
    compare_with_undisturbed(&ottla, &engine, process, count).await
}

fn new_cluster(scratch: &Scratch) -> Result<Cluster> {
    let folder = format!("file://{}", scratch.path().join("objects").display());
    Cluster::with_nodes(scratch, 3, &ZONES, |_, node| Ok(node.flag("--object-store", &folder)))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn the_engine_writes_the_same_through_a_rolling_restart() -> Result<()> {
    ottla_tests::isolate!(Heavy);
    let scratch = Scratch::new("steps-rolling")?;
    let mut cluster = new_cluster(&scratch)?;
    cluster.start().await?;
    Box::pin(run_through_restarts(&scratch, &mut cluster)).await?;
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn the_engine_writes_the_same_through_an_upgrade_from_the_last_release() -> Result<()> {
    ottla_tests::isolate!(Heavy, "last-release");
    let scratch = Scratch::new("steps-upgrade")?;
    let mut cluster = new_cluster(&scratch)?;
    let old = old_binary()?;
    cluster.nodes().for_each(|node| node.set_binary(Some(old.clone())));
    cluster.start().await?;
    cluster.nodes().for_each(|node| node.set_binary(None));
    Box::pin(run_through_restarts(&scratch, &mut cluster)).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn endpoints_are_refused_until_an_upgrade_to_their_level_is_final() -> Result<()> {
    ottla_tests::isolate!(Light);
    const LEVEL_MAX: &str = "OTTLA__NODE__FEATURE_LEVEL_MAX";
    let scratch = Scratch::new("steps-level")?;
    let below = DOCUMENTS_FROM.0 - 1;
    let mut server = Server::new(&scratch, "ottla")?.env(LEVEL_MAX, &below.to_string());
    server.start().await?;
    let ottla = ottla::connect(&server.bootstrap()).await?;
    let factory = StepFactory::new(&ottla);
    ottla.create_topic(TOPIC, 1, &[]).await?;
    expect_error(factory.input(NAME, config()).await, ErrorKind::Invalid, "level")?;
    server.remove_env(LEVEL_MAX);
    server.stop().await?;
    server.start().await?;
    expect_error(factory.input(NAME, config()).await, ErrorKind::Invalid, "level")?;
    server.ask("cluster upgrade finalize").await?;
    let input = factory.input(NAME, config()).await?;
    send(&ottla, numbered(0..2)).await?;
    ensure!(numbers(&next_step(&input).await?) == [0, 1]);
    scratch.done();
    Ok(())
}
