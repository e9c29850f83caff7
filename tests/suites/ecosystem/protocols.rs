//! An application changes the protocol of its group while it runs, and back: its consumers restart one after
//! the other with another `group.protocol`. With `OTTLA_TESTS_AGAINST=kafka` the same happens on Apache Kafka.

use std::time::Duration;

use anyhow::Result;
use ottla_tests::driver::{Client, Write};
use ottla_tests::java_members::JavaMembers;
use ottla_tests::kafka_tools::KafkaTools;
use ottla_tests::server::Server;
use ottla_tests::{Scratch, short_or, topic};

const PARTITIONS: u64 = 6;
/// Records of one round.
const RECORDS: u64 = 600;
const GROUP: &str = "movers";

/// The application, and the number of rounds that were written for it.
struct Application {
    bootstrap: String,
    members: JavaMembers,
    written: u64,
}

impl Application {
    /// Writes records, and waits until they are read.
    async fn use_it(&mut self) -> Result<()> {
        self.written += 1;
        let write = Write {
            bootstrap: &self.bootstrap,
            topic: "moves",
            partitions: PARTITIONS,
            count: RECORDS,
            seed: self.written,
            codec: "none",
            idempotent: true,
            pause: Duration::ZERO,
        };
        Client::Rdkafka.produce(&write).await?;
        let wanted = self.written * RECORDS;
        self.members.until(|reads| reads.records.len() as u64 == wanted).await.map(drop)
    }
}

#[tokio::test]
#[ignore = "make test-long"]
async fn a_running_application_changes_its_protocol_and_back() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("ecosystem-protocols")?;
    let server = Server::start(&scratch).await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, "moves", PARTITIONS as i32).await?;
    let mut tools = KafkaTools::start(&bootstrap)?;
    let members = JavaMembers::new(&scratch, &bootstrap, "moves", GROUP);
    let mut application = Application { bootstrap, members, written: 0 };
    let member_count = short_or(2, 3);
    (0..member_count).try_for_each(|_| application.members.start("classic"))?;
    application.use_it().await?;
    for (protocol, kind) in [("consumer", "Consumer"), ("classic", "Classic")] {
        for _ in 0..member_count {
            application.members.start(protocol)?;
            application.members.stop().await?;
            application.use_it().await?;
        }
        let listed = format!("{GROUP} {kind}");
        tools.expect("consumer-groups", "--list --type", &[&listed]).await?;
    }
    application.members.reads()?.check_repeats()?;
    application.members.stop_all().await?;
    // The offsets went with the group from protocol to protocol.
    let end = application.written * RECORDS / PARTITIONS;
    let committed = format!("{GROUP} moves 0 {end} {end} 0");
    let describe = format!("--describe --group {GROUP}");
    tools.expect("consumer-groups", &describe, &[&committed]).await?;
    scratch.done();
    Ok(())
}
