//! The relay of an outbox table, on a real PostgreSQL.

mod altered;
mod encodings;
mod examples;
mod flags;
mod gaps;
mod kills;
mod logins;
mod outages;
mod partitions;
mod refused;
mod replicas;
mod rights;
mod rows;
mod set_up;
mod status;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla::{Start, StoredRecord};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::postgres::Postgres;
use ottla_tests::relay::{OUTBOX_TABLE, OutboxRelay};
use ottla_tests::wait::{SOON, Wait};

/// The topic of the rows that [`OutboxRig::insert`] inserts.
const ORDERS: &str = "outbox.event.order";

const POLL: Duration = Duration::from_millis(100);

/// A server, and a database with the table `outbox`.
struct OutboxRig {
    server: Ottla,
    database: Postgres,
    scratch: Scratch,
}

impl OutboxRig {
    async fn start(test: &str, settings: &[&str]) -> Result<Self> {
        Self::start_tool(test, "postgres", settings).await
    }

    /// The same with the PostgreSQL of a tool.
    async fn start_tool(test: &str, tool: &str, settings: &[&str]) -> Result<Self> {
        let scratch = Scratch::new(&format!("outbox-{test}"))?;
        let (server, database) = tokio::try_join!(
            Ottla::start_new(&scratch),
            Postgres::start_tool(&scratch, tool, settings)
        )?;
        database.sql(OUTBOX_TABLE).await?;
        let rig = Self { server, database, scratch };
        rig.create_topic(ORDERS, &[]).await?;
        Ok(rig)
    }

    fn relay(&self, flags: &[&str]) -> OutboxRelay {
        OutboxRelay::new(&self.scratch, &self.database.url(), &self.server.bootstrap(), flags)
    }

    /// A topic with one partition, which shows the order of all its rows.
    async fn create_topic(&self, name: &str, configs: &[(&str, &str)]) -> Result<()> {
        Ok(ottla::connect(&self.server.bootstrap()).await?.create_topic(name, 1, configs).await?)
    }

    /// Commits an order for each key, in one transaction.
    async fn insert(&self, keys: &[&str]) -> Result<()> {
        let statements: Vec<String> = keys.iter().map(|key| insert_order(key)).collect();
        self.database.sql(&statements.concat()).await.map(drop)
    }

    /// The committed records of a topic, once it has at least so many.
    async fn read(&self, topic: &str, count: usize) -> Result<Vec<StoredRecord>> {
        let mut reader =
            ottla::connect(&self.server.bootstrap()).await?.reader(topic, Start::Earliest).await?;
        let wait = Wait::new("relayed rows", SOON);
        let mut records = Vec::new();
        loop {
            let more = reader.poll(POLL).await?;
            if more.is_empty() && records.len() >= count {
                return Ok(records);
            }
            if more.is_empty() {
                wait.pause()
                    .await
                    .with_context(|| format!("{} of {count} in {topic}", records.len()))?;
            }
            records.extend(more);
        }
    }

    /// Waits until the orders are exactly those with these keys.
    async fn expect(&self, expected: &[&str]) -> Result<()> {
        let found: Vec<String> = self.read(ORDERS, expected.len()).await?.iter().map(key).collect();
        ensure!(found == expected, "found {found:?}, expected {expected:?}");
        Ok(())
    }

    fn done(self) {
        drop((self.server, self.database));
        self.scratch.done();
    }
}

fn insert_order(key: &str) -> String {
    format!(
        "INSERT INTO outbox (aggregatetype, aggregateid, type, payload) \
         VALUES ('order', '{key}', 'Placed', '{{\"total\":1}}');"
    )
}

fn key(record: &StoredRecord) -> String {
    String::from_utf8_lossy(record.key.as_deref().unwrap_or_default()).into_owned()
}

fn header(record: &StoredRecord, name: &str) -> Option<String> {
    let (_, value) = record.headers.iter().find(|(found, _)| found == name)?;
    Some(String::from_utf8_lossy(value.as_ref()?).into_owned())
}
