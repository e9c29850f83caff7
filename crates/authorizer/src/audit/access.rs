//! The lines of decisions.
//!
//! Each principal has a number of lines per period, and all together have a larger one. A line announces that a
//! limit is reached. The first denial after the period writes the number of suppressed ones.

use std::collections::BTreeMap;

use ottla_model::{AclBinding, AclOperation, Principal, ResourceType};
use ottla_telemetry::logs::AUDIT_ACCESS_TARGET;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Requester;
use super::json::AuditObject;
use crate::decision::AccessDecision;
use crate::limits::{DENIALS_MAX, DENIALS_PER_PRINCIPAL_MAX, DENIALS_PERIOD};

/// A decision to be logged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AccessRecord<'a> {
    pub requester: Requester<'a>,
    pub operation: AclOperation,
    pub kind: ResourceType,
    /// `None` for any resource of the type.
    pub name: Option<&'a str>,
    pub decision: AccessDecision,
    pub acl: Option<&'a AclBinding>,
}

impl AccessRecord<'_> {
    fn line(self, event: &str) -> AuditObject {
        let mut line = self.requester.line(event);
        line.text("request", self.requester.request)
            .text("operation", self.operation)
            .text("resource_type", self.kind);
        match self.name {
            Some(name) => line.text("resource", name),
            None => line.json("resource", "null"),
        };
        line.text("reason", self.decision.name());
        if let Some(acl) = self.acl {
            let mut rule = AuditObject::default();
            rule.text("pattern_type", acl.resource.pattern)
                .text("resource", &acl.resource.name)
                .text("principal", &acl.principal)
                .text("host", &acl.host)
                .text("operation", acl.operation);
            line.json("acl", rule);
        }
        line
    }
}

/// Writes decisions: denials at the level info, others at debug.
#[derive(Debug, Default)]
pub(crate) struct AccessLog(Mutex<DenialPeriod>);

#[derive(Debug, Default)]
struct DenialPeriod {
    since: Option<Instant>,
    lines: u32,
    /// The denials of each principal that has a line.
    by_principal: BTreeMap<Principal, DenialCounts>,
    /// The suppressed denials of principals without a line.
    of_others: u64,
}

#[derive(Debug, Default)]
struct DenialCounts {
    lines: u32,
    suppressed: u64,
}

/// The fate of one denial.
enum DenialFate {
    Written,
    FirstSuppressed,
    Suppressed,
}

impl AccessLog {
    /// Whether the log has lines for allowed operations.
    pub(crate) fn has_allowed() -> bool {
        tracing::event_enabled!(target: AUDIT_ACCESS_TARGET, tracing::Level::DEBUG)
    }

    pub(crate) fn write(&self, record: AccessRecord<'_>) {
        if record.decision.is_allowed() {
            tracing::debug!(target: AUDIT_ACCESS_TARGET, "{}", record.line("allowed"));
        } else {
            self.write_denial(record.requester, || record.line("denied"));
        }
    }

    /// Writes a denial that needed no ACL.
    pub(crate) fn write_refusal(&self, requester: Requester<'_>, reason: &str) {
        self.write_denial(requester, || {
            let mut line = requester.line("denied");
            line.text("request", requester.request).text("reason", reason);
            line
        });
    }

    fn write_denial(&self, requester: Requester<'_>, line: impl FnOnce() -> AuditObject) {
        let (ended, fate) = {
            let mut period = self.0.lock();
            (period.restart_if_over(Instant::now()), period.count(requester.principal))
        };
        if let Some(ended) = ended {
            ended.report_suppressed();
        }
        let line = match fate {
            DenialFate::Written => line(),
            DenialFate::FirstSuppressed => requester.line("denial_limit_reached"),
            DenialFate::Suppressed => return,
        };
        tracing::info!(target: AUDIT_ACCESS_TARGET, "{line}");
    }
}

impl Drop for AccessLog {
    fn drop(&mut self) {
        self.0.get_mut().report_suppressed();
    }
}

impl DenialPeriod {
    /// Returns the period that has ended.
    fn restart_if_over(&mut self, now: Instant) -> Option<Self> {
        let is_over = now.duration_since(*self.since.get_or_insert(now)) >= DENIALS_PERIOD;
        is_over.then(|| std::mem::replace(self, Self { since: Some(now), ..Self::default() }))
    }

    fn count(&mut self, principal: &Principal) -> DenialFate {
        let has_room = self.lines < DENIALS_MAX;
        if has_room && !self.by_principal.contains_key(principal) {
            self.by_principal.insert(principal.clone(), DenialCounts::default());
        }
        let suppressed = match self.by_principal.get_mut(principal) {
            Some(counts) if has_room && counts.lines < DENIALS_PER_PRINCIPAL_MAX => {
                counts.lines += 1;
                self.lines += 1;
                return DenialFate::Written;
            }
            Some(counts) => &mut counts.suppressed,
            None => &mut self.of_others,
        };
        *suppressed += 1;
        if *suppressed == 1 { DenialFate::FirstSuppressed } else { DenialFate::Suppressed }
    }

    fn report_suppressed(&self) {
        let known = self.by_principal.iter().map(|(who, counts)| (Some(who), counts.suppressed));
        for (principal, count) in known.chain([(None, self.of_others)]).filter(|it| it.1 > 0) {
            let mut line = AuditObject::default();
            line.text("event", "denials_suppressed");
            match principal {
                Some(principal) => line.text("principal", principal),
                None => line.json("principal", "null"),
            };
            line.json("count", count);
            tracing::info!(target: AUDIT_ACCESS_TARGET, "{line}");
        }
    }
}
