//! The security tables: their rules, their bounds, and the move from the configs. Also their random changes.

use std::ops::Range;
use std::sync::Arc;

use ottla_control_api::security::SecuritySnapshot;
use ottla_control_api::view::Change;
use ottla_format::command::*;
use ottla_model::*;
use proptest::prelude::*;

use super::fixture::{CLUSTER, Fixture};
use crate::State;
use crate::limits::SECURITY_PIECE_ENTRIES_MAX;
use crate::semantics::{
    REVOCATIONS_MAX, SECURITY_TABLE_BYTES_MAX, TOKENS_EXPIRED_MAX, TOKENS_PER_OWNER_MAX,
};

/// A random change of one of a few entries.
#[derive(Clone, Copy, Debug)]
pub(super) struct EntryOperation {
    table: usize,
    name: u8,
    /// `None` removes the entry.
    value: Option<i64>,
    is_renewal: bool,
}

pub(super) fn an_entry_operation() -> impl Strategy<Value = EntryOperation> {
    (0usize..4, 0u8..2, proptest::option::weighted(0.7, 0i64..4), any::<bool>()).prop_map(
        |(table, name, value, is_renewal)| EntryOperation { table, name, value, is_renewal },
    )
}

impl EntryOperation {
    fn change(self, now: TimestampMs) -> SecurityChange {
        let (name, value) = (self.name.to_string(), self.value.unwrap_or(0));
        let expires = now.0 + (value - 1) * 600;
        let entry = match self.table {
            0 => credential(&name, vec![0; value as usize]),
            1 => acl(&name),
            2 => quota(&name, value as f64),
            _ if self.is_renewal => return renew(&name, expires),
            _ => token(&name, "alice", expires),
        };
        self.value.map_or(SecurityChange::Remove(entry.key()), |_| SecurityChange::Put(entry))
    }
}

/// The command that a node proposes: a change of configs below level 10, and when the node has not seen the raise.
pub(super) fn command_of(
    state: &State,
    operations: &[EntryOperation],
    is_late: bool,
) -> CommandBody {
    let changes: Vec<_> = operations.iter().map(|one| one.change(state.append_time())).collect();
    if state.feature_level() >= FeatureLevel(10) && !is_late {
        return CommandBody::ChangeSecurity(changes);
    }
    changes
        .iter()
        .find_map(SecurityChange::to_config)
        .map_or(CommandBody::Tick, CommandBody::ChangeEntityConfigs)
}

pub(super) fn entries_of(state: &State) -> Vec<SecurityEntry> {
    state.security_pieces().flat_map(|piece| piece.entries).collect()
}

/// Checks that the changes of a command lead a watcher from the tables before it to those after it.
pub(super) fn check_watched(before: &State, changes: &[Change], after: &State) {
    let mut watched: SecuritySnapshot = entries_of(before).into_iter().collect();
    for change in changes {
        if let Change::Security(change) = change {
            watched.apply(change);
        }
    }
    assert_eq!(watched, entries_of(after).into_iter().collect());
}

fn credential(user: &str, salt: Vec<u8>) -> SecurityEntry {
    let (salt, stored_key, server_key) = (salt.into(), "stored".into(), "server".into());
    let credential = Arc::new(ScramCredential { iterations: 4_096, salt, stored_key, server_key });
    SecurityEntry::Credential { user: user.into(), mechanism: ScramMechanism::Sha256, credential }
}

fn acl(name: &str) -> SecurityEntry {
    SecurityEntry::Acl(AclBinding {
        resource: AclResource {
            kind: ResourceType::Topic,
            pattern: PatternType::Literal,
            name: name.into(),
        },
        principal: Principal::user("alice"),
        host: "*".into(),
        operation: AclOperation::Read,
        permission: AclPermission::Allow,
    })
}

fn quota(user: &str, value: f64) -> SecurityEntry {
    let entity = QuotaEntity::User(Some(user.into()));
    SecurityEntry::Quota { entity, kind: QuotaKind::ProducerByteRate, value }
}

/// A token that can be renewed by a second.
fn token(id: &str, owner: &str, expires: i64) -> SecurityEntry {
    SecurityEntry::Token(Arc::new(DelegationToken {
        id: id.into(),
        owner: Principal::user(owner),
        requester: Principal::user("admin"),
        renewers: Vec::new(),
        issued: TimestampMs(0),
        expires: TimestampMs(expires),
        expires_max: TimestampMs(expires + 1_000),
    }))
}

fn renew(id: &str, expires: i64) -> SecurityChange {
    SecurityChange::RenewToken { id: id.into(), expires: TimestampMs(expires) }
}

fn apply(state: &mut State, time: i64, body: CommandBody) -> CommandReply {
    let index = AppliedIndex(state.applied().0 + 1);
    state.apply(index, &Command { time: TimestampMs(time), body }).reply
}

fn raise(state: &mut State, to: u16) {
    let reply = apply(state, 0, CommandBody::RaiseFeatureLevel { to: FeatureLevel(to) });
    assert_eq!(reply, CommandReply::FeatureLevel(Ok(())));
}

fn at_level(level: u16) -> State {
    let mut state = State::new(CLUSTER);
    raise(&mut state, level);
    state
}

fn change(state: &mut State, changes: Vec<SecurityChange>) -> Vec<Result<bool, SecurityRefusal>> {
    match apply(state, 0, CommandBody::ChangeSecurity(changes)) {
        CommandReply::SecurityChanged(results) => results,
        other => panic!("{other:?}"),
    }
}

fn put(
    state: &mut State,
    entries: impl IntoIterator<Item = SecurityEntry>,
) -> Vec<Result<bool, SecurityRefusal>> {
    change(state, entries.into_iter().map(SecurityChange::Put).collect())
}

fn configure(state: &mut State, user: &str, name: &str, value: Option<&str>) {
    let entity = [(EntityKind::User, Some(user.to_owned()))].into();
    let changes = [(name.to_owned(), value.map(str::to_owned))].into();
    let body = CommandBody::ChangeEntityConfigs(ChangeEntityConfigs::new(entity, changes));
    assert_eq!(apply(state, 0, body), CommandReply::Done);
}

#[test]
fn the_raise_to_level_10_moves_credentials_and_quotas_once_and_leaves_other_configs() {
    let stored = "iterations=4096,salt=0102,stored_key=73746f726564,server_key=736572766572";
    let mut state = at_level(9);
    for user in ["alice", "bob", "gone"] {
        configure(&mut state, user, "SCRAM-SHA-256", Some(stored));
    }
    configure(&mut state, "gone", "SCRAM-SHA-256", None);
    configure(&mut state, "alice", "producer_byte_rate", Some("1024"));
    configure(&mut state, "alice", "unknown", Some("kept"));
    assert_eq!(entries_of(&state), []);
    assert!(!format!("{state:?}").contains("73746f726564"));

    raise(&mut state, 10);
    let [alice, bob] = ["alice", "bob"].map(|user| credential(user, vec![1, 2]));
    assert_eq!(entries_of(&state), [alice.clone(), bob, quota("alice", 1_024.0)]);
    let left = state.entity_configs();
    assert!(left.values().flat_map(|configs| configs.keys()).eq(["unknown"]));
    assert!(!format!("{state:?}").contains("stored"));

    // From a node that has not seen the raise.
    configure(&mut state, "bob", "SCRAM-SHA-256", None);
    configure(&mut state, "alice", "producer_byte_rate", Some("7"));
    raise(&mut state, 10);
    assert_eq!(entries_of(&state), [alice, quota("alice", 7.0)]);
    assert_eq!(state.entity_configs(), left);
    state.check().unwrap();
}

#[test]
fn the_tables_outlast_a_reload_an_accepted_loss_and_a_new_cluster() {
    let mut state = at_level(10);
    let entries =
        [credential("alice", vec![1]), acl("a"), quota("alice", 1.0), token("t", "alice", 500)];
    assert_eq!(put(&mut state, entries.clone()), [Ok(true); 4]);
    assert_eq!(put(&mut state, entries.clone()), [Ok(false); 4]);
    let mut restored =
        State::from_records(state.identity(), state.records()).unwrap().in_cluster(ClusterId(2));
    apply(&mut restored, 0, CommandBody::AcceptLoss);
    assert_eq!(entries_of(&restored), entries);
    assert_eq!(restored.size().security, [1, 1, 1, 1, 0, 0, 0, 0]);
    restored.check().unwrap();
}

#[test]
fn a_token_is_renewed_up_to_its_latest_expiry_and_never_revived() {
    let mut state = at_level(10);
    put(&mut state, [token("t", "alice", 500)]);
    assert_eq!(
        change(&mut state, vec![renew("t", 9_000), renew("t", 1_500)]),
        [Ok(true), Ok(false)]
    );
    assert_eq!(put(&mut state, [token("t", "alice", 500)]), [Ok(false)], "a repeated creation");
    apply(&mut state, 1_500, CommandBody::Tick);
    assert_eq!(entries_of(&state).len(), 1);
    apply(&mut state, 1_501, CommandBody::Tick);
    assert_eq!(entries_of(&state), []);
    assert_eq!(change(&mut state, vec![renew("t", 9_000)]), [Err(SecurityRefusal::UnknownToken)]);
}

#[test]
fn one_owner_cannot_fill_the_tokens_and_they_expire_in_bounded_steps() {
    let mut state = at_level(10);
    let results =
        put(&mut state, (0..=TOKENS_PER_OWNER_MAX).map(|at| token(&at.to_string(), "alice", 500)));
    assert_eq!(
        results[TOKENS_PER_OWNER_MAX - 1..],
        [Ok(true), Err(SecurityRefusal::TooManyTokens)]
    );
    assert_eq!(put(&mut state, [token("t", "bob", 9_000)]), [Ok(true)]);
    assert_eq!(change(&mut state, vec![renew("0", 600)]), [Ok(true)]);

    let pieces: Vec<_> = state.security_pieces().collect();
    assert!(pieces.iter().all(|piece| piece.entries.len() <= SECURITY_PIECE_ENTRIES_MAX));
    assert!(pieces.iter().map(|piece| piece.is_first).eq([true, false, false, false, false]));
    assert!(pieces.iter().map(|piece| piece.is_last).eq([false, false, false, false, true]));

    apply(&mut state, 1_000, CommandBody::Tick);
    assert_eq!(entries_of(&state).len(), TOKENS_PER_OWNER_MAX + 1 - TOKENS_EXPIRED_MAX);
    assert_eq!(put(&mut state, [token("new", "alice", 9_000)]), [Ok(true)]);
    state.check().unwrap();
}

#[test]
fn a_table_that_is_full_of_text_refuses_only_its_own_growth() {
    let mut state = at_level(10);
    // Each has 2 KiB.
    let user = |at: usize, salt: usize| credential(&format!("{at:05}"), vec![0; salt]);
    let (count, salt) = (SECURITY_TABLE_BYTES_MAX / 2_048, 2_048 - 17);
    assert!(put(&mut state, (0..count).map(|at| user(at, salt))).iter().all(Result::is_ok));
    let full = Err(SecurityRefusal::Full { table: SecurityTable::Credentials });
    let results =
        put(&mut state, [user(count, 0), user(0, salt + 1), acl("a"), user(0, 0), user(count, 0)]);
    assert_eq!(results, [full, full, Ok(true), Ok(true), Ok(true)]);
}

fn configure_group(state: &mut State, group: &str, value: Option<&str>) {
    let entity = [(EntityKind::Group, Some(group.to_owned()))].into();
    let changes = [("share.isolation.level".to_owned(), value.map(str::to_owned))].into();
    let body = CommandBody::ChangeEntityConfigs(ChangeEntityConfigs::new(entity, changes));
    assert_eq!(apply(state, 0, body), CommandReply::Done);
}

#[test]
fn the_raise_to_level_15_moves_the_configs_of_groups_out_of_the_shared_record() {
    let mut state = at_level(14);
    configure(&mut state, "alice", "unknown", Some("kept"));
    let others = state.entity_configs();
    for group in ["kept", "gone"] {
        configure_group(&mut state, group, Some("read_committed"));
    }
    assert_eq!(entries_of(&state), []);

    raise(&mut state, 15);
    // From a node that has not seen the raise. These are more than the shared record holds.
    configure_group(&mut state, "gone", None);
    for number in 0..600 {
        configure_group(&mut state, &format!("{number:500}"), Some("read_committed"));
    }
    let restored = State::from_records(state.identity(), state.records()).unwrap();
    let kept = restored.security.group_configs(&"kept".into()).unwrap();
    assert_eq!(kept.configs["share.isolation.level"], "read_committed");
    assert_eq!((entries_of(&restored).len(), restored.entity_configs()), (601, others));
    restored.check().unwrap();
}

/// Edits of lists, some of which expect other values than the present ones.
pub(super) fn expected_configs_log() -> Vec<Command> {
    let mut fixture = Fixture::at_level(15);
    let values = |value: Option<&str>| [("list".to_owned(), value.map(str::to_owned))].into();
    for entity in [(EntityKind::Broker, None), (EntityKind::Group, Some("g".to_owned()))] {
        let mut change = |expected, value| {
            let mut change = ChangeEntityConfigs::new([entity.clone()].into(), values(value));
            change.expected = values(expected);
            fixture.apply(CommandBody::ChangeEntityConfigs(change))
        };
        assert_eq!(change(None, Some("a")), CommandReply::Done);
        assert_eq!(change(None, Some("b")), CommandReply::ConfigsDiffer);
        assert_eq!(change(Some("a"), Some("a,b")), CommandReply::Done);
    }
    let edit = |expected| {
        let edit = GroupConfigEdit {
            group: "g".into(),
            changes: values(Some("c")),
            expected: values(Some(expected)),
            editor: None,
            letter_owner: None,
        };
        SecurityChange::ConfigureGroup(edit.into())
    };
    let reply = fixture.apply(CommandBody::ChangeSecurity(vec![edit("a"), edit("a,b")]));
    let results = vec![Err(SecurityRefusal::ConfigsDiffer), Ok(true)];
    assert_eq!(reply, CommandReply::SecurityChanged(results));
    fixture.log
}

#[test]
fn a_change_of_configs_that_expects_other_values_changes_nothing() {
    assert!(!expected_configs_log().is_empty());
}

#[test]
fn a_full_table_refuses_no_revocation() {
    let mut state = at_level(15);
    let revocation = |number: usize| SecurityEntry::Revocation {
        principal: Principal::user(&number.to_string()),
        at: TimestampMs(number as i64),
    };
    for first in (0..REVOCATIONS_MAX + 1_000).step_by(1_000) {
        assert_eq!(put(&mut state, (first..first + 1_000).map(revocation)), [Ok(true); 1_000]);
    }
    let is_kept = |number| state.security.get(&revocation(number).key()).is_some();
    assert_eq!([999, 1_000, REVOCATIONS_MAX + 999].map(is_kept), [false, true, true]);
}

#[test]
fn a_table_is_reported_with_its_main_user_from_80_percent() {
    let mut state = at_level(15);
    let mut add = |team: &str, thousands: Range<usize>| {
        for first in thousands.map(|thousand| thousand * 1_000) {
            let names = (first..first + 1_000).map(|number| format!("{team}{number}"));
            put(&mut state, names.map(|name| credential(&name, Vec::new())));
        }
        state.crowded_tables()
    };
    add("ads.", 0..120);
    assert_eq!(add("pay-", 0..39), []);
    let [table] = add("pay-", 39..40).try_into().unwrap();
    assert_eq!((table.percent, table.main_user), (80, Some(("ads.".to_owned(), 75))));
}
