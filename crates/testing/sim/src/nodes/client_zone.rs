//! The clients of a zone, which share one machine.

use ottla_model::PartitionIndex;

use super::client::{Client, PARTITIONS, SHORT_LIVED, TOPIC};
use super::consumer::Member;
use super::deleter;
use super::layout::{ClientPlace, ClientSet};
use super::process::Process;
use super::producer::{Producer, SHORT_LIVED_PRODUCERS};
use super::progress::Progress;
use super::reader::Reader;
use crate::protocol::checker::ProducerKind;

/// Members of the group in each zone.
pub const MEMBERS: u64 = 2;

/// See the module.
pub struct ClientZone {
    pub process: Process,
    pub client: Client,
}

/// The producers of the lasting topic in a zone, each with its partition.
fn lasting_producers(place: &ClientPlace) -> [(ProducerKind, i32); 3] {
    let own = place.zone as i32;
    // In a cluster with all clients, two of each zone share a partition.
    let second = if place.set == ClientSet::All { own } else { own + 2 };
    [
        (ProducerKind::Idempotent, own),
        (ProducerKind::Idempotent, second),
        (ProducerKind::Plain, own + 1),
    ]
    .map(|(kind, partition)| (kind, partition % PARTITIONS))
}

/// Starts the producers and consumers of a zone. The first zone also has those of the short-lived topic.
pub fn start_clients(place: &ClientPlace, zone: &ClientZone, progress: &mut Progress) {
    let ClientZone { process, client } = zone;
    let first = 10 * place.zone as u64;
    let has_group = place.set != ClientSet::Producers;
    for (id, (kind, partition)) in (first..).zip(lasting_producers(place)) {
        let partition = PartitionIndex(partition);
        process.spawn(Producer::new(client.clone(), id, kind, (TOPIC, partition)).run());
        progress.expect_producer(id);
        if has_group {
            progress.expect_commits(partition);
        }
    }
    for number in (first..first + MEMBERS).filter(|_| has_group) {
        process.spawn(Member::new(client.clone(), number).run());
    }
    if place.set != ClientSet::All {
        return;
    }
    if client.has_moves() {
        process.spawn(Reader::new(client.clone(), TOPIC).run());
    }
    if place.zone == 0 {
        let kinds = [ProducerKind::Idempotent, ProducerKind::Plain];
        for (id, kind) in SHORT_LIVED_PRODUCERS.into_iter().zip(kinds) {
            let partition = (SHORT_LIVED, PartitionIndex(0));
            process.spawn(Producer::new(client.clone(), id, kind, partition).run());
        }
        process.spawn(Reader::new(client.clone(), SHORT_LIVED).run());
        process.spawn(deleter::run(client.clone()));
    }
}
