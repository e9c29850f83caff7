//! Changes of topics, also repeated and aimed at the wrong thing.

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use serde_json::{Value, json};

use super::{Operator, column, write_minutes};

#[tokio::test]
async fn topics_are_altered_grown_and_trimmed_only_as_meant() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("daily-topics")?;
    let server = Ottla::start_new(&scratch).await?;
    let operator = Operator { bootstrap: server.bootstrap() };
    let create = "topic create --topic t --partitions 2 --replication-factor 3 -c retention.ms=-1";
    operator.change(create, true).await?;
    operator.change(&format!("{create} --if-not-exists"), false).await?;
    operator.refuses(create, 1, "topic t already exists").await?;
    write_minutes(&operator.bootstrap, "t", &[0, 1, 0, 1, 0, 0]).await?;
    trims(&operator).await?;
    alters(&operator).await?;
    grows(&operator).await?;
    for command in ["describe", "alter --set retention.ms=1", "add-partitions -n 1", "trim --to 0"]
    {
        operator.refuses(&format!("topic {command} typo"), 4, "topic typo does not exist").await?;
    }
    operator.change("topic delete t --if-exists --yes", true).await?;
    operator.change("topic delete t --if-exists --yes", false).await?;
    scratch.done();
    Ok(())
}

async fn trims(operator: &Operator) -> Result<()> {
    for (flags, code, reason) in [
        ("--to end", 1, "not confirmed: nothing was deleted"),
        ("--to 3 --yes", 1, "topic t, partition 1: offset 3 is out of range"),
        ("--to 1 --partitions 0,2 --yes", 4, "topic t has no partition 2"),
        ("--to 2025-13-01 --yes", 2, "expected start, end"),
        ("--to 9025-12-23 --yes", 2, "is in the future"),
        ("--yes", 2, "pass --to"),
    ] {
        operator.refuses(&format!("topic trim t {flags}"), code, reason).await?;
    }
    let plan = operator.change("topic trim t --to end --dry-run", false).await?;
    let of_first = json!({"topic": "t", "partition": 0, "before": 0, "after": 4});
    ensure!(plan["partitions"][0] == of_first, "{plan}");
    let starts = async || {
        Ok::<_, anyhow::Error>(column(&operator.json("topic describe t").await?, "logStart"))
    };
    ensure!(starts().await? == json!([0, 0]));

    let by_time = "topic trim t --to 2025-12-23T15:02:00+01:00";
    operator.run(by_time, b"t\n", 0).await?;
    ensure!(starts().await? == json!([1, 1]));
    operator.change(by_time, false).await?;
    operator.change("topic trim t --offset 3 --partitions 0 --no-confirm", true).await?;
    operator.prints("topic consume t --exit", "m5\nm3\n").await?;
    operator.prints("topic consume t --from-timestamp 1766498700000 --exit", "m5\n").await?;
    operator.prints("topic consume t -p 0 --from-offset 4 --exit", "").await?;
    let reason = "topic t, partition 0: offset 1 is out of range: the log start is 3";
    operator.refuses("topic consume t --from 1 --exit", 1, reason).await
}

/// The value and the source of a config of the topic.
async fn config(operator: &Operator, name: &str) -> Result<Value> {
    let described = operator.json("topic describe t --all-configs").await?;
    let mut configs = described["topic"]["configs"].as_array().into_iter().flatten();
    let config = configs.find(|config| config["name"] == name);
    Ok(config.map_or(Value::Null, |config| json!([config["value"], config["source"]])))
}

async fn alters(operator: &Operator) -> Result<()> {
    let set = "topic alter t --add-config cleanup.policy=[compact,delete],retention.bytes=9kB";
    operator.change(&format!("{set} --dry-run"), false).await?;
    operator.refuses(&format!("{set} --partitions 1"), 1, "cannot shrink").await?;
    operator.refuses(&format!("{set} --set segment.ms=soon"), 1, "segment.ms").await?;
    operator.refuses("topic alter t --delete-config retention.m", 1, "unknown config").await?;
    ensure!(config(operator, "retention.bytes").await? == json!(["-1", "default"]));
    operator.change(set, true).await?;
    operator.change(set, false).await?;
    operator.change("topic alter t retention.bytes=9000", false).await?;
    operator.change("topic alter t segment.ms=2d", true).await?;
    ensure!(config(operator, "segment.ms").await? == json!(["172800000", "topic"]));
    ensure!(config(operator, "cleanup.policy").await? == json!(["compact,delete", "topic"]));

    let unset = "topic alter t --delete-config retention.bytes --config cleanup.policy=compact";
    operator.change(unset, true).await?;
    ensure!(config(operator, "retention.bytes").await? == json!(["-1", "default"]));
    ensure!(config(operator, "retention.ms").await? == json!(["-1", "topic"]));
    operator.refuses("topic trim t --to end --dry-run", 1, "cleanup.policy").await?;

    let id = operator.json("topic describe t").await?["topic"]["id"].take();
    let table = operator.ask("topic describe t").await?;
    ensure!(id.as_str().is_some_and(|id| id.len() == 22 && table.contains(id)), "{id}: {table}");
    let has_row = |row: &str| table.lines().any(|line| line.split_whitespace().eq(row.split(' ')));
    ensure!(has_row("cleanup.policy compact topic") && has_row("0 1 3 4"), "{table}");
    Ok(())
}

async fn grows(operator: &Operator) -> Result<()> {
    for (flags, is_changed, after) in [
        ("--num 3 --dry-run", false, 5),
        ("--num 1", true, 3),
        ("--partitions 2500", true, 2_500),
        ("--total 2500", false, 2_500),
    ] {
        let change =
            operator.change(&format!("topic add-partitions t {flags}"), is_changed).await?;
        ensure!(change["partitionCount"]["after"] == after, "{flags}: {change}");
    }
    let numbers = column(&operator.json("topic describe t").await?, "partition");
    ensure!(numbers == (0..2_500).collect::<Value>());
    Ok(())
}
