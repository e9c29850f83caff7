//! Connect's exactly-once source. The worker with the task freezes, loses it, and continues as a zombie.

use std::fs::File;
use std::io::Write;

use anyhow::{Context, Result, ensure};
use ottla_tests::committed::CommittedReader;
use ottla_tests::connect::ConnectWorker;
use ottla_tests::{Scratch, topic};
use serde_json::{Value, json};

use super::{Fault, start_cluster, until};

const TOPIC: &str = "lines";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn a_zombie_worker_doubles_no_line() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("transactions-connect")?;
    let mut cluster = start_cluster(&scratch).await?;
    let bootstrap = &cluster.bootstrap();
    topic::create(bootstrap, TOPIC, 1).await?;
    let spawn = |id| ConnectWorker::spawn_exactly_once(&scratch, id, bootstrap);
    let mut workers = [spawn(1)?, spawn(2)?];
    for worker in &mut workers {
        worker.until_ready().await?;
    }
    let path = scratch.path().join("source.txt");
    let (mut file, mut written) = (File::create(&path)?, Vec::new());
    let source = json!({
        "connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector",
        "exactly.once.support": "required",
        "file": path,
        "topic": TOPIC,
    });
    workers[0].call("PUT", "/connectors/source/config", &source).await?;
    let mut output = CommittedReader::start(bootstrap, TOPIC, 1)?;
    let mut copy_more = async || {
        let wanted = written.len() + 200;
        until("copied lines", async || {
            let lines = (written.len()..written.len() + 5).map(|number| format!("line {number}"));
            let lines: Vec<String> = lines.collect();
            file.write_all(format!("{}\n", lines.join("\n")).as_bytes())?;
            written.extend(lines);
            Ok(output.poll()? >= wanted)
        })
        .await
    };
    copy_more().await?;
    for fault in Fault::ALL {
        fault.inject(&mut cluster).await?;
        copy_more().await?;
    }

    let status = workers[0].call("GET", "/connectors/source/status", &Value::Null).await?;
    let has_task = |worker: &&ConnectWorker| status["tasks"][0]["worker_id"] == worker.id();
    let zombie = workers.iter().find(has_task).with_context(|| format!("no task: {status}"))?;
    zombie.signal("STOP").await?;
    copy_more().await?;
    zombie.signal("CONT").await?;
    copy_more().await?;
    copy_more().await?;
    until("last lines", async || Ok(output.poll()? >= written.len())).await?;
    ensure!(output.values[0] == written, "other lines were copied");
    scratch.done();
    Ok(())
}
