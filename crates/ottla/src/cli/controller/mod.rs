//! The commands for a controller's files and their backups.

mod losses;
mod new_cluster;
mod next_step;
mod places;
mod prepare;
mod rebuild;
mod report;
mod start_command;

use std::time::Duration;

use anyhow::Result;
use clap::Subcommand;
use new_cluster::{NewClusterArgs, restore_as_new};
use ottla_cli_kit::args::{DURATION, SettingArgs, duration};
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{human_bytes, print, table};
use ottla_cli_kit::progress::with_progress;
use ottla_cli_kit::runtime::block_on_threads;
use ottla_cli_kit::target::TargetArgs;
use ottla_client::failure::Failure;
use ottla_config::Config;
use ottla_env::Random;
use ottla_node::utc;
use ottla_object_io::StoreUrl;
use ottla_operations::{BackupReport, back_up, expire_backups};
use places::open_store;
use prepare::{PrepareArgs, prepare};
use rebuild::{RestoreArgs, restore_in_place};

/// The examples in the help of `ottla controller`.
pub const EXAMPLES: &[Examples] = &[
    (
        "ottla controller",
        &[
            "ottla controller backup ./backups",
            "ottla controller restore --config ottla.toml --dry-run",
        ],
    ),
    (
        "ottla controller backup",
        &[
            "ottla controller backup ./backups",
            "ottla controller backup s3://backups/ottla --object-store s3://records/ottla",
        ],
    ),
    (
        "ottla controller prepare",
        &[
            "ottla controller prepare --config ottla.toml --restore && ottla server --config ottla.toml",
        ],
    ),
    (
        "ottla controller restore",
        &[
            "ottla controller restore --from s3://records/ottla --dry-run",
            "ottla controller restore --from s3://records/ottla --at \"$TIME\" --object-store s3://records/copy --data-dir copy",
            "ottla controller restore --config ottla.toml && ottla server --config ottla.toml",
        ],
    ),
];

/// The commands for a controller's files.
#[derive(Debug, Subcommand)]
pub enum ControllerCommand {
    /// Back up the cluster metadata to another object store.
    ///
    /// The backup holds topics, offsets, groups and the locations of records. Of the records, it has
    /// only the inline ones of the last seconds. It is read from the metadata archive in the cluster's
    /// bucket, so the cluster may be running or stopped.
    Backup {
        /// Destination, in the form of `object_store.url`.
        url: String,
        /// Then delete this cluster's backups there that are older by this time. By default, all are kept.
        #[arg(long, value_name = DURATION, value_parser = duration)]
        keep: Option<Duration>,
        #[command(flatten)]
        target: TargetArgs,
    },
    /// Rebuild lost controllers from the bucket, or restore a point in time as a new cluster.
    ///
    /// Without `--at`, the command takes over the bucket and ends the old cluster permanently. It
    /// refuses while that cluster runs, or if records would be missing. It writes a controller's
    /// files into an empty data directory and reports what is lost. `ottla server` then resumes the
    /// cluster with its topics, records and groups. On a copy of the bucket this is a drill, and
    /// the cluster may keep running.
    ///
    /// With `--at`, the old cluster is only read and may keep running. Its state at that time
    /// becomes a new cluster with a new id, and its objects are copied to `--object-store`. Rerun
    /// the same command to resume an interrupted copy.
    Restore {
        #[command(flatten)]
        args: RestoreArgs,
        #[command(flatten)]
        new_cluster: NewClusterArgs,
        #[command(flatten)]
        settings: SettingArgs,
    },
    /// Check before a controller's start that its cluster is not lost; exit 10 if it is.
    ///
    /// Run it with the controller's settings before every start, as the Helm chart does. A cluster
    /// is lost when the bucket holds it and all listed controllers have empty data directories.
    /// The controller with the lowest id finds that out, and waits for all others to answer.
    /// After a restore, run `ottla quorum fill`.
    Prepare {
        #[command(flatten)]
        args: PrepareArgs,
        #[command(flatten)]
        settings: SettingArgs,
    },
}

/// Runs a command for a controller's files.
pub fn run_controller(command: ControllerCommand) -> Result<(), Failure> {
    let text = match command {
        ControllerCommand::Backup { url, keep, target } => {
            let config = target.store_settings()?;
            block_on_threads(async { Ok(back_up_to(&config, &url, keep).await?) })?
        }
        ControllerCommand::Prepare { args, settings } => {
            block_on_threads(prepare(&settings, &args))?
        }
        ControllerCommand::Restore { args, new_cluster, settings } => {
            match (&args.from, new_cluster.at) {
                (Some(from), Some(at)) => {
                    block_on_threads(restore_as_new(&settings, (from, at), &new_cluster, &args))?
                }
                _ => block_on_threads(restore_in_place(&settings, &args))?,
            }
        }
    };
    print(&text)
}

async fn back_up_to(config: &Config, url: &str, keep: Option<Duration>) -> Result<String> {
    let random = Random::system();
    let (from, _) = open_store(config, None, &random, true)?;
    let (to, _) = open_store(config, Some(url), &random, false)?;
    let report = with_progress(back_up(&*from.store, &to.store, &random)).await?;
    let text = backup_text(&report, &to.url);
    let Some(keep) = keep else { return Ok(text) };
    let deleted = with_progress(expire_backups(&*to.store, &report, keep)).await?;
    Ok(format!("{text}Earlier backups deleted: {deleted}.\n"))
}

fn backup_text(report: &BackupReport, url: &StoreUrl) -> String {
    let BackupReport { cluster, applied, written, bytes } = report;
    let mut text = table(&[
        ["cluster".to_owned(), cluster.to_string()],
        ["state of".to_owned(), utc(*written)],
        ["last entry".to_owned(), applied.0.to_string()],
    ]);
    text.push_str(&match bytes {
        Some(bytes) => format!("\n{} were written to {url}.\n", human_bytes(*bytes)),
        None => format!("\n{url} already has a backup of this state.\n"),
    });
    text
}
