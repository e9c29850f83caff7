//! openraft's type parameters, and the conversions between its types and ours. On disk and on the
//! wire there are only ours.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use openraft::entry::RaftEntry;
use openraft::impls::leader_id_adv::LeaderId;
use openraft::impls::{BasicNode, BoxedErrorSource, InlineBatch, Vote};
use openraft::raft::responder::Responder;
use openraft::type_config::alias::{
    CommittedLeaderIdOf, EntryOf, LeaderIdOf, LogIdOf, StoredMembershipOf, VoteOf,
};
use openraft::vote::RaftLeaderId;
use openraft::{ChangeMembers, EntryPayload, OptionalSend, RaftTypeConfig};
use ottla_format::command::{Command, CommandReply};
use ottla_format::raft_entry::{AppliedPosition, Entry, EntryContent, LogId, Membership};
use ottla_format::vote::VoteRecord;

use super::runtime::SeededRuntime;
use crate::raft_log::{LogEntry, LogIdentity};

/// openraft's type parameters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeConfig;

impl RaftTypeConfig for TypeConfig {
    type D = EncodedCommand;
    type R = Option<CommandReply>;
    type NodeId = u64;
    type Node = BasicNode;
    type Term = u64;
    type LeaderId = LeaderId<u64, u64>;
    type Vote = Vote<Self::LeaderId>;
    type Membership = openraft::Membership<u64, BasicNode>;
    type MembershipEdit = ChangeMembers<u64, BasicNode>;
    type Payload = EntryPayload<EncodedCommand, Self::Membership>;
    type Entry = openraft::Entry<<Self::LeaderId as RaftLeaderId>::Committed, Self::Payload>;
    type AsyncRuntime = SeededRuntime;
    type Responder<T>
        = OnReply<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = BoxedErrorSource;
}

/// A command in an entry. Its proposer encodes it once. It is decoded at most once, after it was read
/// from disk or received.
#[derive(Clone, Debug)]
pub struct EncodedCommand {
    encoded: Bytes,
    command: Option<Arc<Command>>,
}

impl EncodedCommand {
    /// Encodes a command.
    pub fn new(command: Command) -> Self {
        let mut out = Vec::new();
        command.encode(&mut out);
        Self { encoded: Bytes::from(out), command: Some(Arc::new(command)) }
    }

    /// Length of the encoding.
    pub fn encoded_bytes(&self) -> usize {
        self.encoded.len()
    }

    /// The command.
    ///
    /// # Errors
    /// When the bytes are not a command: another version wrote them, or no checksum found the damage.
    pub fn command(&self) -> io::Result<Arc<Command>> {
        match &self.command {
            Some(command) => Ok(command.clone()),
            None => Command::decode(&self.encoded)
                .map(Arc::new)
                .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error)),
        }
    }
}

impl fmt::Display for EncodedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "command of {} bytes", self.encoded.len())
    }
}

/// Called with the result of a proposal. Dropped without a call when Raft drops the proposal.
pub struct OnReply<T>(Box<dyn FnOnce(T) + Send>);

impl<T> OnReply<T> {
    /// The callback runs in Raft's own task and must be short.
    pub fn new(on_reply: impl FnOnce(T) + Send + 'static) -> Self {
        Self(Box::new(on_reply))
    }
}

impl<T: Send + 'static> Responder<TypeConfig, T> for OnReply<T> {
    fn on_complete(self, result: T) {
        (self.0)(result);
    }
}

/// openraft's log id as ours.
pub fn log_id(id: &LogIdOf<TypeConfig>) -> LogId {
    LogId { term: id.leader_id.term, node: id.leader_id.node_id, index: id.index }
}

/// Our log id as openraft's.
pub fn raft_log_id(id: LogId) -> LogIdOf<TypeConfig> {
    LogIdOf::<TypeConfig>::new(leader(id.term, id.node), id.index)
}

fn leader(term: u64, node_id: u64) -> CommittedLeaderIdOf<TypeConfig> {
    LeaderId { term, node_id }.to_committed()
}

/// openraft's membership as ours.
pub fn membership(raft: &openraft::Membership<u64, BasicNode>) -> Membership {
    Membership {
        voters: raft.get_joint_config().clone(),
        members: raft.nodes().map(|(id, node)| (*id, node.addr.clone())).collect(),
    }
}

/// Our membership as openraft's.
///
/// # Errors
/// When a voter is not among the members.
pub fn raft_membership(
    membership: &Membership,
) -> io::Result<openraft::Membership<u64, BasicNode>> {
    let nodes: BTreeMap<u64, BasicNode> = membership
        .members
        .iter()
        .map(|(id, address)| (*id, BasicNode { addr: address.clone() }))
        .collect();
    if membership.voters.is_empty() && nodes.is_empty() {
        return Ok(openraft::Membership::default());
    }
    openraft::Membership::new(membership.voters.clone(), nodes)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error.to_string()))
}

/// An entry for the log.
pub fn log_entry(raft: EntryOf<TypeConfig>) -> LogEntry {
    let id = log_id(&raft.log_id());
    let (payload, command) = match raft.payload {
        EntryPayload::Blank => (EntryContent::Blank, None),
        EntryPayload::Normal(EncodedCommand { encoded, command }) => {
            (EntryContent::Command(encoded), command)
        }
        EntryPayload::Membership(raft) => (EntryContent::Membership(membership(&raft)), None),
    };
    LogEntry { entry: Entry { id, payload }, command }
}

/// An entry from the log.
///
/// # Errors
/// When its membership is not valid.
pub fn raft_entry(entry: &LogEntry) -> io::Result<EntryOf<TypeConfig>> {
    let payload = match &entry.entry.payload {
        EntryContent::Blank => EntryPayload::Blank,
        EntryContent::Command(encoded) => EntryPayload::Normal(EncodedCommand {
            encoded: encoded.clone(),
            command: entry.command.clone(),
        }),
        EntryContent::Membership(membership) => {
            EntryPayload::Membership(raft_membership(membership)?)
        }
    };
    Ok(EntryOf::<TypeConfig>::new(raft_log_id(entry.entry.id), payload))
}

/// A vote for the vote file.
pub fn vote_record(vote: &VoteOf<TypeConfig>, identity: LogIdentity) -> VoteRecord {
    VoteRecord {
        cluster: identity.cluster,
        node: identity.node,
        term: vote.leader_id.term,
        candidate: vote.leader_id.node_id,
        committed: vote.committed,
    }
}

/// A vote from the vote file.
pub fn raft_vote(record: &VoteRecord) -> VoteOf<TypeConfig> {
    vote_of(record.term, record.candidate, record.committed)
}

/// The vote for a node in a term; committed once a quorum has given it.
pub fn vote_of(term: u64, node_id: u64, committed: bool) -> VoteOf<TypeConfig> {
    Vote { leader_id: LeaderIdOf::<TypeConfig> { term, node_id }, committed }
}

/// The position that a snapshot and the checkpoint keep beside the state.
pub fn applied_position(
    last: Option<LogIdOf<TypeConfig>>,
    stored: &StoredMembershipOf<TypeConfig>,
) -> AppliedPosition {
    AppliedPosition {
        last: last.as_ref().map(log_id),
        membership_id: stored.log_id().as_ref().map(log_id),
        membership: membership(stored.membership()),
        installed: None,
    }
}

/// The reverse of [`applied_position`].
///
/// # Errors
/// When the membership is not valid.
pub fn raft_applied(
    position: &AppliedPosition,
) -> io::Result<(Option<LogIdOf<TypeConfig>>, StoredMembershipOf<TypeConfig>)> {
    let stored = StoredMembershipOf::<TypeConfig>::new(
        position.membership_id.map(raft_log_id),
        raft_membership(&position.membership)?,
    );
    Ok((position.last.map(raft_log_id), stored))
}
