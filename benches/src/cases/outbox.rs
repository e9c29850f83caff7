//! `ottla outbox run` beside Debezium's outbox router in Kafka Connect. Debezium is the side `Kafka`.
//!
//! Each relays from a fresh PostgreSQL into a fresh node. It is frozen while a backlog is inserted, and measured from its
//! thaw. One such backlog warms it up. Debezium runs at least once, without transactions, which is its faster mode.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};
use ottla::Start;
use ottla_tests::postgres::Postgres;
use ottla_tests::process::Process;
use ottla_tests::raw::RawClient;
use ottla_tests::relay::{OUTBOX_TABLE, OutboxRelay};
use ottla_tests::wait::Wait;
use ottla_tests::{Scratch, ports, tool, topic};
use tokio::process::Command;
use tokio::time::Instant;

use crate::Bench;
use crate::side::{Side, Timed};
use crate::targets::outbox::{RATE, RATE_PER_CORE, RELAY_MEMORY};

const ORDERS: &str = "outbox.event.order";
const PARTITIONS: i32 = 8;
/// The topic of the row that ends a backlog.
const ENDS: &str = "outbox.event.end";
const TRANSACTION_ROWS: u64 = 100;
/// The transactions of one statement, which has a minute.
const STATEMENT_TRANSACTIONS: u64 = 500;
const RELAY_TIME_MAX: Duration = Duration::from_secs(600);

/// A frozen reader keeps its connection, and no checkpoint or vacuum disturbs a run.
const DATABASE_SETTINGS: [&str; 4] =
    ["wal_sender_timeout=0", "max_wal_size=8GB", "checkpoint_timeout=1h", "autovacuum=off"];

/// Values pass as strings, without schemas.
const WORKER_SETTINGS: &str = "\
    key.converter=org.apache.kafka.connect.storage.StringConverter\n\
    value.converter=org.apache.kafka.connect.storage.StringConverter\n\
    plugin.discovery=service_load\n\
    offset.flush.interval.ms=1000\n\
    producer.enable.idempotence=true\n\
    producer.max.in.flight.requests.per.connection=5\n\
    producer.linger.ms=20\n\
    producer.batch.size=524288\n\
    producer.max.request.size=8388608\n";

/// The records of the relay, with larger batches and a shorter pause than by default.
const CONNECTOR_SETTINGS: &str = "\
    name=outbox\n\
    connector.class=io.debezium.connector.postgresql.PostgresConnector\n\
    plugin.name=pgoutput\n\
    database.hostname=127.0.0.1\n\
    database.user=postgres\n\
    database.dbname=postgres\n\
    topic.prefix=bench\n\
    table.include.list=public.outbox\n\
    publication.autocreate.mode=filtered\n\
    snapshot.mode=no_data\n\
    max.batch.size=8192\n\
    max.queue.size=32768\n\
    poll.interval.ms=10\n\
    extended.headers.enabled=false\n\
    transforms=outbox\n\
    transforms.outbox.type=io.debezium.transforms.outbox.EventRouter\n\
    transforms.outbox.table.fields.additional.placement=type:header\n";

/// The two ends of a relay.
struct OutboxEnds {
    database: Postgres,
    bootstrap: String,
}

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("outbox, run {run} of {}", bench.runs);
            Box::pin(measure(bench, side)).await?;
        }
    }
    Ok(())
}

async fn measure(bench: &mut Bench, side: Side) -> Result<()> {
    let scratch = Scratch::new("bench-outbox")?;
    let mut node = if side == Side::Kafka { Side::Ottla } else { side }.node(&scratch)?;
    node.start().await?;
    let database = Postgres::start_with(&scratch, &DATABASE_SETTINGS).await?;
    database.sql(OUTBOX_TABLE).await?;
    let ends = OutboxEnds { database, bootstrap: node.bootstrap() };
    topic::create(&ends.bootstrap, ORDERS, PARTITIONS).await?;
    topic::create(&ends.bootstrap, ENDS, 1).await?;
    let command = match side {
        Side::Kafka => ends.debezium(&scratch)?,
        _ => {
            let mut relay = OutboxRelay::new(&scratch, &ends.database.url(), &ends.bootstrap, &[]);
            relay.binary = side.binary();
            relay.command("run")?
        }
    };
    let relay = Process::start("relay", command, &scratch.path().join("relay.log"))?;
    ends.database
        .until_true("SELECT count(*) = 1 FROM pg_stat_replication WHERE state = 'streaming'")
        .await?;

    let transactions = bench.records.div_ceil(TRANSACTION_ROWS);
    ends.relay_backlog(&relay, transactions).await?;
    let timed = ends.relay_backlog(&relay, transactions).await?;
    let rows = (transactions * TRANSACTION_ROWS) as f64;
    bench.report.add(RATE, side, rows / timed.seconds);
    bench.report.add(RATE_PER_CORE, side, rows / timed.cpu_seconds);
    bench.report.add(RELAY_MEMORY, side, relay.peak_resident_bytes()? as f64 / f64::from(1 << 20));
    drop((relay, node, ends));
    scratch.done();
    Ok(())
}

impl OutboxEnds {
    fn debezium(&self, scratch: &Scratch) -> Result<Command> {
        let worker = scratch.path().join("worker.properties");
        let own = format!(
            "bootstrap.servers={}\nlisteners=http://127.0.0.1:{}\noffset.storage.file.filename={}\n",
            self.bootstrap,
            ports::free()?,
            scratch.path().join("offsets").display()
        );
        fs::write(&worker, own + WORKER_SETTINGS)?;
        let connector = scratch.path().join("connector.properties");
        fs::write(
            &connector,
            format!("database.port={}\n{CONNECTOR_SETTINGS}", self.database.port()),
        )?;
        let mut command = Command::new("java");
        command.args(["-Xmx1G", "-XX:+UseG1GC", "-Dlog4j2.level=WARN", "-cp"]);
        command.arg(format!("{}/*", tool("kafka/connect")?.display()));
        command.arg("org.apache.kafka.connect.cli.ConnectStandalone").args([worker, connector]);
        Ok(command)
    }

    async fn relay_backlog(&self, relay: &Process, transactions: u64) -> Result<Timed> {
        relay.signal("STOP").await?;
        self.insert(transactions).await?;
        let mut client = RawClient::connect(&self.bootstrap).await?;
        let expected = log_ends(&mut client).await? + transactions * TRANSACTION_ROWS;
        let mut ends = ottla::connect(&self.bootstrap).await?.reader(ENDS, Start::Latest).await?;
        let cpu_before = relay.cpu_seconds()?;
        let begin = Instant::now();
        relay.signal("CONT").await?;
        // Markers count into the log ends of the relay, and Debezium's last row may overtake others. So both must hold.
        let wait = Wait::new("the relay of a backlog", RELAY_TIME_MAX);
        while ends.poll(Duration::from_secs(1)).await?.is_empty() {
            wait.pause().await.with_context(|| relay.output())?;
        }
        while log_ends(&mut client).await? < expected {
            wait.pause().await?;
        }
        let seconds = begin.elapsed().as_secs_f64();
        Ok(Timed { seconds, cpu_seconds: relay.cpu_seconds()? - cpu_before })
    }

    async fn insert(&self, transactions: u64) -> Result<()> {
        for first in (0..transactions).step_by(STATEMENT_TRANSACTIONS as usize) {
            let count = STATEMENT_TRANSACTIONS.min(transactions - first);
            let insert = format!(
                "DO $$ BEGIN FOR step IN 1..{count} LOOP \
                 INSERT INTO outbox (aggregatetype, aggregateid, type, payload) \
                 SELECT 'order', step * {TRANSACTION_ROWS} + line, 'Placed', \
                   jsonb_build_object('total', 1000 + line, 'note', left(repeat(md5(line::text), 8), 229)) \
                 FROM generate_series(1, {TRANSACTION_ROWS}) line; COMMIT; END LOOP; END $$"
            );
            self.database.sql(&insert).await?;
        }
        let end = "INSERT INTO outbox (aggregatetype, aggregateid, type, payload) VALUES ('end', '', '', '{}')";
        self.database.sql(end).await.map(drop)
    }
}

async fn log_ends(client: &mut RawClient) -> Result<u64> {
    let mut sum = 0;
    for partition in 0..PARTITIONS {
        sum += topic::end(client, ORDERS, partition).await?.unsigned_abs();
    }
    Ok(sum)
}
