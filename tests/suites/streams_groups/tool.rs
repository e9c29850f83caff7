//! `kafka-streams-groups`, on a group that waits for its input, runs, and has stopped.

use anyhow::{Result, ensure};
use ottla_tests::{Scratch, topic};

use super::application::{PARTITIONS, WordCount, stop};
use super::{SHORT_HEARTBEATS, start_node};

const STATE: &str = "--describe --state --group count";
const RESET: &str = "--reset-offsets --group count --input-topic words";
const DELETE: &str = "--delete --group count --delete-all-internal-topics";

/// Runs the tool once. Whatever its exit status, its output must have these words.
async fn says(count: &mut WordCount, arguments: &str, words: &str) -> Result<()> {
    let text = count.tools.run("streams-groups", arguments).await?.text;
    let shown = text.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(shown.contains(words), "{arguments} lacks {words:?}:\n{text}");
    Ok(())
}

#[tokio::test]
async fn the_tool_describes_resets_and_deletes_a_group() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("streams-groups-tool")?;
    let node = start_node(&scratch).await?;
    let mut count = WordCount::new(&scratch, &node.bootstrap()).await?;
    count.configure(SHORT_HEARTBEATS).await?;
    let instance = count.start("first", &[])?;
    count.count_more(400).await?;

    count.expect("--list", &["count"]).await?;
    count.expect("--list --state Stable", &["count Stable"]).await?;
    count.expect(STATE, &["Stable 1"]).await?;
    let tasks = ["streams", "ACTIVE: 0:[0,1,2,3]; 1:[0,1,2,3];", "TARGET-ACTIVE: 0:[0,1,2,3];"];
    count.expect("--describe --members --verbose --group count", &tasks).await?;
    let offsets = ["count words 3 100 ", " 100 0", "count count-by-word-repartition 0"];
    count.expect("--describe --offsets --verbose --group count", &offsets).await?;
    says(&mut count, &format!("{RESET} --to-earliest --execute"), "is inactive, but").await?;
    says(&mut count, DELETE, "could not be deleted").await?;

    stop(instance).await?;
    count.expect(STATE, &["Empty 0"]).await?;
    says(&mut count, &format!("{RESET} --shift-by -30 --execute"), "count words 3 70").await?;
    says(&mut count, &format!("{RESET} --to-current --dry-run"), "count words 3 70").await?;
    let forget = "--delete-offsets --group count --input-topic words:3";
    says(&mut count, forget, "words 3 Successful").await?;
    says(&mut count, &format!("{RESET}:3 --to-current --dry-run"), "not part of the group").await?;

    says(&mut count, DELETE, "associated internal topics of the streams groups ('count') was")
        .await?;
    let groups = count.tools.output("streams-groups", "--list").await?;
    ensure!(groups.trim().is_empty(), "{groups}");
    let topics = count.tools.output("topics", "--list").await?;
    ensure!(topics.contains("words") && !topics.contains("count-"), "{topics}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_group_is_not_ready_until_its_source_topic_exists() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("streams-groups-not-ready")?;
    let node = start_node(&scratch).await?;
    let mut count = WordCount::new(&scratch, &node.bootstrap()).await?;
    topic::delete(&node.bootstrap(), "words").await?;
    let _instance = count.start("first", &[])?;
    count.expect("--list --state", &["count NotReady"]).await?;
    topic::create(&node.bootstrap(), "words", PARTITIONS).await?;
    count.count_more(400).await?;
    scratch.done();
    Ok(())
}
