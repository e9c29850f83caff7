//! Samples of the messages about the security tables.

use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, PatternType, Principal, ResourceType,
};

use super::*;
use crate::security::{SecurityChange, SecurityEntry, SecurityRefusal, SecurityTable};
use crate::view::SecurityPiece;
use crate::watch::WatchScope;

pub(super) fn reply() -> CommandReply {
    let full = SecurityTable::ALL[..4].iter().map(|&table| SecurityRefusal::Full { table });
    let refusals = full.chain([SecurityRefusal::TooManyTokens, SecurityRefusal::UnknownToken]);
    CommandReply::SecurityChanged(refusals.map(Err).chain([Ok(true), Ok(false)]).collect())
}

fn entry() -> SecurityEntry {
    SecurityEntry::Acl(AclBinding {
        resource: AclResource {
            kind: ResourceType::Topic,
            pattern: PatternType::Literal,
            name: "orders".into(),
        },
        principal: Principal::user("alice"),
        host: "*".into(),
        operation: AclOperation::Read,
        permission: AclPermission::Allow,
    })
}

pub(super) fn piece() -> WatchEvent {
    let (applied, entries) = (AppliedIndex(9), vec![entry()]);
    WatchEvent::Security(SecurityPiece { applied, is_first: true, is_last: false, entries })
}

pub(super) fn changes() -> WatchEvent {
    let changes = [SecurityChange::Put(entry()), SecurityChange::Remove(entry().key())];
    let changes = changes.map(|change| Change::Security(change.into())).into();
    WatchEvent::Changes { applied: AppliedIndex(9), changes }
}

pub(super) fn start() -> WatchStart {
    WatchStart { scope: WatchScope::Security, ..WatchStart::default() }
}

/// Earlier versions refuse a message with a byte behind its end.
#[test]
fn only_the_start_of_a_security_watch_has_a_byte_more_than_earlier_versions_read() {
    let earlier = WatchStart::default().encode();
    assert_eq!(start().encode(), [&earlier[..], &[1]].concat());
    assert!(WatchStart::decode(&[&earlier[..], &[2]].concat()).is_err());
}
