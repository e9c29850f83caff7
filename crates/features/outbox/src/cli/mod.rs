//! `ottla outbox`: the relay of a PostgreSQL outbox table, its check and its status.

mod listener;
mod obstacles;

use std::net::SocketAddr;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use ottla_cli_kit::args::{DURATION, NodeArgs, duration};
use ottla_cli_kit::connection::context;
use ottla_cli_kit::deadline::DEADLINE;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::feature::{CliFeature, FeatureCommand};
use ottla_cli_kit::output::cell;
use ottla_cli_kit::output::log_encoding;
use ottla_cli_kit::output::{
    OutputFormat, human_bytes, print, print_error, print_json, print_rows, printable,
};
use ottla_cli_kit::runtime::block_on;
use ottla_cli_kit::signals::Signals;
use ottla_cli_kit::target::NodeAddress;
use ottla_client::cluster::broker_addresses;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::kafka::KafkaClient;
use ottla_config::{ByteSize, parse_size};
use ottla_env::delay;
use ottla_library::{Options, Ottla};
use ottla_model::HostPort;
use ottla_telemetry::logs;
use tokio::time::Instant;

use crate::{
    CheckedDatabase, DatabaseAddress, ExistingRows, HeaderColumn, OutboxColumns, OutboxError,
    OutboxErrorKind, RelayMonitor, RelayOptions, RelayStatus, run_relay,
};

/// The commands of this feature.
pub const CLI: CliFeature = CliFeature {
    aliases: &[("outbox", &["outboxes"])],
    is_within_namespace: true,
    streaming: &["ottla outbox run"],
    ..CliFeature::new::<OutboxNoun>(EXAMPLES)
};

#[derive(Debug, Subcommand)]
enum OutboxNoun {
    /// Relay a PostgreSQL outbox table: each committed row once, in commit order.
    #[command(subcommand)]
    Outbox(OutboxCommand),
}

impl FeatureCommand for OutboxNoun {
    fn run(&self) -> Result<(), Failure> {
        let Self::Outbox(command) = self;
        run_outbox(command)
    }
}

/// The examples of these commands.
const EXAMPLES: &[Examples] = &[
    ("ottla outbox", &["ottla outbox check", "ottla outbox run", "ottla outbox status"]),
    (
        "ottla outbox run",
        &[
            "ottla outbox run --database \"$DATABASE_URL\"",
            "ottla outbox run --database \"$DATABASE_URL\" --delete --dead-letter-topic outbox.dead",
            "ottla outbox run --name audit --topic 'audit.{type}' --header aggregatetype:entity",
        ],
    ),
    ("ottla outbox check", &["ottla outbox check --database \"$DATABASE_URL\" --delete"]),
    ("ottla outbox status", &["ottla outbox status --database \"$DATABASE_URL\" -o json"]),
];

/// The time in which the cluster and the database must answer at the start, without `--timeout`.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// The pause between two attempts to reach the cluster at the start.
const START_PAUSE: Duration = Duration::from_secs(1);

/// The pause between two looks at the relay's namespace.
const NAMESPACE_PAUSE: Duration = Duration::from_secs(2);

/// The successive refusals after which a namespace counts as deleted. A broker that stops can cause one.
const NAMESPACE_REFUSALS_MAX: usize = 3;

const COLUMNS_HEADING: &str = "Records";

/// The commands about an outbox table.
#[derive(Debug, Subcommand)]
pub enum OutboxCommand {
    /// Relay the inserted rows to topics, until SIGTERM or Ctrl-C.
    ///
    /// The first start creates a publication and a replication slot. Consumers need
    /// `isolation.level=read_committed`. The relay waits out outages, and exits when a person must act.
    Run(Box<RunRelayArgs>),
    /// Name each fault that would stop a relay with these flags; changes nothing.
    Check(Box<InspectRelayArgs>),
    /// Show a relay's position, its lag, and the WAL that its slot retains.
    Status(Box<InspectRelayArgs>),
}

/// The relay that `ottla outbox run` runs.
#[derive(Debug, Args)]
pub struct RunRelayArgs {
    #[command(flatten)]
    relay: RelayFlags,
    #[command(flatten)]
    cluster: NodeAddress,
}

/// The relay that a command looks at.
#[derive(Debug, Args)]
pub struct InspectRelayArgs {
    #[command(flatten)]
    relay: RelayFlags,
    #[command(flatten)]
    node: NodeArgs,
}

#[derive(Debug, Args)]
struct RelayFlags {
    /// Database as postgres://USER@HOST:PORT/NAME?sslmode=MODE. Among several hosts, as HOST:PORT,HOST:PORT, the relay
    /// finds the primary. PGHOST, PGUSER, PGPASSWORD and libpq's other variables supply what it lacks.
    #[arg(long, value_name = "URL", alias = "database-url")]
    database: Option<String>,
    /// Outbox table, as SQL spells it.
    #[arg(long, default_value = "outbox")]
    table: String,
    /// Name of the source that keeps the position; each table needs its own.
    #[arg(long, default_value = "outbox")]
    name: String,
    /// Replication slot [default: ottla_NAME]
    #[arg(long)]
    slot: Option<String>,
    /// Publication [default: ottla_NAME]
    #[arg(long)]
    publication: Option<String>,
    /// Continue after a change of the publication or of a partition that may have hidden rows. The error names the revision.
    #[arg(long, value_name = "REVISION")]
    accept_publication: Option<String>,
    /// Let a new source continue a slot that exists, from the slot's position.
    #[arg(long)]
    adopt_slot: bool,
    /// Fate of the rows that the table has at the first start [default: relay]
    #[arg(long, value_enum, value_name = "ACTION")]
    existing_rows: Option<ExistingRowsFlag>,
    /// Delete each row once its record is in the archive. Needs a primary key.
    #[arg(long)]
    delete: bool,
    /// Topic for rows that cannot be produced. Without it, such a row stops the relay.
    #[arg(long, value_name = "TOPIC")]
    dead_letter_topic: Option<String>,
    /// Memory of the rows of one append. More is faster on a store with a high latency.
    #[arg(long, value_name = "SIZE", default_value = "2MiB", value_parser = parse_size)]
    batch_size: ByteSize,
    /// Keep the WAL of relayed rows in the slot for this long, so that the relay can continue at a standby cluster whose
    /// link lags by less.
    #[arg(long, value_name = DURATION, value_parser = duration)]
    keep_wal: Option<Duration>,
    /// Address at which `outbox run` serves /livez, /readyz and /metrics, without TLS or a login.
    #[arg(long, value_name = "IP:PORT")]
    monitoring_listen: Option<SocketAddr>,
    #[command(flatten)]
    record: RecordColumnFlags,
}

#[derive(Debug, Args)]
struct RecordColumnFlags {
    /// Topic of a row; a column's name in braces stands for its value.
    #[arg(long, default_value = "outbox.event.{aggregatetype}", help_heading = COLUMNS_HEADING)]
    topic: String,
    /// Column for the header `id`.
    #[arg(long, value_name = "COLUMN", default_value = "id", help_heading = COLUMNS_HEADING)]
    id_column: String,
    /// Column for the key.
    #[arg(long, value_name = "COLUMN", default_value = "aggregateid", help_heading = COLUMNS_HEADING)]
    key_column: String,
    /// Column for the header `type` [default: type, if the table has it]
    #[arg(long, value_name = "COLUMN", help_heading = COLUMNS_HEADING)]
    type_column: Option<String>,
    /// Column for the value.
    #[arg(long, value_name = "COLUMN", default_value = "payload", help_heading = COLUMNS_HEADING)]
    payload_column: String,
    /// Further columns for headers, comma-separated or repeated.
    #[arg(long, value_name = "COLUMN[:HEADER]", value_delimiter = ',', help_heading = COLUMNS_HEADING)]
    header: Vec<HeaderColumn>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum ExistingRowsFlag {
    /// Relay them before all others.
    Relay,
    /// The same, and all of them again if an interrupted first start cannot tell which ones are relayed.
    Repeat,
    /// Neither relay nor delete them.
    Skip,
}

impl RelayFlags {
    fn options(&self) -> Result<RelayOptions, Failure> {
        let database = self.database.as_deref().unwrap_or_default();
        let database = DatabaseAddress::parse(database, &|name| std::env::var(name).ok());
        Ok(RelayOptions {
            database: database.map_err(failure_of)?,
            table: self.table.clone(),
            name: self.name.clone(),
            slot: self.slot.clone(),
            publication: self.publication.clone(),
            accepted_publication: self.accept_publication.clone(),
            topic: self.record.topic.parse().map_err(failure_of)?,
            columns: OutboxColumns {
                id: self.record.id_column.clone(),
                key: self.record.key_column.clone(),
                event_type: self.record.type_column.clone(),
                payload: self.record.payload_column.clone(),
                headers: self.record.header.clone(),
            },
            existing_rows: self.existing_rows.map(|fate| match fate {
                ExistingRowsFlag::Relay => ExistingRows::Relay,
                ExistingRowsFlag::Repeat => ExistingRows::Repeat,
                ExistingRowsFlag::Skip => ExistingRows::Skip,
            }),
            adopts_slot: self.adopt_slot,
            deletes: self.delete,
            dead_letter_topic: self.dead_letter_topic.clone(),
            batch_bytes: self.batch_size.as_usize(),
            kept_wal_time: self.keep_wal.unwrap_or_default(),
            start_timeout: DEADLINE.timeout().unwrap_or(START_TIMEOUT),
        })
    }
}

/// Runs a command about an outbox table.
fn run_outbox(command: &OutboxCommand) -> Result<(), Failure> {
    match command {
        OutboxCommand::Run(args) => {
            let options = args.relay.options()?;
            let log = args.cluster.as_target().clone().take_log_settings()?;
            logs::init(log_encoding(log.format), &log.filter).map_err(Failure::new)?;
            let outcome = block_on(run_monitored(args, &options));
            logs::flush();
            outcome
        }
        OutboxCommand::Check(args) => block_on(check(args)),
        OutboxCommand::Status(args) => block_on(status(args)),
    }
}

async fn run_monitored(args: &RunRelayArgs, options: &RelayOptions) -> Result<(), Failure> {
    let monitor = RelayMonitor::default();
    let relay = Box::pin(run(&args.cluster, options, &monitor));
    let Some(address) = args.relay.monitoring_listen else { return relay.await };
    let listener = ottla_env::net::listen(address).map_err(|error| {
        Failure::new(format!("cannot listen on {address} (change --monitoring-listen): {error}"))
    })?;
    tokio::select! {
        biased;
        outcome = relay => outcome,
        () = Box::pin(listener::serve(&listener, &monitor)) => Ok(()),
    }
}

async fn run(
    cluster: &NodeAddress,
    options: &RelayOptions,
    monitor: &RelayMonitor,
) -> Result<(), Failure> {
    let mut signals = Signals::watch().map_err(Failure::new)?;
    let brokers = tokio::select! {
        biased;
        _ = signals.next() => return Ok(()),
        brokers = Box::pin(brokers_within(cluster, options.start_timeout)) => brokers?,
    };
    let ottla = Options::new().connect_as(brokers.clone(), context()).map_err(Failure::new)?;
    let stop = async {
        tracing::info!("{}: stopping", signals.next().await);
    };
    tokio::select! {
        biased;
        Some(failure) = Box::pin(until_namespace_lost(&brokers)) => {
            Err(failure.with_advice("the relay's slot retains WAL until it is dropped"))
        }
        outcome = Box::pin(run_relay(&ottla, options, monitor, stop)) => outcome.map_err(failure_of),
    }
}

/// Waits until the brokers keep refusing the namespace of `--namespace`; `None` without one. To the library, that is an outage.
async fn until_namespace_lost(brokers: &[HostPort]) -> Option<Failure> {
    let context = context();
    context.security.namespace.name()?;
    let mut refusals = 0;
    loop {
        match KafkaClient::connect(&context, brokers).await {
            Ok(mut client) => {
                refusals = 0;
                while client.brokers().await.is_ok() {
                    delay(NAMESPACE_PAUSE).await;
                }
            }
            Err(failure) if failure.is_not_found() => {
                refusals += 1;
                if refusals == NAMESPACE_REFUSALS_MAX {
                    return Some(failure);
                }
            }
            Err(_) => refusals = 0,
        }
        delay(NAMESPACE_PAUSE).await;
    }
}

/// Waits for a cluster that starts together with the relay.
async fn brokers_within(
    cluster: &NodeAddress,
    timeout: Duration,
) -> Result<Vec<HostPort>, Failure> {
    let begin = Instant::now();
    loop {
        match Box::pin(known_brokers(cluster)).await {
            Err(failure) if may_pass(&failure) && begin.elapsed() < timeout => {
                tracing::warn!("{failure}; trying again");
                delay(START_PAUSE).await;
            }
            outcome => return outcome,
        }
    }
}

fn may_pass(failure: &Failure) -> bool {
    matches!(failure.kind(), FailureKind::Other | FailureKind::TimedOut) && !failure.is_wrong_port()
}

/// The library knows the given brokers and the present ones, so it outlasts either.
async fn known_brokers(cluster: &NodeAddress) -> Result<Vec<HostPort>, Failure> {
    let mut brokers = cluster.bootstrap().await?;
    let metadata = cluster.broker().await?.brokers().await?;
    for broker in broker_addresses(&metadata).into_values() {
        if !brokers.contains(&broker) {
            brokers.push(broker);
        }
    }
    Ok(brokers)
}

async fn connect(cluster: &NodeAddress) -> Result<Ottla, Failure> {
    let brokers = Box::pin(known_brokers(cluster)).await?;
    Options::new().connect_as(brokers, context()).map_err(Failure::new)
}

/// The checks of both commands, which print the warnings.
///
/// Beside a running relay, only `check` asks for the rights in the cluster: a monitor may use `status` with fewer.
async fn examine(
    args: &InspectRelayArgs,
    options: &RelayOptions,
    always_needs_rights: bool,
) -> Result<RelayStatus, Failure> {
    let database = Box::pin(CheckedDatabase::open(options)).await.map_err(failure_of)?;
    let address = &args.node.address;
    let ottla = Box::pin(connect(address)).await?;
    let (status, pending) = Box::pin(database.status(&ottla)).await.map_err(failure_of)?;
    if always_needs_rights || !status.active {
        Box::pin(obstacles::check_cluster(&ottla, address, options, &pending)).await?;
    }
    status.warnings.iter().for_each(|warning| print_error(&format!("warning: {warning}")));
    Ok(status)
}

async fn check(args: &InspectRelayArgs) -> Result<(), Failure> {
    let options = args.relay.options()?;
    let status = Box::pin(examine(args, &options, true)).await?;
    match args.node.output {
        OutputFormat::Json => print_json("OutboxRelay", &[status]),
        OutputFormat::Table => {
            let verdict = format!("table {} of {} can be relayed", status.table, options.database);
            print(&format!("{}\n", printable(&verdict)))
        }
    }
}

async fn status(args: &InspectRelayArgs) -> Result<(), Failure> {
    let options = args.relay.options()?;
    let status = Box::pin(examine(args, &options, false)).await?;
    if args.node.output == OutputFormat::Json {
        return print_json("OutboxRelay", &[status]);
    }
    let row = [
        status.name,
        status.table,
        status.slot,
        if status.active { "yes" } else { "no" }.to_owned(),
        cell(status.position),
        cell(status.lag_bytes.map(human_bytes)),
        cell(status.retained_bytes.map(human_bytes)),
        status.existing_rows_left.to_string(),
    ];
    let heads =
        ["NAME", "TABLE", "SLOT", "ACTIVE", "POSITION", ">LAG", ">RETAINED-WAL", ">EXISTING-LEFT"];
    print_rows(heads, [row].into_iter())
}

fn failure_of(error: OutboxError) -> Failure {
    let lines: Vec<String> = error.to_string().lines().map(str::to_owned).collect();
    Failure::of_lines(&lines).with_kind(match error.kind() {
        OutboxErrorKind::Usage => FailureKind::Usage,
        OutboxErrorKind::Denied => FailureKind::Denied,
        _ => FailureKind::Other,
    })
}
