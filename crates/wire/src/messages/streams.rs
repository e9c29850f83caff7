//! The messages of streams groups (KIP-1071), and of their topology descriptions (KIP-1331).
//!
//! In a heartbeat and in its response, `None` means "unchanged since the last one".

use kafka_protocol::protocol::StrBytes;

use super::declare::{api_messages, structures};

api_messages!(
    StreamsGroupHeartbeat,
    0..=1,
    StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse
);
api_messages!(
    StreamsGroupDescribe,
    0..=1,
    StreamsGroupDescribeRequest,
    StreamsGroupDescribeResponse
);
api_messages!(
    StreamsGroupTopologyDescriptionUpdate,
    0..=0,
    StreamsGroupTopologyDescriptionUpdateRequest,
    StreamsGroupTopologyDescriptionUpdateResponse
);

structures! {
    /// A member joins (epoch 0), stays, or leaves (-1; -2 for a static member that will return).
    struct StreamsGroupHeartbeatRequest {
        group_id: StrBytes,
        member_id: StrBytes,
        member_epoch: i32,
        endpoint_information_epoch: i32,
        instance_id: Option<StrBytes>,
        rack_id: Option<StrBytes>,
        rebalance_timeout_ms: i32 = -1,
        topology: Option<WireTopology>,
        active_tasks: Option<Vec<WireTaskIds>>,
        standby_tasks: Option<Vec<WireTaskIds>>,
        warmup_tasks: Option<Vec<WireTaskIds>>,
        process_id: Option<StrBytes>,
        user_endpoint: Option<WireEndpoint>,
        client_tags: Option<Vec<WireKeyValue>>,
        task_offsets: Option<Vec<WireTaskOffset>>,
        task_end_offsets: Option<Vec<WireTaskOffset>>,
        shutdown_application: bool,
    }

    /// The topology with which a member joins.
    struct WireTopology {
        epoch: i32,
        subtopologies: Vec<WireSubtopology>,
    }

    /// The topics of one subtopology.
    struct WireSubtopology {
        subtopology_id: StrBytes,
        source_topics: Vec<StrBytes>,
        source_topic_regex: Vec<StrBytes>,
        state_changelog_topics: Vec<WireInternalTopic>,
        repartition_sink_topics: Vec<StrBytes>,
        repartition_source_topics: Vec<WireInternalTopic>,
        copartition_groups: Vec<WireCopartitionGroup>,
    }

    /// Topics that need equal partition counts, as indices into the lists of their subtopology.
    struct WireCopartitionGroup {
        source_topics: Vec<i16>,
        source_topic_regex: Vec<i16>,
        repartition_source_topics: Vec<i16>,
    }

    /// An internal topic. A number of 0 leaves the choice to the broker.
    struct WireInternalTopic {
        name: StrBytes,
        partitions: i32,
        replication_factor: i16,
        topic_configs: Vec<WireKeyValue>,
    }

    /// A topic config or a client tag.
    struct WireKeyValue {
        key: StrBytes,
        value: StrBytes,
    }

    /// Tasks of one subtopology.
    struct WireTaskIds {
        subtopology_id: StrBytes,
        partitions: Vec<i32>,
    }

    /// The address at which a member answers interactive queries.
    struct WireEndpoint {
        host: StrBytes,
        port: u16,
    }

    /// The sum of the changelog offsets of a task.
    struct WireTaskOffset {
        subtopology_id: StrBytes,
        partition: i32,
        offset: i64,
    }

    /// The epoch and the tasks of a member.
    struct StreamsGroupHeartbeatResponse {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<StrBytes>,
        member_id: StrBytes,
        member_epoch: i32,
        heartbeat_interval_ms: i32,
        acceptable_recovery_lag_legacy: i32 => until(0),
        task_offset_interval_ms: i32,
        acceptable_recovery_lag: i64 = -1 => since(1),
        status: Option<Vec<WireStatus>> = Some(Vec::new()),
        active_tasks: Option<Vec<WireTaskIds>>,
        standby_tasks: Option<Vec<WireTaskIds>>,
        warmup_tasks: Option<Vec<WireTaskIds>>,
        topology_description_required: bool => since(1),
        endpoint_information_epoch: i32,
        partitions_by_user_endpoint: Option<Vec<WireEndpointPartitions>>,
    }

    /// A condition of the group that its members must know, such as a missing source topic.
    struct WireStatus {
        status_code: i8,
        status_detail: StrBytes,
    }

    /// The partitions whose state is at an endpoint.
    struct WireEndpointPartitions {
        user_endpoint: WireEndpoint,
        active_partitions: Vec<WireTopicPartitions>,
        standby_partitions: Vec<WireTopicPartitions>,
    }

    /// Partitions of one topic.
    struct WireTopicPartitions {
        topic: StrBytes,
        partitions: Vec<i32>,
    }

    /// Asks for the state of groups.
    struct StreamsGroupDescribeRequest {
        group_ids: Vec<StrBytes>,
        include_authorized_operations: bool,
        include_topology_description: bool => since(1),
    }

    /// An entry for each group.
    struct StreamsGroupDescribeResponse {
        throttle_time_ms: i32,
        groups: Vec<WireStreamsGroup>,
    }

    /// A described group, or its error.
    struct WireStreamsGroup {
        error_code: i16,
        error_message: Option<StrBytes>,
        group_id: StrBytes,
        group_state: StrBytes,
        group_epoch: i32,
        assignment_epoch: i32,
        topology: Option<WireDescribedTopology>,
        members: Vec<WireStreamsMember>,
        authorized_operations: i32 = i32::MIN,
        topology_description: Option<WireTopologyDescription> => since(1),
        topology_description_status: i8 => since(1),
        assignor_name: Option<StrBytes> => since(1),
    }

    /// The topology of a described group.
    struct WireDescribedTopology {
        epoch: i32,
        subtopologies: Option<Vec<WireDescribedSubtopology>>,
    }

    /// A subtopology whose patterns are resolved to topics.
    struct WireDescribedSubtopology {
        subtopology_id: StrBytes,
        source_topics: Vec<StrBytes>,
        repartition_sink_topics: Vec<StrBytes>,
        state_changelog_topics: Vec<WireInternalTopic>,
        repartition_source_topics: Vec<WireInternalTopic>,
    }

    /// A member of a described group.
    struct WireStreamsMember {
        member_id: StrBytes,
        member_epoch: i32,
        instance_id: Option<StrBytes>,
        rack_id: Option<StrBytes>,
        client_id: StrBytes,
        client_host: StrBytes,
        topology_epoch: i32,
        process_id: StrBytes,
        user_endpoint: Option<WireEndpoint>,
        client_tags: Vec<WireKeyValue>,
        task_offsets: Vec<WireTaskOffset>,
        task_end_offsets: Vec<WireTaskOffset>,
        assignment: WireTaskAssignment,
        target_assignment: WireTaskAssignment,
        is_classic: bool,
    }

    /// The tasks of a member, by role.
    struct WireTaskAssignment {
        active_tasks: Vec<WireTaskIds>,
        standby_tasks: Vec<WireTaskIds>,
        warmup_tasks: Vec<WireTaskIds>,
    }

    /// A member sends the description for which a heartbeat's response asked.
    struct StreamsGroupTopologyDescriptionUpdateRequest {
        group_id: StrBytes,
        member_id: StrBytes,
        topology_epoch: i32,
        topology_description: WireTopologyDescription,
    }

    /// Whether the description was accepted.
    struct StreamsGroupTopologyDescriptionUpdateResponse {
        throttle_time_ms: i32,
        error_code: i16,
        error_message: Option<StrBytes>,
    }

    /// The graph of an application's processors.
    struct WireTopologyDescription {
        subtopologies: Vec<WireSubtopologyNodes>,
        global_stores: Vec<WireGlobalStore>,
    }

    /// The nodes of one subtopology.
    struct WireSubtopologyNodes {
        subtopology_id: StrBytes,
        nodes: Vec<WireTopologyNode>,
    }

    /// A source (type 1), a processor (2) or a sink (3).
    struct WireTopologyNode {
        name: StrBytes,
        node_type: i8,
        source_topics: Vec<StrBytes>,
        sink_topic: Option<StrBytes>,
        stores: Vec<StrBytes>,
        successors: Vec<StrBytes>,
    }

    /// The two nodes that fill a global store.
    struct WireGlobalStore {
        source: WireTopologyNode,
        processor: WireTopologyNode,
    }
}
