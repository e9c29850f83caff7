//! An engine continues at the standby of a link after a failover, and at the first site after the failback.

use anyhow::{Result, ensure};
use ottla::{StepFactory, StepInputConfig, StepOutputConfig};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla as Server;

use super::{committed, next_step, numbered, numbers, replay};
use crate::links::{link, two_clusters, until_copied};

/// Their ids are random, so the mirrors almost always have another order.
const INPUTS: [&str; 5] = ["in-0", "in-1", "in-2", "in-3", "in-4"];

/// An engine that copies its inputs. It replays all recorded steps, and then adds a step with one new record of each input.
/// Returns the number of records that it has appended.
async fn run_engine(site: &Server, step: u32) -> Result<usize> {
    let ottla = ottla::connect(&site.bootstrap()).await?;
    let factory = StepFactory::new(&ottla);
    let input = factory.input("reader", StepInputConfig::new(INPUTS)).await?;
    let mut output = factory.output("writer", StepOutputConfig::new("copies")).await?;
    ensure!(input.steps() == (0..step.into()), "{:?}", input.steps());
    for (number, topic) in (5 * step..).zip(INPUTS) {
        ottla.producer().await?.send(topic, numbered(number..number + 1)).await?;
    }
    next_step(&input).await?;
    let mut appended = 0;
    for step in input.steps() {
        output.start_step(step)?;
        let read = numbers(&replay(&input, step).await?);
        let copies = read.into_iter().flat_map(|number| numbered(number..number + 1));
        appended += output.write(copies).await?.appended;
    }
    Ok(appended)
}

#[tokio::test]
async fn steps_and_aliases_follow_through_a_failover_and_a_failback() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("steps-switches")?;
    let (east, west) = two_clusters(&scratch).await?;
    let at_east = ottla::connect(&east.bootstrap()).await?;
    let at_west = ottla::connect(&west.bootstrap()).await?;
    for topic in INPUTS.into_iter().chain(["copies"]) {
        at_east.create_topic(topic, 1, &[]).await?;
    }
    east.ask("alias create results copies").await?;
    // An unrelated endpoint with the same name at both sites.
    at_west.create_topic("local", 1, &[]).await?;
    StepFactory::new(&at_east).output("local", StepOutputConfig::new("copies")).await?;
    StepFactory::new(&at_west).output("local", StepOutputConfig::new("local")).await?;
    assert_eq!(run_engine(&east, 0).await?, 5);
    link(&west, &format!("create east --source {}", east.bootstrap())).await?;
    until_copied(&west, "east").await?;

    link(&west, "pause east").await?;
    assert_eq!(run_engine(&east, 1).await?, 5, "the failover loses this step");
    let report = link(&west, "failover east --yes").await?["may_be_missing"].to_string();
    ensure!(report.contains("consistent point"), "{report}");
    ensure!(report.contains("step output local: this cluster keeps its own"), "{report}");
    StepFactory::new(&at_west).output("local", StepOutputConfig::new("local")).await?;
    assert_eq!(run_engine(&west, 1).await?, 5);
    assert_eq!(run_engine(&west, 2).await?, 5);
    assert_eq!(committed(&at_west, "results").await?.len(), 15);

    link(&east, &format!("reverse west --source {} --yes", west.bootstrap())).await?;
    link(&east, "promote west --yes").await?;
    assert_eq!(run_engine(&east, 3).await?, 5);
    let at_east = ottla::connect(&east.bootstrap()).await?;
    let mut copies = numbers(&committed(&at_east, "results").await?);
    copies.sort_unstable();
    assert_eq!(copies, Vec::from_iter(0..20));
    drop((east, west));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_reversal_leaves_no_position_beyond_its_records() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("steps-reversal")?;
    let (east, mut west) = two_clusters(&scratch).await?;
    let at_east = ottla::connect(&east.bootstrap()).await?;
    for topic in INPUTS.into_iter().chain(["copies", "taken"]) {
        at_east.create_topic(topic, 1, &[]).await?;
    }
    ottla::connect(&west.bootstrap()).await?.create_topic("taken", 1, &[]).await?;
    link(&west, &format!("create east --source {}", east.bootstrap())).await?;
    at_east.producer().await?.send("copies", numbered(100..101)).await?;
    until_copied(&west, "east").await?;
    link(&west, "pause east").await?;
    // The west never learns of this engine.
    assert_eq!(run_engine(&east, 0).await?, 5);
    let report = link(&west, "failover east --yes").await?["may_be_missing"].to_string();
    ensure!(report.contains("topic taken") && !report.contains("consistent point"), "{report}");

    let reversed =
        link(&east, &format!("reverse west --source {} --yes", west.bootstrap())).await?;
    ensure!(reversed.to_string().contains("are deleted: reader, writer"), "{reversed}");
    west.kill().await?;
    link(&east, "failover west --yes").await?;
    assert_eq!(run_engine(&east, 0).await?, 5);
    drop((east, west));
    scratch.done();
    Ok(())
}
