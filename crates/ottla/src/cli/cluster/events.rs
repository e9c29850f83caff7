//! `ottla cluster events`: the switch of `__ottla_events`.

use clap::{Args, ValueEnum};
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::output::{OutputFormat, print, print_json};
use ottla_client::cluster::ClusterClient;
use ottla_client::events::{are_events_on, switch_events};
use ottla_client::failure::Failure;
use serde::Serialize;

/// The arguments of `ottla cluster events`.
#[derive(Clone, Debug, Args)]
pub struct ClusterEventsArgs {
    /// The new state. Without it, the command shows the present one.
    #[arg(value_name = "STATE", ignore_case = true)]
    state: Option<EventsSwitch>,
    #[command(flatten)]
    node: NodeArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum EventsSwitch {
    #[value(aliases = ["enable", "true"])]
    On,
    #[value(aliases = ["disable", "false"])]
    Off,
}

#[derive(Serialize)]
struct EventsStatus {
    enabled: bool,
}

fn word(is_on: bool) -> &'static str {
    if is_on { "on" } else { "off" }
}

/// Shows or changes whether the cluster writes its events.
pub async fn run_events(args: &ClusterEventsArgs) -> Result<(), Failure> {
    let ClusterEventsArgs { state, node } = args;
    let Some(state) = state else {
        let mut client = ClusterClient::open(node.address.broker().await?).await?;
        let enabled = are_events_on(&mut client).await?;
        return match node.output {
            OutputFormat::Table => print(&format!("{}\n", word(enabled))),
            OutputFormat::Json => print_json("EventsStatus", &[EventsStatus { enabled }]),
        };
    };
    let mut client = ClusterClient::open(node.address.announced_broker().await?).await?;
    let turns_on = *state == EventsSwitch::On;
    let was_on = are_events_on(&mut client).await?;
    switch_events(&mut client, turns_on).await?;
    let action = word(turns_on);
    let report = match was_on == turns_on {
        true => {
            ChangeReport::unchanged(action, "events", format!("the events are already {action}"))
        }
        false => ChangeReport::done(action, "events").saying(format!("the events are {action}")),
    };
    report.print(node.output)
}
