//! The rights and the topics that a relay needs in the cluster. Nothing is created or written.

use ottla_cli_kit::target::NodeAddress;
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::topics::visible_configs;
use ottla_library::owned::{OwnedChange, OwnedClient, OwnedVersion};
use ottla_library::{ErrorKind, Ottla};
use ottla_operations::topic_rights::write_obstacle;

use crate::{PendingTopic, PendingTopics, RelayOptions};

/// Fails with a line for each reason why the cluster would stop the relay.
pub(super) async fn check_cluster(
    ottla: &Ottla,
    address: &NodeAddress,
    options: &RelayOptions,
    pending: &PendingTopics,
) -> Result<(), Failure> {
    let mut obstacles = Vec::from_iter(Box::pin(source_obstacle(ottla, &options.name)).await);
    let mut broker = address.broker().await?;
    for topic in options.fixed_topics() {
        obstacles.extend(Box::pin(write_obstacle(&mut broker, topic)).await?);
    }
    // With a dead-letter topic, a refused row does not stop the relay.
    if obstacles.is_empty() && options.dead_letter_topic.is_none() && !pending.is_empty() {
        let mut client = ClusterClient::open(address.broker().await?).await?;
        for (topic, rows) in pending {
            obstacles.extend(match Box::pin(write_obstacle(&mut broker, topic)).await? {
                None => Box::pin(row_obstacle(&mut client, topic, rows)).await?,
                found => found,
            });
        }
    }
    if obstacles.is_empty() { Ok(()) } else { Err(Failure::of_lines(&obstacles)) }
}

/// Opening the source would fence a running relay. A change that expects a version which no source has needs the same right.
async fn source_obstacle(ottla: &Ottla, name: &str) -> Option<String> {
    let mut impossible = OwnedVersion { nonce: u64::MAX, ..OwnedVersion::NONE };
    impossible.revision.0 = 1;
    let outcome =
        OwnedClient::new(ottla).change(name, &OwnedChange::new("source", impossible)).await;
    outcome.is_err_and(|error| error.kind() == ErrorKind::Denied).then(|| {
        format!(
            "this user lacks WRITE on transactional id {name}; grant it with `ottla acl create`"
        )
    })
}

/// The reason why a topic's configs refuse one of the next rows.
async fn row_obstacle(
    client: &mut ClusterClient,
    topic: &str,
    rows: &PendingTopic,
) -> Result<Option<String>, Failure> {
    let configs = match visible_configs(client, topic).await {
        Err(failure) if failure.is_not_found() => return Ok(None),
        configs => configs?,
    };
    let config = |name: &str| configs.get(name)?.value.as_deref();
    let bytes_max = config("max.message.bytes").and_then(|bytes| bytes.parse::<usize>().ok());
    let needs_keys = config("cleanup.policy").is_some_and(|policy| policy.contains("compact"));
    let (row, reason) = match &rows.keyless {
        _ if bytes_max.is_some_and(|bytes_max| rows.largest_bytes > bytes_max) => {
            (&rows.largest, "exceeds the max.message.bytes")
        }
        Some(row) if needs_keys => (row, "lacks a key for the key compaction"),
        _ => return Ok(None),
    };
    Ok(Some(format!(
        "{row} cannot be produced: it {reason} of topic {topic}; change the topic, or pass --dead-letter-topic"
    )))
}
