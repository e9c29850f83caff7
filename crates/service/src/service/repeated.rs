//! Names that a request has more than once. None of them is carried out, as in Kafka, which carries out the first one of
//! quotas only.

use std::collections::{BTreeMap, BTreeSet};

/// The names that are there more than once.
pub fn repeated<K: Ord + Clone>(names: impl IntoIterator<Item = K>) -> BTreeSet<K> {
    let mut seen = BTreeSet::new();
    names.into_iter().filter(|name| !seen.insert(name.clone())).collect()
}

/// The partitions that a request has more than once.
pub(crate) struct RepeatedPartitions {
    /// A number for each topic of the request, in order. Topics with the same name have the same one.
    topics: Vec<usize>,
    /// By the number of their topic.
    partitions: BTreeSet<(usize, i32)>,
}

impl RepeatedPartitions {
    /// Those of a request with these topics: the name of each, and its partitions. Names may be long, so they are
    /// compared once for each topic and not for each partition.
    pub fn of<K: Ord, P: IntoIterator<Item = i32>>(
        requested: impl IntoIterator<Item = (K, P)>,
    ) -> Self {
        let (mut numbers, mut topics, mut named) = (BTreeMap::new(), Vec::new(), Vec::new());
        for (name, partitions) in requested {
            let next = numbers.len();
            let number = *numbers.entry(name).or_insert(next);
            topics.push(number);
            named.extend(partitions.into_iter().map(|index| (number, index)));
        }
        Self { topics, partitions: repeated(named) }
    }

    /// Whether a partition of the topic at this place of the request is one of them.
    pub fn include(&self, topic_at: usize, index: i32) -> bool {
        let number = self.topics.get(topic_at);
        number.is_some_and(|number| self.partitions.contains(&(*number, index)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_come_again_are_repeated() {
        assert_eq!(repeated(["a", "b", "a", "c", "a"]), BTreeSet::from(["a"]));
        assert!(repeated(["a", "b"]).is_empty());
    }

    #[test]
    fn a_partition_is_repeated_within_a_topic_and_in_another_one_of_that_name() {
        let topics = [("a", vec![0, 1]), ("b", vec![0, 2, 2]), ("a", vec![1])];
        let repeated = RepeatedPartitions::of(topics);
        let found = [(0, 0), (0, 1), (1, 0), (1, 2), (2, 1), (3, 0)];
        let found = found.map(|(topic_at, index)| repeated.include(topic_at, index));
        assert_eq!(found, [false, true, false, true, true, false]);
    }
}
