//! `ottla quorum`: the members of the control plane.

mod fill;
mod learner;

use clap::{Args, Subcommand};
use learner::{AddLearnerArgs, run_add_learner};
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{OutputFormat, confirm, print, print_json};
use ottla_cli_kit::runtime::block_on;
use ottla_client::failure::{Failure, FailureKind};
use ottla_monitor::ClusterReport;

use crate::cli::cluster_report::{controllers_table, report_of};

/// The examples in the help of `ottla quorum`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla quorum", &["ottla quorum status", "ottla quorum add-learner 4@10.0.0.4:9093"]),
    ("ottla quorum status", &["ottla quorum status", "ottla quorum status --admin 10.0.0.1:9094"]),
    (
        "ottla quorum add-learner",
        &[
            "ottla quorum add-learner 4@10.0.0.4:9093",
            "ottla quorum add-learner 4@10.0.0.4:9093 --wait 10m --admin 10.0.0.1:9094",
        ],
    ),
    ("ottla quorum promote", &["ottla quorum promote \"$RAFT_ID\""]),
    (
        "ottla quorum fill",
        &["ottla quorum fill --voters 1", "ottla quorum fill --voters 2 --wait 5m"],
    ),
    (
        "ottla quorum remove",
        &["ottla quorum remove \"$RAFT_ID\" --dry-run", "ottla quorum remove \"$RAFT_ID\" --yes"],
    ),
    ("ottla quorum transfer-leader", &["ottla quorum transfer-leader \"$RAFT_ID\""]),
];

/// The commands about the members of the control plane.
#[derive(Debug, Subcommand)]
pub enum QuorumCommand {
    /// List the controllers with their role, lag and Raft id.
    ///
    /// MISSING is the number of Raft log entries by which a controller lags the leader; `silent`
    /// means that it does not respond. A Raft id identifies a data directory, so a new disk gets a
    /// new one.
    Status(NodeArgs),
    /// Wait for a new controller to join as a learner (a non-voting member) and catch up.
    ///
    /// A controller that starts with an empty data directory joins automatically. If it has not
    /// joined yet, this command prints how to start it.
    AddLearner(AddLearnerArgs),
    /// Promote a learner that has caught up to a voter.
    Promote(MemberArgs),
    /// Promote learners until the given number of voters answers.
    ///
    /// Use this after a controller got a new disk, or after a restore. A learner replaces the
    /// voter that has its node id. The command adds no voter beyond the number, and is safe to repeat.
    Fill(fill::FillArgs),
    /// Permanently remove a controller from the quorum; asks for confirmation.
    ///
    /// Use this after a disk loss, for example. The controller cannot rejoin with its old data
    /// directory.
    Remove {
        #[command(flatten)]
        member: MemberArgs,
        /// Show how many voters would remain, without removing it.
        #[arg(long)]
        dry_run: bool,
        /// Skip the confirmation prompt.
        #[arg(long)]
        yes: bool,
    },
    /// Transfer Raft leadership to another controller.
    TransferLeader(MemberArgs),
}

/// A controller, and the node that is asked.
#[derive(Clone, Debug, Args)]
pub struct MemberArgs {
    /// Raft id of the controller, as shown by `ottla quorum status`.
    raft_id: u64,
    #[command(flatten)]
    node: NodeArgs,
}

/// Runs a command about the members of the control plane.
pub fn run_quorum(command: &QuorumCommand) -> Result<(), Failure> {
    let (order, member) = match command {
        QuorumCommand::Status(node) => {
            let report = report_of(node)?;
            return match node.output {
                OutputFormat::Table => print(&controllers_table(&report.controllers)),
                OutputFormat::Json => print_json("Controller", &report.controllers),
            };
        }
        QuorumCommand::AddLearner(args) => return run_add_learner(args),
        QuorumCommand::Fill(args) => return block_on(Box::pin(fill::fill(args))),
        QuorumCommand::Promote(member) => ("promote", member),
        QuorumCommand::Remove { member, dry_run: true, .. } => {
            let message = without_controller(&report_of(&member.node)?, member.raft_id)?;
            return ChangeReport::dry_run("remove", member.raft_id, message)
                .print(member.node.output);
        }
        QuorumCommand::Remove { member, .. } => ("remove", member),
        QuorumCommand::TransferLeader(member) => ("transfer-leader", member),
    };
    let MemberArgs { raft_id, node } = member;
    let (asked, before) = block_on(node.address.announced_admin())?;
    if matches!(command, QuorumCommand::Remove { yes: false, .. }) {
        let id = raft_id.to_string();
        let question = format!("This permanently removes controller {id} from the quorum.");
        confirm(&question, &id, "no controller was removed")?;
    }
    block_on(asked.order(&format!("quorum/{order}/{raft_id}")))?;
    let change = match before.and_then(|before| needless(order, *raft_id, &before)) {
        Some(reason) => ChangeReport::unchanged(order, raft_id, reason),
        None => ChangeReport::done(order, raft_id),
    };
    change.print(node.output)
}

/// The reason why an order has changed nothing, by the state before it.
fn needless(order: &str, raft_id: u64, before: &ClusterReport) -> Option<String> {
    let member = before.controllers.iter().find(|one| one.raft_id == raft_id.to_string())?;
    let role = match (order, member.role.as_str()) {
        ("promote", "voter" | "leader") => "a voter",
        ("transfer-leader", "leader") => "the leader",
        _ => return None,
    };
    Some(format!("controller {raft_id} is already {role}; nothing was changed"))
}

/// Says how many controllers vote without one of them.
fn without_controller(report: &ClusterReport, raft_id: u64) -> Result<String, Failure> {
    let raft_id = raft_id.to_string();
    let mut others = report.controllers.clone();
    others.retain(|one| one.raft_id != raft_id);
    if others.len() == report.controllers.len() {
        return Err(Failure::new(format!(
            "no controller has the Raft id {raft_id}; see `ottla quorum status`"
        ))
        .with_kind(FailureKind::NotFound));
    }
    let voters = others.iter().filter(|one| one.role != "learner").count();
    let spare = voters.saturating_sub(1) / 2;
    Ok(format!("{voters} controllers would vote, and {spare} could fail; nothing was changed"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::cluster_report::fixture::report;

    #[test]
    fn an_order_for_the_present_role_changes_nothing() {
        let mut report = report();
        report.controllers[2].role = "learner".to_owned();
        let needless_for =
            |order| [1_001, 1_002, 1_003].map(|id| needless(order, id, &report).is_some());
        assert_eq!(needless_for("promote"), [true, true, false]);
        assert_eq!(needless_for("transfer-leader"), [true, false, false]);
        assert_eq!(needless_for("remove"), [false; 3]);
    }

    #[test]
    fn a_removal_leaves_the_other_voters() {
        let mut report = report();
        let text = "2 controllers would vote, and 0 could fail; nothing was changed";
        assert_eq!(without_controller(&report, 1_001).unwrap(), text);
        report.controllers[1].role = "learner".to_owned();
        assert_eq!(without_controller(&report, 1_002).unwrap(), text);
        assert!(without_controller(&report, 1).is_err());
    }
}
