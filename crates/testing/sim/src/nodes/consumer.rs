//! Members of a consumer group: they share the partitions, read each from the committed offset on,
//! and commit what they have read. With a new assignment a member gives up all its partitions and begins again, by both
//! protocols.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    FindCoordinatorRequest, GroupId, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse,
    OffsetCommitRequest, OffsetFetchRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::StrBytes;
use ottla_model::{Offset, PartitionIndex, TopicId};
use tokio::time::Instant;

use super::client::{Client, ClientEvent, GROUP, PARTITIONS, TOPIC, refused, topic_name};
use super::connection::Connection;
use super::fetch::{Positions, fetch, is_out_of_range, skip_to_log_start};
use super::heartbeats::consumer_heartbeat;
use super::leaders::{address, connect_to_leaders};

const SESSION_MS: i32 = 10_000;
const HEARTBEAT: Duration = Duration::from_secs(3);

/// Kafka's error codes that a member handles itself.
const UNKNOWN_MEMBER_ID: i16 = 25;
const MEMBER_ID_REQUIRED: i16 = 79;

/// A member of the only group.
pub struct Member {
    client: Client,
    number: u64,
    id: StrBytes,
    /// In the consumer protocol, its member epoch.
    generation: i32,
}

fn group() -> GroupId {
    GroupId(StrBytes::from_static_str(GROUP))
}

/// Connects to the broker that coordinates the group.
async fn find_coordinator(client: &Client, connection: &mut Connection) -> io::Result<Connection> {
    let request = FindCoordinatorRequest::default().with_key(group().0);
    let response = connection.call(3, &request).await?;
    if response.error_code != 0 {
        return Err(refused("find coordinator", response.error_code));
    }
    client.open(address(&response.host, response.port)?).await
}

impl Member {
    pub fn new(client: Client, number: u64) -> Self {
        let (id, generation) = match client.has_consumer_protocol() {
            true => (StrBytes::from_string(format!("member-{number}")), 0),
            false => (StrBytes::default(), -1),
        };
        Self { client, number, id, generation }
    }

    /// Reads until consumers must stop.
    pub async fn run(mut self) {
        let _running = self.client.count();
        let mut must_reset = false;
        while let Err(error) = self.serve_connection(must_reset).await {
            must_reset |= is_out_of_range(&error);
            self.client.trace.note(format_args!("member {}: {error}", self.number));
            self.client.pause(500).await;
        }
    }

    async fn serve_connection(&mut self, must_reset: bool) -> io::Result<()> {
        let mut bootstrap = self.client.connect().await?;
        let topic = self.client.topic(&mut bootstrap, TOPIC).await?;
        let mut connection = find_coordinator(&self.client, &mut bootstrap).await?;
        let partitions = self.assignment(&mut connection, topic).await?;
        let mut positions = self.resume(&mut connection, &partitions).await?;
        if self.client.has_trims() || must_reset {
            // Records that expire stay until the group has consumed them. Deleted ones do not. Nor do those below a
            // commit that timed out and was applied late, after which this member commits a lower offset.
            skip_to_log_start(&mut bootstrap, &mut positions).await?;
        }
        let owned = positions.keys().copied();
        let mut leaders = connect_to_leaders(&self.client, bootstrap, topic, owned).await?;
        let mut heartbeat_at = Instant::now() + HEARTBEAT;
        while !self.client.may_consumers_stop() {
            if fetch((&self.client, self.number), &mut leaders, topic, &mut positions).await? {
                self.commit(&mut connection, &positions).await?;
            }
            if Instant::now() >= heartbeat_at {
                self.heartbeat(&mut connection, topic, &partitions).await?;
                heartbeat_at = Instant::now() + HEARTBEAT;
            }
            self.client.rest(200).await;
            self.client.stay(0.02)?;
        }
        Ok(())
    }

    /// Returns the partitions that a member without any gets.
    async fn assignment(
        &mut self,
        connection: &mut Connection,
        topic: TopicId,
    ) -> io::Result<Vec<i32>> {
        let partitions = if self.client.has_consumer_protocol() {
            consumer_heartbeat(connection, (&self.id, &mut self.generation), topic, &[]).await?
        } else {
            let joined = self.join(connection).await?;
            self.sync(connection, &joined).await?
        };
        for partition in &partitions {
            let (generation, partition) = (self.generation, PartitionIndex(*partition));
            self.client.record(ClientEvent::Owns { generation, partition, member: self.number });
        }
        Ok(partitions)
    }

    async fn join(&mut self, connection: &mut Connection) -> io::Result<JoinGroupResponse> {
        let protocol = JoinGroupRequestProtocol::default()
            .with_name(StrBytes::from_static_str("range"))
            .with_metadata(Bytes::from_static(&[0; 10]));
        let mut request = JoinGroupRequest::default()
            .with_group_id(group())
            .with_member_id(self.id.clone())
            .with_session_timeout_ms(SESSION_MS)
            .with_rebalance_timeout_ms(SESSION_MS)
            .with_protocol_type(StrBytes::from_static_str("consumer"))
            .with_protocols(vec![protocol]);
        let mut response = connection.call(7, &request).await?;
        if response.error_code == MEMBER_ID_REQUIRED {
            request.member_id = response.member_id;
            response = connection.call(7, &request).await?;
        }
        if response.error_code == UNKNOWN_MEMBER_ID {
            self.id = StrBytes::default();
        }
        if response.error_code != 0 {
            return Err(refused("join", response.error_code));
        }
        (self.id, self.generation) = (response.member_id.clone(), response.generation_id);
        Ok(response)
    }

    /// Returns the partitions that the leader assigns to this member. The leader may be this member.
    async fn sync(
        &self,
        connection: &mut Connection,
        joined: &JoinGroupResponse,
    ) -> io::Result<Vec<i32>> {
        let members = joined.members.len().max(1);
        let assignment = |(at, member): (usize, StrBytes)| {
            let own = (0..PARTITIONS).filter(|partition| *partition as usize % members == at);
            let bytes: Vec<u8> = own.map(|partition| partition as u8).collect();
            SyncGroupRequestAssignment::default()
                .with_member_id(member)
                .with_assignment(bytes.into())
        };
        let members = joined.members.iter().map(|member| member.member_id.clone());
        let request = SyncGroupRequest::default()
            .with_group_id(group())
            .with_generation_id(self.generation)
            .with_member_id(self.id.clone())
            .with_protocol_type(Some(StrBytes::from_static_str("consumer")))
            .with_protocol_name(Some(StrBytes::from_static_str("range")))
            .with_assignments(members.enumerate().map(assignment).collect());
        let response = connection.call(5, &request).await?;
        if response.error_code != 0 {
            return Err(refused("sync", response.error_code));
        }
        Ok(response.assignment.iter().map(|at| i32::from(*at)).collect())
    }

    /// Returns the group's committed offsets in these partitions.
    async fn resume(
        &self,
        connection: &mut Connection,
        partitions: &[i32],
    ) -> io::Result<Positions> {
        let member = self.number;
        for partition in partitions.iter().copied().map(PartitionIndex) {
            self.client.record(ClientEvent::Resumes { partition, member });
        }
        let topic = OffsetFetchRequestTopic::default()
            .with_name(topic_name(TOPIC))
            .with_partition_indexes(partitions.to_vec());
        let request =
            OffsetFetchRequest::default().with_group_id(group()).with_topics(Some(vec![topic]));
        let response = connection.call(7, &request).await?;
        if response.error_code != 0 {
            return Err(refused("fetch offsets", response.error_code));
        }
        let mut positions = Positions::new();
        for found in response.topics.iter().flat_map(|topic| &topic.partitions) {
            if found.error_code != 0 {
                return Err(refused("fetch offsets", found.error_code));
            }
            let committed = (found.committed_offset >= 0).then_some(Offset(found.committed_offset));
            let partition = PartitionIndex(found.partition_index);
            self.client.record(ClientEvent::Resumed { partition, member, committed });
            positions.insert(found.partition_index, committed.unwrap_or(Offset(0)));
        }
        Ok(positions)
    }

    async fn commit(&self, connection: &mut Connection, positions: &Positions) -> io::Result<()> {
        let partition = |(index, position): (&i32, &Offset)| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(*index)
                .with_committed_offset(position.0)
        };
        let topic = OffsetCommitRequestTopic::default()
            .with_name(topic_name(TOPIC))
            .with_partitions(positions.iter().map(partition).collect());
        let request = OffsetCommitRequest::default()
            .with_group_id(group())
            .with_member_id(self.id.clone())
            .with_generation_id_or_member_epoch(self.generation)
            .with_topics(vec![topic]);
        for (index, position) in positions {
            self.client.record(ClientEvent::Commits(PartitionIndex(*index), *position));
        }
        let response = connection.call(9, &request).await?;
        for done in response.topics.iter().flat_map(|topic| &topic.partitions) {
            if done.error_code != 0 {
                return Err(refused("commit offsets", done.error_code));
            }
            let position = positions[&done.partition_index];
            self.client
                .record(ClientEvent::Committed(PartitionIndex(done.partition_index), position));
        }
        Ok(())
    }

    /// Fails when the member has to give up its partitions, or gets more.
    async fn heartbeat(
        &mut self,
        connection: &mut Connection,
        topic: TopicId,
        owned: &[i32],
    ) -> io::Result<()> {
        if self.client.has_consumer_protocol() {
            let member = (&self.id, &mut self.generation);
            let is_same = consumer_heartbeat(connection, member, topic, owned).await? == owned;
            return if is_same { Ok(()) } else { Err(io::Error::other("has other partitions")) };
        }
        let request = HeartbeatRequest::default()
            .with_group_id(group())
            .with_generation_id(self.generation)
            .with_member_id(self.id.clone());
        match connection.call(4, &request).await?.error_code {
            0 => Ok(()),
            code => Err(refused("heartbeat", code)),
        }
    }
}
