//! Consume, transform, produce: five libraries copy a topic in transactions, and abort some of them.

use anyhow::{Context, Result, ensure};
use ottla_tests::committed::{self, CommittedReader};
use ottla_tests::driver::Client;
use ottla_tests::process::Process;
use ottla_tests::{Scratch, jvm, topic};

use super::{Fault, Feeder, PARTITIONS, start_cluster, until};

const INPUT: &str = "input";
/// The input waits for the slowest library.
const BACKLOG_MAX: usize = 1_000;
const LIBRARIES: [Client; 5] =
    [Client::Java, Client::Confluent, Client::FranzGo, Client::Sarama, Client::KafkaPython];

/// A program that exits at any error, or at the end of its input, and is started again. Its output topic, group and transactional id have its library's name.
struct Copier {
    library: Client,
    process: Process,
    starts: usize,
    output: CommittedReader,
}

fn start(scratch: &Scratch, bootstrap: &str, library: Client, starts: usize) -> Result<Process> {
    let (name, log) =
        (library.name(), scratch.path().join(format!("{}-{starts}.log", library.name())));
    if library != Client::Java {
        return library.copy(bootstrap, INPUT, name, &log);
    }
    let mut command = jvm::command("kafka")?;
    command.args(["-Xmx128m", "org.apache.kafka.tools.TransactionalMessageCopier"]);
    command.args(["--broker-list", bootstrap, "--input-topic", INPUT, "--input-partition", "0"]);
    command.args(["--output-topic", name, "--consumer-group", name, "--transactional-id", name]);
    command.args([
        "--transaction-size",
        "100",
        "--enable-random-aborts",
        "--group-mode",
        "--use-group-metadata",
    ]);
    Process::start(name, command, &log)
}

impl Copier {
    /// Returns the number of committed copies.
    fn supervise(&mut self, scratch: &Scratch, bootstrap: &str) -> Result<usize> {
        if self.process.check_running().is_err() {
            self.starts += 1;
            self.process = start(scratch, bootstrap, self.library, self.starts)?;
        }
        self.output.poll()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn every_library_copies_each_record_exactly_once() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka", "python", "go");
    let scratch = Scratch::new("transactions-copiers")?;
    let mut cluster = start_cluster(&scratch).await?;
    let bootstrap = &cluster.bootstrap();
    let mut feeder = Feeder::start(bootstrap, INPUT).await?;
    let mut copiers = Vec::new();
    for library in LIBRARIES {
        topic::create(bootstrap, library.name(), PARTITIONS).await?;
        let output = CommittedReader::start(bootstrap, library.name(), PARTITIONS)?;
        copiers.push(Copier {
            library,
            process: start(&scratch, bootstrap, library, 0)?,
            starts: 0,
            output,
        });
    }
    // Returns when all have copied what was fed before, and more. The input flows until then unless `is_last`.
    let catch_up = async |feeder: &mut Feeder, copiers: &mut [Copier], is_last: bool| {
        let wanted = feeder.count() + if is_last { 0 } else { 300 };
        let mut copied = Vec::new();
        let caught_up = until("copy", async || {
            copied = copiers
                .iter_mut()
                .map(|one| one.supervise(&scratch, bootstrap))
                .collect::<Result<_>>()?;
            let least = copied.iter().copied().min().unwrap_or(0);
            if !is_last && feeder.count() < least + BACKLOG_MAX {
                feeder.feed(|number| number.to_string())?;
            }
            Ok(least >= wanted)
        });
        caught_up.await.with_context(|| format!("{LIBRARIES:?} have {copied:?} of {wanted}"))
    };
    catch_up(&mut feeder, &mut copiers, false).await?;
    for copier in &mut copiers {
        copier.process.kill().await?;
    }
    for fault in Fault::ALL {
        catch_up(&mut feeder, &mut copiers, false).await?;
        fault.inject(&mut cluster).await?;
    }
    catch_up(&mut feeder, &mut copiers, false).await?;
    catch_up(&mut feeder, &mut copiers, true).await?;
    for Copier { library, output, starts, .. } in &copiers {
        let name = library.name();
        println!("{name}: {starts} restarts");
        ensure!(output.values == feeder.values, "{name}: the tail has other records");
        let again = committed::read(bootstrap, name, PARTITIONS).await?;
        ensure!(again == feeder.values, "{name}: the merged log has other records");
    }
    scratch.done();
    Ok(())
}
