//! Every message: round trip, truncation at every byte, every flipped bit.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, AppendError, TransferLeaderRequest, VoteResponse};
use ottla_format::codec::DecodeError;
use ottla_format::command::{Command, CommandBody};
use ottla_format::raft_entry::{Entry, EntryContent, Membership};
use ottla_model::{AppliedIndex, BrokerId, ClusterId, TimestampMs};

use super::append::{AppendRange, AppendReply, StreamedAppend, SyncNotice};
use super::election::{Candidacy, TransferAccepted};
use super::introduction::{Introduction, IntroductionRequest};
use super::lease_loan::{LeaseGrant, LoanStamp, LoanStep, PiecePlace};
use super::quorum::{QuorumReply, QuorumRequest};
use super::snapshot::{SnapshotChunk, SnapshotProgress};
use super::*;
use crate::raft::types::raft_entry;
use crate::raft_log::LogEntry;

const ADDRESSEE: u64 = 1 << 50;

fn id(index: u64) -> LogId {
    LogId { term: 3, node: 900, index }
}

/// Checks a body as a request and as a reply.
#[track_caller]
fn check<B: MessageBody + Debug>(body: B) {
    let (request, reply) = (encode_request(ADDRESSEE, &body), encode_reply(&body));
    let (addressee, decoded) = decode_request::<B>(&request).unwrap();
    assert_eq!((addressee, format!("{decoded:?}")), (ADDRESSEE, format!("{body:?}")));
    assert_eq!(encode_reply(&decode_reply::<B>(&reply).unwrap()), reply);
    for cut in 0..request.len() {
        assert!(decode_request::<B>(&request[..cut]).is_err(), "cut at {cut} of {body:?}");
    }
    for bit in 0..reply.len() * 8 {
        let mut damaged = reply.to_vec();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert!(decode_reply::<B>(&damaged).is_err(), "bit {bit} of {body:?}");
    }
}

fn append(first: u64) -> AppendEntriesRequest<TypeConfig> {
    let mut command = Vec::new();
    Command { time: TimestampMs(5), body: CommandBody::Tick }.encode(&mut command);
    let membership = Membership {
        voters: vec![BTreeSet::from([900])],
        members: BTreeMap::from([(900, "1@a:9093".to_owned())]),
    };
    let payloads = [
        EntryContent::Blank,
        EntryContent::Command(command.into()),
        EntryContent::Membership(membership),
    ];
    let entries = payloads.into_iter().zip(first..).map(|(payload, index)| {
        let entry = Entry { id: id(index), payload };
        raft_entry(&LogEntry { entry, command: None }).unwrap()
    });
    AppendEntriesRequest {
        vote: vote_of(3, 900, true),
        prev_log_id: Some(raft_log_id(id(7))),
        entries: entries.collect(),
        leader_commit: Some(raft_log_id(id(6))),
    }
}

#[test]
fn every_message_is_read_whole_or_not_at_all() {
    let vote = vote_of(4, 900, false);
    check(append(8));
    check(AppendEntriesRequest { entries: Vec::new(), leader_commit: None, ..append(8) });
    check(AppendReply::Success);
    check(AppendReply::Conflict);
    check(AppendReply::HigherVote(vote));
    let last = Some(raft_log_id(id(9)));
    check(Candidacy { is_pre_vote: true, vote, last, is_handed_over: false });
    check(VoteResponse::<TypeConfig>::new(vote, None, true));
    check(TransferLeaderRequest::new(vote, 77, Some(raft_log_id(id(9)))));
    check(TransferAccepted(true));
    check(IntroductionRequest);
    let cluster = Some(ClusterId(1 << 100));
    check(Introduction { node: BrokerId(3), raft_id: 8, cluster, has_log: true });
}

#[test]
fn every_message_about_snapshots_and_members_is_read_whole_or_not_at_all() {
    let vote = vote_of(4, 900, true);
    let bytes = Bytes::from_static(b"a piece");
    check(SnapshotChunk { vote, applied: AppliedIndex(300), length: 1 << 33, offset: 9, bytes });
    check(SnapshotProgress { vote, offset: 1 << 33 });
    check(QuorumRequest::ReadIndex);
    check(QuorumRequest::Join { raft_id: 300, address: "3@c:9093".to_owned() });
    for order in [QuorumRequest::Promote, QuorumRequest::Remove, QuorumRequest::TransferLeadership]
    {
        check(order(300));
    }
    check(QuorumReply::Done);
    check(QuorumReply::ReadIndex(1 << 40));
    check(QuorumRequest::Clock);
    check(QuorumReply::Clock(ottla_model::TimestampMs(1_700_000_000_000)));
    check(QuorumReply::NotLeader(None));
    check(QuorumReply::NotLeader(Some("a:9093".to_owned())));
    check(QuorumReply::Refused("a reason".to_owned()));
}

#[test]
fn every_message_of_a_loan_is_read_whole_or_not_at_all() {
    let left = std::time::Duration::from_millis(4_321);
    let grant = LeaseGrant {
        stamp: 300,
        leader: (4, 900),
        holder: u64::MAX,
        last_piece: None,
        left,
        archive_lag: Some(left),
    };
    check(LoanStep::Prepare);
    check(LoanStep::Grant(grant));
    check(LoanStep::Grant(LeaseGrant { archive_lag: None, ..grant }));
    let last_piece = Some(PiecePlace { line: ottla_model::ArchiveLine(2), first: 70_000 });
    check(LoanStep::Grant(LeaseGrant { last_piece, ..grant }));
    check(LoanStamp(None));
    check(LoanStamp(Some(300)));
}

#[test]
fn entries_that_leave_a_gap_are_refused() {
    let error = decode_request::<AppendEntriesRequest<TypeConfig>>(&encode_request(1, &append(9)));
    assert_eq!(
        error.unwrap_err(),
        DecodeError::Invalid { what: "entry index", value: 9 },
        "the entry before has index 7"
    );
}

#[test]
fn a_reply_is_about_the_entries_of_its_request() {
    let before = raft_log_id(id(7));
    let heartbeat = AppendEntriesRequest { entries: Vec::new(), ..append(8) };
    assert_eq!(
        AppendReply::Success.result(AppendRange::of(&append(8))),
        Some(Ok(Some(raft_log_id(id(10)))))
    );
    assert_eq!(AppendReply::Success.result(AppendRange::of(&heartbeat)), Some(Ok(Some(before))));
    let conflict = AppendError::Conflict { log_id: before, hint: None };
    assert_eq!(AppendReply::Conflict.result(AppendRange::of(&append(8))), Some(Err(conflict)));
    let first = AppendEntriesRequest { prev_log_id: None, ..append(0) };
    assert_eq!(AppendReply::Conflict.result(AppendRange::of(&first)), None);
}

#[test]
fn only_the_followers_of_the_leader_that_handed_over_vote_at_once() {
    let vote = vote_of(4, 77, false);
    let handed = Candidacy { is_pre_vote: false, vote, last: None, is_handed_over: true };
    let authority = |candidacy: &Candidacy, term| {
        candidacy.request(Some(vote_of(term, 900, true))).leadership_transfer_from
    };
    assert_eq!(authority(&handed, 3), Some(vote_of(3, 900, true)));
    assert_eq!(authority(&handed, 4), None, "a later leader");
    assert_eq!(authority(&Candidacy { is_handed_over: false, ..handed }, 3), None);
}

#[test]
fn the_messages_of_a_stream_of_appends() {
    check(StreamedAppend::Request(append(8)));
    let lease = std::time::Duration::from_millis(4_500);
    check(StreamedAppend::Notice(SyncNotice { synced: id(10), lease }));
}
