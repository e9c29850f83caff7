//! The position of an ordered append never stands for records that its site lacks.

use anyhow::{Result, ensure};
use ottla::{Ottla, Record, SourceRecord, StepFactory, StepInputConfig};
use ottla_tests::Scratch;
use ottla_tests::wait::{SOON, Wait};

use super::{link, two_clusters, until_copied};

/// Appends one record to each of these topics, up to a position.
async fn append(site: &Ottla, source: &str, last: u64, topics: &[&str]) -> Result<()> {
    let first = last + 1 - topics.len() as u64;
    let records =
        (first..).zip(topics).map(|(at, topic)| SourceRecord::new(at, *topic, Record::new("line")));
    site.open_source(source).await?.append(&Vec::from_iter(records)).await?;
    Ok(())
}

async fn positions<const N: usize>(site: &Ottla, sources: [&str; N]) -> Result<[Option<u64>; N]> {
    let mut found = [None; N];
    for (position, source) in found.iter_mut().zip(sources) {
        *position = site.source_position(source).await?.and_then(|position| position.as_number());
    }
    Ok(found)
}

#[tokio::test]
async fn a_position_follows_only_with_its_topics_and_goes_with_their_moved_records() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-positions")?;
    let (east, west) = two_clusters(&scratch).await?;
    let at_east = ottla::connect(&east.bootstrap()).await?;
    let at_west = ottla::connect(&west.bootstrap()).await?;
    at_west.create_topic("taken", 1, &[]).await?;
    append(&at_east, "whole", 1, &["calm"]).await?;
    append(&at_east, "deleted", 1, &["calm"]).await?;
    append(&at_east, "excluded", 1, &["local"]).await?;
    append(&at_east, "partly-excluded", 2, &["busy", "local"]).await?;
    append(&at_east, "blocked", 2, &["calm", "taken"]).await?;
    let selection = "--exclude-topic local";
    link(&west, &format!("create east --source {} {selection}", east.bootstrap())).await?;
    until_copied(&west, "east").await?;
    link(&west, "pause east").await?;
    append(&at_east, "late", 10, &["busy"]).await?;
    append(&at_east, "only-east", 10, &["busy"]).await?;
    let report = link(&west, "failover east --yes").await?["may_be_missing"].to_string();
    ensure!(report.contains("source blocked: it does not follow"), "{report}");
    ensure!(report.contains("positions follow: partly-excluded"), "{report}");
    let repeated = link(&west, "failover east --yes").await?["may_be_missing"].to_string();
    ensure!(repeated.contains("records that"), "{repeated}");
    let sources = ["whole", "excluded", "partly-excluded", "blocked"];
    assert_eq!(positions(&at_west, sources).await?, [Some(1), None, Some(2), None]);

    append(&at_west, "late", 20, &["busy"]).await?;
    west.ask("source delete deleted --yes").await?;
    link(&east, &format!("reverse west --source {} {selection} --yes", west.bootstrap())).await?;
    let sources = ["whole", "excluded", "late", "only-east", "deleted"];
    assert_eq!(positions(&at_east, sources).await?, [Some(1), Some(1), None, None, Some(1)]);
    link(&east, "promote west --yes").await?;
    assert_eq!(positions(&at_east, sources).await?, [Some(1), Some(1), Some(20), None, None]);
    drop((east, west));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_mirror_keeps_the_records_that_a_step_input_of_its_source_holds() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-holds")?;
    let (east, west) = two_clusters(&scratch).await?;
    let at_east = ottla::connect(&east.bootstrap()).await?;
    at_east.producer().await?.send("events", [Record::new("first")]).await?;
    let input =
        StepFactory::new(&at_east).input("engine", StepInputConfig::new(["events"])).await?;
    input.commit(0).await?;
    link(&west, &format!("create east --source {}", east.bootstrap())).await?;
    until_copied(&west, "east").await?;
    let holders = async || west.succeed("topic describe events --storage").await;
    let wait = Wait::new("the link's hold", SOON);
    while !holders().await?.contains("link east") {
        wait.pause().await?;
    }
    link(&west, "failover east --yes").await?;
    let after = holders().await?;
    ensure!(after.contains("transactional id engine") && !after.contains("link east"), "{after}");
    drop((east, west));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_reversal_of_a_leftover_topic_keeps_a_position_that_has_come_back() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("links-leftover")?;
    let (east, west) = two_clusters(&scratch).await?;
    let at_east = ottla::connect(&east.bootstrap()).await?;
    for name in ["lines", "leftover"] {
        at_east.create_topic(name, 1, &[]).await?;
    }
    let line = ottla::SourceRecord::new(1_u64, "lines", ottla::Record::new("line"));
    at_east.open_source("importer").await?.append(&[line]).await?;
    link(&west, &format!("create east --source {}", east.bootstrap())).await?;
    until_copied(&west, "east").await?;
    link(&west, "failover east --yes").await?;
    at_east.producer().await?.send("leftover", [ottla::Record::new("surplus")]).await?;

    let source = west.bootstrap();
    link(&east, &format!("reverse first --source {source} --topic lines --yes")).await?;
    link(&east, "promote first --yes").await?;
    link(&east, &format!("reverse second --source {source} --topic leftover --yes")).await?;
    assert_eq!(at_east.source_position("importer").await?, Some(1.into()));
    drop((east, west));
    scratch.done();
    Ok(())
}
