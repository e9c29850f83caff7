//! Checks of merges and of deletions.

use ottla_model::human_bytes;

use crate::health::Finding;
use crate::observer::{Observation, ObserverOptions};
use crate::prices;

/// The time that `sweep.share_percent` may add to the wait of a condemned object without a finding, in seconds.
const SWEEP_SLACK: u64 = 3_600;

/// The first merge can wait for five times its usual delay, if that saves a second one.
const USUAL_DELAYS_MAX: u64 = 6;

pub(super) fn merges(seen: &Observation, options: &ObserverOptions) -> Option<Finding> {
    let usual = seen.activities.values().map(|one| one.merge_delay).max()?;
    let (waited, unmerged) = (seen.objects.unmerged_ms / 1_000, seen.objects.levels.first()?);
    (waited
        > usual
            .saturating_mul(USUAL_DELAYS_MAX)
            .saturating_add(4 * options.interval.as_secs().max(1)))
    .then(|| {
        let message = format!("merges are behind: objects have waited for {waited} s");
        let evidence = [
            format!(
                "{} objects with {} wait for their first merge",
                unmerged.objects,
                human_bytes(unmerged.live_bytes)
            ),
            match usual {
                0 => "no compactor answers, or its merge.age and merge.interval are 0".to_owned(),
                _ => format!("merge.age and merge.interval explain {usual} s"),
            },
        ];
        Finding::new(
            "merges_behind",
            None,
            message,
            "run the pending merges now, and add compactors",
        )
        .with_evidence(evidence)
    })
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

pub(super) fn purge(seen: &Observation) -> Option<Finding> {
    let backlog = seen.purge.backlog;
    let deadline = backlog.deadline_ms / 1_000;
    let mut places = Vec::new();
    for (age_ms, place) in [
        (backlog.live_ms, "live objects await their rewrite"),
        (backlog.condemned_ms, "condemned objects await the sweep"),
    ] {
        if seen.purge.is_lasting && age_ms > backlog.deadline_ms {
            places.push(format!("{place} after {} s", age_ms / 1_000));
        }
    }
    if let Some(age) = seen.purge.archive_overdue {
        places.push(format!("the archive has entries from {} s ago", age.as_secs()));
    }
    let uploads = seen.activities.values().filter_map(|node| node.values.get("oldest_leftover"));
    let ages = uploads.map(|uploaded| seen.time_ms as f64 / 1e3 - uploaded);
    let leftover = ages.reduce(f64::max).filter(|age| *age > deadline as f64);
    places.extend(leftover.map(|age| format!("a foreign object or an orphan is {age:.0} s old")));
    let message = format!(
        "deleted records may remain beyond the purge deadline of {deadline} s: {}",
        places.first()?
    );
    let (remedy, command) = match leftover {
        Some(_) => (
            "review them; `ottla sweep run --foreign` deletes foreign objects, and `ottla topic purge` orphans",
            "ottla object orphans",
        ),
        None => (
            "fix the other findings about merges and the sweep, and purge now",
            "ottla topic purge",
        ),
    };
    let finding = Finding::new("purge_overdue", None, message, remedy);
    Some(finding.with_evidence(places).with_command(command.to_owned()))
}
