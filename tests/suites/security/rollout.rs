//! A plaintext cluster is secured under load, by the steps of `docs/security.md`. It then gets the certificates of another
//! authority, and is restarted once more.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_model::SaslMechanism;
use ottla_tests::cluster::Cluster;
use ottla_tests::driver::{Client, Read, Write};
use ottla_tests::ottla::{Ottla, binary};
use ottla_tests::raw::RawClient;
use ottla_tests::security::{PASSWORD, SecurityFiles};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, http, ports, process, root, topic};
use ottla_tls::testing::TestAuthority;
use tokio::process::Command;
use tokio::task::JoinSet;

/// The user, the topic and the group of the page.
const ORDERS: &str = "orders";
const PLAIN: &str = "plain";
const PARTITIONS: u64 = 4;
/// With their pauses, the records last for more than three minutes.
const RECORDS: u64 = 4_000;

/// The blocks of one language in the page's section about a running cluster.
fn blocks(language: &str) -> Result<Vec<String>> {
    let page = std::fs::read_to_string(root().join("docs/security.md"))?;
    let section = page
        .split("\n## ")
        .find(|one| one.starts_with("Securing a running"))
        .context("no section")?;
    let fence = format!("```{language}\n");
    Ok(section
        .split(&fence)
        .skip(1)
        .filter_map(|rest| Some(rest.split_once("```")?.0.to_owned()))
        .collect())
}

/// The settings of a block, as variables.
fn variables(block: &str) -> BTreeMap<String, String> {
    let (mut section, mut found) = ("", BTreeMap::new());
    for line in block.lines() {
        match line.split_once(" = ") {
            Some((key, value)) => {
                let name = format!("OTTLA__{section}__{key}").to_uppercase();
                found.insert(name, value.trim_matches('"').to_owned());
            }
            None => section = line.trim_matches(['[', ']']),
        }
    }
    found
}

async fn reloads(node: &Ottla) -> Result<f64> {
    Ok(node.scrape().await?.sum("ottla_tls_reloads_total", &[("outcome", "ok")]))
}

struct Rollout {
    cluster: Cluster,
    files: SecurityFiles,
    /// The port that stands for 9095, for each node.
    ports: Vec<u16>,
}

impl Rollout {
    /// A text of the page with the paths and addresses of a node.
    fn localize(&self, text: &str, node: usize) -> String {
        let address = format!("127.0.0.1:{}", self.ports[node]);
        let text =
            text.replace("0.0.0.0:9095", &address).replace("broker-1.example.com:9095", &address);
        text.replace("/etc/ottla", &self.files.folder().display().to_string())
    }

    fn secure_bootstrap(&self) -> String {
        let of_brokers = &self.ports[self.cluster.controllers.len()..];
        of_brokers.iter().map(|port| format!("127.0.0.1:{port}")).collect::<Vec<_>>().join(",")
    }

    /// Restarts the nodes one at a time, with the settings of a block and without those in `removed`.
    async fn roll(&mut self, block: &str, removed: &[&str]) -> Result<()> {
        for at in 0..self.ports.len() {
            let (settings, port) = (variables(&self.localize(block, at)), self.ports[at]);
            let node: &mut Ottla = self.cluster.nodes().nth(at).context("no node")?;
            node.stop().await?;
            removed.iter().for_each(|name| node.remove_env(name));
            settings.iter().for_each(|(name, value)| node.set_env(name, value));
            if settings.contains_key("OTTLA__KAFKA__LISTEN") {
                node.set_kafka_port(port);
            }
            node.start().await.with_context(|| block.to_owned())?;
        }
        Ok(())
    }

    async fn run_commands(&self, block: &str) -> Result<()> {
        self.files.replace("orders-password", PASSWORD)?;
        let script = self.localize(block, self.cluster.controllers.len());
        let mut shell = Command::new("bash");
        shell.args(["-ec", &format!("ottla() {{ \"$0\" \"$@\"; }}\n{script}")]).arg(binary()?);
        process::run(shell, SOON).await.map(drop)
    }

    /// Changes files, and waits until every node has reloaded them.
    async fn reload(&mut self, change: impl FnOnce(&SecurityFiles) -> Result<()>) -> Result<()> {
        let mut before = Vec::new();
        for node in self.cluster.nodes() {
            before.push(reloads(node).await?);
        }
        change(&self.files)?;
        let wait = Wait::new("a reload", SOON);
        for (node, before) in self.cluster.nodes().zip(before) {
            while reloads(node).await? == before {
                wait.pause().await?;
            }
        }
        Ok(())
    }
}

/// Writes a topic and reads it in a group, slowly until the file `end` exists. Every record must arrive once.
async fn load(bootstrap: String, topic: &str, end: &Path, login: Vec<String>) -> Result<()> {
    let (bootstrap, pause) = (&*bootstrap, Duration::from_millis(50));
    let write = Write {
        bootstrap,
        topic,
        partitions: PARTITIONS,
        count: RECORDS,
        seed: 1,
        codec: "none",
        idempotent: true,
        pause,
    };
    let read = Read { bootstrap, topic, partitions: PARTITIONS, count: RECORDS };
    let with = |more: [&'static str; 1], value| {
        more.into_iter().chain([value]).chain(login.iter().map(String::as_str)).collect::<Vec<_>>()
    };
    let (of_producer, of_consumer) =
        (with(["--pause-until"], end.to_str().context("no UTF-8")?), with(["--group"], topic));
    let produce = Client::Rdkafka.produce_with(&write, &of_producer);
    let ((), report) =
        tokio::try_join!(produce, Client::Rdkafka.read("group", &read, &of_consumer))?;
    ensure!(report == write.report(), "{topic}: other records were read: {report:?}");
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn a_running_cluster_is_secured_and_gets_new_certificates_under_load() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("security-rollout")?;
    let cluster = Cluster::start_new(&scratch, &["a"; 2]).await?;
    let ports = (0..5).map(|_| ports::free()).collect::<Result<_>>()?;
    let mut rollout = Rollout { cluster, files: SecurityFiles::new(&scratch)?, ports };
    let (settings, commands) = (blocks("toml")?, blocks("sh")?);
    let ([listener, connect, close], [users]) = (&settings[..], &commands[..]) else {
        anyhow::bail!("the page has other steps");
    };
    let plain = rollout.cluster.bootstrap();
    for name in [PLAIN, ORDERS] {
        topic::create(&plain, name, PARTITIONS as i32).await?;
    }
    let mut loads = JoinSet::new();
    let mut start_load = |bootstrap, topic: &'static str, login| {
        let end = scratch.path().join(format!("{topic}-end"));
        loads.spawn(async move { load(bootstrap, topic, &end, login).await });
    };

    start_load(plain.clone(), PLAIN, Vec::new());
    rollout.roll(listener, &[]).await?;
    rollout.run_commands(users).await?;
    let (first, second) = (&rollout.files.authority, TestAuthority::new("second"));
    rollout.files.replace("clients.crt", &(first.pem() + &second.pem()))?;
    let mut login = rollout.files.login(ORDERS, SaslMechanism::ScramSha512);
    login.ca_file.set_file_name("clients.crt");
    start_load(
        rollout.secure_bootstrap(),
        ORDERS,
        vec!["--login".to_owned(), login.file(Client::Rdkafka)?],
    );
    rollout.roll(connect, &[]).await?;
    std::fs::write(scratch.path().join("plain-end"), "")?;
    loads.join_next().await.context("no load")???;
    let removed = [
        "OTTLA__KAFKA__LISTENERS",
        "OTTLA__KAFKA__ADVERTISED_LISTENERS",
        "OTTLA__SECURITY__SUPER_USERS",
    ];
    rollout.roll(close, &removed).await?;
    ensure!(RawClient::connect(&plain).await.is_err(), "a plaintext port is open");
    let (status, _) = http::get(rollout.cluster.controllers[0].admin_port(), "/cluster").await?;
    ensure!(status == 401, "the admin port responds with {status}");

    rollout.reload(|files| files.trust(&[&files.authority, &second])).await?;
    rollout.reload(|files| files.renew(&second)).await?;
    rollout.reload(|files| files.trust(&[&second])).await?;
    for broker in &rollout.cluster.brokers {
        let topics = rollout
            .files
            .ask(broker, "topic list")
            .await
            .context("with the new authority alone")?;
        ensure!(topics.contains(ORDERS), "{topics}");
    }
    rollout.roll("", &[]).await?;
    std::fs::write(scratch.path().join("orders-end"), "")?;
    loads.join_next().await.context("no load")???;
    scratch.done();
    Ok(())
}
