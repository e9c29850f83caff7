//! `ottla controller restore --at`: a new cluster of an earlier state.

use clap::Args;
use ottla_cli_kit::args::SettingArgs;
use ottla_cli_kit::output::{OutputFormat, human_bytes, print_error, printable, table};
use ottla_cli_kit::progress::with_progress;
use ottla_client::failure::{Failure, FailureKind};
use ottla_config::{Config, NODE_ID_AUTO};
use ottla_env::{Clock, Random};
use ottla_model::{ClusterId, TimestampMs};
use ottla_node::{object_store, parse_time, require_fence, utc};
use ottla_object_io::{StoreUrl, bucket_cluster};
use ottla_operations::{OldCluster, OldState, RestoreError, RestorePlan, open_transactions};
use serde::Serialize;

use super::losses::Losses;
use super::next_step::NextStep;
use super::places::{directory_warning, new_directory, open_store};
use super::rebuild::{RestoreArgs, require_controller_role};
use super::start_command::start_command;

/// The flags that make a new cluster.
#[derive(Debug, Args)]
pub struct NewClusterArgs {
    /// Restore the state at TIME as a new cluster: `2026-12-23T14:00:00Z`, or an age such as `10m`.
    #[arg(long, value_name = "TIME", requires = "from", value_parser = time)]
    pub at: Option<TimestampMs>,
    /// Read the metadata from the last backup before TIME at this URL.
    #[arg(long, value_name = "URL", requires = "at")]
    backup: Option<String>,
}

fn time(text: &str) -> Result<TimestampMs, String> {
    parse_time(text, Clock::system().now())
}

/// Makes the new cluster, and returns the report. The settings may be those of any node of the old cluster: only flags
/// give the new node other roles or other controllers.
pub async fn restore_as_new(
    settings: &SettingArgs,
    (from, at): (&str, TimestampMs),
    NewClusterArgs { backup, .. }: &NewClusterArgs,
    args: &RestoreArgs,
) -> Result<String, Failure> {
    let config = &new_node_settings(settings)?;
    let random = Random::system();
    let (objects, _) = open_store(config, Some(from), &random, true)?;
    let archive = match backup {
        Some(url) => open_store(config, Some(url), &random, true)?.0.store,
        None => objects.store.clone(),
    };
    let old = OldCluster { objects, archive, at, without_missing: args.without_missing };
    let directory = new_directory(config)?;
    if args.dry_run {
        let warnings = [store_warning(config, &random).await?, directory_warning(&directory)];
        let found = with_progress(old.examine()).await?;
        return report(&found, None, &NextStep::of_dry_run(warnings), args.output);
    }
    directory.check().await?;
    let (new, options) = open_store(config, None, &random, false)?;
    print_error(&format!("target: a new cluster in {}", new.url));
    if new.store.cloud().is_some() && !config.controller.accept_unfenced_store {
        // The new cluster has no id yet.
        let folder = ClusterId(random.u64().into());
        let url = new.url.to_string();
        require_fence(&new.store, &url, folder, &random).await.map_err(Failure::new)?;
    }
    let made = with_progress(old.copy_to(&new, &options, &random, |_| {})).await?;
    let finish =
        async { RestorePlan::of_copy(&new.store).await?.carry_out(directory, &random).await };
    with_progress(Box::pin(finish)).await?;
    let next = NextStep::start(start_command(settings, config, &new.url, true));
    report(&made, Some(made.state.cluster()), &next, args.output)
}

/// The report as JSON.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct NewClusterItem<'a> {
    /// The new cluster; `None` in a dry run.
    cluster: Option<String>,
    old_cluster: String,
    state_of: String,
    last_entry: u64,
    topics: usize,
    objects: u64,
    bytes: u64,
    copied_by_store: u64,
    damaged_snapshots: &'a [String],
    missing_records: &'a [String],
    #[serde(flatten)]
    losses: Losses,
}

fn report(
    found: &OldState,
    cluster: Option<ClusterId>,
    next: &NextStep,
    output: OutputFormat,
) -> Result<String, Failure> {
    let losses = Losses::new(&open_transactions(&found.state));
    let cluster = cluster.map(|cluster| cluster.to_string());
    if output == OutputFormat::Table {
        let advice = format!(
            "Cluster {} is restored. Start its node with this command. Beside an old node, add free \
             addresses\nwith --kafka-listen, --rpc-listen and --admin-listen.",
            cluster.unwrap_or_default()
        );
        return Ok(format!(
            "{}\nThe new cluster lacks every change after that state:\n{}\n{}",
            text(found),
            losses.text("Repeat those of the following that must hold there, too:"),
            next.text(&advice)
        ));
    }
    let item = NewClusterItem {
        cluster,
        old_cluster: found.cluster.to_string(),
        state_of: utc(found.written),
        last_entry: found.state.applied().0,
        topics: found.state.view([]).topics.len(),
        objects: found.needed.objects_needed,
        bytes: found.needed.bytes_needed,
        copied_by_store: found.needed.by_service,
        damaged_snapshots: &found.damaged,
        missing_records: &found.missing,
        losses,
    };
    next.json("RestoredState", &item)
}

/// The settings of the new cluster's controller. It needs a fixed id, which the file of an old broker may lack.
fn new_node_settings(settings: &SettingArgs) -> Result<Config, Failure> {
    let mut config = settings.clone().load_and_warn()?;
    if settings.has_flag("roles") {
        require_controller_role(&config)?;
    }
    if config.node.id == NODE_ID_AUTO {
        if settings.has_flag("node-id") {
            let text = "--node-id is auto, but a controller needs a fixed id: pass a number";
            return Err(Failure::new(text).with_kind(FailureKind::Usage));
        }
        config.node.id = 1;
    }
    Ok(config)
}

/// The warning of a dry run about a destination that belongs to a cluster.
async fn store_warning(config: &Config, random: &Random) -> Result<Option<String>, Failure> {
    let (url, _) = object_store(config, None).map_err(anyhow::Error::from)?;
    if matches!(&url, StoreUrl::File(path) if !path.exists()) {
        return Ok(None);
    }
    let (new, _) = open_store(config, None, random, true)?;
    Ok(match bucket_cluster(&*new.store).await {
        Ok(owner) => owner.map(|owner| RestoreError::StoreInUse(url, owner).to_string()),
        Err(error) => Some(error.to_string()),
    })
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
        damaged.iter().for_each(|line| text.push_str(&format!("{}\n", printable(line))));
    }
    if !missing.is_empty() {
        text.push_str("\nMissing records (the list may be incomplete):\n");
        missing.iter().for_each(|line| text.push_str(&format!("{line}\n")));
        text.push_str("Run `ottla fsck --repair` so that consumers skip these records. It also rebuilds index objects.\n");
    }
    text
}
