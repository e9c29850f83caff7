//! Leases of background jobs, and the stored jobs.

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

fn change(fixture: &mut Fixture, change: JobChange) -> Result<JobId, JobRefusal> {
    let CommandReply::JobChanged(result) = fixture.apply(CommandBody::ChangeJob(change)) else {
        panic!("another reply");
    };
    fixture.reload();
    result
}

fn creation(name: &str, spec: &'static str) -> JobChange {
    let spec = spec.into();
    JobChange::Create(
        JobDefinition { kind: "mirror".into(), name: name.into(), spec, owner: None }.into(),
    )
}

fn lease_of(fixture: &mut Fixture, job: JobId) -> Result<LeaseEpoch, LeaseRefusal> {
    let acquire = AcquireLease { author: fixture.author, job, nonce: None };
    match fixture.apply(CommandBody::AcquireLease(acquire)) {
        CommandReply::LeaseGranted(result) => result,
        other => panic!("{other:?}"),
    }
}

/// Whether the report was accepted.
fn report(fixture: &mut Fixture, job: JobId, lease: LeaseEpoch, update: JobUpdate) -> bool {
    fixture.apply(CommandBody::ReportJob(ReportJob { job, lease, update }))
        == CommandReply::JobReported(Ok(()))
}

fn checkpoint(revision: u64) -> JobUpdate {
    JobUpdate::Checkpoint(JobCheckpoint { revision, bytes: revision.to_string().into() })
}

/// The life of a stored job, with a check of each step.
pub(super) fn stored_jobs_log() -> Vec<Command> {
    let mut fixture = Fixture::new();
    fixture.apply(CommandBody::RegisterBroker(register_with_level(1, 13, 15)));
    fixture.author.epoch = BrokerEpoch(2);
    fixture.apply(CommandBody::RaiseFeatureLevel { to: FeatureLevel(15) });
    let job = change(&mut fixture, creation("orders", "a")).unwrap();
    assert_eq!(change(&mut fixture, creation("orders", "a")), Ok(job));
    assert_eq!(change(&mut fixture, creation("orders", "b")), Err(JobRefusal::Exists));
    let entry = |fixture: &Fixture| fixture.state.job_status(job).unwrap().entry;

    let first = lease_of(&mut fixture, job).unwrap();
    assert!(report(&mut fixture, job, first, checkpoint(2)));
    assert!(report(&mut fixture, job, first, JobUpdate::Failure(Some("denied".into()))));
    assert!(report(&mut fixture, job, first, checkpoint(1)));
    assert_eq!(entry(&fixture).checkpoint.bytes, "2", "a late checkpoint");
    assert_eq!(entry(&fixture).failure.as_deref(), Some("denied"));

    change(&mut fixture, JobChange::Pause(job)).unwrap();
    assert!(!report(&mut fixture, job, first, checkpoint(3)));
    assert_eq!(lease_of(&mut fixture, job), Err(LeaseRefusal::Stopped));
    change(&mut fixture, JobChange::Resume(job)).unwrap();
    let second = lease_of(&mut fixture, job).unwrap();
    assert!(!report(&mut fixture, job, first, checkpoint(3)));
    assert!(report(&mut fixture, job, second, checkpoint(3)));
    assert_eq!(entry(&fixture).failure, None);

    change(&mut fixture, JobChange::Delete(job)).unwrap();
    assert_eq!(change(&mut fixture, JobChange::Delete(job)), Err(JobRefusal::Unknown));
    assert!(!report(&mut fixture, job, second, checkpoint(4)));
    assert_eq!(lease_of(&mut fixture, job), Err(LeaseRefusal::Stopped));
    assert_ne!(change(&mut fixture, creation("orders", "b")).unwrap(), job);
    fixture.log
}

#[test]
fn a_stored_job_takes_reports_only_under_its_present_lease() {
    assert!(!stored_jobs_log().is_empty());
}

#[test]
fn the_number_of_stored_jobs_has_a_limit() {
    let mut fixture = Fixture::new();
    for number in 0..crate::semantics::STORED_JOBS_MAX {
        fixture.apply_unchecked(CommandBody::ChangeJob(creation(&number.to_string(), "")));
    }
    assert_eq!(change(&mut fixture, creation("another", "")), Err(JobRefusal::Full));
    assert!(change(&mut fixture, creation("0", "")).is_ok(), "a repetition");
}

#[test]
fn no_user_adds_a_job_to_a_namespace_whose_deletion_has_begun() {
    let mut fixture = Fixture::at_level(15);
    let name = NamespaceName::new("red").unwrap();
    let owner = WorkOwner {
        principal: Principal::user("alice").within(&name),
        groups: Default::default(),
        host: "127.0.0.1".into(),
        is_stored_user: false,
        revoked: None,
    };
    let of_alice = |job: &str| {
        let definition = JobDefinition {
            kind: "pipeline".into(),
            name: format!("~ottla~red~{job}").into(),
            spec: "".into(),
            owner: Some(owner.clone()),
        };
        JobChange::Create(definition.into())
    };
    let red = NamespaceEntry {
        name: name.clone(),
        id: 1,
        is_deleting: false,
        limits: Default::default(),
    };
    let creation = SecurityChange::Put(SecurityEntry::Namespace(red.into()));
    fixture.apply(CommandBody::ChangeSecurity(vec![creation]));
    assert!(change(&mut fixture, of_alice("early")).is_ok());
    let close = NamespaceChange { name, id: 1, step: NamespaceStep::Close };
    fixture.apply(CommandBody::ChangeSecurity(vec![SecurityChange::ChangeNamespace(close.into())]));
    assert_eq!(change(&mut fixture, of_alice("late")), Err(JobRefusal::ClosedNamespace));
}
