//! `ottla topic`, `ottla group` and `ottla apply`, as an operator types them.

mod apply;
mod groups;
mod records;
mod schemas;
mod streams_groups;
mod topics;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::binary;
use ottla_tests::process;
use serde_json::Value;
use tokio::process::Command;

/// Time of a command, at most.
const RUN_WITHIN: Duration = Duration::from_secs(90);

/// The commands of an operator, aimed at one broker.
struct Operator {
    bootstrap: String,
}

impl Operator {
    /// The command for a line whose words are divided by spaces alone.
    fn command(&self, line: &str) -> Result<Command> {
        let mut command = Command::new(binary()?);
        command.args(line.split(' ')).args(["--bootstrap", &self.bootstrap]).env_clear();
        Ok(command)
    }

    /// Runs a command that must end with this code; returns its standard output and error.
    async fn run(&self, line: &str, input: &[u8], code: i32) -> Result<(Vec<u8>, String)> {
        let ended = process::output(self.command(line)?, input, RUN_WITHIN).await?;
        let errors = String::from_utf8(ended.stderr)?;
        ensure!(ended.status.code() == Some(code), "ottla {line}: {}\n{errors}", ended.status);
        Ok((ended.stdout, errors))
    }

    /// The output of a command that succeeds.
    async fn ask(&self, line: &str) -> Result<String> {
        Ok(String::from_utf8(self.run(line, b"", 0).await?.0)?)
    }

    /// Runs a command that must print exactly this.
    async fn prints(&self, line: &str, expected: &str) -> Result<()> {
        let printed = self.ask(line).await?;
        ensure!(printed == expected, "ottla {line}: {printed:?} instead of {expected:?}");
        Ok(())
    }

    /// The output for programs.
    async fn json(&self, line: &str) -> Result<Value> {
        serde_json::from_str(&self.ask(&format!("{line} -o json")).await?).context(line.to_owned())
    }

    /// Runs a change, which must report whether it changed something. Returns its item.
    async fn change(&self, line: &str, is_changed: bool) -> Result<Value> {
        let item = self.json(line).await?["items"][0].take();
        let says_done = item["message"] == "done";
        ensure!(item["changed"] == is_changed && says_done == is_changed, "ottla {line}: {item}");
        Ok(item)
    }

    /// Runs a command that must fail with this code and reason, and print no result.
    async fn refuses(&self, line: &str, code: i32, reason: &str) -> Result<()> {
        let (printed, errors) = self.run(line, b"", code).await?;
        ensure!(errors.contains(reason), "ottla {line}: no {reason:?} in {errors}");
        ensure!(printed.is_empty(), "ottla {line} printed {}", printed.escape_ascii());
        Ok(())
    }
}

/// The values of one key in the items of an output.
fn column(output: &Value, key: &str) -> Value {
    output["items"].as_array().into_iter().flatten().map(|item| item[key].clone()).collect()
}

/// 2025-12-23T14:00:00Z, the timestamp of the first record that [`write_minutes`] stores.
const FIRST_MS: i64 = 1_766_498_400_000;

/// Stores the records `m0`, `m1`, … with timestamps a minute apart, each in its partition.
async fn write_minutes(bootstrap: &str, topic: &str, partitions: &[i32]) -> Result<()> {
    use ottla_tests::topic::{batch, produce_one, produce_request};
    for (minute, partition) in (0..).zip(partitions) {
        let batch = batch(&[format!("m{minute}")], FIRST_MS + minute * 60_000, None)?;
        let (code, _) = produce_one(bootstrap, &produce_request(topic, *partition, batch)).await?;
        ensure!(code == 0, "produce: error {code}");
    }
    Ok(())
}
