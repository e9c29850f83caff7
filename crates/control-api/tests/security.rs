//! The security store and its snapshot, over the real state machine.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::security::*;
use ottla_control_api::view::{Change, SecurityPiece, WatchEvent};
use ottla_control_api::watch::{InterestChange, Watch, WatchStart};
use ottla_control_api::{
    AppliedCommand, CallError, CallFuture, ControlPlane, Inspection, Query, QueryResult,
};
use ottla_env::{Random, delay};
use ottla_format::command::CommandBody;
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, AppliedIndex, PatternType, Principal,
    ResourceType, ScramMechanism,
};

use ottla_test_kit::{CallFaults, FaultyControlPlane, MemoryControl};
use tokio::sync::mpsc;

const A_WHILE: Duration = Duration::from_secs(60);

fn binding(pattern: PatternType, name: &str, user: &str) -> AclBinding {
    AclBinding {
        resource: AclResource { kind: ResourceType::Topic, pattern, name: name.into() },
        principal: Principal::user(user),
        host: "*".into(),
        operation: AclOperation::Read,
        permission: AclPermission::Allow,
    }
}

fn acl(name: &str) -> SecurityEntry {
    SecurityEntry::Acl(binding(PatternType::Literal, name, "alice"))
}

fn credential(user: &str) -> SecurityEntry {
    let (salt, stored_key, server_key) = ("salt".into(), "stored".into(), "server".into());
    let credential = Arc::new(ScramCredential { iterations: 4_096, salt, stored_key, server_key });
    SecurityEntry::Credential { user: user.into(), mechanism: ScramMechanism::Sha512, credential }
}

fn quota(value: f64) -> SecurityEntry {
    SecurityEntry::Quota {
        entity: QuotaEntity::User(None),
        kind: QuotaKind::RequestPercentage,
        value,
    }
}

fn put(entries: impl IntoIterator<Item = SecurityEntry>) -> Vec<SecurityChange> {
    entries.into_iter().map(SecurityChange::Put).collect()
}

fn follow(control: Arc<dyn ControlPlane>) -> SecurityStore {
    let store = SecurityStore::default();
    tokio::spawn(store.follow(control, Random::seeded(1)));
    store
}

#[track_caller]
fn assert_shows(store: &SecurityStore, entries: impl IntoIterator<Item = SecurityEntry>) {
    assert_eq!(*store.snapshot().unwrap(), entries.into_iter().collect());
}

/// Counts queries, and has a watch whose events a test may script.
struct ObservedPlane {
    inner: MemoryControl,
    queries: AtomicUsize,
    events: Mutex<Option<mpsc::Receiver<WatchEvent>>>,
}

struct ScriptedWatch(mpsc::Receiver<WatchEvent>);

#[async_trait]
impl ControlPlane for ObservedPlane {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        self.inner.propose(command)
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        self.queries.fetch_add(1, Ordering::Relaxed);
        self.inner.query(query).await
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        assert!(
            self.queries.load(Ordering::Relaxed) > 0,
            "no watch begins before the level is known"
        );
        match self.events.lock().unwrap().take() {
            Some(events) => Box::new(ScriptedWatch(events)),
            None => self.inner.watch(start),
        }
    }
}

#[async_trait]
impl Watch for ScriptedWatch {
    async fn next(&mut self) -> Option<WatchEvent> {
        self.0.recv().await
    }

    fn change_interest(&mut self, _: InterestChange) {}
}

fn observed(
    inner: &MemoryControl,
    events: Option<mpsc::Receiver<WatchEvent>>,
) -> Arc<ObservedPlane> {
    Arc::new(ObservedPlane { inner: inner.clone(), queries: 0.into(), events: events.into() })
}

#[tokio::test(start_paused = true)]
async fn a_change_returns_when_its_own_node_shows_it_and_a_new_node_loads_it() {
    let control = MemoryControl::default();
    let store = follow(Arc::new(control.clone()));
    let many = || (0..2_500).map(|at| acl(&format!("t{at}")));
    assert_eq!(store.change(put(many())).await, vec![Ok(true); 2_500]);
    assert_shows(&store, many());

    let unknown = SecurityChange::RenewToken { id: "none".into(), expires: Default::default() };
    let mut changes = put([acl("t1"), acl(&"x".repeat(1_025)), quota(1.0)]);
    changes.extend([unknown, SecurityChange::Remove(acl("t0").key())]);
    let results = store.change(changes).await;
    let refused = SecurityError::Refused(SecurityRefusal::UnknownToken);
    assert!(matches!(results[..2], [Ok(false), Err(SecurityError::TooLong(_))]), "{results:?}");
    assert_eq!(results[2..], [Ok(true), Err(refused), Ok(true)]);

    let other = follow(Arc::new(control));
    other.loaded().await;
    for node in [store, other] {
        assert_shows(&node, many().skip(1).chain([quota(1.0)]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_behind_refuses_to_call_its_snapshot_current() {
    let control = MemoryControl::default();
    let store = follow(Arc::new(control.clone()));
    let before = store.loaded().await.revisions();
    let mut snapshots = store.subscribe();
    control.hold_security_watches(true);
    control.change_security(put([acl("a")]));
    assert!(matches!(store.current().await, Err(CallError::Unavailable(_))));
    control.hold_security_watches(false);
    let after = store.current().await.unwrap().revisions();
    assert_eq!(after, SecurityRevisions { acls: before.acls + 1, ..before });

    snapshots.mark_unchanged();
    control.age_offsets();
    store.current().await.unwrap();
    assert!(!snapshots.has_changed().unwrap(), "other entries of the log wake nobody");
}

#[tokio::test(start_paused = true)]
async fn nothing_is_loaded_without_a_leader_and_lost_replies_are_repeated() {
    assert!(SecurityStore::default().current().await.is_err());
    let inner = Arc::new(MemoryControl::default());
    let control = FaultyControlPlane::new(inner, Random::seeded(1), CallFaults::NO_LEADER);
    let store = follow(control.clone());
    let results = store.change(put([acl("a"), acl("b")])).await;
    assert!(matches!(results[..], [Err(SecurityError::Call(_)), Err(SecurityError::Call(_))]));
    assert!(store.snapshot().is_none());

    control.set_faults(CallFaults { lost_reply: 0.3, doubled: 0.3, ..CallFaults::default() });
    store.loaded().await;
    for value in 1..20 {
        assert!(store.change(put([quota(value.into())])).await[0].is_ok());
        assert_shows(&store, [quota(value.into())]);
    }
}

#[tokio::test(start_paused = true)]
async fn users_and_quotas_outlast_the_raise_to_level_10_which_ends_the_polls() {
    let control = MemoryControl::at_feature_level(9);
    let plane = observed(&control, None);
    let (store, other) = (follow(plane.clone()), follow(Arc::new(control.clone())));
    let mut changes = put([credential("alice"), acl("a"), credential("bob"), quota(12.5)]);
    changes.push(SecurityChange::Remove(credential("bob").key()));
    let too_low = Err(CallError::FeatureLevel { needed: 10, level: 9 }.into());
    assert_eq!(store.change(changes).await, [Ok(true), too_low, Ok(true), Ok(true), Ok(true)]);
    let stored = || [credential("alice"), quota(12.5)];
    assert_shows(&store, stored());
    delay(A_WHILE).await;
    assert_shows(&other, stored());
    assert_eq!(control.entity_configs().await.unwrap().len(), 2);

    let mut snapshots = store.subscribe();
    control.raise_feature_level(10);
    snapshots.changed().await.unwrap();
    assert_shows(&store, stored());
    assert_eq!(control.entity_configs().await.unwrap().len(), 0);
    let queries = plane.queries.load(Ordering::Relaxed);
    let changes =
        vec![SecurityChange::Remove(credential("alice").key()), SecurityChange::Put(acl("a"))];
    assert_eq!(other.change(changes).await, [Ok(true), Ok(true)]);
    delay(A_WHILE).await;
    assert_shows(&store, [quota(12.5), acl("a")]);
    assert_eq!(plane.queries.load(Ordering::Relaxed), queries);
}

#[tokio::test(start_paused = true)]
async fn only_whole_tables_that_have_reached_the_leader_are_published() {
    let control = MemoryControl::default();
    let leader = control.change_security(Vec::new()).0;
    let (events, received) = mpsc::channel(1);
    let store = follow(observed(&control, Some(received)));
    let send = async |event| {
        events.send(event).await.unwrap();
        delay(A_WHILE).await;
    };
    let piece = |at, (is_first, is_last), name: &str| {
        let (applied, entries) = (AppliedIndex(at), vec![acl(name)]);
        WatchEvent::Security(SecurityPiece { applied, is_first, is_last, entries })
    };
    let change = |at, change: SecurityChange| WatchEvent::Changes {
        applied: AppliedIndex(at),
        changes: [Change::Security(change.into())].into(),
    };
    send(piece(leader - 1, (true, true), "deleted")).await;
    assert!(store.snapshot().is_none(), "its controller is behind");
    send(change(leader, SecurityChange::Remove(acl("deleted").key()))).await;
    assert_shows(&store, []);

    // The stream breaks between pieces, and the next controller continues with changes.
    send(piece(leader + 5, (true, false), "void")).await;
    send(change(leader + 1, SecurityChange::Put(acl("a")))).await;
    let revision = store.snapshot().unwrap().revisions().acls;
    // It breaks again, and the next one begins anew.
    send(piece(leader + 6, (true, false), "void")).await;
    send(piece(leader + 7, (true, false), "b")).await;
    assert_shows(&store, [acl("a")]);
    send(piece(leader + 7, (false, true), "c")).await;
    assert_shows(&store, [acl("b"), acl("c")]);
    assert!(store.snapshot().unwrap().revisions().acls > revision);
}

/// All names of up to three letters, two of which share their first byte.
fn names() -> Vec<String> {
    let mut names = vec![String::new()];
    for at in 0..13 {
        let longer = ['a', 'ä', 'ö'].map(|letter| format!("{}{letter}", names[at]));
        names.extend(longer);
    }
    names
}

#[test]
fn look_ups_of_acls_agree_with_a_scan_and_leave_earlier_snapshots_alone() {
    let (random, names, users) = (Random::seeded(7), names(), ["", "a", "ab"]);
    let pick = |count: usize| random.below(count as u64) as usize;
    let (mut snapshot, mut all) = (SecuritySnapshot::default(), BTreeSet::new());
    for _ in 0..600 {
        let mut acl = binding(PatternType::ALL[pick(2)], &names[pick(names.len())], users[pick(3)]);
        acl.resource.kind = ResourceType::ALL[pick(2)];
        (acl.operation, acl.permission) = (AclOperation::All, AclPermission::Deny);
        let (earlier, earlier_all) = (snapshot.clone(), all.clone());
        if random.chance(0.5) {
            snapshot.apply(&SecurityChange::Put(SecurityEntry::Acl(acl.clone())));
            all.insert(acl.clone());
        } else {
            snapshot.apply(&SecurityChange::Remove(SecurityKey::Acl(acl.clone())));
            all.remove(&acl);
        }
        assert!(earlier.acls().eq(&earlier_all) && snapshot.acls().eq(&all));
        assert_eq!(snapshot.acl_count(), all.len());
        let AclResource { kind, pattern, name } = &acl.resource;
        let of_kind = || all.iter().filter(|other| other.resource.kind == *kind);
        let same = of_kind().filter(|other| other.resource == acl.resource);
        assert!(snapshot.acls_of(*kind, *pattern, name).iter().eq(same));
        let of_principal = of_kind().filter(|other| other.principal == acl.principal);
        assert!(snapshot.acls_of_principal(&acl.principal, *kind).eq(of_principal));
        let prefixed = of_kind().filter(|other| other.resource.pattern == PatternType::Prefixed);
        let matching = prefixed.filter(|other| name.starts_with(&*other.resource.name)).rev();
        assert!(
            snapshot.acls_of_prefixes(*kind, name).flat_map(|acls| acls.iter().rev()).eq(matching)
        );
    }
}

#[test]
fn users_and_entities_without_entries_are_not_listed() {
    let mut snapshot: SecuritySnapshot = [credential("alice"), quota(1.0)].into_iter().collect();
    assert!(snapshot.credential("alice", ScramMechanism::Sha256).is_none());
    assert!(snapshot.credentials_of("alice").map(|(of, _)| of).eq([ScramMechanism::Sha512]));
    assert!(
        snapshot
            .quotas_of(&QuotaEntity::User(None))
            .iter()
            .eq([(QuotaKind::RequestPercentage, 1.0)])
    );
    for entry in [credential("alice"), quota(1.0)] {
        snapshot.apply(&SecurityChange::Remove(entry.key()));
    }
    assert!(snapshot.users().next().is_none() && !snapshot.has_quotas());
}
