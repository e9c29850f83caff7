//! The leaders of partitions. Clients send records and fetches only to the broker that Metadata names, so a broker that
//! is listed and does not work stops its partitions.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};

use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_model::TopicId;
use uuid::Uuid;

use super::client::{Client, PARTITIONS};
use super::connection::Connection;

/// The address of each partition's leader. A partition without a leader is missing.
pub type Leaders = BTreeMap<i32, SocketAddr>;

/// A connection to a broker, and the partitions that it leads.
pub struct LeaderConnection {
    pub connection: Connection,
    pub partitions: Vec<i32>,
}

/// Asks the broker of a connection for the leaders of a topic.
pub async fn find_leaders(
    client: &Client,
    connection: &mut Connection,
    topic: TopicId,
) -> io::Result<Leaders> {
    if client.is_pinned() {
        return Ok((0..PARTITIONS).map(|partition| (partition, connection.server)).collect());
    }
    let asked =
        MetadataRequestTopic::default().with_name(None).with_topic_id(Uuid::from_u128(topic.0));
    let request = MetadataRequest::default().with_topics(Some(vec![asked]));
    let response = connection.call(12, &request).await?;
    let found = response.topics.first().ok_or(io::ErrorKind::InvalidData)?;
    client.check("metadata", topic, found.error_code)?;
    let mut leaders = Leaders::new();
    for partition in &found.partitions {
        let leader = response.brokers.iter().find(|broker| broker.node_id == partition.leader_id);
        if let Some(leader) = leader {
            leaders.insert(partition.partition_index, address(&leader.host, leader.port)?);
        }
    }
    Ok(leaders)
}

/// The leader of one partition.
pub fn leader_of(leaders: &Leaders, partition: i32) -> io::Result<SocketAddr> {
    let leader = leaders.get(&partition).copied();
    leader.ok_or_else(|| io::Error::other(format!("partition {partition} has no leader")))
}

/// Connects to the leaders of some partitions, as the broker of `bootstrap` names them.
pub async fn connect_to_leaders(
    client: &Client,
    mut bootstrap: Connection,
    topic: TopicId,
    partitions: impl Iterator<Item = i32>,
) -> io::Result<Vec<LeaderConnection>> {
    let leaders = find_leaders(client, &mut bootstrap, topic).await?;
    let mut led = BTreeMap::<SocketAddr, Vec<i32>>::new();
    for partition in partitions {
        led.entry(leader_of(&leaders, partition)?).or_default().push(partition);
    }
    let mut connections = Vec::new();
    if let Some(partitions) = led.remove(&bootstrap.server) {
        connections.push(LeaderConnection { connection: bootstrap, partitions });
    }
    for (leader, partitions) in led {
        connections.push(LeaderConnection { connection: client.open(leader).await?, partitions });
    }
    Ok(connections)
}

/// The address of a broker in a response.
pub fn address(host: &str, port: i32) -> io::Result<SocketAddr> {
    let host: IpAddr = host.parse().map_err(io::Error::other)?;
    Ok(SocketAddr::new(host, u16::try_from(port).map_err(io::Error::other)?))
}
