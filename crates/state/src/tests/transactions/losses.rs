//! Transactional ids and their producers after an accepted loss, which every restore applies.

use ottla_format::command::AllocateProducerIds;

use super::*;
use crate::semantics::LOSS_FENCES_PRODUCERS_FROM;

fn start() -> Fixture {
    Fixture::at_level(LOSS_FENCES_PRODUCERS_FROM.0)
}

impl Fixture {
    /// Accepts a loss, and registers the broker again.
    fn lose(&mut self) {
        self.apply(CommandBody::AcceptLoss);
        let registered = self.apply(CommandBody::RegisterBroker(register(1, 77)));
        let CommandReply::Registered(Ok(epoch)) = registered else { panic!("{registered:?}") };
        self.author.epoch = epoch;
        self.seq = 0;
        self.reload();
    }

    fn state_of(&self, id: &str) -> TransactionState {
        self.state.transaction(&id.into()).unwrap().summary.state
    }

    fn assert_fenced(&mut self, client: Client) {
        for client in [client, client.modern()] {
            assert_eq!(self.end(client, true), Err(Refusal::Fenced));
            assert_eq!(self.end(client, false), Err(Refusal::Fenced));
            assert_eq!(self.add(client, &[FIRST], None), Err(Refusal::Fenced));
            assert_eq!(self.send_offset(client, FIRST, 9), Err(Refusal::Fenced));
            assert_eq!(self.init_as(client.id, Some(client.producer)), Err(Refusal::Fenced));
        }
    }
}

#[test]
fn a_loss_keeps_the_ids_and_fences_their_producers_in_every_epoch() {
    let mut fixture = start();
    let committed = fixture.init("committed");
    fixture.add(committed, &[FIRST], None).unwrap();
    assert_eq!(fixture.write(committed, FIRST, 0), appended(0));
    fixture.end(committed, true).unwrap();
    let open = fixture.init("open");
    fixture.add(open, &[FIRST], Some("g")).unwrap();
    assert_eq!(fixture.write(open, FIRST, 0), appended(2));
    fixture.send_offset(open, FIRST, 5).unwrap();

    // A restore that was cut off makes the next one accept two losses.
    for _ in 0..2 {
        fixture.lose();
        assert_eq!(fixture.state_of("committed"), TransactionState::Empty);
        assert_eq!(fixture.state_of("open"), TransactionState::CompleteAbort);
        for client in [committed, open] {
            for epoch in [0, 1, 2, 30_000].map(ProducerEpoch) {
                let producer = ProducerIdAndEpoch { epoch, ..client.producer };
                fixture.assert_fenced(Client { producer, ..client });
            }
        }
        assert_eq!((fixture.ends(FIRST), fixture.offset(FIRST)), ((4, 4), (None, false)));
    }
}

#[test]
fn a_producer_whose_id_began_in_the_lost_time_is_fenced() {
    let lost = start().init("lost");
    let mut fixture = start();
    fixture.lose();
    fixture.assert_fenced(lost);
    assert_eq!(fixture.state.transaction(&"lost".into()), None);
    fixture.init("lost");
    fixture.assert_fenced(lost);
}

#[test]
fn only_a_new_instance_writes_after_a_loss() {
    let mut fixture = start();
    let old = fixture.init("t").modern();
    fixture.lose();
    let stale = BatchOutcome::Refused(BatchRefusal::StaleProducerEpoch);
    assert_eq!(fixture.write(old, FIRST, 0), stale);
    let new = fixture.init("t").modern();
    assert_ne!(new.producer.id, old.producer.id);
    assert_eq!(fixture.write(new, FIRST, 0), appended(0));
    fixture.assert_fenced(old);
    fixture.end(new, true).unwrap();
    assert_eq!(fixture.ends(FIRST), (2, 2));
}

#[test]
fn assigning_as_many_ids_as_a_loss_skips_fences_nobody() {
    let mut fixture = start();
    let client = fixture.init("t");
    let allocate = AllocateProducerIds { author: fixture.author, count: u32::MAX - 2 };
    fixture.apply(CommandBody::AllocateProducerIds(allocate));
    let before = fixture.state.clone();
    fixture.apply(CommandBody::AllocateProducerIds(allocate));
    fixture.add(client, &[FIRST], None).unwrap();
    assert_eq!(fixture.write(client, FIRST, 0), appended(0));
    fixture.end(client, true).unwrap();

    // The new producer id after this loss is the last one below a multiple.
    fixture.state = before;
    let allocate = AllocateProducerIds { author: fixture.author, count: 1 };
    fixture.apply(CommandBody::AllocateProducerIds(allocate));
    fixture.lose();
    fixture.assert_fenced(client);
    let new = fixture.init("t").modern();
    assert_eq!(fixture.write(new, FIRST, 0), appended(0));
}
