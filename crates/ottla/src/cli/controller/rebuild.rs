//! `ottla controller restore` without `--at`: new controllers for the cluster of a bucket.

use std::io::{self, IsTerminal as _};
use std::path::Path;

use clap::Args;
use ottla_cli_kit::args::SettingArgs;
use ottla_cli_kit::output::{OutputFormat, confirm, print, print_error};
use ottla_cli_kit::progress::with_progress;
use ottla_client::failure::{Failure, FailureKind};
use ottla_config::{Config, Role};
use ottla_env::Random;
use ottla_model::HostPort;
use ottla_node::{NodeOptions, object_store};
use ottla_object_io::StoreUrl;
use ottla_operations::{RestoreOutcome, RestorePlan, node_transport};

use super::next_step::NextStep;
use super::places::{directory_warning, new_directory, open_store};
use super::report::{RestoreItem, restore_text};
use super::start_command::start_command;

/// The flags of both kinds of restore.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    /// Object store of the old cluster [default: `object_store.url`]
    #[arg(long, value_name = "URL")]
    pub from: Option<String>,
    /// Report what would be restored, without writing anything.
    #[arg(long)]
    pub dry_run: bool,
    /// Continue if objects have since been deleted; their records are lost.
    #[arg(long)]
    pub without_missing: bool,
    /// Skip the confirmation prompt, which appears only at a terminal.
    #[arg(long)]
    yes: bool,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    pub output: OutputFormat,
}

impl RestoreArgs {
    /// The flags of a restore that nobody watches.
    pub fn unattended() -> Self {
        let output = OutputFormat::Table;
        Self { from: None, dry_run: false, without_missing: false, yes: true, output }
    }
}

/// Restores the cluster in its own bucket, and returns the report.
pub async fn restore_in_place(
    settings: &SettingArgs,
    args: &RestoreArgs,
) -> Result<String, Failure> {
    let mut config = settings.clone().load_and_warn()?;
    if let Some(from) = &args.from {
        require_one_store(&config, from)?;
        config.object_store.url = Some(from.clone());
    }
    let options = NodeOptions::new(&config, ottla_library::features::FEATURES)
        .map_err(anyhow::Error::from)?;
    let (directory, random) = (new_directory(&config)?, Random::system());
    // A directory that is created now would have no archive.
    let (from, _) = open_store(&config, None, &random, true)?;
    if !args.dry_run {
        require_controller_role(&config)?;
        directory.check().await?;
    }
    let listed = options.cluster.controllers.iter().map(|(_, address)| address.clone());
    let listed: Vec<HostPort> = listed.collect();
    let transport = node_transport(&config).map_err(anyhow::Error::from)?;
    let plan =
        with_progress(RestorePlan::examine(&from.store, &listed, &transport, &random)).await?;
    let gaps = plan.gaps.clone();
    let is_drill = plan.original.is_some();
    if let Some(original) = &plan.original {
        print_error(&format!(
            "{} is a copy: the cluster at {original} runs on another store, and is not affected",
            from.url
        ));
    }
    let advice = start_advice(&directory.data_dir, is_drill);
    let report = |outcome: &RestoreOutcome, next: NextStep| match args.output {
        OutputFormat::Table => Ok(restore_text(outcome, &gaps) + &next.text(&advice)),
        OutputFormat::Json => next.json("Restore", &RestoreItem::new(outcome, &gaps)),
    };
    let complete = if args.without_missing { Ok(()) } else { plan.refuse_incomplete() };
    let complete = complete.map_err(|error| Failure::new(error).with_kind(FailureKind::Unhealthy));
    if args.dry_run {
        let warnings = [
            plan.refuse_running().err().map(|error| error.to_string()),
            require_controller_role(&config).err().map(|failure| failure.to_string()),
            directory_warning(&directory),
        ];
        let text = report(&with_progress(plan.preview()).await?, NextStep::of_dry_run(warnings))?;
        if complete.is_err() {
            print(&text)?;
        }
        return complete.map(|()| text);
    }
    plan.refuse_running()?;
    complete?;
    print_error(&format!("target: cluster {} in {}", plan.cluster(), from.url));
    // A script cannot answer, and nothing shows that the cluster runs.
    if !args.yes && !is_drill && io::stdin().is_terminal() {
        confirm_end(&plan)?;
    }
    let outcome = with_progress(Box::pin(plan.carry_out(directory, &random))).await?;
    report(&outcome, NextStep::start(start_command(settings, &config, &from.url, is_drill)))
}

/// The sentences before the command that starts the restored node.
fn start_advice(data_dir: &Path, is_drill: bool) -> String {
    let files = format!("The controller's files are in {}", data_dir.display());
    if !is_drill {
        return format!("{files}: start the node with this --data-dir.");
    }
    format!(
        "{files}. This is a drill: start the node with this command, and keep the\noriginal's nodes \
         and clients away from it. Beside an original node, add free addresses with\n\
         --kafka-listen, --rpc-listen and --admin-listen."
    )
}

/// Refuses a `--from` that differs from the store in the settings: the operator may have forgotten `--at`.
fn require_one_store(config: &Config, from: &str) -> Result<(), Failure> {
    if config.object_store.url.is_none() {
        return Ok(());
    }
    let from = object_store(config, Some(from)).map_err(anyhow::Error::from)?.0;
    let own = object_store(config, None).map_err(anyhow::Error::from)?.0;
    if resolved(&from) == resolved(&own) {
        return Ok(());
    }
    let text = format!(
        "--from is {from}, but object_store.url (--object-store) is {own}. Add --at TIME to copy \
         the cluster into {own}. To take over {from} and end its cluster for good, make both equal"
    );
    Err(Failure::new(text).with_kind(FailureKind::Usage))
}

/// The same place without links and relative parts.
fn resolved(url: &StoreUrl) -> StoreUrl {
    match url {
        StoreUrl::File(path) => {
            StoreUrl::File(path.canonicalize().unwrap_or_else(|_| path.clone()))
        }
        other => other.clone(),
    }
}

/// Refuses the settings of a node that would never read the restored files.
pub fn require_controller_role(config: &Config) -> Result<(), Failure> {
    if config.node.roles.has(Role::Controller) {
        return Ok(());
    }
    let text = format!(
        "node.roles (--roles) is {}, but a restore writes a controller's files: pass the settings \
         of a controller",
        config.node.roles
    );
    Err(Failure::new(text).with_kind(FailureKind::Usage))
}

/// Asks before the end of a cluster that did not stop cleanly. It may run idle, out of this machine's reach.
fn confirm_end(plan: &RestorePlan) -> Result<(), Failure> {
    let nodes = plan.unstopped_nodes();
    if nodes == 0 {
        return Ok(());
    }
    let question = format!(
        "No leader answers, but {nodes} nodes did not stop cleanly. If the cluster still runs \
         elsewhere, this ends it permanently."
    );
    confirm(&question, &plan.cluster().to_string(), "nothing was changed")
}
