//! `ottla topic purge`: removes the bytes of deleted records from the object store now.

use clap::Args;
use ottla_node::sweep_options;
use ottla_operations::Intent;
use ottla_operations::jobs::{MergeRun, purge_all};
use serde::Serialize;

use crate::cli::job::print_run;
use crate::cli::storage::{StorageArgs, with_access};
use crate::exit::Failure;
use crate::output::human_bytes;
use crate::progress::with_progress;

/// The arguments of `ottla topic purge`.
#[derive(Debug, Args)]
pub struct PurgeArgs {
    /// Topics to compact first, if their cleanup.policy has compact.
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
    is_complete: bool,
}

/// Purges the cluster, and waits until that is done.
pub fn purge(PurgeArgs { names, args }: &PurgeArgs) -> Result<(), Failure> {
    with_access(&args.target, Intent::Change, async |access, config| {
        let topics = if names.is_empty() { Vec::new() } else { access.topics().await? };
        let find = |name: &String| {
            topics.iter().find(|topic| topic.name.as_str() == name).map(|topic| topic.topic)
        };
        let absent_topics = names.iter().filter(|name| find(name).is_none()).cloned().collect();
        let purging = Box::pin(purge_all(
            access,
            names.iter().filter_map(find).collect(),
            sweep_options(config),
        ));
        let (rewrites, left) = with_progress(purging).await?;
        let run = PurgeRun { rewrites, absent_topics, is_complete: left.is_empty() };
        print_run("PurgeRun", (run, left), run_text, args.output)
    })
}

fn run_text(PurgeRun { rewrites, absent_topics, is_complete }: &PurgeRun) -> String {
    let absent = |name: &String| {
        format!("There is no topic {name:?}. The purge covers it if it was deleted.\n")
    };
    format!(
        "{}{} objects were rewritten into {}, {}\n{}\n",
        absent_topics.iter().map(absent).collect::<String>(),
        rewrites.merged_objects,
        rewrites.new_objects,
        human_bytes(rewrites.bytes),
        match is_complete {
            true =>
                "The deleted records are gone from the object store. Backups and object versions are not covered.",
            false => "The purge is incomplete.",
        }
    )
}
