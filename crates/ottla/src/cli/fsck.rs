//! `ottla fsck`: checks a cluster's objects, and repairs them on request.

use clap::Args;
use ottla_node::object_store;
use ottla_operations::fsck::{Findings, Repaired, abort_old_uploads, check, repair};
use ottla_operations::{BucketSettings, ClusterAccess};

use crate::cli::args::SettingArgs;
use crate::cli::examples::Examples;
use crate::exit::{Failure, UNHEALTHY};
use crate::output::{OutputFormat, confirm, print, print_json};
use crate::runtime::block_on_threads;

/// The examples in the help of `ottla fsck`.
pub const EXAMPLES: &[Examples] = &[(
    "ottla fsck",
    &[
        "ottla fsck --data-dir /var/lib/ottla",
        "ottla fsck --deep --controllers 1@10.0.0.1:9093 --object-store s3://records/ottla",
        "ottla fsck --repair --config ottla.toml",
    ],
)];

/// What to check, and what to do about it.
#[derive(Clone, Debug, Args)]
pub struct CheckArgs {
    /// Also read every object and verify every record.
    #[arg(long)]
    deep: bool,
    /// Skip lost records permanently, so that consumers can continue; asks for confirmation.
    ///
    /// Also rewrite objects with intact records but a wrong size or a damaged index, and abort
    /// incomplete multipart uploads older than a day.
    #[arg(long)]
    repair: bool,
    /// Skip the confirmation prompt.
    #[arg(long, requires = "repair")]
    yes: bool,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    #[command(flatten)]
    settings: SettingArgs,
}

/// Checks a cluster and prints the findings. Fails on damage that is not repaired.
pub fn run_fsck(args: CheckArgs) -> Result<(), Failure> {
    let config = args.settings.clone().load()?.config;
    block_on_threads(async {
        let access = ClusterAccess::open(&config).await?;
        let (url, options) = object_store(&config, None)?;
        let settings = BucketSettings::read(&url, &options).await;
        let done = check_and_repair(&access, &args, settings).await;
        let cluster = access.cluster;
        access.close().await;
        if args.repair && done.is_ok() {
            match abort_old_uploads(&url, &options, cluster).await {
                Ok(0) => {}
                Ok(aborted) => {
                    print(&format!("{aborted} incomplete multipart uploads were aborted\n"))?
                }
                Err(error) => print(&format!("note: {error}\n"))?,
            }
        }
        done
    })
}

async fn check_and_repair(
    access: &ClusterAccess,
    args: &CheckArgs,
    settings: BucketSettings,
) -> Result<(), Failure> {
    let (mut findings, damaged) = check(access, args.deep).await?;
    findings.settings = settings;
    match args.output {
        OutputFormat::Table => print(&counts_text(&findings))?,
        OutputFormat::Json => print_json("StorageCheck", &[findings.report()])?,
    }
    let errors = findings.errors();
    if errors.is_empty() {
        return Ok(());
    }
    let failure = Failure::new(errors.join("\n")).with_code(UNHEALTHY);
    if !args.repair || (damaged.is_empty() && findings.unsound.is_empty()) {
        return Err(failure);
    }
    failure.report();
    let lost = findings.lost_records();
    if lost > 0 && !args.yes {
        let question = format!(
            "This permanently skips {lost} records. If their objects can be recovered, for \
             example from bucket versioning, recover them instead."
        );
        confirm(&question, &access.cluster.to_string(), "nothing was changed")?;
    }
    print(&repair_text(repair(access, damaged, &findings.unsound).await?))?;
    let left = findings.unrepairable();
    if left.is_empty() { Ok(()) } else { Err(Failure::new(left.join("\n")).with_code(UNHEALTHY)) }
}

fn counts_text(findings: &Findings) -> String {
    let line = |(name, value): &(&str, String)| format!("{name:<13} {value}\n");
    let warnings = findings.settings.warnings.iter().map(|text| format!("warning: {text}\n"));
    let notes = findings.settings.notes.iter().map(|note| format!("note: {note}\n"));
    findings.all_counts().iter().map(line).chain(warnings).chain(notes).collect()
}

fn repair_text(Repaired { trimmed, replaced, rewritten }: Repaired) -> String {
    format!(
        "{trimmed} partitions now start after their lost records; {replaced} ranges of lost \
         records were replaced by empty batches; {rewritten} objects were rewritten\n"
    )
}
