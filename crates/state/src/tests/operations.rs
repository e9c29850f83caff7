//! Random commands, in terms of the state that they will meet.

use proptest::prelude::*;

use super::security::{EntryOperation, an_entry_operation};
use crate::semantics::PRODUCER_EXPIRY_MS;

/// A random command in terms of the state that it will meet. A topic's number stands for the id of
/// its present incarnation, and 0 for the offsets topic.
#[derive(Clone, Debug)]
pub(super) enum Operation {
    Register {
        broker: i32,
        nonce: u64,
        knows: u16,
    },
    Fence {
        broker: i32,
        stale: bool,
    },
    EndSession {
        broker: i32,
        stale: bool,
        within: i64,
    },
    ExpireSession {
        broker: i32,
        stale: bool,
    },
    ForgetBroker {
        broker: i32,
        stale: bool,
    },
    OffsetsRetention {
        broker: i32,
        stale: bool,
        ms: i64,
    },
    CatchUp(i64),
    Aside {
        broker: i32,
        is_over: bool,
    },
    Drain {
        broker: i32,
        is_over: bool,
    },
    Lease {
        broker: i32,
        stale: bool,
        job: u64,
        nonce: u64,
    },
    Release {
        job: u64,
        stale: bool,
    },
    Commit {
        broker: i32,
        stale: bool,
        skew: i64,
        frontier: i64,
        objects: Vec<Vec<Batch>>,
    },
    Abandon {
        broker: i32,
        skew: i64,
        frontier: i64,
    },
    Create {
        topic: u128,
        again: bool,
        name: usize,
        partitions: i32,
        log_append: bool,
    },
    Delete {
        topic: u128,
    },
    Grow {
        topic: u128,
        total: i32,
    },
    Allocate {
        broker: i32,
        stale: bool,
        count: u32,
    },
    Take {
        broker: i32,
        stale: bool,
        group: usize,
    },
    Offsets {
        broker: i32,
        stale: bool,
        group: usize,
        fence: Fence,
        offsets: Vec<GroupOffset>,
    },
    Group {
        broker: i32,
        group: usize,
        fence: Fence,
        members: usize,
    },
    /// Without partitions: the group.
    DeleteGroup {
        broker: i32,
        group: usize,
        fence: Fence,
        partitions: Option<Vec<(u128, i32)>>,
        /// Only offsets that were committed so many milliseconds ago.
        ago: Option<i64>,
    },
    Pass {
        ms: i64,
    },
    StepTime {
        by: i64,
        is_accepted: bool,
    },
    Forget {
        objects: Vec<u64>,
        stale_lease: Option<bool>,
    },
    ConfirmCondemned {
        ago: i64,
    },
    AcceptLoss,
    ExpireGroups {
        ago: i64,
    },
    ExpireProducers {
        ago: i64,
    },
    Raise {
        to: u16,
    },
    Configure {
        topic: u128,
        log_append: Option<bool>,
        expected: Option<Option<bool>>,
    },
    Trim {
        trims: Vec<(u128, i32, i64)>,
    },
    /// The lengths of a user's name and of a value.
    Quota {
        user: usize,
        name: usize,
        value: Option<usize>,
    },
    Security {
        changes: Vec<EntryOperation>,
        /// The node has not seen the raise to level 10.
        is_late: bool,
    },
    Merge(Merge),
    Move(Merge),
    /// `skew` is the difference to the next flush.
    Inline {
        broker: i32,
        stale: bool,
        skew: i64,
        follows: u8,
        batches: Vec<Batch>,
    },
    SwitchInline(bool),
    Assign {
        topic: u128,
        partitions: Vec<(i32, Vec<i32>)>,
    },
    /// The difference of the epoch that was seen to the present one.
    RaiseLeaderEpoch(i32),
    Reload,
}

/// A merge of some extents of a partition. Numbers are relative to those that it has.
#[derive(Clone, Copy, Debug)]
pub(super) struct Merge {
    pub(super) topic: u128,
    pub(super) index: i32,
    pub(super) stale: bool,
    pub(super) from: usize,
    pub(super) count: usize,
    pub(super) pieces: i64,
    /// The difference to the next output.
    pub(super) skew: i64,
    /// One of the objects is not among the inputs.
    pub(super) lacks_input: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Batch {
    pub(super) topic: u128,
    pub(super) index: i32,
    pub(super) records: i32,
    /// Bytes left out before it.
    pub(super) gap: u64,
    pub(super) producer: Option<(i64, i16, i32)>,
}

/// Topic, partition, offset.
pub(super) type GroupOffset = (u128, i32, i64);

/// The fence of a write to a group.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fence {
    /// How many loads of any group ago its epoch was assigned; `None` for a write without a fence.
    pub(super) age: Option<usize>,
    /// The difference to the next sequence.
    pub(super) skew: i64,
}

fn a_fence() -> impl Strategy<Value = Fence> {
    let age = prop_oneof![2 => Just(None), 4 => Just(Some(0)), 2 => (0usize..4).prop_map(Some)];
    let skew = prop_oneof![3 => Just(0i64), 1 => -2i64..2];
    (age, skew).prop_map(|(age, skew)| Fence { age, skew })
}

fn a_batch() -> impl Strategy<Value = Batch> {
    // Few producers, epochs and sequences make valid, repeated and conflicting batches all
    // frequent.
    let sequence = prop_oneof![8 => 0i32..6, 1 => Just(i32::MAX - 1), 1 => Just(i32::MAX)];
    let producer = (0i64..2, 0i16..3, sequence);
    let gap = prop_oneof![4 => Just(0u64), 1 => Just(100u64)];
    (1u128..4, 0i32..3, 1i32..4, gap, proptest::option::weighted(0.8, producer)).prop_map(
        |(topic, index, records, gap, producer)| Batch { topic, index, records, gap, producer },
    )
}

fn an_object() -> impl Strategy<Value = Vec<Batch>> {
    proptest::collection::vec(a_batch(), 0..6).prop_map(|mut batches| {
        // Brokers order batches by partition. The sort is stable and keeps a producer's order.
        batches.sort_by_key(|batch| (batch.topic, batch.index));
        batches
    })
}

fn a_merge() -> impl Strategy<Value = Merge> {
    let rarely = || proptest::bool::weighted(0.1);
    let skew = prop_oneof![4 => Just(0i64), 1 => -2i64..3];
    let range = (0usize..6, 0usize..6, 1i64..4);
    (1u128..4, 0i32..3, rarely(), range, skew, rarely()).prop_map(
        |(topic, index, stale, (from, count, pieces), skew, lacks_input)| Merge {
            topic,
            index,
            stale,
            from,
            count,
            pieces,
            skew,
            lacks_input,
        },
    )
}

#[expect(clippy::too_many_lines, reason = "a table")]
pub(super) fn an_operation() -> impl Strategy<Value = Operation> {
    let broker = || 1i32..3;
    let stale = || proptest::bool::weighted(0.1);
    let skew = || prop_oneof![6 => Just(0i64), 1 => -3i64..3];
    let frontier = || prop_oneof![3 => Just(0i64), 1 => -4i64..2];
    let objects = proptest::collection::vec(an_object(), 1..4);
    let offsets = proptest::collection::vec((0u128..4, 0i32..3, 0i64..50), 0..4);
    let partitions = proptest::collection::vec((0u128..4, 0i32..3), 0..4);
    let ms = prop_oneof![3 => -5i64..1_000, 1 => Just(PRODUCER_EXPIRY_MS / 2)];
    prop_oneof![
        2 => (broker(), 1u64..5, prop_oneof![Just(0u16), 2u16..11])
            .prop_map(|(broker, nonce, knows)| Operation::Register { broker, nonce, knows }),
        1 => (broker(), stale()).prop_map(|(broker, stale)| Operation::Fence { broker, stale }),
        1 => (broker(), stale(), -500i64..500)
            .prop_map(|(broker, stale, within)| Operation::EndSession { broker, stale, within }),
        1 => (broker(), stale())
            .prop_map(|(broker, stale)| Operation::ExpireSession { broker, stale }),
        1 => (broker(), stale())
            .prop_map(|(broker, stale)| Operation::ForgetBroker { broker, stale }),
        1 => (broker(), stale(), 0i64..2_000)
            .prop_map(|(broker, stale, ms)| Operation::OffsetsRetention { broker, stale, ms }),
        1 => (-1i64..3).prop_map(Operation::CatchUp),
        1 => (broker(), any::<bool>())
            .prop_map(|(broker, is_over)| Operation::Aside { broker, is_over }),
        1 => (broker(), any::<bool>())
            .prop_map(|(broker, is_over)| Operation::Drain { broker, is_over }),
        5 => (broker(), stale(), 0u64..3, 1u64..3)
            .prop_map(|(broker, stale, job, nonce)| Operation::Lease { broker, stale, job, nonce }),
        1 => (0u64..3, stale()).prop_map(|(job, stale)| Operation::Release { job, stale }),
        20 => (broker(), stale(), skew(), frontier(), objects).prop_map(
            |(broker, stale, skew, frontier, objects)| {
                Operation::Commit { broker, stale, skew, frontier, objects }
            }
        ),
        3 => (broker(), skew(), frontier())
            .prop_map(|(broker, skew, frontier)| Operation::Abandon { broker, skew, frontier }),
        4 => (1u128..4, stale(), 0usize..4, 1i32..3, any::<bool>()).prop_map(
            |(topic, again, name, partitions, log_append)| {
                Operation::Create { topic, again, name, partitions, log_append }
            }
        ),
        1 => (1u128..4).prop_map(|topic| Operation::Delete { topic }),
        1 => (1u128..4, 1i32..4).prop_map(|(topic, total)| Operation::Grow { topic, total }),
        1 => (broker(), stale(), 1u32..9)
            .prop_map(|(broker, stale, count)| Operation::Allocate { broker, stale, count }),
        2 => (broker(), stale(), 0usize..4)
            .prop_map(|(broker, stale, group)| Operation::Take { broker, stale, group }),
        4 => (broker(), stale(), 0usize..4, a_fence(), offsets).prop_map(
            |(broker, stale, group, fence, offsets)| {
                Operation::Offsets { broker, stale, group, fence, offsets }
            }
        ),
        3 => (broker(), 0usize..4, a_fence(), 0usize..2).prop_map(
            |(broker, group, fence, members)| Operation::Group { broker, group, fence, members }
        ),
        2 => (
            broker(),
            0usize..4,
            a_fence(),
            proptest::option::of(partitions),
            proptest::option::of(0i64..2_000),
        ).prop_map(|(broker, group, fence, partitions, ago)| {
            Operation::DeleteGroup { broker, group, fence, partitions, ago }
        }),
        3 => ms.prop_map(|ms| Operation::Pass { ms }),
        1 => (-2_000_000_000i64..2_000_000_000, any::<bool>())
            .prop_map(|(by, is_accepted)| Operation::StepTime { by, is_accepted }),
        1 => (proptest::collection::vec(0u64..12, 0..5), proptest::option::of(stale()))
            .prop_map(|(objects, stale_lease)| Operation::Forget { objects, stale_lease }),
        1 => (0i64..2_000).prop_map(|ago| Operation::ConfirmCondemned { ago }),
        1 => Just(Operation::AcceptLoss),
        2 => (0i64..2_000).prop_map(|ago| Operation::ExpireGroups { ago }),
        1 => (0i64..2_000).prop_map(|ago| Operation::ExpireProducers { ago }),
        1 => (0u16..11).prop_map(|to| Operation::Raise { to }),
        1 => (
            1u128..4,
            proptest::option::of(any::<bool>()),
            proptest::option::of(proptest::option::of(any::<bool>())),
        ).prop_map(|(topic, log_append, expected)| {
            Operation::Configure { topic, log_append, expected }
        }),
        2 => proptest::collection::vec((1u128..4, 0i32..3, -2i64..40), 0..3)
            .prop_map(|trims| Operation::Trim { trims }),
        6 => a_merge().prop_map(Operation::Merge),
        5 => a_merge().prop_map(Operation::Move),
        10 => (broker(), stale(), skew(), prop_oneof![Just(0), 1u8..4], an_object())
            .prop_map(|(broker, stale, skew, follows, batches)| Operation::Inline { broker, stale, skew, follows, batches }),
        3 => proptest::bool::weighted(0.9).prop_map(Operation::SwitchInline),
        1 => (0usize..3, 0usize..3, proptest::option::of(0usize..5_000))
            .prop_map(|(user, name, value)| Operation::Quota { user, name, value }),
        2 => (0u128..4, proptest::collection::vec((-1i32..4, proptest::collection::vec(1i32..4, 0..3)), 0..3))
            .prop_map(|(topic, partitions)| Operation::Assign { topic, partitions }),
        1 => (-2i32..3).prop_map(Operation::RaiseLeaderEpoch),
        8 => (proptest::collection::vec(an_entry_operation(), 1..5), proptest::bool::weighted(0.2))
            .prop_map(|(changes, is_late)| Operation::Security { changes, is_late }),
        1 => Just(Operation::Reload),
    ]
}
