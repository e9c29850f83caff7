//! The configs of a topic that Ottla follows, as values.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_format::wire_value::wire_enum;
use ottla_model::TimestampType;

use super::{
    DECOMPRESSED_MAX, DECOMPRESSED_UNLIMITED, HOLD_MAX, LINGER, SchemaValidation, WRITE_CLASS,
    WriteClass, find,
};
use crate::MirrorConfigs;

/// The values of a topic's configs, Kafka's defaults included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopicSettings {
    /// `max.message.bytes`
    pub batch_bytes_max: usize,
    /// `max.decompressed.message.bytes`; `None`: without a limit.
    pub decompressed_bytes_max: Option<usize>,
    /// `message.timestamp.type`
    pub timestamp_type: TimestampType,
    /// The timestamps that producers may set.
    pub timestamp_window: TimestampWindow,
    /// Whether `cleanup.policy` includes `compact`.
    pub keys_required: bool,
    /// `ottla.linger.ms`, when it is set.
    pub linger: Option<Duration>,
    /// `ottla.write.class`, when it is set.
    pub write_class: Option<WriteClass>,
    /// `ottla.schema.validation`, or `Id` if only a config of Confluent turns validation on.
    pub schema_validation: SchemaValidation,
    /// Whether `cleanup.policy` includes `delete`: without it, no record is deleted before its topic.
    pub is_deletable: bool,
    /// `None` when records stay until a request deletes them.
    pub retention: Option<Retention>,
    /// `segment.ms`
    pub segment_ms: i64,
    /// `segment.bytes`
    pub segment_bytes: u64,
    /// `compression.type`; `None`: the producer's.
    pub codec: Option<TopicCodec>,
    /// They apply if `cleanup.policy` includes `compact`.
    pub compaction: CompactionSettings,
    /// Whether only a link appends to it.
    pub is_mirrored: bool,
}

/// The allowed distance of a record's timestamp from the broker's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampWindow {
    /// `message.timestamp.before.max.ms`
    pub before_max_ms: i64,
    /// `message.timestamp.after.max.ms`
    pub after_max_ms: i64,
}

/// The configs of key compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionSettings {
    /// `min.compaction.lag.ms`
    pub lag_min_ms: i64,
    /// `max.compaction.lag.ms`
    pub lag_max_ms: i64,
    /// `min.cleanable.dirty.ratio`, in parts per million.
    pub dirty_ppm_min: u32,
    /// `delete.retention.ms`
    pub delete_retention_ms: i64,
}

/// A `compression.type` other than the producer's, with its level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicCodec {
    /// `uncompressed`
    Uncompressed,
    /// `gzip`
    Gzip(i32),
    /// `snappy`
    Snappy,
    /// `lz4`
    Lz4,
    /// `zstd`
    Zstd(i32),
}

wire_enum!(TopicCodec, "codec", {
    0 Uncompressed,
    1 Gzip(level),
    2 Snappy,
    3 Lz4,
    4 Zstd(level),
});

/// How long records are kept. They go when either limit is passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// `retention.ms`; `None`: for ever.
    pub time_ms: Option<i64>,
    /// `retention.bytes`, per partition; `None`: without a limit.
    pub bytes: Option<u64>,
    /// `ottla.retention.hold.max.ms`
    pub hold_max_ms: i64,
}

impl TopicSettings {
    /// Parses the configs that are set. An unreadable value counts as not set: values were checked
    /// before they were stored.
    pub fn new(configs: &BTreeMap<String, String>) -> Self {
        Self::of(|name| configs.get(name).map(String::as_str))
    }

    /// The same for values from anywhere; `None`: not set.
    pub(super) fn of<'a>(set: impl Fn(&str) -> Option<&'a str>) -> Self {
        let text = |name: &str| {
            let value = set(name).map(str::trim);
            value.or_else(|| find(name).map(|config| config.default)).unwrap_or_default()
        };
        let number = |name: &str| {
            let default = || find(name).and_then(|config| config.default.parse().ok());
            text(name).parse::<i64>().ok().or_else(default).unwrap_or(0)
        };
        let policies = || text("cleanup.policy").split(',').map(str::trim);
        let is_deletable = policies().any(|policy| policy == "delete");
        let time_ms = Some(number("retention.ms")).filter(|ms| *ms >= 0);
        let bytes = u64::try_from(number("retention.bytes")).ok();
        let is_limited = time_ms.is_some() || bytes.is_some();
        let retention = Retention { time_ms, bytes, hold_max_ms: number(HOLD_MAX) };
        let linger = set(LINGER).and_then(|ms| ms.trim().parse().ok());
        let decompressed =
            Some(number(DECOMPRESSED_MAX)).filter(|bytes| *bytes < DECOMPRESSED_UNLIMITED);
        Self {
            batch_bytes_max: usize::try_from(number("max.message.bytes")).unwrap_or(0),
            decompressed_bytes_max: decompressed.and_then(|bytes| usize::try_from(bytes).ok()),
            timestamp_type: match text("message.timestamp.type") {
                "LogAppendTime" => TimestampType::LogAppendTime,
                _ => TimestampType::CreateTime,
            },
            timestamp_window: TimestampWindow {
                before_max_ms: number("message.timestamp.before.max.ms"),
                after_max_ms: number("message.timestamp.after.max.ms"),
            },
            keys_required: policies().any(|policy| policy == "compact"),
            linger: linger.map(Duration::from_millis),
            write_class: set(WRITE_CLASS).and_then(|name| WriteClass::parse(name.trim())),
            schema_validation: SchemaValidation::of(text),
            is_deletable,
            is_mirrored: set(MirrorConfigs::LINK).is_some(),
            retention: (is_limited && is_deletable).then_some(retention),
            segment_ms: number("segment.ms"),
            segment_bytes: number("segment.bytes").unsigned_abs(),
            codec: match text("compression.type") {
                "uncompressed" => Some(TopicCodec::Uncompressed),
                "gzip" => Some(TopicCodec::Gzip(number("compression.gzip.level") as i32)),
                "snappy" => Some(TopicCodec::Snappy),
                "lz4" => Some(TopicCodec::Lz4),
                "zstd" => Some(TopicCodec::Zstd(number("compression.zstd.level") as i32)),
                _ => None,
            },
            compaction: CompactionSettings {
                lag_min_ms: number("min.compaction.lag.ms"),
                lag_max_ms: number("max.compaction.lag.ms"),
                dirty_ppm_min: (text("min.cleanable.dirty.ratio").parse().unwrap_or(0.5) * 1e6)
                    as u32,
                delete_retention_ms: number("delete.retention.ms"),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::check;
    use super::*;

    #[test]
    fn settings_are_the_set_values_and_kafkas_defaults() {
        let defaults = TopicSettings::new(&BTreeMap::new());
        assert_eq!(defaults.batch_bytes_max, 1_048_588);
        assert_eq!(defaults.timestamp_type, TimestampType::CreateTime);
        assert_eq!((defaults.keys_required, defaults.linger), (false, None));
        let week = 7 * 86_400_000;
        let retention = Retention { time_ms: Some(week), bytes: None, hold_max_ms: week };
        assert_eq!(defaults.retention, Some(retention));
        let set = check([
            ("max.message.bytes", Some("10")),
            ("message.timestamp.type", Some("LogAppendTime")),
            ("cleanup.policy", Some("delete,compact")),
            ("ottla.linger.ms", Some("5")),
        ]);
        let set = TopicSettings::new(&set.unwrap());
        assert_eq!(set.batch_bytes_max, 10);
        assert_eq!(set.timestamp_type, TimestampType::LogAppendTime);
        assert_eq!((set.keys_required, set.linger), (true, Some(Duration::from_millis(5))));
    }

    #[test]
    fn records_expire_only_with_a_limit_and_the_policy_to_delete() {
        let retention = |policy, ms, bytes| {
            let configs =
                [("cleanup.policy", policy), ("retention.ms", ms), ("retention.bytes", bytes)];
            let configs = check(configs.map(|(name, value)| (name, Some(value))));
            TopicSettings::new(&configs.unwrap()).retention.map(|r| (r.time_ms, r.bytes))
        };
        assert_eq!(retention("delete", "-1", "-1"), None);
        assert_eq!(retention("compact", "5", "5"), None);
        assert_eq!(retention("compact, delete", "5", "-1"), Some((Some(5), None)));
        assert_eq!(retention("delete", "-1", "0"), Some((None, Some(0))));
    }
}
