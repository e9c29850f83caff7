//! Random transactions against a naive model, with the records of a checkpoint after every step.

use std::collections::BTreeMap;

use ottla_control_api::FindExtents;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::*;
use crate::tests::replay::checkpoint;

const IDS: [&str; 3] = ["a", "b", "c"];
const PARTITIONS: [PartitionId; 2] = [FIRST, SECOND];

/// An action, the position of its client and that of its partition.
type Step = (u8, usize, usize);

fn a_step() -> impl Strategy<Value = Step> {
    (0u8..20, 0..IDS.len(), 0..PARTITIONS.len())
}

#[derive(Default)]
struct OpenTransaction {
    started: i64,
    /// With the offset of its first record there.
    partitions: BTreeMap<usize, Option<i64>>,
    /// The offsets rise with each write, so the highest one is the latest.
    offsets: BTreeMap<usize, i64>,
}

struct Model {
    fixture: Fixture,
    clients: Vec<Client>,
    open: BTreeMap<usize, OpenTransaction>,
    sequences: BTreeMap<(ProducerIdAndEpoch, usize), i32>,
    ends: [i64; 2],
    aborted: [Vec<AbortedRange>; 2],
    offsets: [Option<i64>; 2],
}

impl Model {
    fn new() -> Self {
        let mut fixture = Fixture::with_transactions();
        fixture.apply(switch_inline(true));
        let clients = IDS.map(|id| Client { is_modern: id != "a", ..fixture.init(id) }).into();
        let (open, sequences, aborted) = Default::default();
        Self { fixture, clients, open, sequences, ends: [0; 2], aborted, offsets: [None; 2] }
    }

    fn begin(&mut self, who: usize) -> &mut OpenTransaction {
        let started = self.fixture.time;
        self.open.entry(who).or_insert_with(|| OpenTransaction { started, ..Default::default() })
    }

    fn close(&mut self, who: usize, commits: bool) {
        let Some(open) = self.open.remove(&who) else { return };
        for (at, first) in open.partitions {
            let (producer, last) = (self.clients[who].producer.id, Offset(self.ends[at]));
            let range = first.map(|first| AbortedRange { producer, first: Offset(first), last });
            self.aborted[at].extend(range.filter(|_| !commits));
            self.ends[at] += 1;
        }
        for (at, offset) in open.offsets.into_iter().filter(|_| commits) {
            self.offsets[at] = self.offsets[at].max(Some(offset));
        }
    }

    fn restart(&mut self, who: usize) {
        self.close(who, false);
        self.clients[who].producer = self.fixture.init(IDS[who]).producer;
    }

    fn write(&mut self, who: usize, at: usize, is_inline: bool) {
        let client = self.clients[who];
        let sequence = self.sequences.entry((client.producer, at)).or_default();
        let sent = client.batch(PARTITIONS[at], *sequence);
        *sequence += 1;
        if !client.is_modern {
            self.fixture.add(client, &[sent.partition], None).unwrap();
        }
        if is_inline {
            let CommitBatch { producer, transaction, .. } = sent;
            let batch =
                InlineBatch { producer, transaction, ..inline_batch(sent.partition, 1, 61, 0) };
            self.fixture.apply(CommandBody::CommitInline(self.fixture.flush(vec![batch])));
        } else {
            self.fixture.commit(vec![sent]);
        }
        let offset = self.ends[at];
        self.begin(who).partitions.entry(at).or_default().get_or_insert(offset);
        self.ends[at] += 1;
    }

    fn step(&mut self, (action, who, at): Step) {
        let (client, partition) = (self.clients[who], PARTITIONS[at]);
        let next_offset = self.fixture.log.len() as i64;
        match action {
            0..=5 => self.write(who, at, action < 3),
            6 => {
                self.fixture.add(client, &[partition], None).unwrap();
                self.begin(who).partitions.entry(at).or_default();
            }
            7 | 8 => {
                if !client.is_modern {
                    self.fixture.add(client, &[], Some("g")).unwrap();
                }
                self.fixture.send_offset(client, partition, next_offset).unwrap();
                self.begin(who).offsets.insert(at, next_offset);
            }
            9..=13 if self.open.contains_key(&who) => {
                self.close(who, action < 12);
                self.clients[who] = self.fixture.end(client, action < 12).unwrap();
            }
            14 => self.restart(who),
            15 => {
                self.fixture.commit(vec![batch(partition, 2, None)]);
                self.ends[at] += 2;
            }
            16 => {
                self.fixture.commit_offset(partition, next_offset);
                self.offsets[at] = Some(next_offset);
            }
            17 => {
                self.fixture.wait(TIMEOUT_MS * 2 / 5);
                let until = self.fixture.time - i64::from(TIMEOUT_MS);
                let mut over: Vec<_> =
                    self.open.iter().map(|(who, open)| (open.started, *who)).collect();
                over.sort_unstable();
                over.into_iter()
                    .filter(|(started, _)| *started <= until)
                    .for_each(|(_, who)| self.restart(who));
            }
            18 => _ = self.fixture.trim(partition, self.ends[at] - 6),
            19 => self.fixture.reload(),
            _ => {}
        }
        (0..PARTITIONS.len()).for_each(|at| self.compare(at));
    }

    fn compare(&self, at: usize) {
        let (partition, end) = (PARTITIONS[at], self.ends[at]);
        let start = self.fixture.state.bounds(partition).unwrap().log_start.0;
        let firsts = self.open.values().filter_map(|open| *open.partitions.get(&at)?);
        assert_eq!(self.fixture.ends(partition), (firsts.min().unwrap_or(end).max(start), end));
        let is_pending =
            self.open.values().any(|open| open.offsets.get(&at).copied() > self.offsets[at]);
        assert_eq!(self.fixture.offset(partition), (self.offsets[at], is_pending));
        for from in start.max(end - 30)..end {
            let page = self.fixture.state.find_extents(&FindExtents {
                partition,
                from: Offset(from),
                max_bytes: 1,
            });
            let extent = &page.extents[0];
            let is_wanted = |range: &&AbortedRange| {
                extent.flags.contains(ExtentFlags::TRANSACTIONAL)
                    && range.first <= extent.last_offset
                    && extent.base_offset <= range.last
            };
            assert!(page.aborted.iter().eq(self.aborted[at].iter().filter(is_wanted)), "{page:?}");
        }
    }
}

/// A log with every command of transactions.
pub(in crate::tests) fn random_log() -> Vec<Command> {
    let (mut model, mut runner) = (Model::new(), TestRunner::deterministic());
    (0..600).for_each(|_| model.step(a_step().new_tree(&mut runner).unwrap().current()));
    model.write(0, 0, true);
    model.fixture.apply(CommandBody::ExpireTransactionalIds { until: model.fixture.state.time() });
    model.fixture.apply(CommandBody::AcceptLoss);
    model.fixture.log
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, ..ProptestConfig::default() })]

    #[test]
    fn random_transactions_agree_with_the_model(steps in proptest::collection::vec(a_step(), 1..80)) {
        let mut model = Model::new();
        steps.into_iter().for_each(|step| model.step(step));
        model.fixture.delete_topic(1);

        let (mut again, mut records) = (crate::State::new(CLUSTER), BTreeMap::new());
        for (index, command) in (1..).zip(&model.fixture.log) {
            again.apply(AppliedIndex(index), command);
            checkpoint(&mut again, &mut records);
            prop_assert_eq!(&records, &again.records().collect());
        }
        prop_assert_eq!(again.digest(), model.fixture.state.digest());
    }
}
