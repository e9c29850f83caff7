//! What travels in a watch: its start, changes of the interest, events, and the extents in them.
//!
//! ```text
//! start      option of applied · list of partition · [1, for the security tables]
//! interest   list of partition, twice · [awaited]
//!
//! event      1 Reset     applied · list of broker · list of topic · list of (partition · bounds)
//!            2 Changes   applied · list of change
//!            3 Offsets   list of (partition · bounds)
//!            4 Reset     as 1 · leader epoch · list of absent broker · the assignment of each topic
//!            5 Security  applied · is first · is last · list of entry
//! change     1 Topic     topic                     2 TopicDeleted   id
//!            3 Partition partition · bounds · extents
//!            4 Broker    broker                    5 BrokerGone     id
//!            6 Topic     topic · assignment        7 AbsentBrokers  list of broker
//!            8 LeaderEpoch  epoch                  9 Security       change
//!           10 Aborted   partition · range        11 Compacted      partition · offset
//!           12 Cursor    cursor                   13 BrokerAbsent   broker
//!
//! extents    list of (base offset · last offset · max timestamp · flags u8 · bytes)
//! bytes      0 · id · name · size · position · length    in an object
//!            1 · position · length                       in the object of the extent before
//!            2 · bytes                                   by value
//!            3 · author · seq · index                    in a flush of the reader
//! ```
//!
//! Event 4 and the changes 6 to 8 are written only for values that the others cannot express. A state has such
//! values from feature level 9 on, so brokers of earlier versions never receive them. Event 5 and change 9 go only
//! to a reader that starts a watch of the security tables. Change 10 needs feature level 12, and change 13 level 15.
//! Bytes of kind 3 go only to a reader that knows level 15.
//!
//! Neighbouring extents often share their object: a commit adds extents to many partitions from one. It
//! is written once and shared in memory again by the reader. "Before" is counted over a whole event.

use std::sync::Arc;

use bytes::Bytes;
use ottla_format::codec::{ByteReader, DecodeError, Result, put_varint};
use ottla_format::wire_value::{
    WireValue, put_trailing, put_variant, read_trailing, unknown, wire_struct,
};
use ottla_model::LEADER_EPOCH;

use crate::view::{
    Change, ClusterView, Extent, ExtentBytes, ObjectRange, ObjectRef, PartitionSnapshot,
    SecurityPiece, TopicInfo, WatchEvent,
};
use crate::watch::{InterestChange, WatchScope, WatchStart};
use crate::{ExtentPage, ExtentPages};

wire_struct!(PartitionSnapshot { partition, bounds });
wire_struct!(ObjectRef { id, name, size });
wire_struct!(SecurityPiece { applied, is_first, is_last, entries });

const SECURITY_SCOPE: u8 = 1;

/// Controllers below feature level 10 know no scope. It is written only for the security tables.
impl WireValue for WatchStart {
    fn put(&self, out: &mut Vec<u8>) {
        let Self { after, interest, scope } = self;
        after.put(out);
        interest.put(out);
        match scope {
            WatchScope::View => {}
            WatchScope::Security => out.push(SECURITY_SCOPE),
        }
    }

    fn read(r: &mut ByteReader<'_>, _: &'static str) -> Result<Self> {
        let (after, interest) = (WireValue::read(r, "after")?, WireValue::read(r, "interest")?);
        let scope = match (r.remaining() > 0).then(|| r.u8("scope")).transpose()? {
            None => WatchScope::View,
            Some(SECURITY_SCOPE) => WatchScope::Security,
            Some(number) => return Err(unknown("scope of a watch", number)),
        };
        Ok(Self { after, interest, scope })
    }
}

/// Controllers below feature level 6 know no awaited entry. It is written only when there is one.
impl WireValue for InterestChange {
    fn put(&self, out: &mut Vec<u8>) {
        let Self { ended, begun, awaited } = self;
        ended.put(out);
        begun.put(out);
        if let Some(entry) = awaited {
            entry.put(out);
        }
    }

    fn read(r: &mut ByteReader<'_>, _: &'static str) -> Result<Self> {
        let (ended, begun) = (WireValue::read(r, "ended")?, WireValue::read(r, "begun")?);
        let awaited = (r.remaining() > 0).then(|| WireValue::read(r, "awaited")).transpose()?;
        Ok(Self { ended, begun, awaited })
    }
}

/// Without the settings, which follow from the configs, and without the assignment.
impl WireValue for TopicInfo {
    fn put(&self, out: &mut Vec<u8>) {
        let Self { id, name, partitions, replication_factor, configs, settings: _, assignment: _ } =
            self;
        id.put(out);
        name.put(out);
        partitions.put(out);
        replication_factor.put(out);
        configs.put(out);
    }

    fn read(r: &mut ByteReader<'_>, _: &'static str) -> Result<Self> {
        Ok(Self::new(
            WireValue::read(r, "topic id")?,
            WireValue::read(r, "topic name")?,
            WireValue::read(r, "partition count")?,
            WireValue::read(r, "replication factor")?,
            WireValue::read(r, "topic configs")?,
        ))
    }
}

impl WireValue for WatchEvent {
    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Self::Reset(view) => put_view(out, view),
            Self::Offsets(partitions) => put_variant(out, 3, partitions),
            Self::Security(piece) => put_variant(out, 5, piece),
            Self::Changes { applied, changes } => {
                put_variant(out, 2, applied);
                put_varint(out, changes.len() as u64);
                let mut extents = ExtentCodec::default();
                changes.iter().for_each(|change| put_change(out, change, &mut extents));
            }
        }
    }

    fn read(r: &mut ByteReader<'_>, what: &'static str) -> Result<Self> {
        match r.u8(what)? {
            1 => Ok(Self::Reset(read_view(r)?.into())),
            2 => {
                let applied = WireValue::read(r, "applied index")?;
                let (mut changes, mut extents) = (Vec::new(), ExtentCodec::default());
                for _ in 0..r.count(1, "change")? {
                    changes.push(read_change(r, &mut extents)?);
                }
                Ok(Self::Changes { applied, changes: changes.into() })
            }
            3 => Ok(Self::Offsets(WireValue::read(r, "partitions")?)),
            4 => Ok(Self::Reset(read_extended_view(r)?.into())),
            5 => Ok(Self::Security(WireValue::read(r, "security piece")?)),
            kind => Err(unknown("watch event", kind)),
        }
    }
}

/// Whether a view has more than event 1 can express.
fn is_extended(view: &ClusterView) -> bool {
    view.leader_epoch != LEADER_EPOCH
        || !view.absent_brokers.is_empty()
        || view.topics.iter().any(|topic| !topic.assignment.is_empty())
}

fn put_view(out: &mut Vec<u8>, view: &ClusterView) {
    let ClusterView { applied, brokers, absent_brokers, leader_epoch, topics, partitions } = view;
    let is_extended = is_extended(view);
    put_variant(out, if is_extended { 4 } else { 1 }, applied);
    brokers.put(out);
    topics.put(out);
    partitions.put(out);
    if is_extended {
        leader_epoch.put(out);
        absent_brokers.put(out);
        topics.iter().for_each(|topic| topic.assignment.put(out));
    }
}

fn read_view(r: &mut ByteReader<'_>) -> Result<ClusterView> {
    Ok(ClusterView {
        applied: WireValue::read(r, "applied")?,
        brokers: WireValue::read(r, "brokers")?,
        topics: WireValue::read(r, "topics")?,
        partitions: WireValue::read(r, "partitions")?,
        ..ClusterView::default()
    })
}

fn read_extended_view(r: &mut ByteReader<'_>) -> Result<ClusterView> {
    let mut view = read_view(r)?;
    view.leader_epoch = WireValue::read(r, "leader epoch")?;
    view.absent_brokers = WireValue::read(r, "absent brokers")?;
    for topic in &mut view.topics {
        Arc::make_mut(topic).assignment = WireValue::read(r, "assignment")?;
    }
    if !is_extended(&view) {
        return Err(DecodeError::Invalid { what: "watch event", value: 4 });
    }
    Ok(view)
}

fn read_assigned_topic(r: &mut ByteReader<'_>) -> Result<TopicInfo> {
    let mut topic = TopicInfo::read(r, "topic")?;
    topic.assignment = WireValue::read(r, "assignment")?;
    if topic.assignment.is_empty() {
        return Err(DecodeError::Invalid { what: "change", value: 6 });
    }
    Ok(topic)
}

fn put_change(out: &mut Vec<u8>, change: &Change, codec: &mut ExtentCodec) {
    match change {
        Change::Topic(topic) if topic.assignment.is_empty() => put_variant(out, 1, topic),
        Change::Topic(topic) => {
            put_variant(out, 6, topic);
            topic.assignment.put(out);
        }
        Change::TopicDeleted(topic) => put_variant(out, 2, topic),
        Change::Partition { partition, bounds, extents } => {
            put_variant(out, 3, partition);
            bounds.put(out);
            codec.put(out, extents);
        }
        Change::Broker(broker) => put_variant(out, 4, broker),
        Change::BrokerGone(broker) => put_variant(out, 5, broker),
        Change::AbsentBrokers(brokers) => put_variant(out, 7, brokers),
        Change::LeaderEpoch(epoch) => put_variant(out, 8, epoch),
        Change::Security(change) => put_variant(out, 9, change),
        Change::Aborted { partition, range } => put_variant(out, 10, &(*partition, *range)),
        Change::Compacted { partition, until } => put_variant(out, 11, &(*partition, *until)),
        Change::Cursor(moved) => put_variant(out, 12, moved),
        Change::BrokerAbsent(broker) => put_variant(out, 13, broker),
    }
}

fn read_change(r: &mut ByteReader<'_>, codec: &mut ExtentCodec) -> Result<Change> {
    Ok(match r.u8("change")? {
        1 => Change::Topic(WireValue::read(r, "topic")?),
        2 => Change::TopicDeleted(WireValue::read(r, "topic")?),
        3 => Change::Partition {
            partition: WireValue::read(r, "partition")?,
            bounds: WireValue::read(r, "bounds")?,
            extents: codec.read(r)?,
        },
        4 => Change::Broker(WireValue::read(r, "broker")?),
        5 => Change::BrokerGone(WireValue::read(r, "broker")?),
        6 => Change::Topic(read_assigned_topic(r)?.into()),
        7 => Change::AbsentBrokers(WireValue::read(r, "absent brokers")?),
        8 => Change::LeaderEpoch(WireValue::read(r, "leader epoch")?),
        9 => Change::Security(WireValue::read(r, "security change")?),
        10 => Change::Aborted {
            partition: WireValue::read(r, "partition")?,
            range: WireValue::read(r, "aborted range")?,
        },
        11 => Change::Compacted {
            partition: WireValue::read(r, "partition")?,
            until: WireValue::read(r, "offset")?,
        },
        12 => Change::Cursor(WireValue::read(r, "cursor")?),
        13 => Change::BrokerAbsent(WireValue::read(r, "absent broker")?),
        kind => return Err(unknown("change", kind)),
    })
}

impl WireValue for ExtentPage {
    fn put(&self, out: &mut Vec<u8>) {
        self.bounds.put(out);
        ExtentCodec::default().put(out, &self.extents);
        put_trailing(out, &self.aborted);
    }

    fn read(r: &mut ByteReader<'_>, _: &'static str) -> Result<Self> {
        let bounds = WireValue::read(r, "bounds")?;
        let extents = ExtentCodec::default().read(r)?;
        Ok(Self { bounds, extents, aborted: read_trailing(r, "aborted ranges")? })
    }
}

impl WireValue for ExtentPages {
    fn put(&self, out: &mut Vec<u8>) {
        let mut codec = ExtentCodec::default();
        self.filled.put(out);
        put_varint(out, self.pages.len() as u64);
        for page in &self.pages {
            page.bounds.put(out);
            codec.put(out, &page.extents);
            page.aborted.put(out);
        }
    }

    fn read(r: &mut ByteReader<'_>, _: &'static str) -> Result<Self> {
        let mut codec = ExtentCodec::default();
        let filled = WireValue::read(r, "filled pages")?;
        let mut pages = Vec::new();
        for _ in 0..r.count(3, "page")? {
            pages.push(ExtentPage {
                bounds: WireValue::read(r, "bounds")?,
                extents: codec.read(r)?,
                aborted: WireValue::read(r, "aborted ranges")?,
            });
        }
        Ok(Self { pages, filled })
    }
}

const IN_OBJECT: u8 = 0;
const IN_SAME_OBJECT: u8 = 1;
const INLINE: u8 = 2;
const IN_OWN_FLUSH: u8 = 3;

/// Writes or reads the extents of one message.
#[derive(Default)]
struct ExtentCodec {
    /// The object of the extent before.
    last: Option<Arc<ObjectRef>>,
}

impl ExtentCodec {
    fn put(&mut self, out: &mut Vec<u8>, extents: &[Arc<Extent>]) {
        put_varint(out, extents.len() as u64);
        for extent in extents {
            let Extent { base_offset, last_offset, max_timestamp, flags, bytes } = &**extent;
            base_offset.put(out);
            last_offset.put(out);
            max_timestamp.put(out);
            flags.put(out);
            self.put_bytes(out, bytes);
        }
    }

    fn put_bytes(&mut self, out: &mut Vec<u8>, bytes: &ExtentBytes) {
        match bytes {
            ExtentBytes::Object(ObjectRange { object, position, length }) => {
                if self.last.as_ref() == Some(object) {
                    out.push(IN_SAME_OBJECT);
                } else {
                    put_variant(out, IN_OBJECT, object);
                    self.last = Some(Arc::clone(object));
                }
                position.put(out);
                length.put(out);
            }
            ExtentBytes::Flushed(place, bytes) if bytes.is_empty() => {
                put_variant(out, IN_OWN_FLUSH, place)
            }
            ExtentBytes::Staged(_) => unreachable!("a controller has replaced the reference"),
            ExtentBytes::Inline(bytes) | ExtentBytes::Flushed(_, bytes) => {
                put_variant(out, INLINE, bytes)
            }
        }
    }

    fn read(&mut self, r: &mut ByteReader<'_>) -> Result<Vec<Arc<Extent>>> {
        let mut extents = Vec::new();
        for _ in 0..r.count(1, "extent")? {
            extents.push(Arc::new(Extent {
                base_offset: WireValue::read(r, "base offset")?,
                last_offset: WireValue::read(r, "last offset")?,
                max_timestamp: WireValue::read(r, "max timestamp")?,
                flags: WireValue::read(r, "extent flags")?,
                bytes: self.read_bytes(r)?,
            }));
        }
        Ok(extents)
    }

    fn read_bytes(&mut self, r: &mut ByteReader<'_>) -> Result<ExtentBytes> {
        let kind = r.u8("extent bytes")?;
        let object = match (kind, &self.last) {
            (INLINE, _) => return Ok(ExtentBytes::Inline(WireValue::read(r, "inline bytes")?)),
            (IN_OWN_FLUSH, _) => {
                return Ok(ExtentBytes::Flushed(WireValue::read(r, "flush")?, Bytes::new()));
            }
            (IN_SAME_OBJECT, Some(last)) => Arc::clone(last),
            (IN_OBJECT, last) => {
                let object = Arc::<ObjectRef>::read(r, "object")?;
                if last.as_ref() == Some(&object) {
                    let value = object.id.0.into();
                    return Err(DecodeError::Invalid { what: "repeated object", value });
                }
                self.last = Some(Arc::clone(&object));
                object
            }
            _ => return Err(unknown("extent bytes", kind)),
        };
        let position = WireValue::read(r, "position")?;
        Ok(ExtentBytes::Object(ObjectRange {
            object,
            position,
            length: WireValue::read(r, "length")?,
        }))
    }
}
