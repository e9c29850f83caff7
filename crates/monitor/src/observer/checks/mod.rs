//! The findings of an observation. Each check returns its worst cases first.

mod clients;
mod consumers;
mod failures;
mod namespaces;
mod nodes;
mod shares;
mod storage;
mod tables;

pub use self::clients::is_notable;
use super::{Observation, ObserverOptions, features};
use crate::health::Finding;
use crate::limits::FINDINGS_PER_ID_MAX;

pub(super) fn all(seen: &Observation, options: &ObserverOptions) -> Vec<Finding> {
    let by_check = [
        nodes::each(seen, nodes::metadata_memory),
        nodes::each(seen, nodes::moves),
        nodes::each(seen, nodes::failing_journal),
        nodes::lost_staged_records(seen),
        nodes::each(seen, nodes::canary),
        nodes::each(seen, nodes::store_errors),
        nodes::each(seen, nodes::slow_disk),
        nodes::each(seen, nodes::unreadable_objects),
        storage::merges(seen, options).into_iter().collect(),
        storage::deletions(seen).into_iter().collect(),
        storage::purge(seen).into_iter().collect(),
        tables::crowded(seen),
        shares::crowded(&seen.added.shares),
        consumers::stuck_transactions(seen, options),
        failures::failing_clients(seen),
        namespaces::at_hard_limits(seen),
        namespaces::beyond_soft_limits(seen),
        failures::throttled_clients(seen),
        consumers::unready_groups(seen),
        consumers::unstable_groups(seen),
        consumers::overtaken_groups(seen),
        [consumers::stalled_groups(seen), consumers::groups_with_unread_partitions(seen)].concat(),
        consumers::slow_groups(seen, options),
        consumers::hot_partitions(seen, options),
        clients::zones_without_broker(seen),
        clients::cross_zone_traffic(seen).into_iter().collect(),
        clients::defects(seen),
        clients::inline_budgets(seen),
        clients::costly_producers(seen).into_iter().collect(),
        clients::tiny_batches(seen).into_iter().collect(),
    ];
    let own = by_check.into_iter().flat_map(|found| found.into_iter().take(FINDINGS_PER_ID_MAX));
    own.chain(features::findings(&seen.added, options, seen.time_ms)).collect()
}
