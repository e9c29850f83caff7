//! `ottla schema delete`.

use clap::Args;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::output::{confirm, counted};
use ottla_client::failure::Failure;
use ottla_client::registry::VersionChoice;
use ottla_operations::schemas::SubjectDeletion;

use super::{RegistryArgs, subject_name};
use crate::cli::topic::change::print_change;

/// The versions that `ottla schema delete` deletes.
#[derive(Debug, Args)]
pub struct DeleteSchemaArgs {
    /// Subject.
    #[arg(value_parser = subject_name)]
    subject: String,
    /// Delete only this version: a number, or latest.
    #[arg(long, value_name = "VERSION")]
    version: Option<VersionChoice>,
    /// Also remove the schemas, so that records with their ids can no longer be decoded.
    #[arg(long)]
    permanent: bool,
    /// Succeed if the subject or the version does not exist.
    #[arg(long)]
    if_exists: bool,
    /// Show what would be deleted, without deleting it.
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    registry: RegistryArgs,
}

/// Deletes a subject or one of its versions.
pub async fn delete(args: &DeleteSchemaArgs) -> Result<(), Failure> {
    let subject = &args.subject;
    let output = args.registry.node.output;
    let unchanged = |content: String| {
        let report = if args.dry_run { ChangeReport::dry_run } else { ChangeReport::unchanged };
        report("delete", subject, format!("{content}; nothing was deleted"))
    };
    let registry = args.registry.client_for_change(args.dry_run).await?;
    let deletion =
        match SubjectDeletion::plan(&registry, subject, args.version, args.permanent).await {
            Err(failure) if failure.is_not_found() && args.if_exists => {
                return unchanged(failure.to_string()).print(output);
            }
            planned => planned?,
        };
    let versions = match deletion.versions.first().filter(|_| args.version.is_some()) {
        Some(number) => format!("version {number} of {subject}"),
        None => format!("{} of {subject}", counted(deletion.versions.len(), "version")),
    };
    if args.dry_run {
        return print_change(
            unchanged(format!("this would delete {versions}")),
            deletion,
            "",
            output,
        );
    }
    if !args.yes {
        let effect = match args.permanent {
            true => "permanently. Records with these schemas may become unreadable",
            false => "softly. Records stay readable",
        };
        confirm(&format!("This deletes {versions} {effect}."), subject, "nothing was deleted")?;
    }
    deletion.run(&registry).await?;
    print_change(
        ChangeReport::done("delete", subject).saying(format!("deleted {versions}")),
        deletion,
        "",
        output,
    )
}
