//! `client list`, `debug` and `bench`.

use anyhow::{Result, ensure};
use ottla_tests::cluster::Cluster;
use ottla_tests::kafka::Kafka;
use ottla_tests::ottla::Ottla;
use ottla_tests::process::{output, run};
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, topic};
use serde_json::Value;

use super::workload::Workload;
use super::{shell, until};

async fn items(node: &Ottla, command: &str) -> Result<Vec<Value>> {
    let printed: Value = serde_json::from_str(&node.ask(&format!("{command} -o json")).await?)?;
    Ok(printed["items"].as_array().cloned().unwrap_or_default())
}

#[tokio::test]
async fn one_node_reaches_the_clients_logs_and_settings_of_all() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("operate-commands")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a", "b"], None)?
        .env("OTTLA__MONITORING__OTLP_HEADERS", "key=hush-hush");
    cluster.start().await?;
    let (asked, other) = (&cluster.brokers[0], &cluster.brokers[1]);
    topic::create(&asked.bootstrap(), "orders", 2).await?;
    let mut producer = Workload::producer(&cluster.bootstrap(), "b")?;
    let is_listed = |one: &Value| {
        one["broker"] == 12 && one["zone"] == "b" && one["recordsPerSecond"].as_f64() > Some(1.0)
    };
    until(
        "the client",
        async || items(asked, "client list --search LIBRDKAFKA").await,
        |all| all.first().is_some_and(is_listed),
    )
    .await?;

    let changed = items(asked, "debug log-level debug --node 12").await?;
    ensure!(changed.len() == 1 && changed[0]["secondsLeft"].as_u64() > Some(800), "{changed:?}");
    producer.stop();
    other.until_logged(&["DEBUG"]).await?;
    ensure!(!asked.output().contains("DEBUG"));
    asked.ask("debug log-level ottla_broker=debug --for 1s").await?;
    until(
        "the expiry",
        async || items(asked, "debug log-level").await,
        |all| all.len() == 3 && all.iter().all(|one| one["secondsLeft"].is_null()),
    )
    .await?;
    until("no client", async || items(asked, "client list --search shop").await, Vec::is_empty)
        .await?;

    let (port, folder) = (asked.admin_port(), scratch.path());
    let exits = async |script: &str, code| {
        let mut command = shell(port, script)?;
        command.current_dir(folder);
        let ended = output(command, b"", SOON).await?;
        ensure!(ended.status.code() == Some(code), "{script}: {ended:?}");
        Ok(String::from_utf8(ended.stdout)?)
    };
    for (arguments, code) in
        [("debgu", 2), ("ottla::audit=off", 2), ("debug --for 2d", 2), ("debug --node 99", 4)]
    {
        exits(&format!("ottla debug log-level {arguments}"), code).await?;
    }
    let whole =
        exits("ottla debug bundle -f a.tgz; stat -c %a a.tgz; tar -tf a.tgz; tar -xOf a.tgz", 0)
            .await?;
    for part in [
        "\n600\n",
        "nodes/1/log.txt",
        "node.zone = \"b\"",
        "serving Kafka clients",
        "ottla_raft_term",
        "\"orders\"",
    ] {
        ensure!(whole.contains(part), "the bundle lacks {part}");
    }
    for part in ["hush-hush", "xxxxxxxx", "DEBUG"] {
        ensure!(!whole.contains(part), "the bundle has {part}");
    }
    exits("ottla debug bundle -f a.tgz", 1).await?;
    cluster.controllers[0].kill().await?;
    exits("ottla debug bundle -f b.tgz", 3).await?;
    let rest = exits("tar -tf b.tgz; tar -xOf b.tgz", 0).await?;
    ensure!(["nodes/11/log.txt", "errors.txt", "no_quorum"].iter().all(|part| rest.contains(part)));
    scratch.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn benchmarks_read_all_that_they_write_and_leave_no_topic_on_ottla_and_kafka() -> Result<()> {
    ottla_tests::isolate!(Heavy, "kafka");
    let scratch = Scratch::new("operate-bench")?;
    let (ottla, kafka) = (Ottla::start_new(&scratch).await?, Kafka::start_new(&scratch).await?);
    for bootstrap in [ottla.bootstrap(), kafka.bootstrap()] {
        let ask = async |words: &str| {
            run(shell(0, &format!("unset OTTLA_ADMIN; ottla {words} -b {bootstrap}"))?, SOON).await
        };
        // A consumer of stored records also sees each producer's first, empty one.
        for (mode, more) in [("e2e", 0), ("consume", 3)] {
            let printed = ask(&format!(
                "bench {mode} --rate 100 --duration 2s --partitions 2 --producers 3 -o json"
            ))
            .await?;
            let phases = &serde_json::from_str::<Value>(&printed)?["items"];
            let written = phases[0]["records"].as_u64().unwrap_or_default();
            let is_cut_off = more > 0 && phases[1]["seconds"].as_f64() >= Some(2.0);
            ensure!(
                (1..=200).contains(&written)
                    && (phases[1]["records"] == written + more || is_cut_off),
                "{printed}"
            );
            ensure!(phases[0]["p50Ms"].as_f64() > Some(0.0), "{printed}");
        }
        until("no topic", async || ask("topic list").await, |all| !all.contains("ottla-bench"))
            .await?;
    }
    scratch.done();
    Ok(())
}
