//! The property that runs random commands against the model, and replays their log.

use ottla_format::command::Command;
use ottla_model::AppliedIndex;
use proptest::prelude::*;

use super::fixture::CLUSTER;
use super::operations::an_operation;
use super::random::Comparison;
use crate::State;

/// Cuts a checkpoint and updates `records` by the changed records alone.
pub(super) fn checkpoint(
    state: &mut State,
    records: &mut std::collections::BTreeMap<Vec<u8>, Vec<u8>>,
) {
    use crate::changed_records::RecordChange;
    let (copy, dirty) = state.cut_checkpoint();
    copy.changed_records(&dirty, &mut |change| match change {
        RecordChange::Put((key, value)) => {
            records.insert(key, value);
        }
        RecordChange::Remove(key) => {
            records.remove(&key);
        }
        RecordChange::RemovePrefix(prefix) => records.retain(|key, _| !key.starts_with(&prefix)),
    });
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    #[test]
    fn random_commands_agree_with_the_model(
        operations in proptest::collection::vec(an_operation(), 1..60),
        raised_at in 0usize..60,
    ) {
        let mut comparison = Comparison::new();
        for (at, operation) in operations.iter().enumerate() {
            if at == raised_at {
                comparison.raise_to_newest();
            }
            comparison.step(operation);
        }

        // The same log leads to the same state, also when every command was encoded and decoded,
        // and when checkpoints were cut in between.
        let mut again = State::new(CLUSTER);
        let mut records = Default::default();
        for (at, command) in comparison.log.iter().enumerate() {
            let mut bytes = Vec::new();
            command.encode(&mut bytes);
            let decoded = Command::decode(&bytes).unwrap();
            prop_assert_eq!(&decoded, command);
            again.apply(AppliedIndex(at as u64 + 1), &decoded);
            if at % 7 == 3 {
                checkpoint(&mut again, &mut records);
                let wanted: std::collections::BTreeMap<_, _> = again.records().collect();
                prop_assert_eq!(&records, &wanted);
            }
        }
        prop_assert_eq!(again.digest(), comparison.state.digest());
    }
}
