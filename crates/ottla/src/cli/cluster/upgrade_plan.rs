//! `ottla cluster upgrade plan`.

use ottla_cli_kit::output::{
    OutputFormat, counted, human_bytes, print, print_document, print_json, printable,
};
use ottla_client::failure::Failure;
use ottla_operations::cost::Price;
use ottla_operations::upgrade::{ChecklistItem, PlannedRewrite, UpgradePlan, UpgradeVerdict};

use crate::cli::storage::StorageArgs;

/// The arguments of the command.
#[derive(Debug, clap::Args)]
pub struct UpgradePlanArgs {
    /// Feature level to plan for [default: the newest]
    #[arg(long, value_name = "LEVEL")]
    level: Option<u16>,
    /// Override a price in USD, as in `ottla cluster cost`; repeatable
    ///
    /// A rewrite pays `get` and `put` per 1,000 requests, and `download` and `upload` per GiB.
    #[arg(long, value_name = "NAME=PRICE")]
    price: Vec<Price>,
    /// Print the plan as JSON, without the `items` of `-o json` around it.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    cluster: StorageArgs,
}

/// Prints the plan, and fails unless the upgrade is compatible.
pub async fn show_plan(args: &UpgradePlanArgs) -> Result<(), Failure> {
    let found = args.cluster.target.find().await?;
    let plan = UpgradePlan::read(found, args.level, &args.price).await?;
    match args.cluster.output {
        _ if args.json => print_document(&plan)?,
        OutputFormat::Json => print_json("UpgradePlan", &[&plan])?,
        OutputFormat::Table => print(&plan_text(&plan))?,
    }
    plan.check()
}

fn plan_text(plan: &UpgradePlan) -> String {
    let verdict = match plan.verdict {
        UpgradeVerdict::Compatible => "compatible",
        UpgradeVerdict::Unknown => "unknown",
        UpgradeVerdict::Incompatible => "incompatible",
    };
    let mut text = format!(
        "Upgrade of cluster {} to {}, from feature level {} to {}: {verdict}\n",
        plan.cluster, plan.target_release, plan.feature_level, plan.target_level
    );
    if plan.verdict == UpgradeVerdict::Incompatible {
        return text;
    }
    let steps = (1..).zip(&plan.steps).map(|(number, step)| format!("{number}. {step}"));
    let adds = plan.adds.iter().map(|fact| format!("Level {}: {}", fact.level, fact.text));
    let rewrites = plan.rewrites.iter().map(|rewrite| rewrite_line(rewrite, plan.currency));
    text += &section("Steps", steps);
    text += &section("Additions", adds);
    text += &section("Cannot be undone", plan.irreversible.iter().cloned());
    text += &section("Rewrites", rewrites);
    for (title, applies) in [
        ("Checklist items that apply", Some(true)),
        ("Checklist items that may apply (unknown)", None),
    ] {
        let items = plan.checklist.iter().filter(|item| item.finding.applies == applies);
        text += &section(title, items.map(checklist_line));
    }
    text + "\nNothing was changed.\n"
}

fn section(title: &str, lines: impl Iterator<Item = String>) -> String {
    let lines: Vec<String> = lines.map(|line| format!("  {}\n", printable(&line))).collect();
    if lines.is_empty() {
        return format!("\n{title}: none\n");
    }
    format!("\n{title}:\n{}", lines.concat())
}

fn rewrite_line(rewrite: &PlannedRewrite, currency: &str) -> String {
    format!(
        "Level {} rewrites {}: {}, {}, about {} and {}, {:.2} {currency}",
        rewrite.level,
        rewrite.cause,
        counted(rewrite.objects, "object"),
        human_bytes(rewrite.bytes),
        counted(rewrite.gets, "GET"),
        counted(rewrite.puts, "PUT"),
        rewrite.cost
    )
}

fn checklist_line(item: &ChecklistItem) -> String {
    let line = format!("- {} {}", item.change, item.action);
    match &item.finding.evidence {
        Some(evidence) => format!("{line} ({evidence})"),
        None => line,
    }
}
