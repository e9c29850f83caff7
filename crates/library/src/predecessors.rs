//! The members that earlier owners of a bucket have left in a group.
//!
//! Every takeover begins their sessions anew, so under short jobs the member of a crashed one would keep its partitions for
//! ever. A new member removes those of other instances instead. One that still lives joins again, and removes nobody then.

use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ShareGroupDescribeRequest,
    ShareGroupHeartbeatRequest,
};
use kafka_protocol::protocol::StrBytes;
use ottla_client::groups::group_id;

use crate::error::Result;
use crate::instance::EMBEDDED_MEMBER;
use crate::link::Link;
use crate::member::{HEARTBEAT_VERSION, LEAVES, MemberKind};

const DESCRIBE_VERSION: i16 = 1;

/// `prefix` is that of this instance's members.
pub(crate) async fn remove_predecessors(
    link: &mut Link,
    kind: MemberKind,
    group: &str,
    prefix: &str,
) -> Result<()> {
    let is_foreign = |id: &StrBytes| id.starts_with(EMBEDDED_MEMBER) && !id.starts_with(prefix);
    for id in members(link, kind, group).await?.into_iter().filter(is_foreign) {
        match kind {
            MemberKind::Consumer => {
                let request = ConsumerGroupHeartbeatRequest::default()
                    .with_group_id(group_id(group))
                    .with_member_id(id)
                    .with_member_epoch(LEAVES);
                link.call(HEARTBEAT_VERSION, &request).await?;
            }
            MemberKind::Share => {
                let request = ShareGroupHeartbeatRequest::default()
                    .with_group_id(group_id(group))
                    .with_member_id(id)
                    .with_member_epoch(LEAVES);
                link.call(HEARTBEAT_VERSION, &request).await?;
            }
        }
    }
    Ok(())
}

async fn members(link: &mut Link, kind: MemberKind, group: &str) -> Result<Vec<StrBytes>> {
    let ids = vec![group_id(group)];
    Ok(match kind {
        MemberKind::Consumer => {
            let request = ConsumerGroupDescribeRequest::default().with_group_ids(ids);
            let groups = link.call(DESCRIBE_VERSION, &request).await?.groups;
            groups.into_iter().flat_map(|group| group.members).map(|one| one.member_id).collect()
        }
        MemberKind::Share => {
            let request = ShareGroupDescribeRequest::default().with_group_ids(ids);
            let groups = link.call(DESCRIBE_VERSION, &request).await?.groups;
            groups.into_iter().flat_map(|group| group.members).map(|one| one.member_id).collect()
        }
    })
}
