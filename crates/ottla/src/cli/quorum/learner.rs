//! `ottla quorum add-learner`: waits for a controller that joins the cluster.
//!
//! No order of the cluster adds a learner: a controller with an empty directory joins by itself when it starts. So the
//! command says how to start it, and when it may vote.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use ottla_cli_kit::args::{DURATION, NodeArgs, duration, wait_time};
use ottla_cli_kit::output::{OutputFormat, print, print_error, print_json, printable};
use ottla_cli_kit::progress::with_progress;
use ottla_cli_kit::runtime::block_on;
use ottla_client::failure::{Failure, FailureKind};
use ottla_config::{ListedController, show_duration};
use ottla_control_plane::limits::PROMOTED_LAG_MAX;
use ottla_env::delay;
use ottla_monitor::{ClusterReport, ControllerReport};
use ottla_operations::progress;
use tokio::time::Instant;

/// The time for a controller to join, unless a flag has another.
const JOIN_WAIT: Duration = Duration::from_secs(60);

/// The pause between two looks at a controller that joins.
const JOIN_PAUSE: Duration = Duration::from_millis(250);

/// The new controller, and the node that is asked.
#[derive(Clone, Debug, Args)]
pub struct AddLearnerArgs {
    /// Node id and RPC address of the new controller.
    #[arg(value_name = "ID@HOST:PORT")]
    controller: ListedController,
    /// Wait up to DURATION (60s if omitted) for it to catch up; exit 6 on timeout.
    #[arg(long, value_name = DURATION, value_parser = duration, num_args = 0..=1)]
    wait: Option<Duration>,
    #[command(flatten)]
    node: NodeArgs,
}

/// Waits until a controller has joined as a learner and may vote.
pub fn run_add_learner(args: &AddLearnerArgs) -> Result<(), Failure> {
    let (controller, joined) = (&args.controller, block_on(until_joined(args))?);
    let raft_id = printable(&joined.raft_id);
    match args.node.output {
        OutputFormat::Json => print_json("Controller", &[joined]),
        OutputFormat::Table if joined.role == "learner" => print(&format!(
            "controller {controller} is a learner and has caught up. Promote it with:\n  ottla \
             quorum promote {raft_id}\n"
        )),
        OutputFormat::Table => print(&format!(
            "controller {controller} is already a voter, with Raft id {raft_id}. If its disk was \
             replaced, start it and rerun this command: it gets a new Raft id\n"
        )),
    }
}

/// Returns the controller, once it may vote or does.
async fn until_joined(args: &AddLearnerArgs) -> Result<ControllerReport, Failure> {
    let AddLearnerArgs { controller, wait, node } = args;
    let (began, wait) = (Instant::now(), wait_time(*wait, JOIN_WAIT));
    let client = node.address.admin().await?;
    let report = client.cluster().await?;
    let mut learner = LearnerProgress::of(controller, &report);
    if learner == LearnerProgress::Absent {
        let command = printable(&start_command(controller, &report));
        print_error(&format!("controller {controller} has not joined. Start it:\n  {command}"));
    }
    with_progress(async {
        loop {
            let problem = match learner {
                LearnerProgress::Joined(member) => return Ok(member),
                LearnerProgress::Behind => "has joined but is still catching up",
                LearnerProgress::Absent => "has not joined",
            };
            if began.elapsed() >= wait {
                let waited = show_duration(Duration::from_secs(began.elapsed().as_secs()));
                let reason = format!("controller {controller} {problem} after {waited}");
                let advice = "see its log and `ottla quorum status`, or raise --wait";
                return Err(Failure::new(reason)
                    .with_advice(advice)
                    .with_kind(FailureKind::TimedOut));
            }
            progress::begin(format!("waiting: controller {controller} {problem}"));
            delay(JOIN_PAUSE).await;
            // The node that is asked may not answer while the controllers elect a leader.
            if let Ok(report) = client.cluster().await {
                learner = LearnerProgress::of(controller, &report);
            }
        }
    })
    .await
}

/// The progress of a controller that joins.
#[derive(Debug, PartialEq, Eq)]
enum LearnerProgress {
    /// It is no member.
    Absent,
    /// It is a learner that lacks too many entries to vote.
    Behind,
    /// It is a learner that may vote, or a voter.
    Joined(ControllerReport),
}

impl LearnerProgress {
    fn of(new: &ListedController, report: &ClusterReport) -> Self {
        let address = new.address.to_string();
        let members = report.controllers.iter();
        let members: Vec<&ControllerReport> =
            members.filter(|one| one.node == Some(new.node_id) && one.address == address).collect();
        // A node that lost its disk is a voter as well, until the learner is promoted.
        let Some(&learner) = members.iter().find(|member| member.role == "learner") else {
            let voter = members.first().map(|&voter| Self::Joined(voter.clone()));
            return voter.unwrap_or(Self::Absent);
        };
        let may_vote = learner.missing_entries.is_some_and(|missing| missing <= PROMOTED_LAG_MAX);
        if may_vote { Self::Joined(learner.clone()) } else { Self::Behind }
    }
}

/// The command that starts a new controller, which the present ones have in their list from then on.
fn start_command(new: &ListedController, report: &ClusterReport) -> String {
    let members = report.controllers.iter();
    // A node that lost its disk is a member twice.
    let mut listed: BTreeMap<i32, String> =
        members.filter_map(|one| Some((one.node?, one.address.clone()))).collect();
    let address = new.address.to_string();
    // The new controller may take over the address of one that is gone.
    listed.retain(|_, listed| *listed != address);
    listed.insert(new.node_id, address);
    let listed: Vec<String> =
        listed.iter().map(|(node, address)| format!("{node}@{address}")).collect();
    let (node, listed) = (new.node_id, listed.join(","));
    format!(
        "ottla server --roles controller --node-id {node} --controllers {listed} \
         --data-dir DIRECTORY --object-store URL"
    )
}

#[cfg(test)]
mod tests {
    use clap::Command;

    use super::*;
    use ottla_cli_kit::args::SettingArgs;

    fn member(node: i32, role: &str, missing_entries: Option<u64>) -> ControllerReport {
        ControllerReport {
            node: Some(node),
            raft_id: format!("{role}-{node}"),
            address: format!("10.0.0.{node}:9093"),
            role: role.to_owned(),
            missing_entries,
        }
    }

    fn report(controllers: Vec<ControllerReport>) -> ClusterReport {
        ClusterReport { cluster: "a".to_owned(), term: 1, controllers, brokers: Vec::new() }
    }

    #[test]
    fn a_learner_is_ready_as_soon_as_it_may_vote() {
        let new: ListedController = "4@10.0.0.4:9093".parse().unwrap();
        let (leader, voter) = (member(1, "leader", Some(0)), member(4, "voter", Some(0)));
        let learner = |missing| member(4, "learner", missing);
        let ready = LearnerProgress::Joined(learner(Some(PROMOTED_LAG_MAX)));
        for (members, expected) in [
            (vec![], LearnerProgress::Absent),
            (vec![voter.clone()], LearnerProgress::Joined(voter.clone())),
            (vec![learner(None)], LearnerProgress::Behind),
            (vec![learner(Some(PROMOTED_LAG_MAX + 1))], LearnerProgress::Behind),
            (vec![voter, learner(Some(PROMOTED_LAG_MAX))], ready),
        ] {
            let report = report([vec![leader.clone()], members].concat());
            assert_eq!(LearnerProgress::of(&new, &report), expected, "{report:?}");
        }
        let elsewhere = "4@10.0.0.5:9093".parse().unwrap();
        let report = report(vec![leader, learner(Some(0))]);
        assert_eq!(LearnerProgress::of(&elsewhere, &report), LearnerProgress::Absent);
    }

    #[test]
    fn the_command_to_start_it_is_valid_and_lists_each_controller_once() {
        let new: ListedController = "4@10.0.0.4:9093".parse().unwrap();
        let same_address = ControllerReport { node: Some(3), ..member(4, "voter", None) };
        let members = vec![member(1, "leader", Some(0)), member(1, "voter", None), same_address];
        let command = start_command(&new, &report(members));
        assert!(command.contains(" --controllers 1@10.0.0.1:9093,4@10.0.0.4:9093 "), "{command}");
        let server = SettingArgs::augment_args(Command::new("server"));
        let parsed =
            Command::new("ottla").subcommand(server).try_get_matches_from(command.split(' '));
        assert!(parsed.is_ok(), "{parsed:?}");
    }

    #[test]
    fn a_controller_has_a_node_id_and_an_address() {
        for wrong in ["", "4", "10.0.0.4:9093", "-4@10.0.0.4:9093", "4@10.0.0.4", "x@a:9093"] {
            assert!(wrong.parse::<ListedController>().is_err(), "{wrong:?}");
        }
    }
}
