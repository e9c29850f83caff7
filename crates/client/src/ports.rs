//! The service behind a port that has not answered as a command expected.
//!
//! A node has three neighbouring ports, and operators mix them up. The first bytes of an answer often name the service.
//! A Kafka listener and most TLS servers close the connection without a word, though. So a probe sends one harmless
//! question in each protocol, on connections of its own.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use ottla_env::{Random, VitalTasks, net};
use ottla_model::HostPort;
use ottla_rpc::{COMMAND_NODE_ID, LocalNode, NodeTransport, PeerNode, Peers};
use ottla_telemetry::Metrics;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::limits::{PROBE_ANSWER_BYTES_MAX, PROBE_OF_EXPECTED_WITHIN, PROBE_WITHIN};

/// ApiVersions v0 without a client id. Its correlation id is `ottl`.
const KAFKA_QUESTION: &[u8] = b"\0\0\0\x0a\0\x12\0\0ottl\xff\xff";

/// A TLS 1.2 ClientHello with one cipher suite. A server accepts or refuses it in a TLS record.
const TLS_QUESTION: &[u8] = b"\x16\x03\x01\0\x2d\x01\0\0\x29\x03\x03\
    ottla asks which port this is...\0\0\x02\xc0\x2f\x01\0";

/// A service that a port can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortKind {
    /// A broker's listener for clients.
    Kafka,
    /// A node's admin listener.
    Admin,
    /// A node's listener for other nodes.
    Node,
    /// Any service behind TLS.
    Tls,
    /// An HTTP server of another program.
    OtherHttp,
    /// An SSH server.
    Ssh,
}

impl PortKind {
    /// The service that begins an answer with these bytes, if it is no Kafka listener. Only [`Self::probe`] tells
    /// Ottla's HTTP listeners from others.
    pub fn of_answer(answer: &[u8]) -> Option<Self> {
        match answer {
            // An alert, or a ServerHello.
            [0x15, 3, 0..=4, ..] | [0x16, 3, 0..=4, _, _, 2, ..] => Some(Self::Tls),
            [b'S', b'S', b'H', b'-', ..] => Some(Self::Ssh),
            // Web servers explain a plain request to their TLS port in plain HTTP.
            _ if answer.starts_with(b"HTTP/")
                && answer.get(9..12) == Some(b"400")
                && has(answer, "HTTPS") =>
            {
                Some(Self::Tls)
            }
            _ if answer.starts_with(b"HTTP") || is_http2(answer) => Some(Self::OtherHttp),
            _ => None,
        }
    }

    /// Asks a port for its service. The `expected` one is asked first, so a slow node gets no foreign bytes. `None`:
    /// the port is closed, silent, or speaks another protocol.
    pub async fn probe(address: &HostPort, expected: Self) -> Option<Self> {
        if expected != Self::Node
            && let Some(found) = ask(address, expected, PROBE_OF_EXPECTED_WITHIN).await
        {
            return Some(found);
        }
        let questions = [Self::Kafka, Self::Admin, Self::Tls].into_iter();
        let mut answers: FuturesUnordered<_> =
            questions.map(|protocol| ask(address, protocol, PROBE_WITHIN)).collect();
        let mut tls = None;
        while let Some(answer) = answers.next().await {
            match answer {
                // An admin listener with a certificate answers in plaintext too.
                Some(Self::Tls) => tls = answer,
                Some(_) => return answer,
                None => {}
            }
        }
        tls
    }

    /// The error about an address that has this service in place of the `expected` one, with the flag to use.
    pub fn instead_of(self, expected: Self, address: &HostPort) -> String {
        let right = match expected {
            Self::Kafka => "pass the Kafka port (9092 by default) to --bootstrap",
            Self::Node => "pass the RPC port (9093 by default) to --controllers",
            _ => "pass the admin port (9094 by default) to --admin",
        };
        let other = match self {
            Self::Kafka => format!(", or use --bootstrap {address}"),
            Self::Admin => format!(", or use --admin {address}"),
            Self::Tls if expected == Self::Node => {
                "; if that port requires TLS, pass a node's settings with --config, or use --admin \
                 as a super user"
                    .to_owned()
            }
            Self::Tls => {
                return format!(
                    "wrong port: {address} is {}, and the command has no TLS; pass --tls-ca, --tls \
                     or --command-config, or else {right}",
                    self.name()
                );
            }
            Self::Node | Self::OtherHttp | Self::Ssh => String::new(),
        };
        format!("wrong port: {address} is {}, not {}; {right}{other}", self.name(), expected.name())
    }

    fn name(self) -> &'static str {
        match self {
            Self::Kafka => "a Kafka listener",
            Self::Admin => "an admin listener (HTTP)",
            Self::Node => "the RPC listener for other nodes",
            Self::Tls => "a TLS server",
            Self::OtherHttp => "an HTTP server of another program",
            Self::Ssh => "an SSH server",
        }
    }
}

/// Whether an answer begins with the SETTINGS frame of an HTTP/2 server.
fn is_http2(answer: &[u8]) -> bool {
    matches!(answer, [0, 0, _, 4, 0, 0, 0, 0, 0, ..])
}

fn has(answer: &[u8], text: &str) -> bool {
    answer.windows(text.len()).any(|window| window == text.as_bytes())
}

/// Sends the question of one protocol.
async fn ask(address: &HostPort, protocol: PortKind, within: Duration) -> Option<PortKind> {
    let http = format!("GET /metrics HTTP/1.0\r\nhost: {address}\r\n\r\n");
    let question = match protocol {
        PortKind::Kafka => KAFKA_QUESTION,
        PortKind::Tls => TLS_QUESTION,
        _ => http.as_bytes(),
    };
    let is_kafka = |answer: &[u8]| answer.get(4..8) == KAFKA_QUESTION.get(8..12);
    let is_admin = |answer: &[u8]| has(answer, "\n# TYPE ottla_");
    let mut answer = Vec::new();
    let exchange = async {
        let mut socket = net::connect_host(&address.host, address.port).await?;
        socket.write_all(question).await?;
        let mut socket = socket.take(PROBE_ANSWER_BYTES_MAX);
        // Nine bytes decide, except between HTTP servers.
        while (answer.len() < 9 || (answer.starts_with(b"HTTP") && !is_admin(&answer)))
            && socket.read_buf(&mut answer).await? > 0
        {}
        Ok::<(), std::io::Error>(())
    };
    // The bytes before an error or a silence count too.
    let _ = timeout(within, exchange).await;
    match PortKind::of_answer(&answer) {
        _ if is_kafka(&answer) => Some(PortKind::Kafka),
        _ if is_admin(&answer) => Some(PortKind::Admin),
        _ if is_http2(&answer) && node_at(address, &NodeTransport::Plaintext).await.is_some() => {
            Some(PortKind::Node)
        }
        // An admin listener refuses the other questions as any HTTP server does.
        Some(PortKind::OtherHttp) if protocol != PortKind::Admin => None,
        found => found,
    }
}

/// Asks who is at an address, whatever its cluster. `None`: nobody answers.
pub async fn node_at(address: &HostPort, transport: &NodeTransport) -> Option<PeerNode> {
    unjoined_peers(transport).identify(address, transport.connect_timeout()).await.ok()
}

/// Connections of a process that belongs to no cluster.
pub fn unjoined_peers(transport: &NodeTransport) -> Peers {
    Peers::new(
        LocalNode::new(COMMAND_NODE_ID, None).with_transport(transport.clone()),
        Metrics::new(),
        VitalTasks::default(),
        Random::system(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_questions_have_the_lengths_that_they_state() {
        assert_eq!(KAFKA_QUESTION.len(), 4 + usize::from(KAFKA_QUESTION[3]));
        assert_eq!(TLS_QUESTION.len(), 5 + usize::from(TLS_QUESTION[4]));
        assert_eq!(TLS_QUESTION.len(), 9 + usize::from(TLS_QUESTION[8]));
    }

    #[test]
    fn the_first_bytes_name_a_service() {
        let go = b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.";
        for (answer, expected) in [
            (&b"HTTP"[..], Some(PortKind::OtherHttp)),
            (b"HTTP/1.1 404 Not Found\r\n\r\nuse HTTPS", Some(PortKind::OtherHttp)),
            (b"\0\0\x12\x04\0\0\0\0\0", Some(PortKind::OtherHttp)),
            (go, Some(PortKind::Tls)),
            (b"\x15\x03\x03\0\x02\x02\x50", Some(PortKind::Tls)),
            (b"SSH-2.0-OpenSSH", Some(PortKind::Ssh)),
            // A Kafka response of 0x1204 bytes, and an echo.
            (b"\0\0\x12\x04\0\0\0\x01\0", None),
            (TLS_QUESTION, None),
            (b"", None),
        ] {
            assert_eq!(PortKind::of_answer(answer), expected, "{answer:?}");
        }
    }

    /// Probes a server that answers the questions with this first byte, and closes all other connections.
    async fn probed(first: u8, answer: &[u8], expected: PortKind) -> Option<PortKind> {
        let listener = net::listen(([127, 0, 0, 1], 0).into()).unwrap();
        let address = HostPort::new("127.0.0.1", listener.local_addr().unwrap().port());
        let serve = async {
            loop {
                let (mut socket, _) = listener.accept().await.unwrap();
                let mut question = Vec::with_capacity(1_024);
                if socket.read_buf(&mut question).await.is_ok() && question.first() == Some(&first)
                {
                    let _ = socket.write_all(answer).await;
                }
            }
        };
        tokio::select! {
            biased;
            found = PortKind::probe(&address, expected) => found,
            () = serve => None,
        }
    }

    #[tokio::test]
    async fn a_server_that_closes_without_a_word_is_asked_in_its_own_protocol() {
        let metrics = b"HTTP/1.0 200 OK\r\n\r\n# HELP ottla_a b\n# TYPE ottla_a gauge\n";
        for (first, answer, kind) in [
            (0, &b"\0\0\0\x0aottl\0\0\0\0\0\0"[..], Some(PortKind::Kafka)),
            (0x16, b"\x15\x03\x03\0\x02\x02\x28", Some(PortKind::Tls)),
            (b'G', metrics, Some(PortKind::Admin)),
            (b'G', b"HTTP/1.0 200 OK\r\n\r\n# TYPE go_threads gauge\n", Some(PortKind::OtherHttp)),
            (b'G', b"-ERR unknown command\r\n", None),
        ] {
            for expected in [PortKind::Kafka, PortKind::Admin, PortKind::Node] {
                assert_eq!(probed(first, answer, expected).await, kind, "{expected:?}");
            }
        }
    }
}
