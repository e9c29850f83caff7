//! Raft's RequestVote, also as a pre-vote, and the hand-over of leadership.
//!
//! ```text
//! candidacy         u8 pre-vote, vote, option log id (the candidate's last), u8 handed over
//! reply             vote, u8 granted, option log id (the voter's last)
//! transfer          vote (the leader's), varint next leader, option log id (the leader's last)
//! reply             u8 accepted
//! ```

use openraft::raft::{TransferLeaderRequest, VoteRequest, VoteResponse};
use openraft::type_config::alias::{LogIdOf, VoteOf};
use ottla_format::codec::{ByteReader, Result, put_flag, put_varint};

use super::{MessageBody, put_log_id, put_vote, read_log_id, read_vote};
use crate::raft::types::TypeConfig;

/// A request for a vote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidacy {
    /// Only the question whether the vote would be granted: neither side changes its term.
    pub is_pre_vote: bool,
    /// The vote that the candidate asks for.
    pub vote: VoteOf<TypeConfig>,
    /// The candidate's last entry.
    pub last: Option<LogIdOf<TypeConfig>>,
    /// Whether the leader of the term before has handed its leadership to the candidate.
    pub is_handed_over: bool,
}

impl Candidacy {
    /// The request for a voter that has this vote. It need not wait for its leader's silence if that leader has handed
    /// over. A late hand-over of an earlier leader has no such right.
    pub fn request(&self, own: Option<VoteOf<TypeConfig>>) -> VoteRequest<TypeConfig> {
        let term_before = self.vote.leader_id.term.checked_sub(1);
        let has_handed_over = |own: &VoteOf<TypeConfig>| {
            self.is_handed_over && Some(own.leader_id.term) == term_before
        };
        VoteRequest {
            vote: self.vote,
            last_log_id: self.last,
            leadership_transfer_from: own.filter(has_handed_over),
        }
    }
}

impl From<VoteRequest<TypeConfig>> for Candidacy {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        Self {
            is_pre_vote: false,
            vote: request.vote,
            last: request.last_log_id,
            is_handed_over: request.leadership_transfer_from.is_some(),
        }
    }
}

impl MessageBody for Candidacy {
    fn encode(&self, out: &mut Vec<u8>) {
        put_flag(out, self.is_pre_vote);
        put_vote(out, &self.vote);
        put_log_id(out, self.last.as_ref());
        put_flag(out, self.is_handed_over);
    }

    fn decode(reader: &mut ByteReader<'_>) -> Result<Self> {
        Ok(Self {
            is_pre_vote: reader.flag("pre-vote")?,
            vote: read_vote(reader)?,
            last: read_log_id(reader)?,
            is_handed_over: reader.flag("leadership transfer")?,
        })
    }
}

impl MessageBody for VoteResponse<TypeConfig> {
    fn encode(&self, out: &mut Vec<u8>) {
        put_vote(out, &self.vote);
        put_flag(out, self.vote_granted);
        put_log_id(out, self.last_log_id.as_ref());
    }

    fn decode(reader: &mut ByteReader<'_>) -> Result<Self> {
        Ok(Self {
            vote: read_vote(reader)?,
            vote_granted: reader.flag("vote granted")?,
            last_log_id: read_log_id(reader)?,
        })
    }
}

impl MessageBody for TransferLeaderRequest<TypeConfig> {
    fn encode(&self, out: &mut Vec<u8>) {
        put_vote(out, self.from_leader());
        put_varint(out, *self.to_node_id());
        put_log_id(out, self.last_log_id());
    }

    fn decode(reader: &mut ByteReader<'_>) -> Result<Self> {
        Ok(Self::new(read_vote(reader)?, reader.varint("next leader")?, read_log_id(reader)?))
    }
}

/// Whether the next leader takes over: its log is complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransferAccepted(pub bool);

impl MessageBody for TransferAccepted {
    fn encode(&self, out: &mut Vec<u8>) {
        put_flag(out, self.0);
    }

    fn decode(reader: &mut ByteReader<'_>) -> Result<Self> {
        reader.flag("transfer accepted").map(Self)
    }
}
