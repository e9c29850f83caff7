//! The APIs of streams groups, for the probe of [`super::apis`].

use ottla_model::AclOperation::{Describe, Read};
use ottla_wire::messages::{
    StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest,
    StreamsGroupTopologyDescriptionUpdateRequest,
};

use super::apis::{RightsProbe, Subject, group, topic};
use super::{add, text};

pub(super) async fn check_streams_groups(probe: &mut RightsProbe) {
    let join = |request: &mut StreamsGroupHeartbeatRequest, subject: Subject| {
        request.group_id = text(subject.name);
        request.member_id = text("m");
        request.process_id = Some(text("p"));
        request.rebalance_timeout_ms = 60_000;
        request.active_tasks = Some(Vec::new());
        request.standby_tasks = Some(Vec::new());
        request.warmup_tasks = Some(Vec::new());
        let subtopology = add(&mut request.topology.get_or_insert_default().subtopologies);
        subtopology.subtopology_id = text("0");
        subtopology.source_topics.push(text(subject.name));
    };
    probe.check(&[group(Read), topic(Describe)], join).await;
    let describe = |request: &mut StreamsGroupDescribeRequest, subject: Subject| {
        request.group_ids.push(text(subject.name));
    };
    probe.check(&[group(Describe)], describe).await;
    let update = |request: &mut StreamsGroupTopologyDescriptionUpdateRequest, subject: Subject| {
        request.group_id = text(subject.name);
        request.member_id = text("m");
    };
    probe.check(&[group(Read)], update).await;
}
