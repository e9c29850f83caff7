//! `ottla schema compatibility`.

use clap::Args;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::output::{OutputFormat, print_json, print_rows, printable};
use ottla_client::failure::Failure;
use ottla_operations::schemas::{SubjectLevel, compatibility_level};

use super::{RegistryArgs, subject_name};
use crate::cli::topic::change::print_change;

/// The level that `ottla schema compatibility` shows or changes.
#[derive(Debug, Args)]
pub struct CompatibilityArgs {
    /// Subject, or a context such as :.test:. The default is the default context.
    #[arg(value_parser = subject_name)]
    subject: Option<String>,
    /// Set the level: NONE, BACKWARD, FORWARD or FULL, the last three also with _TRANSITIVE.
    #[arg(long, value_name = "LEVEL", value_parser = compatibility_level, conflicts_with = "clear")]
    set: Option<&'static str>,
    /// Remove the subject's own level, so that it inherits one. Its other settings stay.
    #[arg(long)]
    clear: bool,
    #[command(flatten)]
    registry: RegistryArgs,
}

/// Shows, sets or clears a level.
pub async fn compatibility(args: &CompatibilityArgs) -> Result<(), Failure> {
    let scope = args.subject.as_deref().unwrap_or_default();
    let output = args.registry.node.output;
    if args.set.is_none() && !args.clear {
        let level = Box::pin(SubjectLevel::read(&args.registry.client().await?, scope)).await?;
        if output == OutputFormat::Json {
            return print_json("CompatibilityLevel", &[level]);
        }
        let source = if level.inherited { "inherited" } else { "own" }.to_owned();
        return print_rows(
            ["COMPATIBILITY", "SOURCE"],
            std::iter::once([level.compatibility, source]),
        );
    }
    let registry = args.registry.client_for_change(false).await?;
    let before = Box::pin(SubjectLevel::read(&registry, scope)).await?;
    let after = Box::pin(SubjectLevel::change(&registry, scope, args.set)).await?;
    let name = args.subject.as_deref().unwrap_or("the default context");
    let verb = if after.inherited { "inherits" } else { "has" };
    let state = printable(&format!("{name} {verb} the level {}", after.compatibility));
    let change = match before == after {
        true => ChangeReport::unchanged("alter", name, format!("{state}; nothing was changed")),
        false => ChangeReport::done("alter", name).saying(state),
    };
    print_change(change, after, "", output)
}
