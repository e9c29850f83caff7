//! A loaded cluster with its Prometheus, and the steps of a drill.
//!
//! Intervals are short, unless `OTTLA_LONG=1` asks for the defaults.

use std::fs;

use anyhow::{Context, Result, ensure};
use ottla_tests::cluster::Cluster;
use ottla_tests::fault_proxy::FaultProxy;
use ottla_tests::ottla::Ottla;
use ottla_tests::versitygw::{ACCESS_KEY, BUCKET, SECRET_KEY, Versitygw};
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, process, root, short_or};
use serde_json::Value;
use tokio::process::Command;
use tokio::time::Instant;

use super::prometheus::Prometheus;
use super::workload::Workload;
use super::{shell, until, until_within};

const SHORT: [(&str, &str); 6] = [
    ("OTTLA__MONITORING__INTERVAL", "1s"),
    ("OTTLA__MONITORING__STALL_TIME", "5s"),
    ("OTTLA__MONITORING__TRANSACTION_TIME", "3s"),
    ("OTTLA__MERGE__AGE", "2s"),
    ("OTTLA__MERGE__INTERVAL", "1s"),
    ("OTTLA__SWEEP__INTERVAL", "1s"),
];

pub struct Site {
    pub consumer: Workload,
    pub cluster: Cluster,
    pub prometheus: Prometheus,
    /// Between the nodes and the store.
    pub proxy: FaultProxy,
    /// The values of the runbook's `$NAMES`.
    pub names: Vec<(&'static str, String)>,
    _producers: [Workload; 2],
    _s3: Versitygw,
}

impl Site {
    /// Controllers in three zones, and brokers in the zones a, a and b. It is healthy, and both tools are silent.
    pub async fn start(
        scratch: &Scratch,
        prepare: impl FnOnce(Cluster) -> Result<Cluster>,
    ) -> Result<Self> {
        let s3 = Versitygw::start_new(scratch).await?;
        let proxy = FaultProxy::start(s3.address(), 1).await?;
        let mut cluster = Cluster::with_nodes(scratch, 3, &["a", "a", "b"], |_, node| {
            Ok(node.on_s3_at(&proxy.endpoint()))
        })?;
        let second = cluster.controllers.remove(1).flag("--zone", "c");
        cluster.controllers.insert(1, second);
        let cluster = cluster.env("OTTLA__MONITORING__CANARY_INTERVAL", "1s");
        let cluster = cluster.env("OTTLA__KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "0s");
        let mut cluster = prepare(
            short_or(&SHORT[..], &[])
                .iter()
                .fold(cluster, |all, (name, value)| all.env(name, value)),
        )?;
        let prometheus = Prometheus::start(
            scratch,
            &cluster.nodes().map(|node| node.admin_port()).collect::<Vec<_>>(),
        )?;
        cluster.start().await?;
        cluster.brokers[0].ask("topic create orders --partitions 2").await?;
        let bootstrap = cluster.bootstrap();
        ottla_tests::topic::create_with(&bootstrap, "clicks", 2, &[("ottla.write.class", "bulk")])
            .await?;
        let _producers =
            [Workload::producer(&bootstrap, "a")?, Workload::producer(&bootstrap, "b")?];
        let consumer = Workload::consumer(&bootstrap)?;
        let site =
            Self { consumer, cluster, prometheus, proxy, names: Vec::new(), _producers, _s3: s3 };
        site.until_silent().await?;
        Ok(site)
    }

    pub fn asked(&self) -> &Ottla {
        &self.cluster.brokers[0]
    }

    pub fn shell(&self, script: &str) -> Result<Command> {
        let mut shell = shell(self.asked().admin_port(), script)?;
        shell.envs(self.names.clone()).envs([
            ("OTTLA__OBJECT_STORE__URL", &*format!("s3://{BUCKET}/records")),
            ("OTTLA__OBJECT_STORE__ENDPOINT", &self.proxy.endpoint()),
            ("OTTLA__OBJECT_STORE__ALLOW_HTTP", "true"),
            ("OTTLA__OBJECT_STORE__REGION", "us-east-1"),
            ("AWS_ACCESS_KEY_ID", ACCESS_KEY),
            ("AWS_SECRET_ACCESS_KEY", SECRET_KEY),
        ]);
        Ok(shell)
    }

    /// The exit code and the findings.
    async fn doctor(&self) -> Result<(Option<i32>, Vec<Value>)> {
        let ended = process::output(self.shell("ottla doctor -o json")?, b"", SOON).await?;
        let printed: Value = serde_json::from_slice(&ended.stdout)?;
        Ok((ended.status.code(), printed["items"].as_array().context("no items")?.clone()))
    }

    /// No finding, no alert, and the lag of each partition from exactly one node.
    async fn until_silent(&self) -> Result<()> {
        let look = async || {
            let lags = self.prometheus.query("kafka_consumergroup_lag").await?.len();
            Ok((self.doctor().await?, self.prometheus.firing().await?, lags))
        };
        until("silence", look, |seen| *seen == ((Some(0), Vec::new()), Vec::new(), 4))
            .await
            .map(drop)
    }

    /// Waits a minute for `doctor` to name this cause first, and then for the alerts. Returns the finding.
    pub async fn expect(&self, cause: &str, alerts: &[&str]) -> Result<Value> {
        let began = Instant::now();
        let is_first =
            |(code, found): &(_, Vec<Value>)| *code == Some(10) && found[0]["id"] == cause;
        let (_, mut found) = until(cause, async || self.doctor().await, is_first).await?;
        println!("doctor names {cause} after {:.0?}", began.elapsed());
        for alert in alerts {
            let bound = short_or(SOON, 5 * SOON);
            until_within(
                bound,
                alert,
                async || self.prometheus.firing().await,
                |all| all.iter().any(|one| one == alert),
            )
            .await?;
        }
        Ok(found.remove(0))
    }

    /// Runs the commands of a runbook, with `step` in the place of each comment. Both tools must fall silent.
    pub async fn cure(
        &mut self,
        id: &str,
        mut step: impl AsyncFnMut(&mut Self, &str) -> Result<()>,
    ) -> Result<()> {
        let runbooks = fs::read_to_string(root().join("docs/operations/runbooks.md"))?;
        let section =
            runbooks.split("\n### ").find(|section| section.starts_with(&format!("{id}\n")));
        let block =
            section.and_then(|section| section.split("```").nth(1)).context("no commands")?;
        let mut is_broken = block.contains("\n# ");
        for line in block.lines().skip(1) {
            if let Some(comment) = line.strip_prefix("# ") {
                step(self, comment).await?;
                is_broken = false;
                continue;
            }
            let ended = process::output(self.shell(line)?, b"", 2 * SOON).await?;
            ensure!(
                ended.status.success() || (is_broken && ended.status.code() == Some(10)),
                "{line}: {ended:?}"
            );
        }
        self.until_silent().await.with_context(|| format!("after the runbook {id}"))
    }
}
