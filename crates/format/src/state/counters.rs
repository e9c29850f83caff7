//! The numbers of the whole cluster.

use ottla_model::{AppliedIndex, BrokerEpoch, GroupNumber, ObjectId, ProducerId, TimestampMs};

use crate::codec::{ByteReader, Result, put_varint, put_zigzag};
use crate::feature_level::FeatureLevel;
use crate::stored_value::{StoredValue, put_value};

/// The next numbers to assign, the replicated time, and the feature level.
///
/// ```text
/// time zigzag · wall offset zigzag · next broker epoch varint · next object varint
/// · next producer id zigzag · next group varint · feature level varint · from version 2 on: staged until varint
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counters {
    /// Replicated time: the largest time of all commands so far. Ages are measured in it.
    pub time: TimestampMs,
    /// The difference from `time` to wall-clock time, in milliseconds. Only a step of time changes
    /// it from 0.
    pub wall_offset_ms: i64,
    /// The epoch of the next registration.
    pub next_broker_epoch: BrokerEpoch,
    /// The number of the next committed object.
    pub next_object: ObjectId,
    /// The first unassigned producer id.
    pub next_producer_id: ProducerId,
    /// The number of the next group.
    pub next_group: GroupNumber,
    /// The highest feature level of anything that the log and the state may hold.
    pub feature_level: FeatureLevel,
    /// The last entry that has left the state without staged extents when it had some; 0 if there was none.
    pub staged_until: AppliedIndex,
}

impl Counters {
    /// The counters of a cluster in which nothing has happened. The first broker epoch is 1.
    pub const START: Self = Self {
        time: TimestampMs(0),
        wall_offset_ms: 0,
        next_broker_epoch: BrokerEpoch(1),
        next_object: ObjectId(0),
        next_producer_id: ProducerId(0),
        next_group: GroupNumber(0),
        feature_level: FeatureLevel::NONE,
        staged_until: AppliedIndex(0),
    };

    /// The timestamp of a record with log-append time (`LogAppendTime`).
    pub fn append_time(&self) -> TimestampMs {
        TimestampMs(self.time.0.saturating_add(self.wall_offset_ms))
    }

    /// Appends the value's bytes.
    pub fn put(&self, out: &mut Vec<u8>) {
        put_value(out, self);
    }
}

impl StoredValue for Counters {
    fn version(&self) -> u8 {
        1 + u8::from(self.staged_until.0 > 0)
    }

    fn put_body(&self, version: u8, out: &mut Vec<u8>) {
        put_zigzag(out, self.time.0);
        put_zigzag(out, self.wall_offset_ms);
        put_varint(out, self.next_broker_epoch.0);
        put_varint(out, self.next_object.0);
        put_zigzag(out, self.next_producer_id.0);
        put_varint(out, self.next_group.0);
        put_varint(out, u64::from(self.feature_level.0));
        if version >= 2 {
            put_varint(out, self.staged_until.0);
        }
    }

    fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        Ok(Self {
            time: TimestampMs(r.zigzag("replicated time")?),
            wall_offset_ms: r.zigzag("wall offset")?,
            next_broker_epoch: BrokerEpoch(r.varint("next broker epoch")?),
            next_object: ObjectId(r.varint("next object")?),
            next_producer_id: ProducerId(r.zigzag("next producer id")?),
            next_group: GroupNumber(r.varint("next group")?),
            feature_level: FeatureLevel(r.narrow("feature level")?),
            staged_until: AppliedIndex(if version >= 2 { r.varint("staged until")? } else { 0 }),
        })
    }
}
