//! The commands that end the copying: `promote`, `failover` and `delete`. Each asks first.

use clap::Args;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::output::{confirm, counted, printable};
use ottla_cli_kit::progress::with_progress;
use ottla_client::failure::{Failure, FailureKind};
use serde_json::json;

use super::client::LinkClient;
use super::{NamedLink, text};
use crate::reports::LinkStatus;
use crate::reports::LinkedTopicState;

/// The flags that skip the prompt, or the change.
#[derive(Debug, Args)]
pub struct LinkConsent {
    /// Show the topics concerned, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt.
    #[arg(long)]
    yes: bool,
}

/// The topics that become writable.
#[derive(Debug, Args)]
pub struct SwitchArgs {
    /// Only this topic, by its name here; repeatable. The default is all topics of the link.
    #[arg(long, value_name = "TOPIC")]
    topic: Vec<String>,
    #[command(flatten)]
    consent: LinkConsent,
    #[command(flatten)]
    link: NamedLink,
}

/// Makes mirrors writable once they have all of their source.
pub async fn promote(args: &SwitchArgs) -> Result<(), Failure> {
    let SwitchArgs { topic, consent, link } = args;
    let effect = "A promotion makes them writable, and they never follow the source again.";
    let Some(client) = consent.obtain(link, "promote", topic, effect).await? else { return Ok(()) };
    let report = with_progress(client.promote(&link.name, topic)).await?;
    link.target.print("LinkSwitch", &report, &text::switch(&report))
}

/// Makes mirrors writable at once.
pub async fn fail_over(args: &SwitchArgs) -> Result<(), Failure> {
    let SwitchArgs { topic, consent, link } = args;
    let effect = "A failover makes them writable at once, without the records that are not copied.";
    let Some(client) = consent.obtain(link, "failover", topic, effect).await? else {
        return Ok(());
    };
    let report = client.fail_over(&link.name, topic).await?;
    link.target.print("LinkSwitch", &report, &text::switch(&report))
}

/// Deletes a link, and none of its topics.
pub async fn delete(link: &NamedLink, consent: &LinkConsent) -> Result<(), Failure> {
    let effect = "Without the link, they stay read-only and do not follow the source.";
    let Some(client) = consent.obtain(link, "delete", &[], effect).await? else { return Ok(()) };
    let name = &link.name;
    let topics = client.delete(name).await?;
    let heading =
        format!("Read-only until `ottla link failover {name}`, or a new link of that name");
    let text = text::line(format!("link {name} is deleted")) + &text::section(&heading, &topics);
    link.target.print("LinkDeletion", &json!({"read_only_topics": topics}), &text)
}

impl LinkConsent {
    /// The client for the change, once it is confirmed. `None` after a dry run, which this prints.
    async fn obtain(
        &self,
        link: &NamedLink,
        action: &'static str,
        topics: &[String],
        effect: &str,
    ) -> Result<Option<LinkClient>, Failure> {
        let NamedLink { name, target } = link;
        if self.dry_run {
            let status = target.client().await?.status(name).await?;
            let mirrors = mirrors_among(&status, topics)?;
            let message =
                format!("{} concerned; nothing was changed", counted(mirrors.len(), "mirror"));
            let text =
                text::section("Mirrors", &mirrors) + &text::line(effect) + &text::line(&message);
            target.print("Change", &ChangeReport::dry_run(action, name, message), &text)?;
            return Ok(None);
        }
        let client = target.announced_client().await?;
        if !self.yes {
            // The question needs no status, for which a node would wait for a lost source.
            let subject = match topics {
                [] => format!("all mirrors of link {name}"),
                named => named.join(", "),
            };
            confirm(&format!("This concerns {subject}. {effect}"), name, "nothing was changed")?;
        }
        Ok(Some(client))
    }
}

/// The topics of a link that are not writable yet: those that are named, or all.
fn mirrors_among<'a>(status: &'a LinkStatus, named: &[String]) -> Result<Vec<&'a str>, Failure> {
    let is_unknown = |name: &&String| status.topics.iter().all(|topic| topic.name != **name);
    if let Some(name) = named.iter().find(is_unknown) {
        let link = &status.link.name;
        let text = format!("link {link} has no topic {name}: see `ottla link status {link}`");
        return Err(Failure::new(printable(&text)).with_kind(FailureKind::NotFound));
    }
    let mirrors = status.topics.iter().filter(|topic| {
        topic.state != LinkedTopicState::Switched
            && (named.is_empty() || named.contains(&topic.name))
    });
    Ok(mirrors.map(|topic| topic.name.as_str()).collect())
}
