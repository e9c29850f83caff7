//! List prices, for `ottla cluster cost`, findings and metrics.

use std::collections::BTreeSet;

use ottla_model::StorageClass;

/// The days of a month.
pub const MONTH_DAYS: u32 = 30;
/// Its seconds.
pub const MONTH_SECONDS: f64 = MONTH_DAYS as f64 * 86_400.0;
/// The bytes of a GiB, the unit of all prices but those of requests.
pub const GIB: f64 = (1u64 << 30) as f64;

/// The prices of S3 and of traffic between zones in us-east-1, in US dollars. Transfer between a bucket and
/// machines of its region is free, whatever their zone.
pub const PRICES: [(&str, f64); 15] = [
    ("put", 0.005),
    ("list", 0.005),
    ("get", 0.0004),
    ("storage", 0.023),
    ("storage-infrequent", 0.0125),
    ("storage-cold", 0.004),
    ("put-infrequent", 0.01),
    ("put-cold", 0.02),
    ("get-infrequent", 0.001),
    ("get-cold", 0.01),
    ("retrieval-infrequent", 0.01),
    ("retrieval-cold", 0.03),
    ("upload", 0.0),
    ("download", 0.0),
    ("cross-zone", 0.02),
];

/// How often an inline byte changes its zone: on its way to the leader, unless it begins in the leader's zone, and to every
/// follower in another. Brokers and compactors read it from the controller that names their zone.
///
/// The controllers are taken to be spread over the zones of all nodes. A node without a zone counts as a zone of its own.
pub fn zone_crossings<'a>(controllers: usize, node_zones: impl Iterator<Item = &'a str>) -> f64 {
    let (unknown, stated): (Vec<&str>, Vec<&str>) = node_zones.partition(|zone| zone.is_empty());
    let zones = unknown.len() + BTreeSet::from_iter(stated).len();
    let followers = controllers.min(zones).saturating_sub(1) as f64;
    followers + followers / (followers + 1.0)
}

/// Whether an item counts requests. All others count GiB.
pub fn is_request(item: &str) -> bool {
    matches!(item, "put" | "list" | "get") || standard_request(item).is_some()
}

/// For the requests of a cheaper class, the item that counts them too.
pub fn standard_request(item: &str) -> Option<&'static str> {
    match item {
        "put-infrequent" | "put-cold" => Some("put"),
        "get-infrequent" | "get-cold" => Some("get"),
        _ => None,
    }
}

/// The dollars of a month with so many requests or bytes in each second.
pub fn of_rate(item: &str, per_second: f64) -> f64 {
    price(item) * per_second * MONTH_SECONDS / if is_request(item) { 1_000.0 } else { GIB }
}

/// The dollars of a month with so many stored bytes.
pub fn of_storage(bytes: u64) -> f64 {
    of_storage_in(StorageClass::Standard, bytes)
}

/// The same in a storage class.
pub fn of_storage_in(class: StorageClass, bytes: u64) -> f64 {
    let item = match class {
        StorageClass::Standard => "storage",
        StorageClass::Infrequent => "storage-infrequent",
        StorageClass::Cold => "storage-cold",
    };
    price(item) * bytes as f64 / GIB
}

/// The bytes of some topics that cause costs. Traffic may be totals or rates.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct RecordUse {
    /// In objects.
    pub stored: f64,
    /// By producers.
    pub produced: f64,
    /// By consumers.
    pub fetched: f64,
}

impl RecordUse {
    /// Whether an item is paid for stored bytes.
    pub fn is_storage(item: &str) -> bool {
        matches!(item, "storage" | "storage-infrequent" | "storage-cold")
    }

    /// The sum of both.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            stored: self.stored + other.stored,
            produced: self.produced + other.produced,
            fetched: self.fetched + other.fetched,
        }
    }

    /// Its part of an item's cost, from 0 to 1. Writes follow the produced bytes, reads the fetched ones, and traffic
    /// between zones or regions both. It is 0 if `all` has none of those bytes.
    pub fn part_of(self, all: Self, item: &str) -> f64 {
        let cause = |used: Self| match item {
            _ if Self::is_storage(item) => used.stored,
            "get" | "get-infrequent" | "get-cold" | "download" => used.fetched,
            "retrieval-infrequent" | "retrieval-cold" => used.fetched,
            "cross-zone" | "cross-region" => used.produced + used.fetched,
            _ => used.produced,
        };
        if cause(all) > 0.0 { (cause(self) / cause(all)).clamp(0.0, 1.0) } else { 0.0 }
    }
}

fn price(item: &str) -> f64 {
    PRICES.iter().find(|(name, _)| *name == item).map_or(0.0, |(_, price)| *price)
}
