//! `ottla txn`: the transactions of a running cluster, over the Kafka protocol.

use clap::{Args, Subcommand};
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{
    OutputFormat, confirm, counted, print, print_json, print_rows, printable,
};
use ottla_cli_kit::runtime::block_on;
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::transactions::{
    TransactionRow, describe_transactions, end_epoch, list_transactions,
};
use ottla_env::Clock;

use crate::cli::topic::change::connect;

const ACTION: &str = "abort";
const UNCHANGED: &str = "nothing was aborted";

/// The examples in the help of `ottla txn`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla txn", &["ottla txn list"]),
    ("ottla txn list", &["ottla txn list", "ottla txn list --open -o json"]),
    ("ottla txn describe", &["ottla txn describe billing-1"]),
    (
        "ottla txn abort",
        &["ottla txn abort billing-1 --dry-run", "ottla txn abort billing-1 --yes"],
    ),
];

/// The commands about transactions.
#[derive(Debug, Subcommand)]
pub enum TxnCommand {
    /// List all transactional ids with the state of their transactions.
    List {
        /// Only ids with an open transaction.
        #[arg(long)]
        open: bool,
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Show a transactional id and the partitions of its open transaction.
    ///
    /// A group whose offsets it commits appears as a partition of `__consumer_offsets`.
    Describe {
        /// Transactional id.
        id: String,
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Abort an open transaction and fence its producer; asks for confirmation.
    ///
    /// A transaction is aborted anyway after its time-out. A sink that commits at its next
    /// checkpoint, such as Flink's, loses the records of an aborted transaction.
    Abort(AbortArgs),
}

/// The transaction that `ottla txn abort` ends.
#[derive(Clone, Debug, Args)]
pub struct AbortArgs {
    /// Transactional id.
    id: String,
    /// Show what would be aborted, without aborting it.
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    node: NodeArgs,
}

/// Runs a command about transactions.
pub fn run_txn(command: &TxnCommand) -> Result<(), Failure> {
    match command {
        TxnCommand::List { open, node } => block_on(list(*open, node)),
        TxnCommand::Describe { id, node } => block_on(describe(id, node)),
        TxnCommand::Abort(args) => block_on(abort(args)),
    }
}

async fn list(only_open: bool, NodeArgs { address, output }: &NodeArgs) -> Result<(), Failure> {
    let mut client = ClusterClient::open(address.broker().await?).await?;
    print_transactions(&list_transactions(&mut client, only_open).await?, *output)
}

async fn describe(id: &str, NodeArgs { address, output }: &NodeArgs) -> Result<(), Failure> {
    let found = find(&mut ClusterClient::open(address.broker().await?).await?, id).await?;
    print_transactions(std::slice::from_ref(&found), *output)?;
    if *output == OutputFormat::Json || found.partitions.is_empty() {
        return Ok(());
    }
    print("\n")?;
    let row = |(topic, partitions): (String, Vec<i32>)| {
        [topic, partitions.iter().map(i32::to_string).collect::<Vec<_>>().join(",")]
    };
    print_rows(["TOPIC", "PARTITIONS"], found.partitions.into_iter().map(row))
}

async fn abort(AbortArgs { id, dry_run, yes, node }: &AbortArgs) -> Result<(), Failure> {
    let mut client = connect(&node.address, *dry_run).await?;
    let found = find(&mut client, id).await?;
    let finding = match open_seconds(&found) {
        Some(seconds) => format!(
            "the transaction of {id} has been open for {seconds} s in {}",
            counted(partition_count(&found), "partition")
        ),
        None => format!("transactional id {id} has no open transaction"),
    };
    if *dry_run || !found.is_open() {
        let report = if *dry_run { ChangeReport::dry_run } else { ChangeReport::unchanged };
        return report(ACTION, id, format!("{finding}; {UNCHANGED}")).print(node.output);
    }
    if !yes {
        confirm(
            &format!("{finding}. This discards its records and fences its producer."),
            id,
            UNCHANGED,
        )?;
    }
    // The prompt may have waited, and the next transaction of the same epoch is not the one that it showed.
    let now = find(&mut client, id).await?;
    let is_same = now.is_open()
        && (now.producer_epoch, now.start_time_ms) == (found.producer_epoch, found.start_time_ms);
    let report = match is_same && end_epoch(&mut client, &found).await? {
        true => ChangeReport::done(ACTION, id),
        false => ChangeReport::unchanged(
            ACTION,
            id,
            format!("the transaction has ended meanwhile; {UNCHANGED}"),
        ),
    };
    report.print(node.output)
}

async fn find(client: &mut ClusterClient, id: &str) -> Result<TransactionRow, Failure> {
    describe_transactions(client, &[id.to_owned()]).await?.pop().ok_or_else(|| {
        let reason =
            format!("transactional id {} does not exist; see `ottla txn list`", printable(id));
        Failure::new(reason).with_kind(FailureKind::NotFound)
    })
}

/// The age of an open transaction.
fn open_seconds(row: &TransactionRow) -> Option<i64> {
    let began_ms = row.start_time_ms.filter(|_| row.is_open())?;
    Some(Clock::system().now().0.saturating_sub(began_ms).max(0) / 1_000)
}

fn partition_count(row: &TransactionRow) -> usize {
    row.partitions.values().map(Vec::len).sum()
}

fn print_transactions(rows: &[TransactionRow], output: OutputFormat) -> Result<(), Failure> {
    if output == OutputFormat::Json {
        return print_json("Transaction", rows);
    }
    let cells = |row: &TransactionRow| {
        [
            row.transactional_id.clone(),
            row.state.clone(),
            row.producer_id.to_string(),
            row.producer_epoch.to_string(),
            open_seconds(row).map_or("-".to_owned(), |seconds| format!("{seconds}s")),
            format!("{}s", f64::from(row.timeout_ms) / 1_000.0),
            partition_count(row).to_string(),
        ]
    };
    let heads = [
        "TRANSACTIONAL-ID",
        "STATE",
        ">PRODUCER",
        ">EPOCH",
        ">OPEN-FOR",
        ">TIMEOUT",
        ">PARTITIONS",
    ];
    print_rows(heads, rows.iter().map(cells))
}
