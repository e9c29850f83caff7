//! The limits on the time that a broker spends for one caller.
//!
//! A namespace's administrator sets the quotas of its users, and can remove them. Only the cluster's operator sets the
//! namespace's `request.percent`. Both apply, and all time is charged to both.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::namespace_limits::NamespaceLimit;
use ottla_control_api::security::{QuotaKind, SecuritySnapshot};
use ottla_model::NamespaceName;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::account::QuotaLimit;

/// The name of the wait for a namespace's `request.percent`, in metrics and findings.
const NAMESPACE_LABEL: &str = "namespace_request_percent";

/// The two limits on a caller's request time: the caller's own, and that of the caller's namespace.
#[derive(Clone, Debug, Default)]
pub(super) struct RequestLimits {
    /// The caller's `request_percentage`.
    pub own: Option<QuotaLimit>,
    pub of_namespace: Option<QuotaLimit>,
}

impl RequestLimits {
    pub fn is_empty(&self) -> bool {
        self.own.is_none() && self.of_namespace.is_none()
    }

    /// Each limit with its name. The caller's own comes first, so a user in debt holds no place in its namespace's queue.
    pub fn iter(&self) -> impl Iterator<Item = (&QuotaLimit, &'static str)> {
        let own = self.own.iter().map(|limit| (limit, QuotaKind::RequestPercentage.name()));
        own.chain(self.of_namespace.iter().map(|limit| (limit, NAMESPACE_LABEL)))
    }

    /// Charges the time of a thread that has just been spent.
    pub fn charge(&self, spent: Duration, now: Instant) {
        self.iter().for_each(|(limit, _)| limit.charge(100.0 * spent.as_secs_f64(), now));
    }

    /// The longer pause, with the name of its limit.
    pub fn pause(&self) -> Option<(Duration, &'static str)> {
        self.iter().map(|(limit, name)| (limit.pause(), name)).max()
    }
}

type PercentsByName = Arc<BTreeMap<NamespaceName, f64>>;

/// The `request.percent` of the namespaces that have one, which is parsed once for each revision of the namespaces.
#[derive(Debug, Default)]
pub(super) struct NamespacePercents(Mutex<Option<(u64, PercentsByName)>>);

impl NamespacePercents {
    pub fn of(&self, tables: &SecuritySnapshot) -> PercentsByName {
        let revision = tables.revisions().namespaces;
        let mut known = self.0.lock();
        known.take_if(|(parsed_at, _)| *parsed_at != revision);
        let parse = || {
            let percents = tables.namespaces().filter_map(|entry| {
                let percent = NamespaceLimit::RequestPercent.value_in(&entry.limits)?;
                (percent > 0).then(|| (entry.name.clone(), percent as f64))
            });
            (revision, Arc::new(percents.collect()))
        };
        Arc::clone(&known.get_or_insert_with(parse).1)
    }
}
