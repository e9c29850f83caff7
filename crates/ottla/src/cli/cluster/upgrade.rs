//! `ottla cluster upgrade`: the versions of the nodes, and the cluster's feature level.

use std::io::{IsTerminal as _, stdin};

use clap::Subcommand;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{OutputFormat, confirm, print, print_json, print_rows, printable};
use ottla_cli_kit::runtime::block_on_threads;
use ottla_cli_kit::target::TargetArgs;
use ottla_client::failure::Failure;
use ottla_operations::upgrade::{NodeVersion, UpgradeStatus, finalize};
use ottla_operations::{ClusterPlace, Intent, RunningControllers, check_unused_store};

use super::upgrade_plan::{UpgradePlanArgs, show_plan};

/// The examples in the help of `ottla cluster upgrade`.
pub const EXAMPLES: &[Examples] = &[
    (
        "ottla cluster upgrade",
        &[
            "ottla cluster upgrade plan",
            "ottla cluster upgrade status",
            "ottla cluster upgrade finalize",
        ],
    ),
    (
        "ottla cluster upgrade plan",
        &[
            "ottla cluster upgrade plan",
            "ottla cluster upgrade plan --admin 10.0.0.1:9094 --price put=0.0054 --json",
        ],
    ),
    (
        "ottla cluster upgrade status",
        &["ottla cluster upgrade status", "ottla cluster upgrade status --admin 10.0.0.1:9094"],
    ),
    (
        "ottla cluster upgrade finalize",
        &["ottla cluster upgrade finalize --dry-run", "ottla cluster upgrade finalize --yes"],
    ),
];

/// The commands about an upgrade.
#[derive(Debug, Subcommand)]
pub enum UpgradeCommand {
    /// Show what an upgrade to this program's release would do, without changing anything.
    ///
    /// Run it with the new release, against the running cluster or the data directory of a stopped
    /// single node. It shows the steps, the changes that cannot be undone, the objects that are
    /// rewritten with their price, and the checklist. It exits with 10 if the upgrade is
    /// incompatible, and with 3 if that is unknown.
    Plan(UpgradePlanArgs),
    /// Show each node's version, and the cluster's feature level.
    ///
    /// SUPPORTS is the newest feature level that a node supports. Stopped brokers are not listed.
    Status(NodeArgs),
    /// Raise the feature level without a restart; irreversible, asks for confirmation at a terminal.
    ///
    /// Versions without that level can no longer start. The command refuses while a node does not
    /// support the level, or a controller does not respond.
    Finalize {
        /// Feature level to raise to [default: the newest]
        #[arg(long, value_name = "LEVEL")]
        level: Option<u16>,
        /// Check that all nodes support the level, without raising it.
        #[arg(long)]
        dry_run: bool,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        node: NodeArgs,
    },
}

/// Runs a command about an upgrade.
pub fn run_upgrade(command: &UpgradeCommand) -> Result<(), Failure> {
    block_on_threads(async {
        match command {
            UpgradeCommand::Plan(args) => Box::pin(show_plan(args)).await,
            UpgradeCommand::Status(node) => {
                let running = controllers(node, Intent::Read).await?;
                print_status(UpgradeStatus::read(&running).await?, node.output)
            }
            UpgradeCommand::Finalize { level, dry_run, yes, node } => {
                let intent = if *dry_run { Intent::Read } else { Intent::Change };
                let running = controllers(node, intent).await?;
                let status = UpgradeStatus::read(&running).await?;
                let (current, level) = (status.feature_level, level.unwrap_or(status.newest_level));
                status.check(level)?;
                if *dry_run {
                    let message = format!(
                        "the feature level is {current} and can be {level}; nothing was changed"
                    );
                    return ChangeReport::dry_run("finalize", level, message).print(node.output);
                }
                let message = format!("the cluster has feature level {level}");
                if level <= current {
                    // The raise may not be archived yet.
                    finalize(&running, level).await?;
                    return ChangeReport::unchanged("finalize", level, message).print(node.output);
                }
                if !yes && stdin().is_terminal() {
                    let question = format!(
                        "This raises the feature level from {current} to {level}, and rules out a rollback."
                    );
                    confirm(&question, &level.to_string(), "the feature level is unchanged")?;
                }
                finalize(&running, level).await?;
                ChangeReport::done("finalize", level).saying(message).print(node.output)
            }
        }
    })
}

/// The target's controllers. The files of a stopped node do not say which version will run on them.
async fn controllers(node: &NodeArgs, intent: Intent) -> Result<RunningControllers, Failure> {
    let found = node.address.as_target().find().await?;
    let place = TargetArgs::place_text(&found);
    let ClusterPlace::Running(running) = found.place else {
        return Err(Failure::new(format!("the node {place} has no version to check: start it")));
    };
    check_unused_store(&found.config, &running).await?;
    TargetArgs::announce(intent, running.cluster, &place);
    Ok(running)
}

fn print_status(status: UpgradeStatus, output: OutputFormat) -> Result<(), Failure> {
    if output == OutputFormat::Json {
        return print_json("Upgrade", &[status]);
    }
    let row = |one: &NodeVersion| {
        [
            one.node.map_or("?".to_owned(), |node| node.to_string()),
            one.roles.join(","),
            one.address.clone(),
            one.version.clone().unwrap_or("silent".to_owned()),
            one.feature_level_max.map_or("?".to_owned(), |level| level.to_string()),
        ]
    };
    print_rows(["NODE", "ROLES", "ADDRESS", "VERSION", ">SUPPORTS"], status.nodes.iter().map(row))?;
    let (current, newest) = (status.feature_level, status.newest_level);
    let next = match status.check(newest) {
        Ok(()) if current == newest => "the upgrade is complete".to_owned(),
        Ok(()) => "all nodes support it: run `ottla cluster upgrade finalize`".to_owned(),
        Err(blocked) => printable(&blocked.to_string()),
    };
    print(&format!("\nfeature level {current}, newest {newest}; {next}\n"))
}
