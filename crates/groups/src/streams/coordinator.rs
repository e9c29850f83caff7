//! The methods of [`GroupCoordinator`] for Streams groups.

use ottla_env::compiled_once;
use ottla_model::GroupId;
use ottla_storage::budget::Reservation;
use tokio::time::{Instant, timeout_at};

use super::{
    StreamsGroupDescription, StreamsGroupOptions, StreamsHeartbeat, StreamsLeave, StreamsProgress,
    sizes,
};
use crate::{GroupCoordinator, GroupError, GroupRequest, GroupResponse};

impl GroupCoordinator {
    /// StreamsGroupHeartbeat. Returns when the changes in the response are stored: at once when there are none.
    pub async fn streams_heartbeat(
        &self,
        group: &GroupId,
        heartbeat: StreamsHeartbeat,
    ) -> Result<StreamsProgress, GroupError> {
        match self.request(group, GroupRequest::StreamsHeartbeat(Box::new(heartbeat))).await? {
            GroupResponse::StreamsHeartbeat(result) => result,
            _ => Err(GroupError::Internal),
        }
    }

    /// StreamsGroupHeartbeat of a member that leaves.
    pub async fn streams_leave(
        &self,
        group: &GroupId,
        leave: StreamsLeave,
    ) -> Result<(), GroupError> {
        match self.request(group, GroupRequest::StreamsLeave(leave)).await? {
            GroupResponse::ConsumerLeave(result) => result,
            _ => Err(GroupError::Internal),
        }
    }

    /// The state, the topology and the members of one Streams group, like [`GroupCoordinator::describe`].
    #[compiled_once]
    pub async fn describe_streams(
        &self,
        group: &GroupId,
        memory: &mut Reservation,
        deadline: Instant,
    ) -> Result<StreamsGroupDescription, GroupError> {
        let described = timeout_at(deadline, self.request(group, GroupRequest::DescribeStreams));
        let description = match described.await.map_err(|_| GroupError::Loading)?? {
            GroupResponse::DescribeStreams(result) => result?,
            _ => return Err(GroupError::Internal),
        };
        let has_memory = memory.try_grow(sizes::description(&description));
        if has_memory { Ok(description) } else { Err(GroupError::NotAvailable) }
    }

    /// The options of a Streams group, which need not exist.
    pub fn streams_options(&self, group: &GroupId) -> StreamsGroupOptions {
        self.configs.of_streams(group, &self.options)
    }
}
