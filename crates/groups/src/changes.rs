//! The changes of a group that are not stored yet, and the responses that wait for them.
//!
//! A write has the whole group, so one write stores all changes before it. One write is in flight at a time;
//! changes meanwhile are in the next one. After a failed write the state keeps its changes, and the next
//! request or timer writes them. The control plane then has either the state before the failed write,
//! or one that no response has told of.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::action::GroupAction;
use crate::error::GroupError;
use crate::request::RequestId;
use crate::response::{GroupResponse, JoinGroupError};

/// See the module. Changes are numbered.
#[derive(Debug, Default)]
pub(super) struct Changes {
    last: u64,
    /// The last change in the write in flight.
    writing: Option<u64>,
    stored: u64,
    /// Responses, each with the change that it waits for. At most one per request in flight.
    waiting: BTreeMap<RequestId, (u64, GroupResponse)>,
    /// The waiting response of each member that has its whole assignment. One of a member is in memory, however many
    /// connections ask for it.
    assignments: BTreeMap<Arc<str>, RequestId>,
}

impl Changes {
    /// Records a change. Returns its number.
    pub fn add(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    /// The number of the last change.
    pub fn last(&self) -> u64 {
        self.last
    }

    /// Whether a change is stored.
    pub fn is_stored(&self, change: u64) -> bool {
        change <= self.stored
    }

    /// Whether a write is in flight.
    pub fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    /// Returns a response whose change is stored. Any other one waits for its change.
    pub fn respond_after(
        &mut self,
        change: u64,
        request: RequestId,
        response: GroupResponse,
    ) -> Option<GroupAction> {
        if self.is_stored(change) {
            return Some(GroupAction::Respond(request, response));
        }
        self.waiting.insert(request, (change, response));
        None
    }

    /// The same for a response with a member's whole assignment. If it waits, it returns the refusal of the member's
    /// former one instead.
    pub fn respond_with_assignment(
        &mut self,
        change: u64,
        request: RequestId,
        member_id: &Arc<str>,
        response: GroupResponse,
    ) -> Option<GroupAction> {
        self.respond_after(change, request, response).or_else(|| self.supersede(member_id, request))
    }

    /// A response with a member's whole assignment will wait. Ends the wait of its former one, and returns that as
    /// an error: the client repeats its request on a new connection, and nobody reads the old one.
    fn supersede(&mut self, member_id: &Arc<str>, request: RequestId) -> Option<GroupAction> {
        let former = self.assignments.insert(member_id.clone(), request)?;
        let (_, waited) = self.waiting.remove(&former)?;
        let error = match &waited {
            GroupResponse::SyncGroup(_) => GroupError::RebalanceInProgress,
            _ => GroupError::NotAvailable,
        };
        Some(GroupAction::Respond(former, refused(waited, error)))
    }

    /// Begins a write if one is needed and none is in flight.
    pub fn begin_write(&mut self) -> bool {
        let is_needed = self.writing.is_none() && self.last > self.stored;
        if is_needed {
            self.writing = Some(self.last);
        }
        is_needed
    }

    /// Ends the write in flight. Returns the responses that are due.
    pub fn end_write(&mut self, result: Result<(), GroupError>) -> Vec<(RequestId, GroupResponse)> {
        let written = self.writing.take().unwrap_or(self.stored);
        if result.is_ok() {
            self.stored = written;
        }
        let is_due = |change: u64| result.is_err() || change <= written;
        let due: Vec<_> = self.waiting.extract_if(.., |_, (change, _)| is_due(*change)).collect();
        self.assignments.retain(|_, request| self.waiting.contains_key(request));
        let response = |response| match result {
            Ok(()) => response,
            Err(error) => refused(response, error),
        };
        due.into_iter().map(|(request, (_, waited))| (request, response(waited))).collect()
    }
}

/// A response that could not be given, because the change behind it is not stored.
fn refused(response: GroupResponse, error: GroupError) -> GroupResponse {
    match response {
        GroupResponse::ConsumerHeartbeat(_) => GroupResponse::ConsumerHeartbeat(Err(error)),
        GroupResponse::StreamsHeartbeat(_) => GroupResponse::StreamsHeartbeat(Err(error)),
        GroupResponse::ConsumerLeave(_) => GroupResponse::ConsumerLeave(Err(error)),
        GroupResponse::JoinGroup(joined) => {
            let member_id =
                joined.map_or_else(|refused| refused.member_id, |joined| joined.member_id);
            GroupResponse::JoinGroup(Err(JoinGroupError { error, member_id }))
        }
        GroupResponse::SyncGroup(_) => GroupResponse::SyncGroup(Err(error)),
        GroupResponse::LeaveGroup(_) => GroupResponse::LeaveGroup(Err(error)),
        other => other,
    }
}
