//! Checks of merges and of deletions.

use ottla_model::human_bytes;

use crate::health::Finding;
use crate::observer::{Observation, ObserverOptions};
use crate::prices;

/// The time that `sweep.share_percent` may add to the wait of a condemned object without a finding, in seconds.
const SWEEP_SLACK: u64 = 3_600;

pub(super) fn merges(seen: &Observation, options: &ObserverOptions) -> Option<Finding> {
    let usual = seen.activities.values().map(|one| one.merge_delay).max()?;
    let (waited, unmerged) = (seen.objects.unmerged_ms / 1_000, seen.objects.levels.first()?);
    (waited > usual.saturating_mul(2).saturating_add(4 * options.interval.as_secs().max(1))).then(
        || {
            let message = format!("merges are behind: objects have waited for {waited} s");
            let evidence = [
                format!(
                    "{} objects with {} wait for their first merge",
                    unmerged.objects,
                    human_bytes(unmerged.live_bytes)
                ),
                format!("merge.age and merge.interval explain {usual} s"),
            ];
            Finding::new(
                "merges_behind",
                None,
                message,
                "run the pending merges now, and add compactors",
            )
            .with_evidence(evidence)
        },
    )
}

pub(super) fn deletions(seen: &Observation) -> Option<Finding> {
    let usual = seen.activities.values().map(|one| one.sweep_delay).max()?;
    let (waited, condemned) = (seen.objects.condemned_ms / 1_000, seen.objects.condemned);
    (waited > usual.saturating_add(SWEEP_SLACK)).then(|| {
        let message = format!("expired and merged objects have awaited deletion for {waited} s");
        let evidence = [
            format!("{} objects with {} are condemned", condemned.objects, human_bytes(condemned.bytes)),
            format!("{:.1} deletes per second fail", seen.total("delete_failures")),
        ];
        let remedy = "allow deletes in the bucket; after an intended mass deletion, run `ottla sweep run --force`";
        Finding::new("deletions_behind", None, message, remedy).with_evidence(evidence).with_cost(prices::of_storage(condemned.bytes))
    })
}
