//! `ottla apply` and `ottla export`: topics, users, ACLs and quotas as a file.

mod manifest;
mod migration;
mod plan;
mod present;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;
use clap::builder::PossibleValue;
use ottla_client::cluster::ClusterClient;
use ottla_client::credentials::ClientLogin;
use ottla_client::credentials::secrets::STANDARD_INPUT;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::sasl::has_password;
use ottla_client::topic_changes::confirm_earlier_changes;
use ottla_sasl::ClientCredentials;
use serde::Serialize;

use self::manifest::Declared;
use self::migration::MigrationPhase;
use self::plan::{ApplyPlan, PlanLine, PlanStep};
use self::present::Present;
use crate::cli::args::NodeArgs;
use crate::cli::change_report::ChangeReport;
use crate::cli::examples::Examples;
use crate::cli::rule_flaws::warn_of_doubts;
use crate::cli::target::NodeAddress;
use crate::cli::topic::change::connect;
use crate::output::{
    OutputFormat, confirm, counted, json_text, print, print_document, print_json_with, printable,
    table,
};
use crate::runtime::block_on;

/// The examples in the help of both commands.
pub const EXAMPLES: &[Examples] = &[
    (
        "ottla apply",
        &[
            "echo 'topics: [{name: invoices, partitions: 6}]' | ottla apply -f -",
            "ottla export > state.yaml && ottla apply -f state.yaml --prune --dry-run",
        ],
    ),
    ("ottla export", &["ottla export > state.yaml", "ottla export -o json"]),
];

/// The arguments of `ottla apply`.
#[derive(Debug, Args)]
pub struct ApplyArgs {
    /// YAML or JSON file with the lists topics, users, acls and quotas; repeatable. `-` is standard
    /// input.
    #[arg(short, long, value_name = "FILE", required = true, alias = "filename")]
    file: Vec<PathBuf>,
    /// Delete what the files do not declare, of the kinds that they list; asks for confirmation.
    #[arg(long)]
    prune: bool,
    /// Validate and show the plan, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    node: NodeArgs,
}

/// The arguments of `ottla export`.
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// Output format.
    #[arg(short, long, value_parser = export_formats(), default_value = "yaml")]
    output: String,
    /// Export a Kafka cluster for a migration: topics also get the configs that they inherit from their brokers.
    #[arg(long, value_name = "PHASE")]
    migration: Option<MigrationPhase>,
    #[command(flatten)]
    address: NodeAddress,
}

/// The names that other commands have for their text mean YAML here.
fn export_formats() -> [PossibleValue; 2] {
    [
        PossibleValue::new("yaml").aliases(["table", "text", "plain", "wide"]),
        PossibleValue::new("json"),
    ]
}

/// Prints the manifest of a cluster.
pub fn run_export(ExportArgs { output, migration, address }: &ExportArgs) -> Result<(), Failure> {
    let manifest = block_on(async {
        let mut client = ClusterClient::open(address.broker().await?).await?;
        Ok(Present::read(&mut client, None, *migration).await?.into_manifest())
    })?;
    match output.eq_ignore_ascii_case("json") {
        true => print_document(&manifest),
        false => print(&yaml(&manifest)?),
    }
}

/// YAML that `print` leaves as it is. The library writes some characters raw that a terminal would act on. JSON has
/// escapes for all of them, and is YAML too.
fn yaml(manifest: &impl Serialize) -> Result<String, Failure> {
    let text = serde_yaml_ng::to_string(manifest).map_err(Failure::new)?;
    match text.split('\n').all(|line| printable(line) == line) {
        true => Ok(text),
        false => json_text(manifest),
    }
}

/// Brings a cluster to the state that files declare.
pub fn run_apply(args: &ApplyArgs) -> Result<(), Failure> {
    let declared = Declared::read(&args.file)?;
    block_on(Box::pin(apply(args, &declared)))
}

async fn apply(args: &ApplyArgs, declared: &Declared) -> Result<(), Failure> {
    let mut client = connect(&args.node.address, args.dry_run).await?;
    let present = Present::read(&mut client, Some(declared), None).await?;
    let changed = changed_passwords(&client, declared, &present).await?;
    let ApplyPlan { steps, mut errors, .. } =
        ApplyPlan::new(declared, &present, &changed, args.prune);
    errors.extend(lockout(&client, &steps));
    for step in &steps {
        match step.run(&mut client, true).await {
            Err(failure) if failure.is_denied() || failure.is_timeout() => return Err(failure),
            checked => errors.extend(checked.err().map(|failure| failure.to_string())),
        }
    }
    if !errors.is_empty() {
        errors.push("nothing was changed".to_owned());
        return Err(Failure::of_lines(&errors));
    }
    for step in &steps {
        if let PlanStep::CreateAcls(acls) = step {
            warn_of_doubts(acls);
        }
    }
    let lines: Vec<PlanLine> = steps.iter().flat_map(PlanStep::lines).collect();
    let (changes, is_table) =
        (counted(lines.len(), "change"), args.node.output == OutputFormat::Table);
    if is_table && !lines.is_empty() {
        print(&plan_table(&lines))?;
    }
    let report = if args.dry_run {
        ChangeReport::dry_run("apply", &changes, format!("{changes} planned; nothing was changed"))
    } else if steps.is_empty() {
        let message = "up to date; nothing was changed".to_owned();
        ChangeReport::unchanged("apply", changes, message).confirmed(&mut client).await?
    } else {
        confirm_deletions(args, &lines)?;
        carry_out(&mut client, &steps).await?;
        // A plan that only creates topics may follow one that has changed more.
        confirm_earlier_changes(&mut client).await?;
        ChangeReport::done("apply", &changes).saying(format!("{changes} applied"))
    };
    match is_table {
        true => report.print(args.node.output),
        false => print_json_with("PlannedChange", &lines, "result", &report),
    }
}

/// The present users whose declared password does not log in. Brokers disclose no hash to compare with.
async fn changed_passwords(
    client: &ClusterClient,
    declared: &Declared,
    present: &Present,
) -> Result<BTreeSet<String>, Failure> {
    let broker = client.address();
    let (mut changed, mut unchecked) = (BTreeSet::new(), 0);
    for user in &present.users {
        let wanted = declared.users.as_ref().and_then(|users| users.get(&user.name));
        let Some(password) = wanted.and_then(|wanted| wanted.password.as_ref()) else { continue };
        match Box::pin(has_password(client.context(), broker, user, password)).await? {
            Some(true) => {}
            Some(false) => drop(changed.insert(user.name.clone())),
            None => unchecked += 1,
        }
    }
    if unchecked > 0 {
        client.note(&format!(
            "note: {broker} offers no login for {}, whose passwords stay as they are; use a \
             listener with SCRAM, or `ottla user alter`",
            counted(unchecked, "user")
        ));
    }
    Ok(changed)
}

/// The error for a plan that deletes the command's own user, and so could neither finish nor be repeated.
fn lockout(client: &ClusterClient, steps: &[PlanStep]) -> Option<String> {
    let Some(ClientLogin::Fixed(ClientCredentials::Password { user, .. })) =
        &client.context().security.login
    else {
        return None;
    };
    let is_own = |step: &PlanStep| matches!(step, PlanStep::DeleteUser(one) if one.name == *user);
    let error = || format!("--prune would delete {user}, who runs this command; declare that user");
    steps.iter().any(is_own).then(error)
}

fn plan_table(lines: &[PlanLine]) -> String {
    let rows = lines.iter().map(|one| [one.action, one.kind, &one.name, &one.detail]);
    let rows = [["ACTION", "KIND", "NAME", "DETAIL"]].into_iter().chain(rows);
    table(&rows.map(|row| row.map(str::to_owned)).collect::<Vec<_>>())
}

fn confirm_deletions(args: &ApplyArgs, lines: &[PlanLine]) -> Result<(), Failure> {
    let deleted = || lines.iter().filter(|line| line.action == "delete");
    if args.yes || deleted().next().is_none() {
        return Ok(());
    }
    if args.file.iter().any(|file| file == Path::new(STANDARD_INPUT)) {
        return Err(Failure::of_usage("standard input cannot confirm the deletions; pass --yes"));
    }
    let topics = counted(deleted().filter(|line| line.kind == "topic").count(), "topic");
    let question = format!(
        "This permanently deletes {}, among them {topics}.",
        counted(deleted().count(), "item")
    );
    confirm(&question, "delete", "nothing was changed")
}

async fn carry_out(client: &mut ClusterClient, steps: &[PlanStep]) -> Result<(), Failure> {
    let mut done = 0;
    for step in steps {
        step.run(client, false).await.map_err(|failure| match done {
            0 => failure,
            _ => failure
                .with_advice(&format!(
                    "the first {done} of the plan are applied; rerun the command"
                ))
                .with_kind(FailureKind::Partial),
        })?;
        done += step.lines().len();
    }
    Ok(())
}
