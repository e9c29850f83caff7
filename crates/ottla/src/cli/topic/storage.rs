//! `ottla topic describe --storage`: the places of a topic's records.

use ottla_cli_kit::connection::stored_prefix;
use ottla_cli_kit::output::{OutputFormat, human_bytes, print, print_json_with, print_rows};
use ottla_cli_kit::target::TargetArgs;
use ottla_client::failure::{Failure, FailureKind};
use ottla_operations::Intent;
use ottla_operations::objects::{TopicHolder, TopicLevel, TopicStorageReport, topic_storage};

use crate::cli::storage::with_control;

/// Prints where the records of a topic are.
pub fn describe_storage(
    name: &str,
    output: OutputFormat,
    target: &TargetArgs,
) -> Result<(), Failure> {
    with_control(target, Intent::Read, async |access| {
        let missing = || {
            Failure::new(format!("topic {name} does not exist")).with_kind(FailureKind::NotFound)
        };
        let stored = format!("{}{name}", stored_prefix(access).await?);
        let TopicStorageReport { levels, holders } =
            topic_storage(access, &stored).await?.ok_or_else(missing)?;
        if output == OutputFormat::Json {
            return print_json_with("TopicLevel", &levels, "holders", &holders);
        }
        let row = |level: &TopicLevel| {
            [
                level.level.to_string(),
                level.objects.to_string(),
                level.extents.to_string(),
                human_bytes(level.live_bytes),
                human_bytes(level.dead_bytes),
            ]
        };
        print_rows([">LEVEL", ">OBJECTS", ">EXTENTS", ">LIVE", ">DEAD"], levels.iter().map(row))?;
        print_holders(&holders)
    })
}

fn print_holders(holders: &[TopicHolder]) -> Result<(), Failure> {
    if holders.is_empty() {
        return Ok(());
    }
    let row = |holder: &TopicHolder| {
        let lowest = holder.offsets.iter().min().copied().unwrap_or(0);
        let until = holder.until.clone().unwrap_or("-".to_owned());
        [holder.holder.clone(), holder.namespace.clone(), lowest.to_string(), until]
    };
    print("\n")?;
    print_rows(["HOLDER", "NAMESPACE", ">LOWEST-OFFSET", "UNTIL"], holders.iter().map(row))
}
