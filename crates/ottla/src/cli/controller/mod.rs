//! The commands for a controller's files and their backups.

mod new_cluster;
mod places;

use anyhow::{Context as _, Result};
use clap::Subcommand;
use ottla_config::Config;
use ottla_env::Random;
use ottla_node::{NodeOptions, utc};
use ottla_object_io::StoreUrl;
use ottla_operations::{BackupReport, RestoreReport, back_up, restore};

use crate::cli::args::SettingArgs;
use crate::cli::examples::Examples;
use crate::exit::Failure;
use crate::output::{human_bytes, print, table};
use new_cluster::{NewClusterArgs, restore_as_new};
use places::{new_directory, open_store};

/// The examples in the help of `ottla controller`.
pub const EXAMPLES: &[Examples] = &[
    (
        "ottla controller",
        &[
            "ottla controller backup /mnt/backups --config ottla.toml",
            "ottla controller restore --config ottla.toml --dry-run",
        ],
    ),
    (
        "ottla controller backup",
        &[
            "ottla controller backup s3://backups/ottla --object-store s3://records/ottla",
            "ottla controller backup /mnt/backups --config ottla.toml",
        ],
    ),
    (
        "ottla controller restore",
        &[
            "ottla controller restore --from s3://records/ottla --data-dir /var/lib/ottla --dry-run",
            "ottla controller restore --config ottla.toml && ottla server --config ottla.toml",
            "ottla controller restore --from s3://records/ottla --at 2026-12-23T14:00:00Z \
             --object-store s3://records/copy --data-dir /var/lib/copy",
        ],
    ),
];

/// Objects, and partitions, that are listed by name. Further ones are counted.
const LISTED_MAX: usize = 20;

/// The commands for a controller's files.
#[derive(Debug, Subcommand)]
pub enum ControllerCommand {
    /// Back up the cluster metadata to another object store.
    ///
    /// The backup holds topics, offsets, groups and the locations of records, but not the records.
    /// It is read from the metadata archive in the cluster's bucket, so the cluster may be running
    /// or stopped.
    Backup {
        /// Destination, in the form of `object_store.url`. Earlier backups there are kept.
        url: String,
        #[command(flatten)]
        settings: SettingArgs,
    },
    /// Rebuild lost controllers from the bucket, or restore a point in time as a new cluster.
    ///
    /// Without `--at`, stop the old cluster first: any node still running is fenced permanently.
    /// The command writes a controller's files into an empty data directory and reports what may be
    /// lost. `ottla server` then resumes the cluster with its topics, records and groups.
    ///
    /// With `--at`, the old cluster is only read and may keep running. Its state at that time
    /// becomes a new cluster with a new id, and its objects are copied to `--object-store`. Rerun
    /// the same command to resume an interrupted copy.
    Restore {
        /// Object store of the old cluster [default: `object_store.url`]
        #[arg(long, value_name = "URL")]
        from: Option<String>,
        /// Report what would be restored, without writing anything.
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        new_cluster: NewClusterArgs,
        #[command(flatten)]
        settings: SettingArgs,
    },
}

/// Runs a command for a controller's files.
pub fn run_controller(command: ControllerCommand) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .context("cannot start the runtime")?;
    let text = match command {
        ControllerCommand::Backup { url, settings } => {
            let config = settings.load()?.config;
            runtime.block_on(back_up_to(&config, &url))?
        }
        ControllerCommand::Restore { from, dry_run, new_cluster, settings } => {
            let mut config = settings.load()?.config;
            if let (Some(from), Some(at)) = (&from, new_cluster.at) {
                runtime.block_on(restore_as_new(&config, (from, at), new_cluster, dry_run))?
            } else {
                config.object_store.url = from.or(config.object_store.url);
                runtime.block_on(restore_from(&config, dry_run))?
            }
        }
    };
    runtime.shutdown_background();
    print(&text)
}

async fn back_up_to(config: &Config, url: &str) -> Result<String> {
    let random = Random::system();
    let (from, _) = open_store(config, None, &random, true)?;
    let (to, _) = open_store(config, Some(url), &random, false)?;
    let report = back_up(&*from.store, &to.store, &random).await?;
    Ok(backup_text(&report, &to.url))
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

/// Restores, and returns the report.
async fn restore_from(config: &Config, dry_run: bool) -> Result<String> {
    let options = NodeOptions::new(config)?;
    let random = Random::system();
    // A directory that is created now would have no archive.
    let (from, _) = open_store(config, None, &random, true)?;
    let directory = (!dry_run).then(|| new_directory(&options));
    let report = restore(&from.store, directory, &random).await?;
    let written = (!dry_run).then(|| options.data_dir.display().to_string());
    Ok(text(&report, written))
}

/// `written`: the directory of the new files, if there are any.
fn text(report: &RestoreReport, written: Option<String>) -> String {
    let RestoreReport { archived, archived_up_to, recommitted } = report;
    let snapshot = archived.snapshot.map_or("none".to_owned(), |applied| applied.0.to_string());
    let rows = [
        ("cluster", archived.state.cluster().to_string()),
        ("snapshot", snapshot),
        ("log pieces", archived.pieces.to_string()),
        ("archived up to", archived_up_to.to_string()),
        ("objects after it", recommitted.objects.to_string()),
        ("records in them", recommitted.records.to_string()),
        ("of unknown topics", recommitted.unknown_topic_records.to_string()),
        ("refused", recommitted.refused_records.to_string()),
        ("left out", recommitted.left_out.len().to_string()),
        ("in other order", recommitted.shared_partitions.len().to_string()),
    ];
    let mut text = table(&rows.map(|(name, value)| [name.to_owned(), value]));
    let notes = archived.damaged.iter().chain(&recommitted.left_out);
    for note in notes.clone().take(LISTED_MAX) {
        text.push_str(&format!("{note}\n"));
    }
    if notes.clone().count() > LISTED_MAX {
        text.push_str(&format!("and {} more\n", notes.count() - LISTED_MAX));
    }
    text.push_str(&other_order_text(&recommitted.shared_partitions));
    text.push_str(&format!(
        "\nAll other records of complete objects are there. Metadata changes after Raft log \
         entry {archived_up_to}, usually\nthose of the last second, are lost: committed group \
         offsets, and created, changed or deleted topics.\n"
    ));
    text.push_str(&match written {
        Some(path) => {
            format!("The controller's files are in {path}: start the node with this --data-dir.\n")
        }
        None => "Nothing was written.\n".to_owned(),
    });
    text
}

/// The line about partitions whose last records may have other offsets than clients saw.
fn other_order_text(partitions: &[String]) -> String {
    if partitions.is_empty() {
        return String::new();
    }
    let named = partitions[..partitions.len().min(LISTED_MAX)].join(", ");
    let more = match partitions.len().saturating_sub(LISTED_MAX) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    format!("The last records may have different offsets than clients saw in {named}{more}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_in_another_order_are_named_and_further_ones_counted() {
        let partitions: Vec<_> = (0..22).map(|index| format!("fruit-{index}")).collect();
        assert_eq!(other_order_text(&[]), "");
        let few = other_order_text(&partitions[..2]);
        assert!(few.ends_with(" in fruit-0, fruit-1\n"), "{few}");
        let many = other_order_text(&partitions);
        assert!(many.ends_with(", fruit-18, fruit-19 and 2 more\n"), "{many}");
    }
}
