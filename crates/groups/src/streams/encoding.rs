//! The bytes of the values of Streams groups: in the replicated state, and between brokers.

use ottla_format::codec::{self, ByteReader};
use ottla_format::wire_value::{WireValue, wire_enum, wire_struct};
use ottla_model::ClientKey;

use super::assignor::{TaskOffsets, TaskRoles};
use super::tasks::MemberTasks;
use super::topology::StreamsTask;
use super::{
    DescribedStreamsMember, EndpointPartitions, ProcessChanges, StreamsGroupDescription,
    StreamsGroupState, StreamsHeartbeat, StreamsLeave, StreamsProfile, StreamsProgress,
    StreamsStatus, StreamsStatusKind, UserEndpoint,
};

// These are stored, so another field needs another version in `metadata`.
wire_struct!(StreamsTask { subtopology, partition });
wire_struct!(TaskRoles { active, standby, warmup });
wire_struct!(MemberTasks { epoch, confirmed_epoch, assigned, revoking, active_since, target });
wire_struct!(UserEndpoint { host, port });
wire_struct!(StreamsProfile { process_id, rack, endpoint, tags, topology_epoch, version });

wire_struct!(StreamsHeartbeat {
    member, instance_id, client_id, client_host, version, rebalance_timeout_ms, topology, process, owned,
    task_offsets, task_end_offsets, endpoints_epoch, requests_shutdown
    ; client: ClientKey::NONE
});
wire_struct!(ProcessChanges { id, rack, endpoint, tags });
wire_struct!(StreamsLeave { member, requests_shutdown });
wire_struct!(StreamsProgress {
    epoch,
    assigned,
    statuses,
    endpoints_epoch,
    endpoints,
    missing_topics
});
wire_struct!(StreamsStatus { kind, detail });
wire_enum!(StreamsStatusKind, "status of a Streams group", {
    0 StaleTopology, 1 MissingSourceTopics, 2 IncorrectlyPartitionedTopics, 3 MissingInternalTopics,
    4 ShutdownApplication, 5 AssignmentDelayed, 6 MissingClientTags,
});
wire_struct!(EndpointPartitions { endpoint, active, standby });
wire_struct!(TaskOffsets { offsets, end_offsets });
wire_struct!(StreamsGroupDescription { state, epoch, topology, status, members });
wire_struct!(DescribedStreamsMember {
    member_id,
    instance_id,
    client_id,
    client_host,
    epoch,
    profile,
    offsets,
    assigned,
    target
});
wire_enum!(StreamsGroupState, "state of a Streams group", {
    1 Empty, 2 NotReady, 3 Assigning, 4 Reconciling, 5 Stable,
});

impl WireValue for Box<StreamsHeartbeat> {
    fn put(&self, out: &mut Vec<u8>) {
        StreamsHeartbeat::put(self, out);
    }

    fn read(r: &mut ByteReader<'_>, what: &'static str) -> codec::Result<Self> {
        StreamsHeartbeat::read(r, what).map(Self::new)
    }
}
