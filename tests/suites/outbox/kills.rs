//! Eight writers, with rollbacks, through kills of the relay, the brokers and the database.
//!
//! The expected order comes from a second slot with PostgreSQL's own plugin `test_decoding`. The expected rows also come
//! from a ledger that each transaction writes.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context, Result, ensure};
use ottla::{Reader, Start};
use ottla_tests::cluster::Cluster;
use ottla_tests::postgres::Postgres;
use ottla_tests::process::Process;
use ottla_tests::relay::{OUTBOX_TABLE, OutboxRelay};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, short_or};

use super::{ORDERS, POLL, header, insert_order};

/// The transactions of a writer. Their pauses differ, so that ids commit out of order.
const WRITER: &str = r"
BEGIN;
INSERT INTO outbox (aggregatetype, aggregateid) VALUES ('order', :client_id) RETURNING id \gset
INSERT INTO ledger VALUES (:id);
\set pause :id % 7 * 5
\sleep :pause ms
SAVEPOINT undone;
INSERT INTO outbox (aggregatetype, aggregateid) VALUES ('order', 'undone');
ROLLBACK TO undone;
WITH new AS (INSERT INTO outbox (aggregatetype, aggregateid) SELECT 'order', :client_id
  FROM generate_series(1, :id % 4) RETURNING id) INSERT INTO ledger SELECT id FROM new;
\if :id % 5 = 0
ROLLBACK;
\else
COMMIT;
\endif
";

const COMMIT_ORDER: &str = r"SELECT substring(data FROM 'id\[bigint\]:(\d+)')
    FROM pg_logical_slot_get_changes('expected', NULL, NULL) WHERE data LIKE 'table public.outbox: INSERT%'";

fn start_writers(scratch: &Scratch, database: &Postgres) -> Result<Process> {
    let script = scratch.path().join("writer.sql");
    fs::write(&script, WRITER)?;
    let mut writers = database.client("pgbench")?;
    writers.args(["--no-vacuum", "--client=8", "--time=3600", "--file"]).arg(script);
    Process::start("pgbench", writers, &scratch.path().join("writers.log"))
}

/// Reads the ids of records until there are so many.
async fn read_until(
    reader: &mut Reader,
    relay: &mut OutboxRelay,
    ids: &mut Vec<String>,
    count: usize,
) -> Result<()> {
    let wait = Wait::new("relayed rows", 2 * SOON);
    while ids.len() < count {
        relay.process()?.check_running()?;
        ids.extend(reader.poll(POLL).await?.iter().filter_map(|record| header(record, "id")));
        wait.pause().await.with_context(|| format!("{} of {count}", ids.len()))?;
    }
    Ok(())
}

#[tokio::test]
async fn every_committed_row_arrives_once_and_in_commit_order_through_kills() -> Result<()> {
    ottla_tests::isolate!(Heavy, "postgres");
    let scratch = Scratch::new("outbox-kills")?;
    let (mut cluster, mut database) =
        tokio::try_join!(Cluster::start_new(&scratch, &["a", "b"]), Postgres::start(&scratch))?;
    let tables =
        "ALTER TABLE outbox DROP id, ADD id bigserial PRIMARY KEY; CREATE TABLE ledger (id bigint)";
    database.sql(&format!("{OUTBOX_TABLE}; {tables}")).await?;
    database.sql("SELECT pg_create_logical_replication_slot('expected', 'test_decoding')").await?;
    let client = ottla::connect(&cluster.bootstrap()).await?;
    client.create_topic(ORDERS, 1, &[]).await?;
    let mut reader = client.reader(ORDERS, Start::Earliest).await?;
    let mut relay =
        OutboxRelay::new(&scratch, &database.url(), &cluster.bootstrap(), &["--delete"]);
    relay.start().await?;

    let mut writers = start_writers(&scratch, &database)?;
    let mut ids = Vec::new();
    for round in 0..short_or(5, 100) {
        // Each kill meets a relay that has caught up, and is at work.
        let committed: usize = database.sql("SELECT count(*) FROM ledger").await?.trim().parse()?;
        read_until(&mut reader, &mut relay, &mut ids, committed + 1 + round % 7 * 40).await?;
        writers.check_running()?;
        match round % 5 {
            0 | 3 => {
                relay.kill().await?;
                relay.spawn()?;
            }
            1 | 4 => {
                let broker = &mut cluster.brokers[round % 2];
                broker.kill().await?;
                broker.start().await?;
            }
            _ => {
                database.kill().await?;
                database.restart().await?;
                writers = start_writers(&scratch, &database)?;
            }
        }
    }
    writers.kill().await?;
    database
        .until_true("SELECT count(*) = 0 FROM pg_stat_activity WHERE application_name = 'pgbench'")
        .await?;
    let last = format!("{} INSERT INTO ledger VALUES (lastval())", insert_order("last"));
    database.sql(&last).await?;

    let expected = database.sql(COMMIT_ORDER).await?;
    let expected: Vec<&str> = expected.lines().collect();
    let ledger = database.sql("SELECT id FROM ledger").await?;
    ensure!(ledger.lines().collect::<BTreeSet<_>>() == expected.iter().copied().collect());
    ensure!(!expected.is_sorted_by_key(|id| (id.len(), *id)), "all ids have committed in order");
    read_until(&mut reader, &mut relay, &mut ids, expected.len()).await?;
    database.until_true("SELECT count(*) = 0 FROM outbox").await?;
    relay.stop().await?;
    ids.extend(reader.poll(POLL).await?.iter().filter_map(|record| header(record, "id")));
    let difference = ids.iter().zip(&expected).position(|(found, expected)| found != expected);
    ensure!(difference.is_none(), "record {difference:?} is not the row that committed there");
    assert_eq!(ids.len(), expected.len());
    drop((cluster, database));
    scratch.done();
    Ok(())
}
