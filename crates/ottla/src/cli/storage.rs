//! The arguments and the cluster of the commands that work on stored data.
//!
//! These commands work on a running cluster, and on the files of a stopped node.

use ottla_cli_kit::output::OutputFormat;
use ottla_cli_kit::runtime::block_on_threads;
use ottla_cli_kit::target::TargetArgs;
use ottla_client::failure::Failure;
use ottla_config::Config;
use ottla_operations::{ClusterAccess, ControlAccess, Intent};

/// The cluster, and the form of the output.
#[derive(Clone, Debug, clap::Args)]
pub struct StorageArgs {
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    pub output: OutputFormat,
    #[command(flatten)]
    pub target: TargetArgs,
}

/// Runs a command with the target's control plane, its object store, and the settings that apply to it.
pub fn with_access(
    target: &TargetArgs,
    intent: Intent,
    command: impl AsyncFnOnce(&ClusterAccess, &Config) -> Result<(), Failure>,
) -> Result<(), Failure> {
    block_on_threads(async {
        let found = target.find().await?;
        let (config, place) = (found.config.clone(), TargetArgs::place_text(&found));
        let access = Box::pin(ClusterAccess::with_store(found, intent)).await?;
        TargetArgs::announce(intent, access.cluster, &place);
        let done = command(&access, &config).await;
        access.close().await;
        done
    })
}

/// Runs a command that needs only the target's control plane.
pub fn with_control(
    target: &TargetArgs,
    intent: Intent,
    command: impl AsyncFnOnce(&ControlAccess) -> Result<(), Failure>,
) -> Result<(), Failure> {
    block_on_threads(async {
        let found = target.find().await?;
        let place = TargetArgs::place_text(&found);
        let access = Box::pin(ControlAccess::without_store(found, intent)).await?;
        TargetArgs::announce(intent, access.cluster, &place);
        let done = command(&access).await;
        access.close().await;
        done
    })
}
