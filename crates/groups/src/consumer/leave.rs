//! A member leaves, for good or to return (a static member, epoch −2).
//!
//! Source: `GroupMetadataManager.consumerGroupLeave`.

use tokio::time::Instant;
use tracing::info;

use super::group::ConsumerGroup;
use crate::request::{ConsumerLeave, RequestId};
use crate::response::GroupResponse;

impl ConsumerGroup {
    pub(super) fn leave(&mut self, now: Instant, request: RequestId, leave: &ConsumerLeave) {
        let member = self.members.identify(&leave.member_id, leave.instance_id.as_deref());
        let member_id = match member {
            Ok(member) => member.id.clone(),
            Err(error) => return self.respond(request, GroupResponse::ConsumerLeave(Err(error))),
        };
        info!(group = %self.id, %member_id, returns = leave.returns, "a member leaves");
        if leave.returns {
            self.members.set_away(&member_id);
        } else {
            self.members.remove(&member_id);
            self.assign(now);
        }
        let change = self.changes.add();
        self.respond_after(change, request, GroupResponse::ConsumerLeave(Ok(())));
    }
}
