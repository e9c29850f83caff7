//! The groups that a request names, and its parts with one group each.

use kafka_protocol::messages::{
    ConsumerGroupDescribeResponse, ConsumerGroupHeartbeatResponse, DeleteGroupsResponse,
    DescribeGroupsResponse, HeartbeatResponse, JoinGroupResponse, LeaveGroupResponse,
    OffsetCommitResponse, OffsetDeleteResponse, OffsetFetchResponse, ShareGroupDescribeResponse,
    ShareGroupHeartbeatResponse, SyncGroupResponse, TxnOffsetCommitResponse,
};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};

use crate::request::ApiResponse;

/// The response of an API whose requests need the coordinators of their groups.
pub(super) trait AboutGroups: ApiResponse<Request: Encodable> + Decodable {
    /// The groups whose coordinators a request needs.
    fn groups(request: &Self::Request) -> impl Iterator<Item = &StrBytes>;

    /// One request for each group that it names.
    fn split(request: Self::Request) -> impl Iterator<Item = Self::Request> + Send;

    /// Adds the response to the next part.
    fn append(&mut self, next: Self);
}

macro_rules! about_one_group {
    ($($response:ty),+) => {$(
        impl AboutGroups for $response {
            fn groups(request: &Self::Request) -> impl Iterator<Item = &StrBytes> {
                [&request.group_id.0].into_iter()
            }

            fn split(request: Self::Request) -> impl Iterator<Item = Self::Request> + Send {
                [request].into_iter()
            }

            fn append(&mut self, _: Self) {
                unreachable!("its request has one part");
            }
        }
    )+};
}

/// Each row has the request's list, the group of an element if it needs its coordinator, and the response's list.
macro_rules! about_many_groups {
    ($($response:ty: $list:ident, |$element:ident| $group:expr, $results:ident;)+) => {$(
        impl AboutGroups for $response {
            fn groups(request: &Self::Request) -> impl Iterator<Item = &StrBytes> {
                request.$list.iter().filter_map(|$element| $group)
            }

            fn split(mut request: Self::Request) -> impl Iterator<Item = Self::Request> + Send {
                // They mean nothing here, and each part would repeat them.
                request.unknown_tagged_fields.clear();
                std::mem::take(&mut request.$list).into_iter().map(move |element| {
                    let mut part = request.clone();
                    part.$list.push(element);
                    part
                })
            }

            fn append(&mut self, next: Self) {
                self.$results.extend(next.$results);
            }
        }
    )+};
}

about_one_group!(
    JoinGroupResponse,
    SyncGroupResponse,
    HeartbeatResponse,
    LeaveGroupResponse,
    ConsumerGroupHeartbeatResponse,
    ShareGroupHeartbeatResponse,
    OffsetCommitResponse,
    OffsetDeleteResponse,
    TxnOffsetCommitResponse
);

about_many_groups! {
    DescribeGroupsResponse: groups, |id| Some(&id.0), groups;
    ConsumerGroupDescribeResponse: group_ids, |id| Some(&id.0), groups;
    ShareGroupDescribeResponse: group_ids, |id| Some(&id.0), groups;
    DeleteGroupsResponse: groups_names, |id| Some(&id.0), results;
    // Any broker reads offsets. Only the coordinator can check a member.
    OffsetFetchResponse: groups, |group| group.member_id.is_some().then_some(&group.group_id.0), groups;
}
