//! Confluent's serializers write records in all formats, and read those of the other languages.

use anyhow::{Result, ensure};
use ottla_tests::process::output;
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, root, tool};
use serde_json::{Value, json};
use tokio::process::Command;

use super::start;

type Language = fn() -> Result<Command>;

fn python() -> Result<Command> {
    let mut command = Command::new(tool("python/bin/python")?);
    command.arg("-B").arg(root().join("tests/clients/python/serializers.py"));
    Ok(command)
}

fn javascript() -> Result<Command> {
    let mut command = Command::new("node");
    command.arg(tool("node/serializers.js")?);
    Ok(command)
}

fn java() -> Result<Command> {
    let classes = format!("{0}/classes:{0}/jars/*", tool("flink")?.display());
    let mut command = Command::new("java");
    command.args(["-XX:TieredStopAtLevel=1", "-cp", &classes, "Serializers"]);
    Ok(command)
}

async fn run(language: Language, arguments: [&str; 2], input: &str) -> Result<String> {
    let mut command = language()?;
    command.args(arguments);
    let ended = output(command, input.as_bytes(), 3 * SOON).await?;
    ensure!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
    Ok(String::from_utf8(ended.stdout)?)
}

/// Each language reads the records of all whose topics end with `suffix`. Returns their number.
async fn exchange(name: &str, languages: [Language; 2], suffix: &str) -> Result<usize> {
    let scratch = Scratch::new(name)?;
    let server = start(&scratch).await?;
    let url = server.registry().url();
    let mut records = Vec::new();
    for language in languages {
        let written = run(language, [&url, "write"], "").await?;
        records.extend(
            written.lines().filter(|line| line.contains(&format!("{suffix} "))).map(str::to_owned),
        );
    }
    for language in languages {
        let read = run(language, [&url, "read"], &records.join("\n")).await?;
        ensure!(read.lines().count() == records.len(), "{read}");
        for (topic, record) in read.lines().filter_map(|line| line.split_once(' ')) {
            let expected = json!({"id": 7, "customer": {"name": "Zoë"}, "tags": {"a": "b"}});
            ensure!(serde_json::from_str::<Value>(record)? == expected, "{topic}: {record}");
        }
    }
    scratch.done();
    Ok(records.len())
}

#[tokio::test]
async fn python_and_javascript_read_each_others_records_in_all_formats() -> Result<()> {
    ottla_tests::isolate!(Light, "python", "node");
    ensure!(exchange("registry-serializers", [python, javascript], "").await? == 6);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-flink"]
async fn flink_and_python_read_each_others_avro() -> Result<()> {
    ottla_tests::isolate!(Light, "python", "flink");
    ensure!(exchange("registry-flink", [python, java], "avro").await? == 2);
    Ok(())
}
