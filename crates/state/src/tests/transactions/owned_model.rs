//! Random changes of owned documents, with late copies and restarts, against a naive model.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ottla_format::hold::RecordHold;
use ottla_format::owned::OwnerKeys;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::*;
use crate::tables::documents::{memory_of, owner_weight};

/// The first is the beginning of the second.
const IDS: [&str; 2] = ["a", "a\0b"];
const KEYS: [&str; 3] = ["", "b\0", "k"];
const PARTITIONS: [PartitionId; 2] = [FIRST, SECOND];

#[derive(Clone, Copy, Debug)]
struct OwnedStep {
    action: u8,
    owner: usize,
    choice: usize,
}

fn a_step() -> impl Strategy<Value = OwnedStep> {
    let parts = (0u8..14, 0..IDS.len(), 0..1_000usize);
    parts.prop_map(|(action, owner, choice)| OwnedStep { action, owner, choice })
}

/// One id, which alone writes to its partition.
struct NaiveOwner {
    client: Client,
    version: OwnedVersion,
    documents: BTreeMap<String, Bytes>,
    held: BTreeSet<TopicId>,
    stable: i64,
    open_records: i32,
}

impl NaiveOwner {
    fn end_transaction(&mut self) {
        self.stable += i64::from(self.open_records) + i64::from(self.open_records > 0);
        self.open_records = 0;
    }

    fn apply(&mut self, command: &ChangeOwned, receipt: OwnedReceipt) {
        if command.clears {
            self.documents.clear();
            self.held.clear();
        }
        for DocumentWrite { key, value } in &command.change.writes {
            match value {
                Some(value) => self.documents.insert(key.to_string(), value.clone()),
                None => self.documents.remove(&**key),
            };
        }
        if let Some(holds) = &command.change.holds {
            self.held = holds.iter().map(|hold| hold.topic).collect();
        }
        if command.producer.is_some() {
            self.end_transaction();
            self.client = self.client.after(receipt);
        }
        self.version = receipt.version;
    }
}

struct OwnersModel {
    fixture: Fixture,
    owners: [NaiveOwner; 2],
    sent: Vec<ChangeOwned>,
}

impl OwnersModel {
    fn new() -> Self {
        let mut fixture = Fixture::at_level(15);
        let owners = IDS.map(|id| NaiveOwner {
            client: fixture.init(id).modern(),
            version: OwnedVersion::NONE,
            documents: BTreeMap::new(),
            held: BTreeSet::new(),
            stable: 0,
            open_records: 0,
        });
        Self { fixture, owners, sent: Vec::new() }
    }

    fn step(&mut self, OwnedStep { action, owner: index, choice }: OwnedStep) {
        let owner = &mut self.owners[index];
        let client = owner.client;
        let key = KEYS[choice % KEYS.len()];
        let empty = OwnedChange::new("kind", owner.version);
        let hold =
            |topic| OwnedHold { topic: TopicId(topic), offsets: vec![Offset(choice as i64)] };
        let change = match choice % 5 {
            0 => empty.remove(key),
            1 => empty.holding((1..=choice as u128 % 3).map(hold).collect()),
            2 => empty.put(key, "replaced").remove(key).put(KEYS[0], ""),
            _ => empty.put(key, choice.to_string()),
        };
        match action {
            0..=2 => {
                self.fixture.write(client, PARTITIONS[index], owner.open_records);
                owner.open_records += 1;
            }
            3..=5 => self.send(self.fixture.commit_command(client, change)),
            6 | 7 => self.send(self.fixture.owned_command(client.id, change)),
            8 => self.send(ChangeOwned {
                clears: true,
                ..self.fixture.owned_command(client.id, change)
            }),
            9 => {
                owner.end_transaction();
                owner.client = self.fixture.init(client.id).modern();
            }
            10 => self.fixture.reload(),
            11 => {
                let expected = OwnedVersion { nonce: 1, ..change.expected };
                self.send(self.fixture.commit_command(client, OwnedChange { expected, ..change }));
            }
            _ if self.sent.is_empty() => {}
            _ => {
                self.send(self.sent[self.sent.len() - 1 - choice % self.sent.len().min(4)].clone())
            }
        }
        self.compare();
    }

    /// A command has an effect exactly if its producer and its version are the present ones.
    fn send(&mut self, command: ChangeOwned) {
        let owner =
            self.owners.iter_mut().find(|owner| owner.client.id == command.id.as_str()).unwrap();
        let is_current = command.producer.is_none_or(|producer| producer == owner.client.producer);
        if is_current && command.change.expected.is_same(owner.version) {
            owner.apply(&command, self.fixture.apply_owned(&command).unwrap());
        } else {
            match self.fixture.without_effect(&command) {
                Ok(receipt) => assert_eq!(
                    (receipt.version, command.nonce),
                    (owner.version, owner.version.nonce)
                ),
                Err(refusal) => assert_eq!(refusal == OwnedRefusal::Conflict, is_current),
            }
        }
        self.sent.push(command);
    }

    fn compare(&self) {
        let table = &self.fixture.state.documents;
        let mut weight = 0;
        for (owner, partition) in self.owners.iter().zip(PARTITIONS) {
            let end = owner.stable + i64::from(owner.open_records);
            assert_eq!(self.fixture.ends(partition), (owner.stable, end));
            let keys = OwnerKeys(owner.client.id);
            let all = keys.documents("");
            let stored = table.range(&all, None).map(|entry| (entry.key.clone(), &entry.value));
            assert!(
                stored.eq(owner.documents.iter().map(|(key, value)| (keys.document(key), value)))
            );
            let holds = RecordHold::all();
            let holds: Vec<_> =
                table.range(&holds, None).filter(|hold| hold.key.ends_with(keys.0)).collect();
            let held = holds.iter().map(|hold| RecordHold::parse_key(&hold.key).unwrap().0);
            assert_eq!(held.collect::<BTreeSet<_>>(), owner.held);

            let entries = table.range(&all, None).chain(holds);
            let bytes: usize = entries.map(|entry| memory_of(&entry.key, &entry.value)).sum();
            let counted = self.fixture.head_of(keys.0).map(|head| (head.documents, head.bytes));
            assert_eq!(counted, (bytes > 0).then_some((owner.documents.len(), bytes)));
            assert_eq!(owner.version.exists(), bytes > 0);
            weight += owner_weight(keys, bytes);
        }
        assert_eq!(table.owned_bytes(), weight);
    }
}

/// A log with every form of the command, the deletion of a namespace, and a loss.
pub(in crate::tests) fn owned_log() -> Vec<Command> {
    let mut model = OwnersModel::new();
    let mut runner = TestRunner::deterministic();
    (0..300).for_each(|_| model.step(a_step().new_tree(&mut runner).unwrap().current()));
    super::owned::delete_namespace_with_owners(&mut model.fixture);
    model.fixture.apply(CommandBody::AcceptLoss);
    model.fixture.log
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, ..ProptestConfig::default() })]

    #[test]
    fn random_changes_agree_with_the_model(steps in proptest::collection::vec(a_step(), 1..60)) {
        let mut model = OwnersModel::new();
        steps.into_iter().for_each(|step| model.step(step));
    }
}
