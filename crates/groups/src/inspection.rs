//! The groups as operators see them: lists and descriptions.
//!
//! A broker lists the groups that it coordinates, so a client that asks every broker sees each group
//! once. The control plane has every group with an offset or a member; groups whose first members are
//! still joining are known to their coordinator alone. A look changes nothing: groups without members
//! stay out of memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::{GroupSummary, retry};
use ottla_env::compiled_once;
use ottla_format::command::GroupKind;
use ottla_model::{BrokerId, ClientKey, GroupId};
use ottla_storage::budget::Reservation;
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use super::coordinator::GroupCoordinator;
use super::error::GroupError;
use super::limits::LIST_PAGE_GROUPS;
use super::placement::Coordinators;
use super::request::GroupRequest;
use super::response::{
    ConsumerGroupDescription, GroupDescription, GroupPhase, GroupResponse, ListedGroup,
};
use super::sizes;

/// Memory of a listed group without its texts, here and in the response.
const LISTED_GROUP_BYTES: usize = 256;

impl GroupCoordinator {
    /// DescribeGroups: the state and the members of one group. `memory` and `deadline` are those of the
    /// client's request, which may ask for many groups.
    #[compiled_once]
    pub async fn describe(
        &self,
        group: &GroupId,
        memory: &mut Reservation,
        deadline: Instant,
    ) -> Result<GroupDescription, GroupError> {
        let response = timeout_at(deadline, self.request(group, GroupRequest::Describe)).await;
        let description = match response.map_err(|_| GroupError::Loading)?? {
            GroupResponse::Describe(result) => result?,
            _ => return Err(GroupError::Internal),
        };
        let has_memory = memory.try_grow(2 * sizes::metadata(group, &description.metadata));
        if has_memory { Ok(description) } else { Err(GroupError::NotAvailable) }
    }

    /// The state and the members of one consumer group or share group, like
    /// [`GroupCoordinator::describe`].
    #[compiled_once]
    pub async fn describe_consumers(
        &self,
        (group, kind): (&GroupId, GroupKind),
        memory: &mut Reservation,
        deadline: Instant,
    ) -> Result<ConsumerGroupDescription, GroupError> {
        let described = timeout_at(
            deadline,
            self.request(group, GroupRequest::DescribeConsumers.of_kind(kind)),
        );
        let description = match described.await.map_err(|_| GroupError::Loading)?? {
            GroupResponse::DescribeConsumers(result) => result?,
            _ => return Err(GroupError::Internal),
        };
        let has_memory = memory.try_grow(sizes::description(&description));
        if has_memory { Ok(description) } else { Err(GroupError::NotAvailable) }
    }

    /// The kind of a group; `None` if it does not exist, or the control plane does not tell in time.
    #[compiled_once]
    pub async fn kind_of(&self, group: &GroupId, deadline: Instant) -> Option<GroupKind> {
        if let Some(phase) = self.loaded_groups.phase_of(group) {
            return Some(phase.kind());
        }
        if Instant::now() >= deadline {
            return None;
        }
        Some(timeout_at(deadline, self.control.group(group)).await.ok()?.ok()??.kind)
    }

    /// ListGroups: the groups that this broker coordinates, by their ids. Their memory is charged to
    /// `client`.
    pub async fn list(
        &self,
        client: ClientKey,
        deadline: Instant,
    ) -> Result<(Vec<ListedGroup>, Reservation), GroupError> {
        self.list_of((self.coordinators(), self.author.author().broker), client, deadline).await
    }

    /// The same for one of these coordinators. A group that another broker has in memory is listed as it is stored.
    #[compiled_once]
    pub async fn list_of(
        &self,
        (coordinators, own): (Coordinators, BrokerId),
        client: ClientKey,
        deadline: Instant,
    ) -> Result<(Vec<ListedGroup>, Reservation), GroupError> {
        let is_here =
            |id: &GroupId| coordinators.of(id).is_ok_and(|broker| broker.author.broker == own);
        let mut memory = self.reserve(client, 0).ok_or(GroupError::NotAvailable)?;
        let mut listed: BTreeMap<GroupId, (GroupPhase, Arc<str>)> = BTreeMap::new();
        let mut after = None;
        loop {
            let page = self.list_page(after, deadline).await?;
            let Some(last) = page.last() else { break };
            after = Some(last.id.clone());
            for group in page.into_iter().filter(|group| is_here(&group.id)) {
                let bytes = LISTED_GROUP_BYTES + 2 * group.id.as_str().len();
                if !memory.try_grow(bytes) {
                    return Err(GroupError::NotAvailable);
                }
                let phase = GroupPhase::of_stored(group.kind, group.has_members);
                listed.insert(group.id, (phase, group.protocol_type));
            }
        }
        for (id, status) in self.loaded_groups.active() {
            if is_here(&id) {
                listed.insert(id, (status.phase, status.protocol_type.unwrap_or_default()));
            }
        }
        let listed = listed.into_iter();
        let listed =
            listed.map(|(id, (phase, protocol_type))| ListedGroup { id, phase, protocol_type });
        Ok((listed.collect(), memory))
    }

    pub(super) async fn list_page(
        &self,
        after: Option<GroupId>,
        deadline: Instant,
    ) -> Result<Vec<GroupSummary>, GroupError> {
        let read =
            retry(&self.random, None, || self.control.groups(after.clone(), LIST_PAGE_GROUPS));
        match timeout_at(deadline, read).await {
            Ok(page) => page.map_err(|error| {
                warn!(%error, "cannot list the groups");
                GroupError::Internal
            }),
            Err(_) => Err(GroupError::Loading),
        }
    }
}
