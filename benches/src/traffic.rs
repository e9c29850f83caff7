//! The bytes that processes send to each other, by the kernel's counters of their TCP connections.
//!
//! `ss` (iproute2) reads the counters, so nothing stands in the measured path, and the method is the
//! same for every server. It counts the payload of TCP in both directions, without retransmissions. A
//! connection counts only while it is open.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::process;
use tokio::process::Command;

const LISTED_WITHIN: Duration = Duration::from_secs(30);

/// The local port and the peer's port of a socket. All servers listen on one address.
type Ports = (u16, u16);

/// The bytes that each end of a connection between the processes has received.
#[derive(Debug)]
pub struct Traffic(BTreeMap<Ports, u64>);

impl Traffic {
    /// The counters now. Fails when the processes have no connection to each other.
    pub async fn between(process_ids: &[u32]) -> Result<Self> {
        let mut ss = Command::new("ss");
        ss.args(["--tcp", "--info", "--numeric", "--processes", "--no-header", "--oneline"]);
        ss.args(["state", "established", "dst", "127.0.0.1"]);
        let listing = process::run(ss, LISTED_WITHIN).await.context("run ss, of iproute2")?;
        Self::parse(&listing, process_ids)
    }

    fn parse(listing: &str, process_ids: &[u32]) -> Result<Self> {
        let mut sockets = BTreeMap::new();
        for line in listing.lines() {
            if let Some(owner) = process_ids.iter().find(|id| line.contains(&format!("pid={id},")))
            {
                let (ports, received) =
                    socket(line).with_context(|| format!("unexpected line of ss: {line}"))?;
                sockets.insert(ports, (owner, received));
            }
        }
        let mut between = BTreeMap::new();
        for (&(local, peer), &(owner, received)) in &sockets {
            // A node of Kafka also connects to itself.
            if sockets.get(&(peer, local)).is_some_and(|&(other, _)| other != owner) {
                between.insert((local, peer), received);
            }
        }
        ensure!(
            !between.is_empty(),
            "ss shows no connection between the processes {process_ids:?}"
        );
        Ok(Self(between))
    }

    /// The bytes since an earlier reading. A connection that was opened meanwhile counts in full.
    pub fn bytes_since(&self, earlier: &Self) -> u64 {
        let grown = self.0.iter().map(|(ports, &received)| {
            // A smaller counter is that of a new connection with the same ports.
            received.checked_sub(earlier.0.get(ports).copied().unwrap_or(0)).unwrap_or(received)
        });
        grown.sum()
    }
}

/// The ports and the received bytes in a line of `ss`, which leaves out a counter of zero.
fn socket(line: &str) -> Option<(Ports, u64)> {
    // The lengths of two queues stand before the addresses.
    let mut fields = line.split_whitespace().skip(2);
    let mut port = || fields.next()?.rsplit_once(':')?.1.parse::<u16>().ok();
    let ports = (port()?, port()?);
    let received = fields.find_map(|field| field.strip_prefix("bytes_received:"));
    Some((ports, received.unwrap_or("0").parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODES: [u32; 2] = [1, 2];

    /// Both ends of a connection, one of them as a JVM's. The first end alone has received bytes.
    fn connection([a, b]: [(u32, u16); 2], received: u64) -> String {
        format!(
            "0 0 127.0.0.1:{} 127.0.0.1:{} users:((\"a b\",pid={},fd=5)) bytes_received:{received} segs_in:3\n\
             0 0 [::ffff:127.0.0.1]:{} [::ffff:127.0.0.1]:{} users:((\"java\",pid={},fd=4)) bytes_sent:{received}\n",
            a.1, b.1, a.0, b.1, a.1, b.0
        )
    }

    #[test]
    fn only_connections_between_two_nodes_count() -> Result<()> {
        let earlier = Traffic::parse(&connection([(1, 9092), (2, 40_000)], 100), &NODES)?;
        let listing = [
            connection([(1, 9092), (2, 40_000)], 130),
            connection([(2, 40_001), (1, 9092)], 4),
            // A client, whose id begins like that of a node, and a node's connection to itself.
            connection([(1, 9092), (21, 40_002)], 1_000),
            connection([(1, 9093), (1, 40_003)], 1_000),
        ];
        assert_eq!(Traffic::parse(&listing.concat(), &NODES)?.bytes_since(&earlier), 30 + 4);
        Ok(())
    }

    #[test]
    fn a_listing_without_the_nodes_is_an_error_and_not_zero_bytes() {
        assert!(Traffic::parse(&connection([(7, 9092), (8, 40_000)], 1), &NODES).is_err());
        assert!(Traffic::parse("users:((\"a\",pid=1,fd=5))", &NODES).is_err());
    }
}
