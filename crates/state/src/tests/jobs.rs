//! Leases of background jobs.

use ottla_format::command::*;
use ottla_model::*;

use super::fixture::*;

fn author(broker: i32, epoch: u64) -> BrokerAuthor {
    BrokerAuthor { broker: BrokerId(broker), epoch: BrokerEpoch(epoch) }
}

/// Broker 2 is registered, too.
fn with_two_brokers() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.apply(CommandBody::RegisterBroker(register(2, 21)));
    fixture
}

fn acquire(fixture: &mut Fixture, author: BrokerAuthor) -> Result<LeaseEpoch, LeaseRefusal> {
    let acquire = AcquireLease { author, job: JobId::SWEEP, nonce: None };
    match fixture.apply(CommandBody::AcquireLease(acquire)) {
        CommandReply::LeaseGranted(result) => result,
        other => panic!("{other:?}"),
    }
}

fn forget_with(fixture: &mut Fixture, lease: LeaseEpoch) -> CommandReply {
    let (objects, lease) = (vec![ObjectId(0)], Some(lease));
    fixture.apply(CommandBody::ForgetObjects(ForgetObjects { objects, lease }))
}

#[test]
fn one_process_holds_a_lease_and_gets_it_again() {
    let mut fixture = with_two_brokers();
    let lease = acquire(&mut fixture, author(1, 1)).unwrap();
    let digest = fixture.state.digest();
    assert_eq!(acquire(&mut fixture, author(1, 1)), Ok(lease));
    assert_eq!(acquire(&mut fixture, author(2, 2)), Err(LeaseRefusal::Held(author(1, 1))));
    assert_eq!(acquire(&mut fixture, author(2, 1)), Err(LeaseRefusal::Fenced));
    assert_eq!(fixture.state.digest(), digest);
}

#[test]
fn a_lease_ends_with_its_holder_and_its_commands_are_refused() {
    let mut fixture = with_two_brokers();
    fixture.commit(vec![]);
    let first = acquire(&mut fixture, author(1, 1)).unwrap();
    fixture.apply(CommandBody::FenceBroker(author(1, 1)));
    assert_eq!(fixture.state.lease(JobId::SWEEP), None);
    assert_eq!(forget_with(&mut fixture, first), CommandReply::ObjectsForgotten(Err(Fenced)));

    let second = acquire(&mut fixture, author(2, 2)).unwrap();
    assert!(second > first);
    assert_eq!(forget_with(&mut fixture, first), CommandReply::ObjectsForgotten(Err(Fenced)));
    assert_eq!(fixture.state.objects().len(), 1);
    assert_eq!(forget_with(&mut fixture, second), CommandReply::ObjectsForgotten(Ok(())));
    assert!(fixture.state.objects().is_empty());
}

#[test]
fn a_released_lease_is_free_and_a_late_release_ends_no_other() {
    let mut fixture = with_two_brokers();
    let first = acquire(&mut fixture, author(1, 1)).unwrap();
    let release = CommandBody::ReleaseLease(ReleaseLease { job: JobId::SWEEP, lease: first });
    fixture.apply(release.clone());
    let second = acquire(&mut fixture, author(2, 2)).unwrap();
    fixture.apply(release);
    assert_eq!(fixture.state.lease(JobId::SWEEP).map(|lease| lease.epoch), Some(second));
}
