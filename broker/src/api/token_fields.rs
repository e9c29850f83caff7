//! The fields that the APIs for delegation tokens share.

use std::time::Duration;

use kafka_protocol::protocol::StrBytes;
use ottla_model::Principal;

use crate::request::text::kafka_text;

/// The principal with this type and name. A type with a colon counts as none, so that it cannot pass for `User`.
pub(super) fn principal(kind: &str, name: &str) -> Principal {
    let kind = if kind.contains(':') { "" } else { kind };
    Principal::parse(&format!("{kind}:{name}")).expect("the text has a colon")
}

/// The type and the name of a principal.
pub(super) fn kind_and_name(principal: &Principal) -> (StrBytes, StrBytes) {
    (kafka_text(principal.kind()), kafka_text(principal.name()))
}

/// A period; `None` for a negative one.
pub(super) fn period(ms: i64) -> Option<Duration> {
    u64::try_from(ms).ok().map(Duration::from_millis)
}
