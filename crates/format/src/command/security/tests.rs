//! Samples for the golden files, and the limits of texts.

use bytes::Bytes;
use ottla_model::{AclOperation, AclPermission, AclResource, PatternType, Principal, ResourceType};

use super::*;
use crate::command::CommandBody;

fn credential(user: &str, salt: usize, key: usize) -> SecurityEntry {
    let credential = ScramCredential {
        iterations: 4_096,
        salt: vec![1; salt].into(),
        stored_key: Bytes::from_static(b"stored"),
        server_key: vec![2; key].into(),
    };
    let mechanism = ScramMechanism::Sha512;
    SecurityEntry::Credential { user: user.into(), mechanism, credential: credential.into() }
}

fn acl(name: &str, user: &str, host: &str) -> SecurityEntry {
    SecurityEntry::Acl(AclBinding {
        resource: AclResource {
            kind: ResourceType::Group,
            pattern: PatternType::Prefixed,
            name: name.into(),
        },
        principal: Principal::user(user),
        host: host.into(),
        operation: AclOperation::Describe,
        permission: AclPermission::Deny,
    })
}

fn quota(entity: QuotaEntity, kind: QuotaKind) -> SecurityEntry {
    SecurityEntry::Quota { entity, kind, value: 12.5 }
}

fn token(renewer: &str) -> SecurityEntry {
    SecurityEntry::Token(Arc::new(DelegationToken {
        id: "t-1".into(),
        owner: Principal::user("a"),
        requester: Principal::user("b"),
        renewers: vec![Principal::user(renewer)],
        issued: TimestampMs(1_700_000_000_000),
        expires: TimestampMs(1_700_086_400_000),
        expires_max: TimestampMs(1_700_604_800_000),
    }))
}

/// An entry of each kind, with each kind of quota and of its clients.
pub(crate) fn sample_entries() -> Vec<SecurityEntry> {
    let name = |name: &str| Some(Arc::from(name));
    vec![
        credential("alice", 4, 3),
        acl("team-", "alice", "10.0.0.1"),
        quota(QuotaEntity::User(None), QuotaKind::ConsumerByteRate),
        quota(QuotaEntity::User(name("alice")), QuotaKind::ControllerMutationRate),
        quota(QuotaEntity::ClientId(name("app")), QuotaKind::ProducerByteRate),
        quota(QuotaEntity::UserAndClientId(name("alice"), None), QuotaKind::RequestPercentage),
        quota(QuotaEntity::Ip(name("::1")), QuotaKind::ConnectionCreationRate),
        token("carol"),
    ]
}

/// The put and the removal of each sample, and a renewal.
pub(crate) fn sample_changes() -> Vec<SecurityChange> {
    let both =
        |entry: SecurityEntry| [SecurityChange::Remove(entry.key()), SecurityChange::Put(entry)];
    let renew = SecurityChange::RenewToken { id: "t-1".into(), expires: TimestampMs(300) };
    sample_entries().into_iter().flat_map(both).chain([renew]).collect()
}

fn group_edit() -> GroupConfigEdit {
    let owner = WorkOwner {
        principal: Principal::user("alice"),
        groups: [Principal::group("ops")].into(),
        host: "10.0.0.1".into(),
        is_stored_user: true,
        revoked: Some(TimestampMs(7)),
    };
    GroupConfigEdit {
        group: "workers".into(),
        changes: [("a".to_owned(), Some("1".to_owned())), ("b".to_owned(), None)].into(),
        expected: [("a".to_owned(), None)].into(),
        editor: Some(Principal::user("bob")),
        letter_owner: Some(owner),
    }
}

/// The entries of version 2.
pub(crate) fn sample_owned_entries() -> Vec<SecurityEntry> {
    vec![
        SecurityEntry::Revocation { principal: Principal::user("alice"), at: TimestampMs(300) },
        SecurityEntry::GroupConfigs(group_edit().applied_to(None).unwrap().into()),
    ]
}

/// The changes of version 2.
pub(crate) fn sample_owned_changes() -> Vec<SecurityChange> {
    let both =
        |entry: SecurityEntry| [SecurityChange::Remove(entry.key()), SecurityChange::Put(entry)];
    let edit = SecurityChange::ConfigureGroup(group_edit().into());
    sample_owned_entries().into_iter().flat_map(both).chain([edit]).collect()
}

#[test]
fn every_text_of_an_entry_is_accepted_up_to_its_limit_and_refused_above() {
    type EntryWithText = fn(&str) -> SecurityEntry;
    let entries: [(usize, EntryWithText); 8] = [
        (ENTITY_TEXT_BYTES_MAX, |text| credential(text, 1, 1)),
        (SALT_BYTES_MAX, |text| credential("a", text.len(), 1)),
        (SCRAM_KEY_BYTES_MAX, |text| credential("a", 1, text.len())),
        (ACL_TEXT_BYTES_MAX, |text| acl(text, "a", "*")),
        (ACL_TEXT_BYTES_MAX, |text| acl("t", &text["User:".len()..], "*")),
        (ACL_TEXT_BYTES_MAX, |text| acl("t", "a", text)),
        (ENTITY_TEXT_BYTES_MAX, |text| {
            quota(
                QuotaEntity::UserAndClientId(None, Some(text.into())),
                QuotaKind::RequestPercentage,
            )
        }),
        (TOKEN_BYTES_MAX, |text| token(&text["t-1User:aUser:bUser:".len()..])),
    ];
    for (at, (max, entry)) in entries.into_iter().enumerate() {
        let put = |bytes| SecurityChange::Put(entry(&"x".repeat(bytes)));
        let check = |bytes| CommandBody::ChangeSecurity(vec![put(bytes)]).check_texts();
        assert_eq!(check(max), Ok(()), "text {at}");
        assert_eq!(check(max + 1).map_err(|error| (error.bytes, error.max)), Err((max + 1, max)));
    }
}

#[test]
fn a_refusal_names_its_bound() {
    assert_eq!(
        SecurityRefusal::Full { table: SecurityTable::Acls }.to_string(),
        "a cluster holds at most 500000 ACLs, with 64 MiB of text in all: delete some first"
    );
}

#[test]
fn namespaces_and_aliases_keep_their_golden_bytes_and_need_version_2() {
    let name = NamespaceName::new("red").unwrap();
    let limits = [("partitions".to_owned(), "9".to_owned())].into();
    let namespace = NamespaceEntry { name: name.clone(), id: 7, is_deleting: true, limits };
    let [id, topic] = [8, 9].map(ottla_model::TopicId);
    let alias = AliasEntry { name: TopicName::stored("~ottla~red~feed").unwrap(), id, topic };
    let entries = [SecurityEntry::Namespace(namespace.into()), SecurityEntry::Alias(alias.into())];
    let limits = [("a".to_owned(), Some("1".to_owned())), ("b".to_owned(), None)].into();
    let steps = [
        NamespaceStep::SetLimits(limits),
        NamespaceStep::Close,
        NamespaceStep::Empty,
        NamespaceStep::Forget,
    ];
    let steps = steps.map(|step| {
        SecurityChange::ChangeNamespace(NamespaceChange { name: name.clone(), id: 7, step }.into())
    });
    let both =
        |entry: SecurityEntry| [SecurityChange::Remove(entry.key()), SecurityChange::Put(entry)];
    let changes: Vec<_> = entries.into_iter().flat_map(both).chain(steps).collect();
    assert!(changes.iter().all(|change| CommandField::version(change) == 2));
    let mut bytes = Vec::new();
    changes.put(&mut bytes);
    crate::golden::check("namespace_changes_v2.bin", &bytes);
    let read = |bytes| Vec::<SecurityChange>::read(&mut ByteReader::new(bytes), "changes");
    assert_eq!(read(&bytes), Ok(changes));
    assert!((0..bytes.len()).all(|end| read(&bytes[..end]).is_err()));
}
