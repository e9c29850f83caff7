//! The arguments and the cluster of the commands that work on stored data.
//!
//! These commands take the settings of any node of the cluster, and work while it runs.

use ottla_operations::ClusterAccess;

use crate::cli::args::SettingArgs;
use crate::exit::Failure;
use crate::output::OutputFormat;
use crate::runtime::block_on_threads;

/// The settings of the cluster, and the form of the output.
#[derive(Clone, Debug, clap::Args)]
pub struct StorageArgs {
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    pub output: OutputFormat,
    #[command(flatten)]
    pub settings: SettingArgs,
}

/// Runs a command with the cluster of these settings.
pub fn with_access(
    settings: SettingArgs,
    command: impl AsyncFnOnce(&ClusterAccess) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let config = settings.load()?.config;
    block_on_threads(async {
        let access = ClusterAccess::open(&config).await?;
        let done = command(&access).await;
        access.close().await;
        done
    })
}
