//! A node pauses with unread requests, or the store stalls. Clients time out and continue (I-LATE).
//!
//! Each scenario leaves one rule alone between the late request and its harm.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_model::{
    BatchProducer, PartitionId, PartitionIndex, ProducerEpoch, ProducerId, Sequence,
};
use ottla_storage::write::AppendError;

use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::client::{Client, ClientEvent, TOPIC, topic_name};
use crate::nodes::connection::Connection;
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::fault_events::Repair;
use crate::nodes::layout::{ClientSet, Layout};
use crate::nodes::world::World;
use crate::protocol::batch::{BatchIdentity, encode};
use crate::protocol::checker::{ProducerKind, Violation};

/// Longer than the time-out of an impatient client, and shorter than a session.
const SHORT_PAUSE_MS: u64 = 4_000;
/// Longer than a session.
const LONG_PAUSE_MS: u64 = 13_000;
/// A worker's transaction is open after a pause, whatever its length.
const OPEN_FOR_MS: i32 = 60_000;
/// The wait of the producer that gives up.
const PRODUCE_TIMEOUT: Duration = Duration::from_millis(1_200);
/// Its number, which no other producer has.
const IMPATIENT_PRODUCER: u64 = 900;

const fn scenario(
    name: &'static str,
    run: fn(&mut World) -> Result<(), Violation>,
    defect: (RuleDefect, &'static str),
) -> Scenario {
    Scenario { name, layout, run, defect: Some(defect) }
}

pub(super) const SCENARIOS: &[Scenario] = &[
    scenario(
        "end_in_paused_broker",
        |world| world.pause_with_commit(SHORT_PAUSE_MS, Sign::Pause),
        (RuleDefect::PauseNotNoticed, "T1"),
    ),
    scenario(
        "end_in_suspended_broker",
        |world| world.pause_with_commit(SHORT_PAUSE_MS, Sign::Close),
        (RuleDefect::CloseNotNoticed, "T1"),
    ),
    scenario(
        "end_in_fenced_broker",
        |world| world.pause_with_commit(LONG_PAUSE_MS, Sign::Epoch),
        (RuleDefect::EpochNotCarried, "T1"),
    ),
    scenario(
        "batch_in_paused_broker",
        |world| world.give_up_batch(ProducerKind::Plain, World::pause_first_broker),
        (RuleDefect::PauseNotNoticed, "D6"),
    ),
    scenario(
        "batch_in_paused_leader",
        |world| world.give_up_batch(ProducerKind::Idempotent, World::pause_controller),
        (RuleDefect::PauseNotNoticed, "D6"),
    ),
    scenario(
        "batch_in_stalled_store",
        |world| world.give_up_batch(ProducerKind::Idempotent, World::stall_store),
        (RuleDefect::CloseNotNoticed, "D6"),
    ),
];

/// The only sign by which a broker can tell that a request is late.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sign {
    /// Its clock has jumped.
    Pause,
    /// The client has closed its connection.
    Close,
    /// Its session has ended.
    Epoch,
}

fn layout() -> Layout {
    small_cluster(1, ClientSet::Producers)
}

/// Sends a batch while nothing can be committed, and gives it up. For the checker it is not stored.
async fn give_up(client: Client, broker: SocketAddr, kind: ProducerKind) -> io::Result<Connection> {
    let mut connection = client.open(broker).await?;
    let topic = client.topic(&mut connection, TOPIC).await?;
    let partition = PartitionId { topic, index: PartitionIndex(0) };
    let send = client.next_send();
    let identity =
        BatchIdentity { partition, producer: IMPATIENT_PRODUCER, number: 0, send, records: 1 };
    let producer = (kind == ProducerKind::Idempotent).then_some(BatchProducer {
        id: ProducerId(i64::MAX),
        epoch: ProducerEpoch(0),
        base_sequence: Sequence(0),
    });
    let time = client.clock.now();
    let batch =
        PartitionProduceData::default().with_records(Some(encode(&identity, producer, time, 0)));
    let data =
        TopicProduceData::default().with_name(topic_name(TOPIC)).with_partition_data(vec![batch]);
    let request =
        ProduceRequest::default().with_acks(-1).with_timeout_ms(30_000).with_topic_data(vec![data]);
    client.record(ClientEvent::Sent(identity, kind, time));
    connection.timeout = PRODUCE_TIMEOUT;
    if connection.call(9, &request).await.is_ok() {
        return Err(io::Error::other("a stalled broker has responded"));
    }
    client.record(ClientEvent::Responded(send, Err(AppendError::NotStored)));
    Ok(connection)
}

impl World {
    /// Pauses a broker with a worker's commit in its socket. The worker repeats it at the other broker, and writes its
    /// next transaction there. It aborts that one after the broker has woken.
    fn pause_with_commit(&mut self, pause_ms: u64, sign: Sign) -> Result<(), Violation> {
        self.begin()?;
        self.start_ledger_with_timeout(1, OPEN_FOR_MS);
        self.abort_after_retry(Duration::from_millis(pause_ms));
        if sign != Sign::Close || self.has(RuleDefect::CloseNotNoticed) {
            self.keep_connections_open();
        }
        let address = self.until_found("a commit", Self::take_commit_in_flight)?;
        let broker = self.layout.servers.iter().position(|place| place.kafka_address() == address);
        let broker = broker.expect("workers talk to brokers");
        self.servers[broker].frozen_until_ms = self.now_ms + pause_ms;
        if sign != Sign::Pause || self.has(RuleDefect::PauseNotNoticed) {
            self.servers[broker].suspend();
        }
        self.pass(pause_ms)?;
        let wanted = self.committed_transactions() + 5;
        self.within(2 * RETURN_MS_MAX, "transactions do not commit", |world| {
            world.committed_transactions() >= wanted
        })?;
        self.check_ledger()
    }

    fn give_up_batch(&mut self, kind: ProducerKind, stall: fn(&mut Self)) -> Result<(), Violation> {
        self.begin()?;
        let broker = self.layout.servers[self.layout.first_broker()].kafka_address();
        stall(self);
        let connection = self.ask(|client| give_up(client, broker, kind))?;
        let _left_open = self.has(RuleDefect::CloseNotNoticed).then_some(connection);
        self.pass(1_000)?;
        self.servers.iter_mut().for_each(|server| server.frozen_until_ms = 0);
        self.repair(Repair::EndOutage);
        self.pass(SHORT_PAUSE_MS)?;
        self.end()
    }

    fn pause_first_broker(&mut self) {
        self.pause_node(self.layout.first_broker());
    }

    fn pause_controller(&mut self) {
        self.pause_node(0);
    }

    fn pause_node(&mut self, at: usize) {
        self.servers[at].frozen_until_ms = u64::MAX;
        if self.has(RuleDefect::PauseNotNoticed) {
            self.servers[at].suspend();
        }
    }

    fn stall_store(&mut self) {
        self.servers.iter().for_each(|server| server.store.set_outage(true));
    }
}
