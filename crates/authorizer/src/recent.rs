//! The queries that one snapshot of the ACLs has allowed lately.
//!
//! A client repeats the same few queries, and a search among thousands of ACLs costs a tenth of a small fetch. Each
//! query has one slot, and replaces what is there. Nobody waits for a slot: a busy one counts as empty.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::IpAddr;
use std::sync::{Mutex, OnceLock};

use ottla_model::{AclOperation, Principal, ResourceType};

use crate::decision::AccessQuery;
use crate::limits::{RECENT_NAME_BYTES_MAX, RECENT_QUERIES_MAX};

/// See the module. It takes memory from its first use.
#[derive(Default)]
pub(crate) struct RecentlyAllowed(OnceLock<Box<[Mutex<Option<AllowedQuery>>]>>);

struct AllowedQuery {
    principal: Principal,
    host: IpAddr,
    operation: AclOperation,
    kind: ResourceType,
    name: Box<str>,
}

impl RecentlyAllowed {
    pub fn contains(&self, query: AccessQuery<'_>) -> bool {
        let Some(Ok(slot)) = self.slot(query).map(Mutex::try_lock) else { return false };
        slot.as_ref().is_some_and(|AllowedQuery { principal, host, operation, kind, name }| {
            (principal, *host, *operation, *kind, &**name)
                == (query.principal, query.host, query.operation, query.kind, query.name)
        })
    }

    pub fn insert(&self, query: AccessQuery<'_>) {
        let AccessQuery { principal, host, operation, kind, name, .. } = query;
        if let Some(Ok(mut slot)) = self.slot(query).map(Mutex::try_lock) {
            let (principal, name) = (principal.clone(), name.into());
            *slot = Some(AllowedQuery { principal, host, operation, kind, name });
        }
    }

    /// `None` for long names, and for a client with groups.
    fn slot(&self, query: AccessQuery<'_>) -> Option<&Mutex<Option<AllowedQuery>>> {
        let AccessQuery { principal, host, operation, name, .. } = query;
        if principal.as_str().len() + name.len() > RECENT_NAME_BYTES_MAX || !query.groups.is_empty()
        {
            return None;
        }
        let mut hasher = DefaultHasher::new();
        (principal.as_str(), host, operation.code(), name).hash(&mut hasher);
        let slots =
            self.0.get_or_init(|| (0..RECENT_QUERIES_MAX).map(|_| Mutex::default()).collect());
        slots.get(hasher.finish() as usize % RECENT_QUERIES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_is_found_only_with_all_of_its_parts() {
        let (recent, alice) = (RecentlyAllowed::default(), Principal::user("alice"));
        let (operation, kind) = (AclOperation::Read, ResourceType::Topic);
        let query = AccessQuery {
            groups: &[],
            principal: &alice,
            host: [10, 0, 0, 1].into(),
            operation,
            kind,
            name: "a",
        };
        assert!(!recent.contains(query));
        recent.insert(query);
        assert!(recent.contains(query));
        assert!(!recent.contains(AccessQuery { kind: ResourceType::Group, ..query }));
        assert!(!recent.contains(AccessQuery { operation: AclOperation::Write, ..query }));
        // Enough of each for some to share its slot.
        for other in 0..10 * RECENT_QUERIES_MAX as u32 {
            let name = other.to_string();
            assert!(!recent.contains(AccessQuery { name: &name, ..query }));
            assert!(!recent.contains(AccessQuery { principal: &Principal::user(&name), ..query }));
            assert!(!recent.contains(AccessQuery { host: other.to_be_bytes().into(), ..query }));
        }
        let long = AccessQuery { name: &"a".repeat(RECENT_NAME_BYTES_MAX), ..query };
        recent.insert(long);
        assert!(!recent.contains(long));
    }
}
