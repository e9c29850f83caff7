//! The merges of a cluster under torture, as the metrics of its compactors show them.

use std::collections::BTreeMap;

use super::cluster::ClusterCounts;

/// The merges that were seen so far.
#[derive(Debug, Default)]
pub(super) struct SeenMerges {
    /// The merged objects of each process.
    written: BTreeMap<u32, u64>,
    /// The last process that wrote one. It held the lease of the merge.
    holder: Option<u32>,
}

impl SeenMerges {
    /// The next holder is no change: all nodes have restarted.
    pub(super) fn forget_holder(&mut self) {
        self.holder = None;
    }

    /// Adds what a process has merged since the last look.
    pub(super) fn add(&mut self, process: u32, written: u64, counts: &mut ClusterCounts) {
        let before = self.written.insert(process, written).unwrap_or_default();
        if written > before {
            counts.merged_objects += written - before;
            let holder = self.holder.replace(process);
            counts.merge_lease_changes += u64::from(holder.is_some_and(|last| last != process));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_has_changed_when_another_process_merges() {
        let (mut seen, mut counts) = (SeenMerges::default(), ClusterCounts::default());
        for (process, written) in [(1, 0), (2, 3), (1, 0), (2, 5), (1, 1), (2, 5), (1, 2), (3, 1)] {
            seen.add(process, written, &mut counts);
        }
        assert_eq!((counts.merged_objects, counts.merge_lease_changes), (8, 2));
    }
}
