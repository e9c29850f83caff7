//! The times of the last growths, as the job's checkpoint keeps them.
//!
//! `version u8 · for each topic: id u128, time i64, cool-down u64`, little-endian and in milliseconds.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes};
use ottla_model::{TimestampMs, TopicId};

use crate::limits::COOLDOWNS_MAX;

const VERSION: u8 = 1;

/// The topics that have grown lately.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct GrowthCooldowns(BTreeMap<TopicId, LastGrowth>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LastGrowth {
    at: TimestampMs,
    /// The topic's cool-down at that time. It bounds the life of the entry.
    cooldown: Duration,
}

impl LastGrowth {
    /// A clock that is behind by more than the cool-down ends it. Otherwise a wrong clock could stop growth for years.
    fn is_within(self, cooldown: Duration, now: TimestampMs) -> bool {
        Duration::from_millis(now.0.abs_diff(self.at.0)) < cooldown
    }
}

impl GrowthCooldowns {
    /// `None` for the checkpoint of a later release.
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let mut growths = BTreeMap::new();
        if bytes.try_get_u8().is_ok_and(|version| version != VERSION) {
            return None;
        }
        while bytes.has_remaining() {
            let topic = TopicId(bytes.try_get_u128_le().ok()?);
            let at = TimestampMs(bytes.try_get_i64_le().ok()?);
            let cooldown = Duration::from_millis(bytes.try_get_u64_le().ok()?);
            growths.insert(topic, LastGrowth { at, cooldown });
        }
        Some(Self(growths))
    }

    pub fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        for (topic, last) in &self.0 {
            out.put_u128_le(topic.0);
            out.put_i64_le(last.at.0);
            out.put_u64_le(u64::try_from(last.cooldown.as_millis()).unwrap_or(u64::MAX));
        }
        out.into()
    }

    /// Forgets the cool-downs that are over, and returns whether any is left.
    pub fn retain_running(&mut self, now: TimestampMs) -> bool {
        self.0.retain(|_, last| last.is_within(last.cooldown, now));
        !self.0.is_empty()
    }

    /// Whether a topic with this cool-down may grow. A shorter one than at its last growth counts at once.
    pub fn allows(&self, topic: TopicId, cooldown: Duration, now: TimestampMs) -> bool {
        match self.0.get(&topic) {
            Some(last) => !last.is_within(cooldown, now),
            None => self.0.len() < COOLDOWNS_MAX,
        }
    }

    pub fn begin(&mut self, topic: TopicId, cooldown: Duration, now: TimestampMs) {
        self.0.insert(topic, LastGrowth { at: now, cooldown });
        assert!(self.0.len() <= COOLDOWNS_MAX, "I-BOUND: the cool-downs of growth");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn a_cooldown_outlasts_its_worker() {
        let mut saved = GrowthCooldowns::decode(&[]).unwrap();
        saved.begin(TopicId(7), MINUTE, TimestampMs(1_000_000));
        let mut loaded = GrowthCooldowns::decode(&saved.encode()).unwrap();
        let allows = |cooldown, ms| loaded.allows(TopicId(7), cooldown, TimestampMs(ms));
        assert!(!allows(MINUTE, 1_059_999) && allows(MINUTE, 1_060_000));
        assert!(!allows(MINUTE, 999_000), "the next broker's clock is a second behind");
        assert!(allows(Duration::from_secs(1), 1_002_000), "the config was lowered");
        assert!(loaded.retain_running(TimestampMs(1_059_999)));
        assert!(!loaded.retain_running(TimestampMs(1_060_000)));
    }

    #[test]
    fn a_full_checkpoint_fits_and_delays_further_topics() {
        let mut cooldowns = GrowthCooldowns::default();
        for topic in (0..).map(TopicId).take(COOLDOWNS_MAX) {
            cooldowns.begin(topic, MINUTE, TimestampMs(0));
        }
        let bytes = cooldowns.encode();
        assert!(bytes.len() <= 32 << 10);
        assert!(!cooldowns.allows(TopicId(u128::MAX), MINUTE, TimestampMs(0)));
        assert_eq!(GrowthCooldowns::decode(&bytes[..40]), None);
        assert_eq!(GrowthCooldowns::decode(&[VERSION + 1]), None);
    }
}
