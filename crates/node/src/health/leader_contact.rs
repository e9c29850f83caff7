//! A node's contact with the leader.
//!
//! Raft's own view is not enough: a leader that is cut off still believes that it leads. So the
//! node asks for the members, which a leader answers only after a majority has confirmed it.

use std::time::Duration;

use ottla_control_api::{ControlPlane, MemberStatus, QuorumStatus};
use ottla_control_plane::limits::MEMBER_SILENT;
use ottla_env::delay;
use ottla_model::{BrokerId, HostPort};
use ottla_telemetry::{FaultKind, Faults};
use tokio::time::{Instant, timeout};

use super::limits::{LEADER_CONTACT_INTERVAL, LEADER_CONTACT_LOST};

/// Reports [`FaultKind::NoLeader`] while this node has no contact. Never returns.
///
/// `member` has the id and address of a controller, which the leader must also reach.
pub async fn watch_leader_contact(
    control: &dyn ControlPlane,
    member: Option<(BrokerId, &HostPort)>,
    faults: &Faults,
) {
    let mut failing_since = None;
    loop {
        delay(LEADER_CONTACT_INTERVAL).await;
        let asked_at = Instant::now();
        let problem = match timeout(LEADER_CONTACT_LOST, control.quorum()).await {
            Ok(Ok(status)) => member.and_then(|own| problem_in(&status, own)).map(str::to_owned),
            Ok(Err(error)) => Some(error.to_string()),
            Err(_) => Some("no leader answers".to_owned()),
        };
        let Some(problem) = problem else {
            failing_since = None;
            faults.end(FaultKind::NoLeader);
            continue;
        };
        if failing_since.get_or_insert(asked_at).elapsed() >= LEADER_CONTACT_LOST {
            faults.begin(FaultKind::NoLeader, problem);
        }
    }
}

/// The reason why a leader with this status does not replicate to this controller.
fn problem_in(status: &QuorumStatus, own: (BrokerId, &HostPort)) -> Option<&'static str> {
    let is_own = |member: &&MemberStatus| member.node == Some(own.0) || member.address == *own.1;
    let answers = |member: &MemberStatus| {
        member.silent_ms.is_some_and(|ms| Duration::from_millis(ms) < MEMBER_SILENT)
    };
    // A node that lost its disk is a member twice.
    match status.members.iter().filter(is_own).map(answers).max() {
        Some(true) => None,
        Some(false) => Some("the leader does not reach it"),
        None => Some("it is no member of the quorum"),
    }
}

#[cfg(test)]
mod tests {
    use ottla_control_api::MemberRole;

    use super::*;

    #[test]
    fn a_controller_has_contact_while_one_of_its_members_answers_the_leader() {
        let problem = |members: &[(u16, Option<u64>)]| {
            let member = |&(node, silent_ms): &(u16, Option<u64>)| MemberStatus {
                raft_id: 1,
                node: Some(BrokerId(node.into())),
                address: HostPort::new("c", node),
                role: MemberRole::Voter,
                last_entry: None,
                silent_ms,
            };
            let members = members.iter().map(member).collect();
            let status = QuorumStatus { term: 1, committed: 1, last_entry: 1, members };
            problem_in(&status, (BrokerId(2), &HostPort::new("c", 2)))
        };
        assert_eq!(problem(&[(2, None), (2, Some(40))]), None);
        assert_eq!(
            problem(&[(1, Some(0)), (2, Some(9_000))]),
            Some("the leader does not reach it")
        );
        assert_eq!(problem(&[(1, Some(0))]), Some("it is no member of the quorum"));
    }
}
