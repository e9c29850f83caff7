//! `__ottla_events` and `__ottla_metrics`, as kcat reads them.

mod events;
mod metrics;
mod switch;

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, kcat, ports, process, script};
use serde_json::Value;

const EVENTS: &str = "__ottla_events";
const METRICS: &str = "__ottla_metrics";

/// A node that is not started yet, and the address of its listener for the namespace `red`.
fn with_red_listener(scratch: &Scratch) -> Result<(Ottla, String)> {
    let red = format!("127.0.0.1:{}", ports::free()?);
    let node = Ottla::new(scratch, "ottla")?
        .env("OTTLA__KAFKA__LISTENERS", &format!("RED://{red}"))
        .env("OTTLA__KAFKA__LISTENER_NAMESPACES", "RED:red");
    Ok((node, red))
}

/// Runs a script with `ottla` and `kcat`, whose commands have one broker as their target. Returns whether it has
/// succeeded, and its output with its errors.
async fn try_script(bootstrap: &str, script: &str) -> Result<(bool, String)> {
    let kcat = kcat::command()?.as_std().get_program().display().to_string();
    let script = script.replace("localhost:9092", bootstrap).replace("kcat ", &format!("{kcat} "));
    let mut shell = script::shell(&script)?;
    shell.env("OTTLA_BOOTSTRAP", bootstrap);
    let ended = process::output(shell, b"", SOON).await?;
    let printed = String::from_utf8([ended.stderr, ended.stdout].concat())?;
    Ok((ended.status.success(), printed))
}

async fn run_script(bootstrap: &str, script: &str) -> Result<String> {
    let (has_succeeded, printed) = try_script(bootstrap, script).await?;
    ensure!(has_succeeded, "{script}\n{printed}");
    Ok(printed)
}

/// All values of a topic, once `is_complete` holds for them. kcat checks the CRCs.
async fn read_until(
    bootstrap: &str,
    topic: &str,
    is_complete: impl Fn(&[Value]) -> bool,
) -> Result<Vec<Value>> {
    let wait = Wait::new("the records of the cluster", SOON);
    loop {
        let mut reader = kcat::command()?;
        reader.args(["-b", bootstrap, "-C", "-t", topic, "-e", "-q"]);
        reader.args(["-X", "check.crcs=true", "-X", "fetch.wait.max.ms=10"]);
        let printed = String::from_utf8(process::output(reader, b"", SOON).await?.stdout)?;
        let values: Vec<Value> =
            printed.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
        if is_complete(&values) {
            return Ok(values);
        }
        wait.pause().await.with_context(|| format!("the last one is {:?}", values.last()))?;
    }
}

/// Checks that a client can neither write, create, grow, compact nor delete a topic of the cluster, and that no alias can take its name.
async fn assert_protected(bootstrap: &str, topic: &str) -> Result<()> {
    for change in [
        format!("echo forged | kcat -b localhost:9092 -P -t {topic} -X message.timeout.ms=1000"),
        format!("ottla topic create {topic}"),
        format!("ottla topic create {}", topic.replacen('_', ".", 1)),
        format!("ottla topic add-partitions {topic} --total 2"),
        format!("ottla topic delete {topic} --yes"),
        format!("ottla alias create {topic} orders"),
    ] {
        let (has_succeeded, printed) = try_script(bootstrap, &change).await?;
        ensure!(!has_succeeded, "{change} succeeds: {printed}");
    }
    for change in [
        format!("echo forged | ottla topic produce {topic}"),
        format!("ottla topic alter {topic} --set cleanup.policy=compact"),
        format!("ottla topic alter {topic} --set max.message.bytes=100"),
    ] {
        let (has_succeeded, printed) = try_script(bootstrap, &change).await?;
        let has_reason = printed.contains("the cluster writes this topic");
        ensure!(!has_succeeded && has_reason, "{change}: {printed}");
    }
    Ok(())
}
