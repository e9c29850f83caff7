//! `ottla link`: the topics of another cluster, mirrored here with their offsets.

mod client;
mod definition;
mod resource;
mod switch;
mod text;

use std::time::Duration;

use clap::{Args, Subcommand};
use definition::LinkFlags;
use ottla_cli_kit::args::{DURATION, NodeArgs, duration, wait_time};
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::feature::{CliFeature, FeatureCommand};
use ottla_cli_kit::output::{OutputFormat, print, print_document, print_error, print_json};
use ottla_cli_kit::progress::with_progress;
use ottla_cli_kit::runtime::block_on;
use ottla_client::failure::{Failure, FailureKind};
use serde::Serialize;
use serde_json::json;
use switch::{LinkConsent, SwitchArgs};

use self::client::LinkClient;
use crate::reports::{CreateLinkOptions, CreatedLink, PlannedAction};

/// The commands and the list in `ottla apply` of this feature.
pub const CLI: CliFeature = CliFeature {
    aliases: &[("link", &["links"]), ("link status", &["describe", "show", "get"])],
    resource: Some(&resource::LinkResource),
    ..CliFeature::new::<LinkNoun>(EXAMPLES)
};

#[derive(Debug, Subcommand)]
enum LinkNoun {
    /// Mirror another Kafka cluster with the same offsets, and switch over to the mirrors.
    ///
    /// These commands use the admin listener of a broker. `list` and `status` need DESCRIBE on the
    /// cluster, and all others ALTER.
    #[command(subcommand)]
    Link(LinkCommand),
}

impl FeatureCommand for LinkNoun {
    fn run(&self) -> Result<(), Failure> {
        let Self::Link(command) = self;
        run_link(command)
    }
}

/// The examples in the help of `ottla link`.
const EXAMPLES: &[Examples] = &[
    ("ottla link", &["ottla link list"]),
    (
        "ottla link plan",
        &[
            "ottla link plan --source 10.0.0.2:9092",
            "ottla link plan --source 10.0.0.2:9092 --topic 'orders.*' --prefix east. --json",
        ],
    ),
    (
        "ottla link create",
        &[
            "ottla link create east --source 10.0.0.2:9092 --source-config client.properties",
            "ottla link create east --source 10.0.0.2:9092 --exclude-topic 'tmp.*' --rate 50MiB --replace",
        ],
    ),
    ("ottla link list", &["ottla link list"]),
    ("ottla link status", &["ottla link status east", "ottla link status east --wait"]),
    ("ottla link verify", &["ottla link verify east", "ottla link verify east --topic orders"]),
    ("ottla link pause", &["ottla link pause east"]),
    ("ottla link resume", &["ottla link resume east"]),
    (
        "ottla link promote",
        &[
            "ottla link promote east --topic orders --yes",
            "ottla link promote east --yes --timeout 10m",
        ],
    ),
    (
        "ottla link failover",
        &["ottla link failover east --dry-run", "ottla link failover east --yes"],
    ),
    (
        "ottla link reverse",
        &[
            "ottla link reverse back --source 10.0.0.2:9092 --topic invoices",
            "ottla link reverse back --source 10.0.0.2:9092 --topic invoices --yes",
        ],
    ),
    ("ottla link delete", &["ottla link delete east --yes"]),
];

/// The commands about links.
#[derive(Debug, Subcommand)]
pub enum LinkCommand {
    /// Show the topics, sizes, conflicts and unsupported configs of a link, without creating it.
    Plan {
        /// Name of the link. It matters only if a link of that name has mirrors here.
        #[arg(default_value = "plan")]
        name: String,
        #[command(flatten)]
        flags: LinkFlags,
        #[command(flatten)]
        target: LinkTarget,
    },
    /// Start to mirror the topics of another cluster.
    ///
    /// The link needs only read rights at the source, and changes nothing there. A password or a
    /// key needs `security.link_secret` on the brokers. A repetition changes nothing.
    Create {
        #[command(flatten)]
        flags: LinkFlags,
        /// Replace a link of this name that has another definition. Its mirrors continue.
        #[arg(long)]
        replace: bool,
        #[command(flatten)]
        link: NamedLink,
    },
    /// List the links, with the lag of their last reports.
    List(LinkTarget),
    /// Show a link's topics, and its lag in records and seconds.
    Status {
        /// Wait up to DURATION (without a limit if omitted) until all topics exist and the lag is 0, or below five
        /// seconds while producers write. Exit 10 if the link is paused or a topic has stopped, and 6 on timeout.
        #[arg(long, value_name = DURATION, value_parser = duration)]
        wait: Option<Option<Duration>>,
        #[command(flatten)]
        link: NamedLink,
    },
    /// Compare the mirrors with their source, record by record; exit 10 on a difference.
    ///
    /// The output counts the records that cannot be compared, such as those that are not copied yet.
    Verify {
        /// Only this topic, by its name here; repeatable. The default is all topics of the link.
        #[arg(long, value_name = "TOPIC")]
        topic: Vec<String>,
        #[command(flatten)]
        link: NamedLink,
    },
    /// Stop copying. The mirrors stay read-only.
    Pause(NamedLink),
    /// Continue copying.
    Resume(NamedLink),
    /// Make mirrors writable, once the source is quiet and all is copied.
    ///
    /// Stop the producers and consumers at the source first. The command shows the reason for its
    /// wait, which only --timeout limits. Applications then change only their bootstrap address.
    Promote(SwitchArgs),
    /// Make mirrors writable at once, without the source.
    ///
    /// Open transactions are aborted. The output states what may be missing.
    Failover(SwitchArgs),
    /// Make this cluster the mirror of the one that took its topics over.
    ///
    /// Run it against the old cluster, after a promotion or a failover at the new one, which is the
    /// --source. Common records are not copied again. Records that only this cluster has move to
    /// another topic.
    Reverse(ReverseArgs),
    /// Delete a link. Its mirrors keep their records, and stay read-only.
    Delete {
        #[command(flatten)]
        consent: LinkConsent,
        #[command(flatten)]
        link: NamedLink,
    },
}

/// The cluster that has the mirrors, and the form of the answer.
#[derive(Debug, Args)]
pub struct LinkTarget {
    #[command(flatten)]
    node: NodeArgs,
    /// Print the report as the admin API has it: JSON without the `items` of `-o json` around it.
    #[arg(long)]
    json: bool,
}

/// A link of that cluster.
#[derive(Debug, Args)]
pub struct NamedLink {
    /// Name of the link.
    name: String,
    #[command(flatten)]
    target: LinkTarget,
}

/// The link that a reversal creates or replaces.
#[derive(Debug, Args)]
pub struct ReverseArgs {
    #[command(flatten)]
    flags: LinkFlags,
    /// Show the plan, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Reverse the topics. Without it, the command is a dry run.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    link: NamedLink,
}

impl LinkTarget {
    async fn client(&self) -> Result<LinkClient, Failure> {
        Ok(LinkClient::new(self.node.address.admin().await?))
    }

    /// The same for a change: prints the target.
    async fn announced_client(&self) -> Result<LinkClient, Failure> {
        Ok(LinkClient::new(self.node.address.announced_admin().await?.0))
    }

    fn print(
        &self,
        kind: &'static str,
        report: &impl Serialize,
        text: &str,
    ) -> Result<(), Failure> {
        match self.node.output {
            _ if self.json => print_document(report),
            OutputFormat::Json => print_json(kind, &[report]),
            OutputFormat::Table => print(text),
        }
    }
}

/// Runs a command about links.
fn run_link(command: &LinkCommand) -> Result<(), Failure> {
    match command {
        LinkCommand::Plan { name, flags, target } => block_on(plan(name, flags, target)),
        LinkCommand::Create { flags, replace, link } => {
            block_on(create(link, flags, CreateLinkOptions { replace: *replace, reverse: false }))
        }
        LinkCommand::List(target) => block_on(list(target)),
        LinkCommand::Status { wait, link } => {
            block_on(status(link, wait.map(|given| wait_time(given, Duration::MAX))))
        }
        LinkCommand::Verify { topic, link } => block_on(verify(link, topic)),
        LinkCommand::Pause(link) => block_on(set_paused(link, true)),
        LinkCommand::Resume(link) => block_on(set_paused(link, false)),
        LinkCommand::Promote(args) => block_on(switch::promote(args)),
        LinkCommand::Failover(args) => block_on(switch::fail_over(args)),
        LinkCommand::Reverse(ReverseArgs { flags, yes: true, dry_run: false, link }) => {
            block_on(create(link, flags, CreateLinkOptions { replace: true, reverse: true }))
        }
        LinkCommand::Reverse(ReverseArgs { flags, link, .. }) => {
            block_on(plan(&link.name, flags, &link.target))?;
            print_error("note: nothing was changed; --yes reverses the topics");
            Ok(())
        }
        LinkCommand::Delete { consent, link } => block_on(switch::delete(link, consent)),
    }
}

async fn plan(name: &str, flags: &LinkFlags, target: &LinkTarget) -> Result<(), Failure> {
    let definition = flags.definition(name)?;
    let plan = target.client().await?.plan(&definition).await?;
    let text = format!("{}\n{}", text::planned_topics(&plan), text::plan_summary(&plan));
    target.print("LinkPlan", &plan, &text)
}

async fn create(
    NamedLink { name, target }: &NamedLink,
    flags: &LinkFlags,
    options: CreateLinkOptions,
) -> Result<(), Failure> {
    let definition = flags.definition(name)?;
    let created = target.announced_client().await?.create(&definition, options).await?;
    let CreatedLink { is_changed, plan } = &created;
    let reversible = plan.topics.iter().filter(|topic| topic.action == PlannedAction::Reverse);
    let reversible = reversible.map(|topic| &topic.name);
    let heading = match options.reverse {
        true => "Reversed, and read-only now",
        false => "Not copied without `ottla link reverse`",
    };
    let outcome = match is_changed {
        true => format!("link {name} is created; see `ottla link status {name} --wait`"),
        false => format!("link {name} exists with this definition; nothing was changed"),
    };
    let text = [text::plan_summary(plan), text::section(heading, reversible), text::line(outcome)];
    target.print("LinkCreation", &created, &text.concat())
}

async fn list(target: &LinkTarget) -> Result<(), Failure> {
    let links = target.client().await?.list().await?;
    match target.node.output {
        _ if target.json => print_document(&json!({"links": links})),
        OutputFormat::Json => print_json("Link", &links),
        OutputFormat::Table => print(&text::list(&links)),
    }
}

async fn status(link: &NamedLink, wait: Option<Duration>) -> Result<(), Failure> {
    let client = link.target.client().await?;
    let (status, outcome) = match wait {
        Some(within) => with_progress(client.until_copied(&link.name, within)).await?,
        None => (client.status(&link.name).await?, Ok(())),
    };
    link.target.print("LinkStatus", &status, &text::status(&status))?;
    outcome
}

async fn verify(link: &NamedLink, topics: &[String]) -> Result<(), Failure> {
    let client = link.target.client().await?;
    let sum = with_progress(client.verify(&link.name, topics)).await?;
    link.target.print("LinkVerification", &sum, &text::verification(&sum))?;
    if sum.different_records > 0 || !sum.differences.is_empty() {
        let failure = Failure::new("the mirrors differ from their source");
        return Err(failure.with_kind(FailureKind::Unhealthy));
    }
    Ok(())
}

async fn set_paused(
    NamedLink { name, target }: &NamedLink,
    is_paused: bool,
) -> Result<(), Failure> {
    target.announced_client().await?.set_paused(name, is_paused).await?;
    let action = if is_paused { "pause" } else { "resume" };
    target.print("Change", &ChangeReport::done(action, name), "done\n")
}
