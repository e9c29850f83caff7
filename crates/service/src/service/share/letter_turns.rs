//! The turns of namespaces at a broker's writer of dead letters.
//!
//! A round writes one batch for each partition with dead records. A namespace with thousands of such partitions would make
//! the partitions of all others wait for minutes. So its turn ends early, and the next round continues behind its last one.

use std::collections::BTreeMap;

use ottla_model::{GroupId, NamespaceName, PartitionId};

use crate::share::limits::LETTER_PARTITIONS_PER_TURN;

/// The state of one round.
#[derive(Default)]
pub(super) struct LetterTurns {
    written: BTreeMap<NamespaceName, usize>,
    /// The last group and partition of each namespace whose turn has ended early.
    ended: BTreeMap<NamespaceName, (GroupId, PartitionId)>,
}

fn namespace_of(group: &GroupId) -> NamespaceName {
    NamespaceName::of_stored(group.as_str())
}

impl LetterTurns {
    /// Counts a partition, and returns whether its namespace still has its turn. Partitions come in the order of their groups.
    pub fn admit(&mut self, group: &GroupId, source: PartitionId) -> bool {
        let namespace = namespace_of(group);
        let written = self.written.entry(namespace.clone()).or_default();
        if *written >= LETTER_PARTITIONS_PER_TURN {
            return false;
        }
        *written += 1;
        if *written == LETTER_PARTITIONS_PER_TURN {
            self.ended.insert(namespace, (group.clone(), source));
        }
        true
    }

    /// Whether the turn of a group's namespace has ended.
    pub fn has_ended(&self, group: &GroupId) -> bool {
        self.ended.contains_key(&namespace_of(group))
    }

    /// Divides the sorted groups of the next round into lists, each with the partition of its first group to begin behind.
    pub fn next_round(self, groups: Vec<GroupId>) -> Vec<(Vec<GroupId>, Option<PartitionId>)> {
        let mut lists: BTreeMap<Option<NamespaceName>, Vec<GroupId>> = BTreeMap::new();
        for group in groups {
            let namespace = namespace_of(&group);
            match self.ended.get(&namespace) {
                None => lists.entry(None).or_default().push(group),
                Some((last, _)) if group >= *last => {
                    lists.entry(Some(namespace)).or_default().push(group);
                }
                Some(_) => {}
            }
        }
        let with_start = |(namespace, list): (Option<NamespaceName>, Vec<GroupId>)| {
            let last = namespace.map(|namespace| &self.ended[&namespace]);
            let after = last.filter(|(group, _)| *group == list[0]).map(|(_, source)| *source);
            (list, after)
        };
        lists.into_iter().map(with_start).collect()
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::{PartitionIndex, TopicId};

    use super::*;

    #[test]
    fn a_namespace_with_many_partitions_continues_in_the_next_round_behind_the_others() {
        let group = |namespace: &str, name: &str| {
            let prefix = NamespaceName::new(namespace).unwrap();
            GroupId::from(format!("{}{name}", prefix.prefix()).as_str())
        };
        let source = |index| PartitionId { topic: TopicId(1), index: PartitionIndex(index) };
        let [early, busy, late] = ["a", "b", "c"].map(|name| group("red", name));
        let other = group("white", "a");
        let mut turns = LetterTurns::default();
        let admitted = (0..1_000).filter(|index| turns.admit(&busy, source(*index))).count();
        assert_eq!(admitted, LETTER_PARTITIONS_PER_TURN);
        assert!(turns.has_ended(&late) && turns.admit(&other, source(0)));
        let lists = turns.next_round(vec![early, busy.clone(), late.clone(), other.clone()]);
        let last = source(admitted as i32 - 1);
        assert_eq!(lists, [(vec![other], None), (vec![busy, late], Some(last))]);
    }
}
