//! An upgrade of a cluster that uses every feature. The commands of both releases work with the nodes of both.
//!
//! `upgrade_features.sh` is one round of that use. Rounds run before the upgrade, between the replaced nodes, and at the new level.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fs};

use anyhow::{Result, ensure};
use ottla_tests::ottla::{Ottla, binary};
use ottla_tests::{Scratch, process, root, topic};
use serde_json::json;
use tokio::process::Command;

use super::upgrade::old_binary;
use super::{feature_level, new_cluster};

const ROUND_WITHIN: Duration = Duration::from_secs(5 * 60);

/// The rounds so far, and the source cluster of their link.
struct FeatureRounds {
    folder: PathBuf,
    source: Ottla,
    count: usize,
}

impl FeatureRounds {
    /// Runs the next round at a broker, with the commands of a binary.
    async fn run(&mut self, commands: &Path, broker: &Ottla) -> Result<()> {
        self.count += 1;
        let records = json!([{"position": self.count, "value": self.count}]);
        let append = json!({"topic": "lines", "records": records});
        broker.rest().post("/sources/importer/records", &append).await?.json(200)?;

        let home = self.folder.join(format!("round-{}", self.count));
        fs::create_dir_all(&home)?;
        symlink(commands.canonicalize()?, home.join("ottla"))?;
        let mut bash = Command::new("bash");
        bash.arg(root().join("tests/suites/cluster/upgrade_features.sh")).current_dir(&home);
        bash.env_clear().env("HOME", &home).envs([
            ("PATH", format!("{}:{}", home.display(), env::var("PATH")?)),
            ("ROUND", self.count.to_string()),
            ("OTTLA_BOOTSTRAP", broker.bootstrap()),
            ("OTTLA_ADMIN", broker.admin_api().address().to_string()),
            ("SOURCE", self.source.bootstrap()),
            ("SOURCE_ADMIN", self.source.admin_api().address().to_string()),
        ]);
        let ended = process::output(bash, b"", ROUND_WITHIN).await?;
        let errors = String::from_utf8_lossy(&ended.stderr);
        ensure!(
            ended.status.success(),
            "round {} with {}:\n{errors}",
            self.count,
            commands.display()
        );
        Ok(())
    }
}

async fn replace(node: &mut Ottla) -> Result<()> {
    node.stop().await?;
    node.set_binary(None);
    node.start().await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-release"]
async fn every_feature_continues_while_an_earlier_version_is_replaced() -> Result<()> {
    ottla_tests::isolate!(Heavy, "last-release");
    let old = old_binary()?;
    let new = binary()?;
    let scratch = Scratch::new("cluster-upgrade-features")?;
    let (_store, cluster) = new_cluster(&scratch, &["a"; 2]).await?;
    let mut cluster = cluster
        .with_http()?
        .env("OTTLA__MONITORING__INTERVAL", "500ms")
        .env("OTTLA__MONITORING__METRICS_TOPIC_INTERVAL", "1s");
    for node in cluster.nodes() {
        node.set_binary(Some(old.clone()));
    }
    cluster.start().await?;
    topic::create(&cluster.bootstrap(), "lines", 1).await?;
    let source = Ottla::start_new(&scratch).await?;
    let mut rounds = FeatureRounds { folder: scratch.path().to_owned(), source, count: 0 };
    rounds.run(&old, &cluster.brokers[0]).await?;
    rounds.run(&new, &cluster.brokers[1]).await?;

    // An old controller leads a new broker. Then a new one leads and observes an old broker.
    replace(&mut cluster.brokers[0]).await?;
    rounds.run(&old, &cluster.brokers[0]).await?;
    replace(&mut cluster.controllers[0]).await?;
    feature_level::let_first_controller_lead(&cluster).await?;
    rounds.run(&new, &cluster.brokers[1]).await?;
    replace(&mut cluster.brokers[1]).await?;
    rounds.run(&new, &cluster.brokers[0]).await?;
    for controller in &mut cluster.controllers[1..] {
        replace(controller).await?;
    }
    rounds.run(&old, &cluster.brokers[1]).await?;

    cluster.ask("cluster upgrade finalize").await?;
    rounds.run(&old, &cluster.brokers[0]).await?;
    rounds.run(&new, &cluster.brokers[1]).await?;
    for node in cluster.nodes() {
        node.process()?.check_running()?;
    }
    drop((cluster, rounds));
    scratch.done();
    Ok(())
}
