//! `ottla quorum fill`: promotes learners until the quorum has its size, without the need for Raft ids.

use std::time::Duration;

use clap::Args;
use ottla_cli_kit::args::{DURATION, NodeArgs, duration, wait_time};
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::output::counted;
use ottla_cli_kit::progress::with_progress;
use ottla_client::failure::{Failure, FailureKind};
use ottla_control_plane::limits::{MEMBER_SILENT, PROMOTED_LAG_MAX};
use ottla_env::delay;
use ottla_monitor::{ClusterReport, ControllerReport};
use ottla_operations::progress;
use tokio::time::Instant;

/// The time for all promotions, unless a flag has another.
const FILL_WAIT: Duration = Duration::from_secs(120);

/// The pause between two looks at the quorum.
const FILL_PAUSE: Duration = Duration::from_millis(500);

/// The size of the quorum, and the node that is asked.
#[derive(Clone, Debug, Args)]
pub struct FillArgs {
    /// Number of controllers that should vote.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..))]
    voters: u8,
    /// Wait up to DURATION (2m if omitted) for the controllers; exit 6 on timeout.
    #[arg(long, value_name = DURATION, value_parser = duration, num_args = 0..=1)]
    wait: Option<Duration>,
    #[command(flatten)]
    node: NodeArgs,
}

/// Returns when enough voters have answered since the command began.
pub async fn fill(FillArgs { voters, wait, node }: &FillArgs) -> Result<(), Failure> {
    let wanted = usize::from(*voters);
    // Until then, the leader may still report a voter that ended just before this command.
    let conclusive_from = Instant::now() + if wanted > 1 { MEMBER_SILENT } else { Duration::ZERO };
    let deadline = conclusive_from + wait_time(*wait, FILL_WAIT);
    let (client, _) = node.address.announced_admin().await?;
    let mut promoted = 0;
    let mut step = async || {
        let is_conclusive = Instant::now() >= conclusive_from;
        let report = client.cluster().await?;
        let answering = voters_of(&report).filter(|one| one.missing_entries.is_some()).count();
        if answering >= wanted {
            return Ok(is_conclusive);
        }
        if let Some(learner) = next_learner(&report, wanted) {
            client.order(&format!("quorum/promote/{}", learner.raft_id)).await?;
            promoted += 1;
        }
        Err(Failure::new(format!("{answering} of {wanted} voters answer")))
    };
    with_progress(async {
        loop {
            match step().await {
                Err(failure) if failure.is_denied() => return Err(failure),
                Err(failure) if Instant::now() + FILL_PAUSE >= deadline => {
                    let advice = "see `ottla quorum status`, or raise --wait";
                    return Err(failure.with_advice(advice).with_kind(FailureKind::TimedOut));
                }
                Err(failure) => progress::begin(format!("waiting: {failure}")),
                Ok(false) => progress::begin("confirming that the voters answer".to_owned()),
                Ok(true) => return Ok(()),
            }
            delay(FILL_PAUSE).await;
        }
    })
    .await?;
    let target = counted(wanted, "voter");
    let change = match promoted {
        0 => ChangeReport::unchanged("fill", &target, format!("the quorum has its {target}")),
        _ => ChangeReport::done("fill", target)
            .saying(format!("promoted {}", counted(promoted, "learner"))),
    };
    change.print(node.output)
}

fn voters_of(report: &ClusterReport) -> impl Iterator<Item = &ControllerReport> {
    report.controllers.iter().filter(|one| one.role != "learner")
}

/// A learner that has caught up, and that replaces a voter with its node id or takes a free place.
fn next_learner(report: &ClusterReport, wanted: usize) -> Option<&ControllerReport> {
    let has_room = voters_of(report).count() < wanted;
    report.controllers.iter().find(|one| {
        let replaces =
            voters_of(report).any(|voter| voter.node.is_some() && voter.node == one.node);
        one.role == "learner"
            && one.missing_entries.is_some_and(|missing| missing <= PROMOTED_LAG_MAX)
            && (replaces || has_room)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::cluster_report::fixture::report;

    #[test]
    fn a_learner_replaces_its_own_node_and_no_other() {
        let mut report = report();
        let learner =
            ControllerReport { role: "learner".to_owned(), ..report.controllers[2].clone() };
        report.controllers[2].missing_entries = None;
        report.controllers.push(ControllerReport { missing_entries: Some(0), ..learner });
        assert!(next_learner(&report, 3).is_some());
        report.controllers[3].node = Some(9);
        assert!(next_learner(&report, 3).is_none(), "a silent voter may return");
        assert!(next_learner(&report, 4).is_some());
        report.controllers[3].missing_entries = Some(PROMOTED_LAG_MAX + 1);
        assert!(next_learner(&report, 4).is_none());
    }
}
