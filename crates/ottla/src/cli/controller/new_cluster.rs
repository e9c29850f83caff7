//! `ottla controller restore --at`: a new cluster of an earlier state.

use std::time::Duration;

use anyhow::Result;
use clap::Args;
use ottla_config::Config;
use ottla_env::{Clock, Random};
use ottla_model::TimestampMs;
use ottla_node::{NodeOptions, parse_time, utc};
use ottla_operations::{CopyProgress, OldCluster, OldState, restore};
use tokio::time::Instant;

use super::places::{new_directory, open_store};
use crate::output::{human_bytes, print_error, table};

/// The time between two lines about the progress of a copy.
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

/// The flags that make a new cluster.
#[derive(Debug, Args)]
pub struct NewClusterArgs {
    /// Restore the state at TIME as a new cluster: `2026-12-23T14:00:00Z`, or an age such as `10m`.
    #[arg(long, value_name = "TIME", requires = "from", value_parser = time)]
    pub at: Option<TimestampMs>,
    /// Read the metadata from the last backup before TIME at this URL.
    #[arg(long, value_name = "URL", requires = "at")]
    backup: Option<String>,
    /// Continue if objects have since been deleted; their records are lost.
    #[arg(long, requires = "at")]
    without_missing: bool,
}

fn time(text: &str) -> Result<TimestampMs, String> {
    parse_time(text, Clock::system().now())
}

/// Makes the new cluster with the settings of its first node, and returns the report.
pub async fn restore_as_new(
    config: &Config,
    (from, at): (&str, TimestampMs),
    args: NewClusterArgs,
    dry_run: bool,
) -> Result<String> {
    let node = NodeOptions::new(config)?;
    let random = Random::system();
    let (objects, _) = open_store(config, Some(from), &random, true)?;
    let archive = match &args.backup {
        Some(url) => open_store(config, Some(url), &random, true)?.0.store,
        None => objects.store.clone(),
    };
    let old = OldCluster { objects, archive, at, without_missing: args.without_missing };
    if dry_run {
        return Ok(text(&old.examine().await?) + "\nNothing was written.\n");
    }
    let directory = new_directory(&node);
    directory.check().await?;
    let (new, options) = open_store(config, None, &random, false)?;
    let mut printed = Instant::now();
    let progress = |progress: CopyProgress| {
        if printed.elapsed() >= PROGRESS_EVERY {
            print_error(&progress_text(&progress));
            printed = Instant::now();
        }
    };
    let made = old.copy_to(&new, &options, &random, progress).await?;
    let cluster = made.state.cluster();
    restore(&new.store, Some(directory), &random).await?;
    Ok(format!(
        "{}\nCluster {cluster} is restored. Start its node with --object-store {} --data-dir {}\n",
        text(&made),
        new.url,
        node.data_dir.display()
    ))
}

fn progress_text(progress: &CopyProgress) -> String {
    let CopyProgress { objects, bytes, objects_needed, bytes_needed, .. } = progress;
    let (bytes, all) = (human_bytes(*bytes), human_bytes(*bytes_needed));
    format!("copied {objects} of {objects_needed} objects, {bytes} of {all}")
}

fn text(found: &OldState) -> String {
    let OldState { cluster, state, written, needed, missing, damaged } = found;
    let rows = [
        ("old cluster", cluster.to_string()),
        ("state of", utc(*written)),
        ("last entry", state.applied().0.to_string()),
        ("topics", state.view([]).topics.len().to_string()),
        ("objects", needed.objects_needed.to_string()),
        ("bytes", human_bytes(needed.bytes_needed)),
        ("copied by the store itself", needed.by_service.to_string()),
    ];
    let mut text = table(&rows.map(|(name, value)| [name.to_owned(), value]));
    if !damaged.is_empty() {
        text.push_str("\nDamaged snapshots that the restore did not need:\n");
        damaged.iter().for_each(|line| text.push_str(&format!("{line}\n")));
    }
    if !missing.is_empty() {
        text.push_str("\nMissing records (the list may be incomplete):\n");
        missing.iter().for_each(|line| text.push_str(&format!("{line}\n")));
        text.push_str("Run `ottla fsck --repair` so that consumers skip these records.\n");
    }
    text
}
