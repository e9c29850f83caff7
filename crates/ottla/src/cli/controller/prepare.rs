//! `ottla controller prepare`: the step before each start of a controller, for an init container.

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Args};
use ottla_cli_kit::args::SettingArgs;
use ottla_cli_kit::progress::with_progress;
use ottla_client::failure::{Failure, FailureKind};
use ottla_env::Random;
use ottla_node::NodeOptions;
use ottla_operations::{NextStart, node_transport};

use super::places::{new_directory, open_store};
use super::rebuild::{RestoreArgs, require_controller_role, restore_in_place};

/// The flags of `ottla controller prepare`.
#[derive(Debug, Args)]
pub struct PrepareArgs {
    /// Restore a cluster whose controllers have all lost their files, as `ottla controller
    /// restore` does.
    #[arg(
        long,
        value_name = "BOOL",
        action = ArgAction::Set,
        value_parser = BoolishValueParser::new(),
        num_args = 0..=1,
        default_value_t = false,
        default_missing_value = "true"
    )]
    restore: bool,
}

/// Returns the report when the controller may start.
pub async fn prepare(settings: &SettingArgs, args: &PrepareArgs) -> Result<String, Failure> {
    let config = settings.clone().load_and_warn()?;
    require_controller_role(&config)?;
    if config.object_store.url.is_none() {
        return Ok("the data directory holds the objects too; nothing to prepare\n".to_owned());
    }
    let options = NodeOptions::new(&config, ottla_library::features::FEATURES)
        .map_err(anyhow::Error::from)?;
    let random = Random::system();
    let directory = new_directory(&config)?;
    let transport = node_transport(&config).map_err(anyhow::Error::from)?;
    let (bucket, _) = open_store(&config, None, &random, false)?;
    let others = (&options.cluster.controllers[..], &transport);
    let next = NextStart::find(&directory, others, &*bucket.store, &random);
    let finding = match with_progress(Box::pin(next)).await? {
        NextStart::Resumes => "the data directory has a controller's files",
        NextStart::Joins => "this controller will join the others",
        NextStart::Founds => "the bucket has no cluster yet",
        NextStart::Lost(_) if args.restore => {
            return Box::pin(restore_in_place(settings, &RestoreArgs::unattended())).await;
        }
        NextStart::Lost(cluster) => {
            return Err(Failure::new(format!(
                "{} holds cluster {cluster}, but no controller has its files. If that cluster is \
                 gone, restore it: pass --restore, or with Helm, upgrade with --set \
                 restore.enabled=true. For a new cluster, choose another bucket or prefix",
                bucket.url
            ))
            .with_kind(FailureKind::Unhealthy));
        }
    };
    Ok(format!("{finding}; nothing to prepare\n"))
}
