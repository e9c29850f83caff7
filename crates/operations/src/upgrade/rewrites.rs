//! The objects that a raise of the feature level rewrites, and the price of that.
//!
//! Only one level rewrites objects. Below it, the state does not record whether an object has deleted records, so the
//! first purges rewrite every object. Large objects begin at the same level.

use ottla_control_api::{KnownObject, LARGE_OBJECT_BYTES, MERGED_OBJECT_BYTES};
use ottla_format::feature_level::REWRITES_FROM;
use ottla_storage::limits::MERGE_WINDOW_MAX;
use serde::Serialize;

use crate::cost::{GIB, Price, cost_of};

/// The passes that make large objects of small ones, at most.
const LARGE_PASSES_MAX: u64 = 2;

/// Work on stored records that follows from a level. The requests assume reads and outputs of the full size.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PlannedRewrite {
    /// The level that starts it.
    pub level: u16,
    /// Its purpose.
    pub cause: &'static str,
    /// The objects that it reads.
    pub objects: u64,
    /// The bytes that it reads, and writes again.
    pub bytes: u64,
    /// Its GET requests.
    pub gets: u64,
    /// Its PUT requests.
    pub puts: u64,
    /// The price of those requests and bytes.
    pub cost: f64,
}

/// The needed bytes of each object that has any.
pub(super) fn needed_bytes(objects: &[KnownObject]) -> Vec<u64> {
    let live = objects.iter().filter(|object| object.condemned_at.is_none());
    live.map(|object| object.live_bytes).collect()
}

/// Whether a raise rewrites objects.
pub(super) fn rewrites_objects(current: u16, target: u16) -> bool {
    current < REWRITES_FROM.0 && REWRITES_FROM.0 <= target
}

/// The rewrites of objects with these sizes. A cluster writes large objects from `large_from_bytes` on.
pub(super) fn rewrites(
    sizes: &[u64],
    large_from_bytes: u64,
    prices: &[Price],
) -> Vec<PlannedRewrite> {
    if sizes.is_empty() {
        return Vec::new();
    }
    let bytes: u64 = sizes.iter().sum();
    let priced = |cause, bytes: u64, gets: u64, puts: u64| {
        let gib = bytes as f64 / GIB;
        let amounts =
            [("get", gets as f64), ("put", puts as f64), ("download", gib), ("upload", gib)];
        let cost = amounts.into_iter().map(|(item, amount)| cost_of(item, amount, prices)).sum();
        let objects = sizes.len() as u64;
        PlannedRewrite { level: REWRITES_FROM.0, cause, objects, bytes, gets, puts, cost }
    };
    let gets = sizes.iter().map(|size| size.div_ceil(MERGE_WINDOW_MAX).max(1)).sum();
    let puts = bytes.div_ceil(MERGED_OBJECT_BYTES);
    let mut planned = vec![priced("every object once, without deleted records", bytes, gets, puts)];
    if bytes >= large_from_bytes {
        let bytes = bytes * LARGE_PASSES_MAX;
        let gets = bytes.div_ceil(MERGE_WINDOW_MAX);
        let puts = bytes.div_ceil(LARGE_OBJECT_BYTES);
        planned.push(priced("into large objects, at most twice", bytes, gets, puts));
    }
    planned
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn only_a_raise_across_level_13_rewrites_objects() {
        let raises = [(7, 12), (7, 13), (12, 15), (13, 15), (14, 15)];
        let rewriting = raises.map(|(current, target)| rewrites_objects(current, target));
        assert_eq!(rewriting, [false, true, true, false, false]);
    }

    #[test]
    fn a_rewrite_pays_for_its_requests_and_bytes_at_the_given_prices() {
        let sizes = [vec![64 * MIB; 15], vec![MIB; 64]].concat();
        let [listed] = &rewrites(&sizes, u64::MAX, &[])[..] else { panic!("not one rewrite") };
        assert_eq!(
            [listed.objects, listed.bytes, listed.gets, listed.puts],
            [79, 1 << 30, 304, 16]
        );
        assert!((listed.cost - (304.0 * 0.0004 + 16.0 * 0.005) / 1_000.0).abs() < 1e-12);

        let prices = ["get=0", "put=1000", "download=0.5"].map(|price| price.parse().unwrap());
        assert!((rewrites(&sizes, u64::MAX, &prices)[0].cost - 16.5).abs() < 1e-9);
    }

    #[test]
    fn a_large_cluster_also_merges_into_large_objects_and_an_empty_one_does_nothing() {
        let planned = rewrites(&[64 * MIB; 16], 1 << 30, &[]);
        let amounts: Vec<_> = planned.iter().map(|rewrite| (rewrite.bytes, rewrite.puts)).collect();
        assert_eq!(amounts, [(1 << 30, 16), (2 << 30, 8)]);
        assert_eq!(rewrites(&[], 0, &[]), []);
    }
}
