//! The example of the page, from its commands as they are written there: each order gets one invoice.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::{Ottla, binary};
use ottla_tests::postgres::Postgres;
use ottla_tests::process::{self, Process};
use ottla_tests::raw::RawClient;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, committed, root, short_or, tool, topic};
use serde_json::Value;
use tokio::process::Command;

use super::PAGE;
use crate::links::{link, two_clusters, until_copied};

const FOLDER: &str = "examples/invoices";
/// The orders before each fault. One more is rolled back.
const ORDERS: usize = 10;
const DUE: &str = "SELECT id, customer, quantity * 250 FROM orders ORDER BY id";
const BILLED: &str = "SELECT order_id, customer, cents FROM invoices ORDER BY order_id";

/// The database, and the programs that the page starts in the background.
struct InvoiceExample {
    database: Postgres,
    bootstrap: String,
    logs: PathBuf,
    /// By their commands.
    programs: BTreeMap<&'static str, Process>,
}

impl InvoiceExample {
    /// Types the session of the page, and compares what it prints.
    async fn start(scratch: &Scratch, bootstrap: String) -> Result<Self> {
        let database = Postgres::start(scratch).await?;
        let logs = scratch.path().to_owned();
        let mut example = Self { database, bootstrap, logs, programs: BTreeMap::new() };
        let session = PAGE.split("```").find_map(|block| block.strip_prefix("console"));
        for step in session.context("no session")?.split("\n$ ").skip(1) {
            let (typed, shown) = step.split_once('\n').unwrap_or((step, ""));
            if let Some(program) = typed.strip_suffix(" &") {
                example.spawn(program)?;
                continue;
            }
            // Only the last command shows its output, which needs a moment.
            let wait = Wait::new("the output that the page shows", SOON);
            loop {
                let printed = process::run(example.shell(typed)?, SOON).await?;
                if shown.is_empty() || printed.trim() == shown.trim() {
                    break;
                }
                example.check_running()?;
                wait.pause().await.context(printed)?;
            }
        }
        ensure!(example.programs.len() == 4, "a relay, two workers and a sink");
        Ok(example)
    }

    fn shell(&self, typed: &str) -> Result<Command> {
        let ottla = binary()?.canonicalize()?.with_file_name("");
        let folders = [ottla, tool("python/bin")?, tool("postgres/bin")?];
        let inherited = env::var_os("PATH").unwrap_or_default();
        let path = env::join_paths(folders.into_iter().chain(env::split_paths(&inherited)))?;
        let mut shell = Command::new("sh");
        shell.arg("-c").arg(format!("exec {typed}")).current_dir(root().join(FOLDER));
        shell.env("PATH", path).env("OTTLA_BOOTSTRAP", &self.bootstrap);
        shell.env("PGHOST", "127.0.0.1").env("PGPORT", self.database.port().to_string());
        shell.env("PGUSER", "postgres").env("PGDATABASE", "postgres");
        Ok(shell)
    }

    fn spawn(&mut self, program: &'static str) -> Result<()> {
        let name: String = program.chars().filter(char::is_ascii_alphanumeric).collect();
        let log = self.logs.join(format!("{name}.log"));
        self.programs.insert(program, Process::start(program, self.shell(program)?, &log)?);
        Ok(())
    }

    async fn kill_and_restart(&mut self, program: &'static str) -> Result<()> {
        self.programs.get_mut(program).context("not started")?.kill().await?;
        self.spawn(program)
    }

    async fn kill_all(&mut self) -> Result<()> {
        for program in self.programs.values_mut() {
            program.kill().await?;
        }
        Ok(())
    }

    /// Starts the killed programs at a site. The relay gets the command of the page about failovers.
    fn start_at(&mut self, site: &Ottla) -> Result<()> {
        let page = include_str!("../../../docs/failover.md");
        let relay = page.lines().map(str::trim).find(|line| line.starts_with("ottla outbox run"));
        let relay = relay.context("no relay")?;
        self.bootstrap = site.bootstrap();
        for program in std::mem::take(&mut self.programs).into_keys() {
            self.spawn(if program.starts_with("ottla") { relay } else { program })?;
        }
        Ok(())
    }

    fn check_running(&mut self) -> Result<()> {
        self.programs.values_mut().try_for_each(Process::check_running)
    }

    async fn place_orders(&self) -> Result<()> {
        let orders = (1..=ORDERS).map(|quantity| format!("CALL place_order('bo', {quantity});"));
        let mut script: String = orders.map(|call| format!("BEGIN; {call} COMMIT;")).collect();
        script.push_str("BEGIN; CALL place_order('nobody', 1); ROLLBACK;");
        self.database.sql(&script).await.map(drop)
    }

    /// Places orders, and returns once some of them are in a topic. The others are then in flight.
    async fn load_until_written(&mut self, name: &str) -> Result<()> {
        let mut client = RawClient::connect(&self.bootstrap).await?;
        let before = topic::end(&mut client, name, 0).await?;
        let wait = Wait::new("records of new orders", SOON);
        self.place_orders().await?;
        while topic::end(&mut client, name, 0).await? == before {
            self.check_running()?;
            wait.pause().await.context(name.to_owned())?;
        }
        Ok(())
    }

    /// Waits until both tables agree. The topic has each invoice once too, so the sink's key hides no duplicate.
    async fn check(&mut self) -> Result<()> {
        let due = self.database.sql(DUE).await?;
        let ids = due.lines().filter_map(|row| row.split('|').next()?.parse().ok());
        let ids: Vec<u64> = ids.collect();
        ensure!(ids.len() > ORDERS, "{due}");
        let wait = Wait::new("one invoice for each order", 2 * SOON);
        loop {
            self.check_running()?;
            let billed = self.database.sql(BILLED).await?;
            if billed == due {
                let published = self.published().await?;
                ensure!(published.is_sorted_by(|a, b| a < b), "doubled: {published:?}");
                if published == ids {
                    return Ok(());
                }
            }
            wait.pause().await.with_context(|| format!("due:\n{due}billed:\n{billed}"))?;
        }
    }

    /// The sorted ids of the orders in the topic `invoices`.
    async fn published(&self) -> Result<Vec<u64>> {
        let mut ids = Vec::new();
        for invoice in committed::read(&self.bootstrap, "invoices", 1).await?.concat() {
            let invoice: Value = serde_json::from_str(&invoice)?;
            ids.push(invoice["order_id"].as_u64().context("no order_id")?);
        }
        ids.sort_unstable();
        Ok(ids)
    }
}

#[tokio::test]
async fn the_example_is_exact_through_kills() -> Result<()> {
    ottla_tests::isolate!(Heavy, "python", "postgres");
    let scratch = Scratch::new("guarantees-example")?;
    let mut cluster = Cluster::start_new(&scratch, &["a"]).await?;
    let mut example = InvoiceExample::start(&scratch, cluster.bootstrap()).await?;
    for _ in 0..short_or(1, 5) {
        for program in Vec::from_iter(example.programs.keys().copied()) {
            let output = match program.split(' ').next_back() {
                Some("price") => "pipeline.billing.price.results",
                Some("bill") => "pipeline.billing.bill.results",
                Some("sink.py") => "invoices",
                _ => "placed-orders",
            };
            example.load_until_written(output).await?;
            example.kill_and_restart(program).await?;
        }
        example.load_until_written("placed-orders").await?;
        example.database.kill().await?;
        example.database.restart().await?;
        // The relay connects again, and the sink leaves that to its supervisor.
        example.kill_and_restart("python sink.py").await?;

        example.load_until_written("pipeline.billing.price.results").await?;
        cluster.brokers[0].kill().await?;
        cluster.start().await?;
    }
    example.load_until_written("pipeline.billing.bill.results").await?;
    let leader = cluster.kill_leader().await?;
    fs::remove_dir_all(cluster.controllers[leader].data())?;
    example.place_orders().await?;
    example.check().await?;
    drop((example, cluster));
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn the_example_is_exact_through_a_restore() -> Result<()> {
    ottla_tests::isolate!(Light, "python", "postgres");
    let scratch = Scratch::new("guarantees-example-restore")?;
    let mut server = Ottla::start_new(&scratch).await?;
    let mut example = InvoiceExample::start(&scratch, server.bootstrap()).await?;
    for _ in 0..short_or(1, 5) {
        example.load_until_written("invoices").await?;
        example.load_until_written("placed-orders").await?;
        server.kill().await?;
        fs::remove_dir_all(server.data().join("controller"))?;
        // A move that outran the archive makes the restore ask for consent.
        server.succeed("controller restore --without-missing").await?;
        server.start().await?;
    }
    example.place_orders().await?;
    example.check().await?;
    drop((example, server));
    scratch.done();
    Ok(())
}

/// Keeps aborting the transactions of stopped writers, for whose time-out a promotion would wait. Returns only errors.
async fn abort_open_transactions(site: &Ottla) -> Result<()> {
    let wait = Wait::new("the promotion", 2 * SOON);
    loop {
        let listed = site.ask_as_client("txn list").await?;
        let open = listed.lines().filter(|line| line.contains("Ongoing"));
        for id in open.filter_map(|line| line.split(' ').next()) {
            // Its last commit may have been in flight.
            drop(site.ask_as_client(&format!("txn abort {id} --yes")).await);
        }
        wait.pause().await?;
    }
}

#[tokio::test]
async fn the_example_is_exact_through_a_failover_and_a_failback() -> Result<()> {
    ottla_tests::isolate!(Light, "python", "postgres");
    let scratch = Scratch::new("guarantees-example-failover")?;
    let (mut east, west) = two_clusters(&scratch).await?;
    let mut example = InvoiceExample::start(&scratch, east.bootstrap()).await?;
    example.kill_all().await?;
    example.start_at(&east)?;
    link(&west, &format!("create east --source {}", east.bootstrap())).await?;
    until_copied(&west, "east").await?;
    // Instances are in flight at the link's last point, and the east has further ones.
    example.load_until_written("invoices").await?;
    example.load_until_written("pipeline.billing.bill.results").await?;
    example.load_until_written("placed-orders").await?;
    east.kill().await?;
    example.kill_all().await?;
    let report = link(&west, "failover east --yes").await?["may_be_missing"].to_string();
    ensure!(report.contains("consistent point"), "{report}");
    example.start_at(&west)?;
    example.place_orders().await?;
    example.check().await?;

    east.start().await?;
    link(&east, &format!("reverse west --source {} --yes", west.bootstrap())).await?;
    example.load_until_written("placed-orders").await?;
    example.kill_all().await?;
    west.ask("pipeline pause billing").await?;
    tokio::select! {
        promoted = link(&east, "promote west --yes") => drop(promoted?),
        failed = abort_open_transactions(&west) => failed?,
    }
    east.ask("pipeline resume billing").await?;
    example.start_at(&east)?;
    example.place_orders().await?;
    example.check().await?;
    drop((example, east, west));
    scratch.done();
    Ok(())
}
