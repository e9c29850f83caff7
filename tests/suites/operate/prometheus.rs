//! A Prometheus with the shipped rules. Its waits are shortened; `tests/monitoring/alerts.test.yaml` tests the real ones.

use std::fs;

use anyhow::{Context, Result, ensure};
use ottla_env::Clock;
use ottla_tests::process::Process;
use ottla_tests::{Scratch, http, ports, root, tool};
use serde_json::{Value, json};
use tokio::process::Command;

pub struct Prometheus {
    port: u16,
    started: i64,
    _process: Process,
}

impl Prometheus {
    pub fn start(scratch: &Scratch, admin_ports: &[u16]) -> Result<Self> {
        let (folder, port) = (scratch.path(), ports::free()?);
        let rules = fs::read_to_string(root().join("deploy/monitoring/alerts.yaml"))?;
        let rules: String =
            rules.split_inclusive('\n').filter(|line| !line.contains(" for: ")).collect();
        let rules = ["[2m]", "[5m]", "[30m]", "[1h]"]
            .iter()
            .fold(rules, |rules, range| rules.replace(range, "[4s]"));
        fs::write(folder.join("rules.yaml"), rules)?;
        let targets: Vec<_> = admin_ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let labels = json!({"__metrics_path__": "/metrics/cluster", "endpoint": "cluster"});
        let config = json!({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["rules.yaml"],
            "scrape_configs": [{"job_name": "ottla", "static_configs": [{"targets": targets}, {"targets": targets, "labels": labels}]}],
        });
        fs::write(folder.join("prometheus.yaml"), config.to_string())?;
        let mut command = Command::new(tool("bin/prometheus")?);
        command
            .current_dir(folder)
            .args(["--config.file=prometheus.yaml", "--storage.tsdb.path=prometheus"]);
        command.arg(format!("--web.listen-address=127.0.0.1:{port}"));
        let process = Process::start("prometheus", command, &folder.join("prometheus.log"))?;
        Ok(Self { port, started: Clock::system().now().0 / 1_000, _process: process })
    }

    async fn ask(&self, route: &str, query: &str) -> Result<Vec<Value>> {
        let encoded: String = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
        let (_, body) = http::get(self.port, &format!("/api/v1/{route}query={encoded}")).await?;
        serde_json::from_str::<Value>(&body)?["data"]["result"].as_array().cloned().context(body)
    }

    pub async fn query(&self, query: &str) -> Result<Vec<Value>> {
        self.ask("query?", query).await
    }

    pub async fn firing(&self) -> Result<Vec<String>> {
        let alerts = self.query("ALERTS").await?;
        Ok(alerts
            .iter()
            .filter_map(|one| Some(one["metric"]["alertname"].as_str()?.to_owned()))
            .collect())
    }

    /// The queries of all dashboards that have had no number since the start.
    pub async fn empty_panels(&self) -> Result<Vec<String>> {
        let route = format!(
            "query_range?start={}&end={}&step=1&",
            self.started,
            Clock::system().now().0 / 1_000
        );
        let list = |value: &Value, key: &str| value[key].as_array().cloned().unwrap_or_default();
        let (mut empty, mut count) = (Vec::new(), 0);
        for file in fs::read_dir(root().join("deploy/monitoring/dashboards"))? {
            let dashboard = serde_json::from_slice(&fs::read(file?.path())?)?;
            for target in list(&dashboard, "panels").iter().flat_map(|panel| list(panel, "targets"))
            {
                let query = target["expr"].as_str().context("no query")?;
                let query = query
                    .replace("$namespace", ".*")
                    .replace("$job", "ottla")
                    .replace("$__rate_interval", "10s");
                let series = self.ask(&route, &query).await?;
                let has_number = series
                    .iter()
                    .flat_map(|one| list(one, "values"))
                    .any(|point| point[1] != "NaN");
                empty.extend((!has_number).then_some(query));
                count += 1;
            }
        }
        ensure!(count > 60, "only {count} queries");
        Ok(empty)
    }
}
