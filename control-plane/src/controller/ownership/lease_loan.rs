//! The loan of a lease to the next leader, so that a planned change of the leader delays no commit.
//!
//! A successor needs seven requests for its first claim. Meanwhile it commits under the rest of its predecessor's lease,
//! which no other history can cut short. The lender does not release its claim. A loan permits no deletion.
//!
//! The loan also names the last piece of the archive. A successor that finds this piece, with entries of its own log,
//! appends pieces behind it under the loan. So it waits neither for its claim nor for a listing of the archive, and inline
//! flushes are not declined for an archive that has fallen behind.

use openraft::async_runtime::watch::WatchReceiver as _;
use ottla_format::feature_level::LENT_PIECE_FROM;
use ottla_model::MemberAddress;
use ottla_rpc::{Method, Peers};
use tokio::time::timeout;

use super::lease::ClaimLease;
use super::proof::ProofGate;
use crate::controller::parts::ControllerParts;
use crate::limits::LOAN_STEP_MAX;
use crate::raft::Raft;
use crate::raft::messages::lease_loan::{LeaseGrant, LoanStamp, LoanStep, PiecePlace};
use crate::raft::messages::{decode_reply, encode_request};

/// The lease of the leader before.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BorrowedLease {
    pub lease: ClaimLease,
    /// The lender's number in claims.
    pub holder: u64,
    /// The archive had every entry that was applied by then.
    pub archive_complete: Option<tokio::time::Instant>,
    pub last_piece: Option<PiecePlace>,
}

impl BorrowedLease {
    /// The loan for a leader, by its term and Raft id.
    pub fn take(parts: &ControllerParts, leader: (u64, u64)) -> Option<Self> {
        let (start, grant) = parts.loans.take(leader)?;
        Some(Self {
            lease: ClaimLease { began: start.at, began_wall: start.wall, length: grant.left },
            holder: grant.holder,
            archive_complete: grant.archive_lag.and_then(|lag| start.at.checked_sub(lag)),
            last_piece: grant.last_piece,
        })
    }
}

/// Lends the lease of a term, if it has one. `None`: the successor has no loan.
pub(crate) async fn lend_lease(
    raft: &Raft,
    peers: &Peers,
    gate: &ProofGate,
    successor: u64,
) -> Option<()> {
    // A leader with a loan lends only the lease of its own claim.
    let mut proof = gate.proof.subscribe();
    drop(timeout(LOAN_STEP_MAX, proof.wait_for(|proof| proof.extension.borrowed.is_none())).await);
    proof.borrow().lease?;
    let node = raft
        .metrics()
        .borrow_watched()
        .membership_config
        .membership()
        .get_node(&successor)?
        .clone();
    let member: MemberAddress = node.addr.parse().ok()?;
    let call = async |step: LoanStep| {
        let request = encode_request(successor, &step);
        let reply = peers.call(&member.address, Method::HandOver, request, LOAN_STEP_MAX).await;
        decode_reply::<LoanStamp>(&reply.ok()?).ok()?.0
    };
    let (stamp, node) =
        tokio::join!(call(LoanStep::Prepare), peers.identify(&member.address, LOAN_STEP_MAX));
    let stamp = stamp?;
    // An earlier release would refuse the whole grant.
    let reads_piece = node.is_ok_and(|node| node.feature_level >= LENT_PIECE_FROM);
    let last_piece = gate.last_piece().filter(|_| reads_piece);
    let (left, holder) = gate.lend()?;
    let archive_lag = gate.lag().lag();
    let grant = LeaseGrant { stamp, leader: gate.leader, holder, left, archive_lag, last_piece };
    call(LoanStep::Grant(grant)).await.map(drop)
}
