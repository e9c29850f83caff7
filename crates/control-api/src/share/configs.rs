//! The configs of a share group. The state machine reads them, so a change takes effect at all brokers at once.

use std::collections::BTreeMap;

use ottla_format::command::{EntityConfigs, EntityKind, GroupConfigEntry};

/// A numeric config of share groups.
#[derive(Clone, Copy, Debug)]
pub struct ShareNumber {
    /// Its name.
    pub name: &'static str,
    /// The names of its default, its minimum and its maximum among the configs of all brokers.
    pub of_brokers: [&'static str; 3],
    /// Kafka's values of these three. The default is part of the log's meaning.
    pub of_kafka: [&'static str; 3],
    /// The lowest and the highest value of any of them.
    pub bounds: (i32, i32),
    /// Its meaning.
    pub doc: &'static str,
}

macro_rules! share_numbers {
    ($($constant:ident $name:literal $of_kafka:expr, $bounds:expr, $doc:literal;)*) => {
        impl ShareNumber {
            $(#[doc = $doc]
            pub const $constant: Self = Self {
                name: concat!("share.", $name),
                of_brokers: [
                    concat!("group.share.", $name),
                    concat!("group.share.min.", $name),
                    concat!("group.share.max.", $name),
                ],
                of_kafka: $of_kafka,
                bounds: $bounds,
                doc: $doc,
            };)*
            /// All of them.
            pub const ALL: &[Self] = &[$(Self::$constant),*];
        }
    };
}

share_numbers! {
    ASSIGNMENT_INTERVAL "assignment.interval.ms" ["1000", "0", "15000"], (0, i32::MAX),
        "Stored for tools; it has no effect here.";
    DELIVERY_LIMIT "delivery.count.limit" ["5", "2", "10"], (2, 25),
        "The most deliveries of a record to a share group.";
    HEARTBEAT_INTERVAL "heartbeat.interval.ms" ["5000", "5000", "15000"], (1, i32::MAX),
        "The interval at which members of a share group send heartbeats.";
    WINDOW "partition.max.record.locks" ["2000", "100", "4000"], (100, 10_000),
        "The most offsets in flight in a partition, counted from the first unfinished one.";
    LOCK "record.lock.duration.ms" ["30000", "15000", "60000"], (1_000, 3_600_000),
        "The time after which an unacknowledged record is delivered again.";
    SESSION_TIMEOUT "session.timeout.ms" ["45000", "45000", "60000"], (1, i32::MAX),
        "The time without a heartbeat after which a member of a share group is removed.";
}

/// The configs that apply to one group. An unreadable value counts as not set.
#[derive(Clone, Copy, Debug, Default)]
pub struct ShareConfigs<'a> {
    /// The group's own.
    pub own: Option<&'a BTreeMap<String, String>>,
    /// Those of all brokers.
    pub of_brokers: Option<&'a BTreeMap<String, String>>,
}

impl<'a> ShareConfigs<'a> {
    /// The position of a group without a start offset.
    pub const OFFSET_RESET: &'static str = "share.auto.offset.reset";
    /// Whether the group reads only committed records.
    pub const ISOLATION: &'static str = "share.isolation.level";
    /// Whether members may renew locks.
    pub const RENEW: &'static str = "share.renew.acknowledge.enable";
    /// The dead-letter topic (KIP-1191).
    pub const LETTER_TOPIC: &'static str = "errors.deadletterqueue.topic.name";
    /// Whether a dead letter has the content of its record.
    pub const LETTER_COPY: &'static str = "errors.deadletterqueue.copy.record.enable";
    /// The topic config that admits dead letters.
    pub const TOPIC_TAKES_LETTERS: &'static str = "errors.deadletterqueue.group.enable";

    /// Those of a group, which need not exist. `all` has its own ones only below feature level 15.
    pub fn new(all: &'a EntityConfigs, group: &str) -> Self {
        Self {
            own: all.get(&[(EntityKind::Group, Some(group.to_owned()))].into()),
            of_brokers: all.get(&[(EntityKind::Broker, None)].into()),
        }
    }

    /// The same with the group's entry in the table of group configs, if it has one.
    #[must_use]
    pub fn with_entry(self, entry: Option<&'a GroupConfigEntry>) -> Self {
        Self { own: entry.map(|entry| &entry.configs).or(self.own), ..self }
    }

    /// The group's own value, unless it is empty.
    pub fn text(self, name: &str) -> Option<&'a str> {
        Some(self.own?.get(name)?.as_str()).filter(|value| !value.is_empty())
    }

    /// Whether the group has this value, in any case.
    pub fn is(self, name: &str, value: &str) -> bool {
        self.text(name).is_some_and(|own| own.eq_ignore_ascii_case(value))
    }

    /// The value that applies.
    pub fn number(self, config: ShareNumber) -> i32 {
        let own = self.text(config.name).and_then(|value| value.parse().ok());
        own.unwrap_or_else(|| self.of_cluster(config)[0]).clamp(config.bounds.0, config.bounds.1)
    }

    /// The cluster's default, minimum and maximum.
    pub fn of_cluster(self, config: ShareNumber) -> [i32; 3] {
        std::array::from_fn(|at| {
            let set = self.of_brokers.and_then(|set| set.get(config.of_brokers[at])?.parse().ok());
            set.unwrap_or_else(|| config.of_kafka[at].parse().expect("the table has numbers"))
        })
    }
}
