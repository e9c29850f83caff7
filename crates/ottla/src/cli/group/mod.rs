//! `ottla group`: the consumer groups of a running cluster, over the Kafka protocol.

mod delete;
mod describe;
mod lag;
mod reset;

use clap::{Args, Subcommand};
use delete::DeleteGroupArgs;
use lag::GroupLagArgs;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::runtime::block_on;
use ottla_client::failure::Failure;
use ottla_client::groups::{active_group, check_inactive};
use reset::ResetOffsetsArgs;

/// The examples in the help of `ottla group`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla group", &["ottla group list", "ottla group lag"]),
    ("ottla group list", &["ottla group list", "ottla group list -o json --admin 10.0.0.1:9094"]),
    (
        "ottla group describe",
        &["ottla group describe billing", "ottla group describe billing -o json"],
    ),
    (
        "ottla group lag",
        &["ottla group lag", "ottla group lag billing -o json --bootstrap 10.0.0.1:9092"],
    ),
    (
        "ottla group reset-offsets",
        &[
            "ottla group reset-offsets billing --to earliest --dry-run",
            "ottla group reset-offsets billing --topic orders --to 2026-12-23T14:00:00Z --yes",
            "ottla group reset-offsets billing --topic orders:0 --to-offset 5 --execute",
            "ottla group reset-offsets audit --topic orders --to latest --create --yes",
            "ottla cut create morning && ottla group reset-offsets billing --to-cut morning --yes",
        ],
    ),
    (
        "ottla group delete",
        &["ottla group delete billing --dry-run", "ottla group delete billing --yes"],
    ),
];

/// The commands about consumer groups.
#[derive(Debug, Subcommand)]
pub enum GroupCommand {
    /// List all consumer groups.
    List {
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Show a group's state, its members and their assigned partitions.
    ///
    /// A streams group has its topology, and each member's active, standby and warm-up tasks.
    Describe {
        #[command(flatten)]
        group: GroupArg,
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Show the lag of groups in records and seconds, with each partition's owner.
    ///
    /// A partition is listed once the group has committed an offset in it. The seconds are the age
    /// of its first unread record, by that record's timestamp.
    Lag(GroupLagArgs),
    /// Move the committed offsets of a group without members; asks for confirmation.
    ///
    /// An offset outside of a partition becomes that partition's log start or log end. An offset
    /// after the end of every selected partition is refused.
    ResetOffsets(ResetOffsetsArgs),
    /// Permanently delete groups without members, and their offsets; asks for confirmation.
    Delete(DeleteGroupArgs),
}

/// The group of a command: an argument, or a flag as in Kafka's scripts.
#[derive(Clone, Debug, Args)]
pub struct GroupArg {
    /// Group id; `--group ID` works too.
    #[arg(required = true, value_name = "GROUP")]
    id: Option<String>,
    /// Group id, in place of the argument.
    #[arg(short, long, value_name = "ID", conflicts_with = "id", hide = true)]
    group: Option<String>,
}

impl GroupArg {
    fn id(&self) -> &str {
        self.id.as_deref().or(self.group.as_deref()).unwrap_or_default()
    }
}

/// Runs a command about groups.
pub fn run_group(command: &GroupCommand) -> Result<(), Failure> {
    match command {
        GroupCommand::List { node } => block_on(describe::list(node)),
        GroupCommand::Describe { group, node } => block_on(describe::describe(group.id(), node)),
        GroupCommand::Lag(args) => block_on(lag::lag(args)),
        GroupCommand::ResetOffsets(args) => block_on(reset::reset_offsets(args)),
        GroupCommand::Delete(args) => block_on(delete::delete(args)),
    }
}
