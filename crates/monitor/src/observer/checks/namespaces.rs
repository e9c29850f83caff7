//! The checks of the limits of namespaces. Clients that a rate throttles have a finding of their own.

use ottla_control_api::namespace_limits::{
    MeasuredUse, NamespaceLimit, NamespaceMeasure, NamespaceStanding, percent_of_table,
};
use ottla_model::NamespaceName;

use crate::health::Finding;
use crate::observer::Observation;

/// The limit that a use has passed, with its value.
type PassedLimit = Option<(NamespaceLimit, u64)>;

pub(super) fn at_hard_limits(seen: &Observation) -> Vec<Finding> {
    each(seen, "namespace_at_limit", "has reached", |name, standing, measure, used| {
        let hard = NamespaceLimit::Hard(measure);
        // The share of memory has a check of its own.
        let is_checked = !measure.is_rate() && measure != NamespaceMeasure::MetadataBytes;
        let max = hard.value_in(&standing.limits).filter(|_| is_checked);
        let reached = max.filter(|max| used.amount >= *max).map(|max| (hard, max));
        // The last entry that fits can leave the rounded percentage just below the share.
        let is_full = |percent: &u64| used.table_percent > 0 && used.table_percent + 1 >= *percent;
        let share = percent_of_table(name, &standing.limits, measure).filter(is_full);
        reached.or(share.map(|percent| (NamespaceLimit::MetadataPercent, percent)))
    })
}

pub(super) fn beyond_soft_limits(seen: &Observation) -> Vec<Finding> {
    each(seen, "namespace_over_soft_limit", "exceeds", |_, standing, measure, used| {
        let soft = NamespaceLimit::Soft(measure);
        soft.value_in(&standing.limits).filter(|max| used.amount > *max).map(|max| (soft, max))
    })
}

/// One finding for each namespace that has passed a limit, with all those limits as its evidence.
fn each(
    seen: &Observation,
    id: &str,
    verb: &str,
    passed: impl Fn(&NamespaceName, &NamespaceStanding, NamespaceMeasure, MeasuredUse) -> PassedLimit,
) -> Vec<Finding> {
    let findings = seen.namespaces.by_name.iter().filter_map(|(name, observed)| {
        let namespace = NamespaceName::new(name).ok()?;
        let lines = observed.standing.used.iter().filter_map(|(measure, used)| {
            let (limit, value) = passed(&namespace, &observed.standing, *measure, *used)?;
            let usage = format!("{} {}", used.amount, measure.name().replace('.', " "));
            let mut parts =
                vec![format!("namespace {name} {verb} its limit {limit}={value}, with {usage}")];
            if *measure == NamespaceMeasure::StoredBytes {
                parts.extend(observed.storage_causes());
            }
            Some(parts.join("; "))
        });
        let lines: Vec<String> = lines.collect();
        let remedy = "ask its team to use less, or raise the limit with `ottla namespace alter`";
        let finding = Finding::new(id, None, lines.first()?.clone(), remedy);
        Some(finding.with_evidence(lines).with_command(format!("ottla namespace describe {name}")))
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn messages(partitions: u64, table_percent: u64, limits: &[(&str, &str)]) -> Vec<String> {
        let mut seen = Observation::default();
        let standing = &mut seen.namespaces.by_name.entry("red".to_owned()).or_default().standing;
        standing.limits =
            limits.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        let used = MeasuredUse { amount: partitions, table_percent };
        standing.used.insert(NamespaceMeasure::Partitions, used);
        let findings = [at_hard_limits(&seen), beyond_soft_limits(&seen)].concat();
        findings.into_iter().map(|finding| finding.message).collect()
    }

    #[test]
    fn a_soft_limit_is_reported_beyond_its_value_and_a_hard_one_at_it() {
        let limits = [("soft.partitions", "5"), ("partitions", "10")];
        assert_eq!(messages(5, 0, &limits), [""; 0]);
        let soft = "namespace red exceeds its limit soft.partitions=5, with 6 partitions";
        assert_eq!(messages(6, 0, &limits), [soft]);
        let hard = "namespace red has reached its limit partitions=10, with 10 partitions";
        assert_eq!(messages(10, 0, &limits)[0], hard);
        assert!(messages(50_000, 25, &[])[0].contains("metadata.percent=25"));
    }

    #[test]
    fn a_namespace_at_its_stored_bytes_is_reported_with_its_holder() {
        use ottla_control_api::{ChargedHold, RecordHolder, StorageCharges};
        let hold = ChargedHold {
            holder: RecordHolder::Cut("~ottla~blue~backup".into()),
            topic: ottla_model::TopicName::stored("~ottla~red~orders").unwrap(),
            alias: None,
            bytes: 10,
        };
        let mut seen = Observation::default();
        let charges = StorageCharges { holds: vec![hold], ..StorageCharges::default() };
        seen.namespaces.add_charges([("blue".into(), charges)].into(), false);
        let standing = &mut seen.namespaces.by_name.get_mut("blue").unwrap().standing;
        standing.limits = [("stored.bytes".to_owned(), "10".to_owned())].into();
        let used = MeasuredUse { amount: 10, ..MeasuredUse::default() };
        standing.used.insert(NamespaceMeasure::StoredBytes, used);
        let message = at_hard_limits(&seen).remove(0).message;
        assert!(message.contains("; the hold of cut backup keeps 10"), "{message}");
        assert!(message.ends_with("of topic red/orders"), "{message}");
    }
}
