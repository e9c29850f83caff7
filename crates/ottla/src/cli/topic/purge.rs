//! `ottla topic purge`: removes the bytes of deleted records from the object store now.

use clap::Args;
use ottla_cli_kit::connection::stored_prefix;
use ottla_cli_kit::output::human_bytes;
use ottla_cli_kit::progress::with_progress;
use ottla_client::failure::Failure;
use ottla_node::sweep_options;
use ottla_operations::Intent;
use ottla_operations::jobs::{MergeRun, PurgeOptions, PurgeReport, purge_all};
use serde::Serialize;

use crate::cli::storage::{StorageArgs, with_access};
use crate::cli::storage_job::print_run;

/// The arguments of `ottla topic purge`.
#[derive(Debug, Args)]
pub struct PurgeArgs {
    /// Topics to compact first, if their cleanup.policy has compact. Without a name: all topics.
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    args: StorageArgs,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct PurgeRun {
    #[serde(flatten)]
    rewrites: MergeRun,
    /// The names without a topic: deleted, or misspelt.
    absent_topics: Vec<String>,
    /// The named topics in which a tombstone deletes nothing.
    uncompacted_topics: Vec<String>,
    /// The number of topics whose key compaction and retention were not covered.
    other_topics: usize,
    /// The tombstones that stay, with their keys.
    tombstones: u64,
    /// The Iceberg tables, which keep the records that their topics have deleted.
    tables: Vec<String>,
    /// The pipelines, whose own topics have copies of the records of their sources.
    pipelines: Vec<String>,
    /// The places that may still have deleted records.
    remaining: Vec<String>,
    is_complete: bool,
}

/// Purges the cluster, and waits until that is done.
pub fn purge(PurgeArgs { names, args }: &PurgeArgs) -> Result<(), Failure> {
    with_access(&args.target, Intent::Change, async |access, config| {
        let prefix = stored_prefix(access).await?;
        let names: Vec<String> = names.iter().map(|name| format!("{prefix}{name}")).collect();
        let all = access.topics().await?;
        let names = access.without_aliases(names, &all).await?;
        let is_absent = |name: &&String| all.iter().all(|topic| topic.name.as_str() != *name);
        let covered = all.iter().filter(|topic| match names.is_empty() {
            true => topic.name.as_str().starts_with(&prefix),
            false => names.iter().any(|name| name == topic.name.as_str()),
        });
        let options = PurgeOptions {
            topics: covered.map(|topic| (topic.topic, topic.name.clone())).collect(),
            sweep: sweep_options(config),
            condemned_delay: config.sweep.condemned_delay,
        };
        let PurgeReport { rewrites, tombstones, uncompacted_topics, tables, pipelines, remaining } =
            with_progress(Box::pin(purge_all(access, &options))).await?;
        let tables = tables.iter().map(ToString::to_string);
        let tables = tables.filter(|name| names.is_empty() || names.contains(name));
        let uncompacted = uncompacted_topics.iter().map(|name| name.as_str().to_owned());
        let run = PurgeRun {
            rewrites,
            absent_topics: names.iter().filter(is_absent).cloned().collect(),
            uncompacted_topics: uncompacted.filter(|name| names.contains(name)).collect(),
            other_topics: all.len() - options.topics.len(),
            tombstones,
            tables: tables.collect(),
            pipelines,
            is_complete: remaining.is_empty(),
            remaining: remaining.clone(),
        };
        print_run("PurgeRun", (run, remaining), run_text, args.output)
    })
}

fn run_text(run: &PurgeRun) -> String {
    let MergeRun { merged_objects, new_objects, bytes, .. } = run.rewrites;
    let mut lines = Vec::new();
    for name in &run.absent_topics {
        lines.push(format!("There is no topic {name:?}. The purge covers it if it was deleted."));
    }
    for name in &run.uncompacted_topics {
        lines.push(format!("Topic {name:?} is not compacted, so its tombstones delete nothing."));
    }
    lines.push(format!(
        "{merged_objects} objects were rewritten into {new_objects}, {}",
        human_bytes(bytes)
    ));
    if run.other_topics > 0 {
        lines.push(format!(
            "{} other topics were not named, and keep the values that await key compaction or expiry.",
            run.other_topics
        ));
    }
    if run.tombstones > 0 {
        lines.push(format!(
            "{} tombstones keep their keys for delete.retention.ms, and while they end a partition.",
            run.tombstones
        ));
    }
    for name in &run.tables {
        lines.push(format!(
            "The Iceberg table of topic {name:?} keeps its rows until they expire, or `ottla table drop` has deleted them."
        ));
    }
    for name in &run.pipelines {
        lines.push(format!(
            "Pipeline {name:?} keeps copies of its source's records: in its tasks until they expire, and in its state \
             until their instances have ended."
        ));
    }
    let verdict = if run.is_complete && !run.pipelines.is_empty() {
        "The deleted records are gone from their topics' objects, and may remain in the copies above. Backups, \
         replicas of the bucket, versions on Azure and the controllers' disks are not covered."
    } else if run.is_complete && !run.tables.is_empty() {
        "The deleted records are gone from the topics' objects, and may remain in these tables. Backups, \
         replicas of the bucket, versions on Azure and the controllers' disks are not covered."
    } else if run.is_complete {
        "The deleted records are gone from the object store. Backups, replicas of the bucket, \
         versions on Azure and the controllers' disks are not covered."
    } else {
        "The purge is incomplete."
    };
    format!("{}\n{verdict}\n", lines.join("\n"))
}
