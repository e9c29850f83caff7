//! Debezium in Kafka Connect: every change of a PostgreSQL table arrives once and in order, also when the worker
//! restarts and when the broker is killed.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::connect::ConnectWorker;
use ottla_tests::ottla::Ottla;
use ottla_tests::postgres::Postgres;
use ottla_tests::{Route, Scratch, topic};
use serde_json::{Value, json};

use super::until;

/// Debezium's name for the topic of the table.
const TOPIC: &str = "shop.public.stock";
/// Rows of the table.
const ITEMS: u64 = 100;
/// Changes of one round.
const CHANGES: u64 = 2_000;
/// Rounds that take longer than it takes to kill the broker and to start it again.
const ROUNDS_AROUND_KILL: usize = 10;
/// Longer than a broker is away that was killed. A worker without a coordinator for so long starts its tasks again, and
/// those copy again what came after the last offsets that they stored.
const HEARTBEAT: Duration = Duration::from_secs(8);
/// Changes in one transaction.
const TOGETHER: u64 = 20;

/// The table. Each change has the next number, so the numbers are the order of the changes.
struct Stock {
    database: Postgres,
    changes: u64,
}

impl Stock {
    async fn create(scratch: &Scratch) -> Result<Self> {
        let database = Postgres::start(scratch).await?;
        let create = format!(
            "CREATE SEQUENCE changes; CREATE TABLE stock (item int PRIMARY KEY, change int); \
             INSERT INTO stock SELECT item, nextval('changes') FROM generate_series(1, {ITEMS}) item"
        );
        database.sql(&create).await?;
        Ok(Self { database, changes: ITEMS })
    }

    /// Changes one row after the other, in many transactions.
    async fn change(&mut self) -> Result<()> {
        let transaction = format!(
            "DO $$ BEGIN FOR step IN 1..{CHANGES} LOOP \
             UPDATE stock SET change = nextval('changes') WHERE item = 1 + step % {ITEMS}; \
             IF step % {TOGETHER} = 0 THEN COMMIT; END IF; END LOOP; END $$"
        );
        self.database.sql(&transaction).await?;
        self.changes += CHANGES;
        Ok(())
    }

    /// Waits until all changes are in the topic, and checks that each is there once and in its place.
    async fn until_copied(&self, bootstrap: &str) -> Result<()> {
        let enough = |copied: &Vec<u64>| copied.len() as u64 >= self.changes;
        let copied = until(async || copied(bootstrap).await, enough).await?;
        let wrong = copied.iter().zip(1..).find(|(change, expected)| *change != expected);
        ensure!(wrong.is_none(), "(found, expected) is {wrong:?}");
        ensure!(copied.len() as u64 == self.changes, "{} of {}", copied.len(), self.changes);
        Ok(())
    }
}

#[tokio::test]
#[ignore = "make test-long"]
async fn every_change_of_a_database_arrives_once_and_in_order() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka", "postgres");
    copy_changes(Route::Inline).await?;
    copy_changes(Route::Object).await
}

async fn copy_changes(route: Route) -> Result<()> {
    let scratch = Scratch::new(&format!("ecosystem-debezium-{route:?}"))?;
    let mut server = Ottla::new(&scratch, "ottla")?.on_route(route);
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, 1).await?;
    let mut stock = Stock::create(&scratch).await?;
    let worker = start_worker(&scratch, &bootstrap).await?;
    worker.call("PUT", "/connectors/shop/config", &connector(&stock)).await?;
    stock.until_copied(&bootstrap).await?;
    stock.change().await?;
    stock.until_copied(&bootstrap).await?;

    worker.stop().await?;
    stock.change().await?;
    let _worker = start_worker(&scratch, &bootstrap).await?;
    stock.until_copied(&bootstrap).await?;

    // The broker is killed while changes are copied, and others are made.
    let before = stock.changes;
    let kill = async {
        let begun = |copied: &Vec<u64>| copied.len() as u64 > before;
        until(async || copied(&bootstrap).await, begun).await?;
        server.kill().await?;
        server.start().await
    };
    let change = async {
        for _ in 0..ROUNDS_AROUND_KILL {
            stock.change().await?;
        }
        Ok(())
    };
    tokio::try_join!(kill, change)?;
    stock.until_copied(&bootstrap).await?;
    scratch.done();
    Ok(())
}

async fn start_worker(scratch: &Scratch, bootstrap: &str) -> Result<ConnectWorker> {
    let mut worker = ConnectWorker::spawn(scratch, 1, bootstrap, HEARTBEAT)?;
    worker.until_ready().await?;
    Ok(worker)
}

/// The settings of the connector: its defaults, but for two. Connect's producers are not idempotent by default, and
/// would write again what they had written when the broker was killed.
fn connector(stock: &Stock) -> Value {
    const JSON: &str = "org.apache.kafka.connect.json.JsonConverter";
    json!({
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "plugin.name": "pgoutput",
        "database.hostname": "127.0.0.1",
        "database.port": stock.database.port().to_string(),
        "database.user": "postgres",
        "database.dbname": "postgres",
        "topic.prefix": "shop",
        "table.include.list": "public.stock",
        "key.converter": JSON,
        "value.converter": JSON,
        "value.converter.schemas.enable": "false",
        "producer.override.enable.idempotence": "true",
    })
}

/// The numbers of the changes in the topic, in its order.
async fn copied(bootstrap: &str) -> Result<Vec<u64>> {
    let content = topic::read(bootstrap, TOPIC, 0).await?;
    let number = |(_, _, event): &(i64, i64, String)| {
        let event: Value = serde_json::from_str(event)?;
        event["after"]["change"].as_u64().with_context(|| event.to_string())
    };
    content.records.iter().map(number).collect()
}
