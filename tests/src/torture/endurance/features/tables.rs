//! Iceberg tables and cuts. The rows are counted by the tables' reports; `tests/suites/tables` reads them with engines.

use anyhow::{Context, Result, bail, ensure};
use async_trait::async_trait;
use serde_json::{Value, json};

use super::endpoints::{self, BrokerEndpoints, RETENTION_MS};
use super::schemas::ORDERS;
use super::{Anomaly, Exercise, FeatureLoad};
use crate::topic;
use crate::torture::cluster::delete_topics;
use crate::torture::silence::ClientKind;

const PASSING_PREFIX: &str = "passing-table-";
/// The records of a table that comes and goes.
const ROWS: u64 = 20;

pub(super) async fn prepare(broker: &BrokerEndpoints) -> Result<Vec<FeatureLoad>> {
    for (config, value) in [
        ("ottla.iceberg.lag.ms", "5000"),
        ("ottla.iceberg.retention.ms", RETENTION_MS),
        ("ottla.iceberg.snapshots.max", "5"),
        ("ottla.iceberg.mode", "schema"),
    ] {
        topic::set_config(&broker.kafka, Some(ORDERS), config, value).await?;
    }
    Ok(vec![
        FeatureLoad::new("lasting table", ClientKind::CompactorJob, 4, LastingTable::default()),
        FeatureLoad::new("passing tables", ClientKind::CompactorJob, 2, PassingTables::default()),
        FeatureLoad::new("cuts", ClientKind::Stateful, 6, PassingCuts::default()),
    ])
}

/// The table of the orders continues to commit, misses no record, and can be loaded from the catalog.
#[derive(Default)]
struct LastingTable {
    last_commit_ms: i64,
}

#[async_trait]
impl Exercise for LastingTable {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        let report = broker.page(&format!("/v1/table?table={ORDERS}")).await?;
        let is_whole = report["errorRows"] == 0 && report["missedRecords"] == 0;
        ensure!(is_whole, Anomaly(format!("the table lacks records: {report}")));
        let commit_ms = report["lastCommitMs"].as_i64().unwrap_or_default();
        ensure!(commit_ms > self.last_commit_ms, "no new commit: {report}");
        let path = format!("/v1/namespaces/default/tables/{ORDERS}");
        let table = broker.catalog.get(&path).await?.json(200)?;
        ensure!(table["metadata"]["current-snapshot-id"].is_i64(), "no snapshot in the catalog");
        self.last_commit_ms = commit_ms;
        Ok(())
    }
}

/// Without retention, a table has exactly one row for each record. Then it is dropped.
#[derive(Default)]
struct PassingTables {
    number: u64,
    is_written: bool,
}

#[async_trait]
impl Exercise for PassingTables {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        if !self.is_written {
            for name in
                broker.names(&format!("/v1/tables?search={PASSING_PREFIX}"), "items").await?
            {
                broker.admin.delete(&format!("/v1/table?table={name}")).await?.json(200)?;
            }
            delete_topics(&broker.kafka, PASSING_PREFIX).await?;
            self.number += 1;
            let name = format!("{PASSING_PREFIX}{}", self.number);
            let configs = [("ottla.iceberg.mode", "key_value"), ("ottla.iceberg.lag.ms", "1000")];
            topic::create_with(&broker.kafka, &name, 1, &configs).await?;
            let values: Vec<Value> = (0..ROWS).map(Value::from).collect();
            endpoints::write(&broker.rest, &name, &values).await?;
            self.is_written = true;
        }
        let report =
            broker.page(&format!("/v1/table?table={PASSING_PREFIX}{}", self.number)).await?;
        let rows = report["rows"].as_u64().context("no rows")?;
        if rows < ROWS {
            bail!("the table is behind: {report}");
        }
        self.is_written = false;
        ensure!(rows == ROWS, Anomaly(format!("{ROWS} records are {rows} rows")));
        Ok(())
    }
}

/// A cut has every order that was there before it. It is deleted at once, because its hold stops retention.
#[derive(Default)]
struct PassingCuts {
    number: u64,
}

#[async_trait]
impl Exercise for PassingCuts {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        self.number += 1;
        let name = format!("cut-{}", self.number);
        let before = endpoints::end_offset(&broker.rest, ORDERS).await?;
        let cut = json!({"name": name, "topics": [ORDERS], "holdMs": 60_000});
        broker.admin.post("/v1/cut", &cut).await?.json(200)?;
        let cut = broker.page(&format!("/v1/cut?cut={name}")).await?;
        let end =
            cut["topics"][0]["ends"][0].as_i64().with_context(|| format!("no end in {cut}"))?;
        ensure!(end >= before, Anomaly(format!("{name} ends at {end}, before {before}")));
        for name in broker.names("/v1/cuts", "cuts").await? {
            broker.admin.delete(&format!("/v1/cut?cut={name}")).await?.json(200)?;
        }
        Ok(())
    }
}
