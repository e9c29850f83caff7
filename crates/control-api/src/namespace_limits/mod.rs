//! The limits and guarantees of namespaces: their names, their values, and the messages about their use.
//!
//! Each [`NamespaceMeasure`] has a hard limit of its own name, and a soft one behind `soft.`. The two rates also have a
//! guarantee behind `guaranteed.`. A namespace stores them as texts, so a release can add a limit without a new format.
//!
//! | Limits | Enforced by |
//! | --- | --- |
//! | rates, guarantees, connections, stored bytes | each broker, with the leader's replies to its [`NamespaceReport`] |
//! | entries of the state | the leader, before it proposes a command |
//! | soft limits | the observer, as findings |

mod measure;
mod reports;
mod shares;

pub use measure::NamespaceMeasure;
pub use reports::{
    MeasuredUse, NamespaceGrants, NamespaceReport, NamespaceStanding, NamespaceUsage, RATE_PARTS,
    REPORT_INTERVAL, RateKey, RateOwner, RecordFlow,
};
pub use shares::{
    CrowdedShare, METADATA_PERCENT_OF_DEFAULT, MemoryShare, MetadataReport, SchemaCharge, ShareKind,
};

use std::collections::BTreeMap;
use std::fmt;

use ottla_format::command::{EntityConfigs, EntityKind};
use ottla_model::{NamespaceName, quoted};

/// The share of each bounded table that a namespace other than `default` has without a limit of its own. Three full
/// namespaces leave room for all others.
pub const METADATA_PERCENT_DEFAULT: u64 = 25;

/// The lowest rate. A lower one is a missing unit, and one request would use minutes of it.
const RATE_MIN: u64 = 1_000;

/// The highest value of a limit. Clients in JavaScript read it exactly.
const VALUE_MAX: u64 = (1 << 53) - 1;

/// The longest name or value that an error repeats.
const QUOTED_BYTES_MAX: usize = 100;

/// The units of bytes.
const BYTE_UNITS: [(&str, u64); 10] = [
    ("", 1),
    ("b", 1),
    ("kb", 1_000),
    ("mb", 1_000_000),
    ("gb", 1_000_000_000),
    ("tb", 1_000_000_000_000),
    ("kib", 1 << 10),
    ("mib", 1 << 20),
    ("gib", 1 << 30),
    ("tib", 1 << 40),
];

/// A limit or a guarantee that a namespace can have. It is displayed as its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NamespaceLimit {
    /// Throttles or refuses.
    Hard(NamespaceMeasure),
    /// Gives a finding.
    Soft(NamespaceMeasure),
    /// The rate that it gets while brokers are overloaded.
    Guaranteed(RecordFlow),
    /// Its share of the controllers' memory, and of each bounded table of the state.
    MetadataPercent,
    /// The bytes of its subjects and schemas.
    SchemaBytes,
    /// The time that each broker spends on its requests, in percent of one thread.
    RequestPercent,
}

impl NamespaceLimit {
    /// All of them, the hard ones first.
    pub fn all() -> impl Iterator<Item = Self> {
        let hard = NamespaceMeasure::ALL.map(Self::Hard).into_iter();
        hard.chain([Self::SchemaBytes, Self::MetadataPercent, Self::RequestPercent])
            .chain(RecordFlow::ALL.map(Self::Guaranteed))
            .chain(NamespaceMeasure::ALL.map(Self::Soft))
    }

    /// The limit with this name.
    pub fn find(name: &str) -> Option<Self> {
        Self::all().find(|limit| {
            let NameParts { prefix, rest } = limit.name_parts();
            name.strip_prefix(prefix) == Some(rest)
        })
    }

    /// Its meaning, in one line.
    pub fn doc(self) -> &'static str {
        match self {
            Self::Hard(measure) => measure.doc(),
            Self::Soft(_) => "Use beyond this value gives a finding.",
            Self::Guaranteed(RecordFlow::Produce) => {
                "The produced bytes per second that it gets while others overload the brokers."
            }
            Self::Guaranteed(RecordFlow::Fetch) => {
                "The fetched bytes per second that it gets while others overload the brokers."
            }
            Self::MetadataPercent => {
                "Its share of the controllers' memory for metadata, and of each bounded table."
            }
            Self::SchemaBytes => "The bytes of its subjects and schemas in the registry.",
            Self::RequestPercent => {
                "The time that each broker spends on its requests, in percent of one thread."
            }
        }
    }

    /// Its value among the stored limits of a namespace. An unreadable value counts as not set.
    pub fn value_in(self, limits: &BTreeMap<String, String>) -> Option<u64> {
        let stored = match self.name_parts() {
            _ if limits.is_empty() => None,
            NameParts { prefix: "", rest } => limits.get(rest),
            _ => limits.get(&self.to_string()),
        };
        stored?.parse().ok().filter(|value| self.range().contains(value))
    }

    fn name_parts(self) -> NameParts {
        match self {
            Self::Hard(measure) => NameParts { prefix: "", rest: measure.name() },
            Self::Soft(measure) => NameParts { prefix: "soft.", rest: measure.name() },
            Self::Guaranteed(flow) => {
                NameParts { prefix: "guaranteed.", rest: flow.measure().name() }
            }
            Self::MetadataPercent => NameParts { prefix: "", rest: "metadata.percent" },
            Self::SchemaBytes => NameParts { prefix: "", rest: "schema.bytes" },
            Self::RequestPercent => NameParts { prefix: "", rest: "request.percent" },
        }
    }

    fn range(self) -> std::ops::RangeInclusive<u64> {
        match self {
            Self::Hard(measure) if measure.is_rate() => RATE_MIN..=VALUE_MAX,
            Self::Guaranteed(_) => RATE_MIN..=VALUE_MAX,
            Self::MetadataPercent => 1..=100,
            Self::RequestPercent => 1..=VALUE_MAX,
            _ => 0..=VALUE_MAX,
        }
    }

    fn counts_bytes(self) -> bool {
        match self {
            Self::Hard(measure) | Self::Soft(measure) => measure.counts_bytes(),
            Self::Guaranteed(_) | Self::SchemaBytes => true,
            Self::MetadataPercent | Self::RequestPercent => false,
        }
    }

    /// Reads a typed value: a whole number, for bytes with an optional unit.
    fn parse(self, text: &str) -> Option<u64> {
        let digits = text.find(|next: char| !next.is_ascii_digit()).unwrap_or(text.len());
        let (number, unit) = text.split_at(digits);
        let unit = unit.trim_start();
        let (_, factor) = BYTE_UNITS.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit))?;
        let value = number.parse::<u64>().ok()?.checked_mul(*factor)?;
        let has_fitting_unit = unit.is_empty() || self.counts_bytes();
        (has_fitting_unit && self.range().contains(&value)).then_some(value)
    }
}

struct NameParts {
    prefix: &'static str,
    rest: &'static str,
}

impl fmt::Display for NamespaceLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let NameParts { prefix, rest } = self.name_parts();
        write!(f, "{prefix}{rest}")
    }
}

/// The limit that a user names.
///
/// # Errors
/// With the nearest known name.
pub fn check_name(name: &str) -> Result<NamespaceLimit, String> {
    NamespaceLimit::find(name).ok_or_else(|| {
        let name = &name[..name.floor_char_boundary(QUOTED_BYTES_MAX)];
        let known = NamespaceLimit::all().map(|limit| limit.to_string());
        let nearest = known.min_by_key(|known| strsim::levenshtein(name, known));
        format!("unknown limit {}; did you mean {}?", quoted(name), nearest.unwrap_or_default())
    })
}

/// The stored form of a typed value: `10MiB` is stored as `10485760`.
///
/// # Errors
/// When the name is unknown, or the value does not fit it.
pub fn stored_value(name: &str, value: &str) -> Result<String, String> {
    let limit = check_name(name)?;
    limit.parse(value.trim()).map(|number| number.to_string()).ok_or_else(|| {
        let value = quoted(&value[..value.floor_char_boundary(QUOTED_BYTES_MAX)]);
        let least = *limit.range().start();
        let expected = match limit {
            NamespaceLimit::MetadataPercent => "a whole number from 1 to 100".to_owned(),
            NamespaceLimit::RequestPercent => "a whole number from 1 on, such as 50".to_owned(),
            _ if limit.counts_bytes() => {
                format!("a whole number of bytes from {least} on, such as 500000, 10MB or 2GiB")
            }
            _ => "a whole number, such as 100".to_owned(),
        };
        format!("invalid value {value} for the limit {limit}: expected {expected}")
    })
}

/// Checks all limits of a namespace, each and together. Returns them as they are stored.
///
/// # Errors
/// The first fault.
pub fn check(limits: &BTreeMap<String, String>) -> Result<BTreeMap<String, String>, String> {
    let mut stored = BTreeMap::new();
    for (name, value) in limits {
        stored.insert(name.clone(), stored_value(name, value)?);
    }
    let soft = NamespaceMeasure::ALL.map(|measure| (NamespaceLimit::Soft(measure), measure));
    let guaranteed = RecordFlow::ALL.map(|flow| (NamespaceLimit::Guaranteed(flow), flow.measure()));
    for (lower, measure) in soft.into_iter().chain(guaranteed) {
        let hard = NamespaceLimit::Hard(measure);
        if let Some(value) = lower.value_in(&stored)
            && let Some(max) = hard.value_in(&stored).filter(|max| *max < value)
        {
            return Err(format!("{lower}={value} exceeds {hard}={max}: change one of them"));
        }
    }
    Ok(stored)
}

/// The share of each bounded table that a namespace with these limits may hold; `None` for all of it.
pub fn metadata_percent(name: &NamespaceName, limits: &BTreeMap<String, String>) -> Option<u64> {
    let unset = (!name.is_default()).then_some(METADATA_PERCENT_DEFAULT);
    NamespaceLimit::MetadataPercent.value_in(limits).or(unset)
}

/// The same for the table of one measure, in a cluster that has namespaces.
///
/// Any user can fill the tables of transactions and of share partitions, so `default` leaves a part of them to others.
pub fn percent_of_table(
    name: &NamespaceName,
    limits: &BTreeMap<String, String>,
    measure: NamespaceMeasure,
) -> Option<u64> {
    use NamespaceMeasure::{OpenTransactions, SharePartitions, TransactionalIds};
    let has_no_reserve = matches!(measure, TransactionalIds | OpenTransactions | SharePartitions);
    metadata_percent(name, limits).or(has_no_reserve.then_some(METADATA_PERCENT_OF_DEFAULT))
}

/// The text of a refusal by a limit.
pub fn refusal(name: &NamespaceName, limit: NamespaceLimit, value: u64, remedy: &str) -> String {
    let name = name.as_str();
    format!(
        "namespace {name} is at its limit {limit}={value}: {remedy}, or ask the cluster's operator \
         for `ottla namespace alter {name} --set {limit}=...`"
    )
}

impl RecordFlow {
    /// The topic config with a topic's guaranteed rate.
    pub const fn topic_guarantee_config(self) -> &'static str {
        match self {
            Self::Produce => "ottla.guaranteed.produce.bytes.per.second",
            Self::Fetch => "ottla.guaranteed.fetch.bytes.per.second",
        }
    }

    /// The config of all brokers with the rate that each of them can serve.
    pub const fn capacity_config(self) -> &'static str {
        match self {
            Self::Produce => "ottla.capacity.produce.bytes.per.second",
            Self::Fetch => "ottla.capacity.fetch.bytes.per.second",
        }
    }

    /// The guaranteed rate of a topic with these configs.
    pub fn topic_guarantee(self, configs: &BTreeMap<String, String>) -> Option<u64> {
        configs.get(self.topic_guarantee_config())?.parse().ok().filter(|rate| *rate > 0)
    }

    /// The capacity of each broker, if an operator has stated it.
    pub fn capacity(self, configs: &EntityConfigs) -> Option<u64> {
        let of_all_brokers = configs.get(&[(EntityKind::Broker, None)].into())?;
        of_all_brokers.get(self.capacity_config())?.trim().parse().ok().filter(|rate| *rate > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(limits: &[(&str, &str)]) -> Result<BTreeMap<String, String>, String> {
        check(&limits.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect())
    }

    #[test]
    fn every_limit_is_found_by_its_name_and_read_from_its_stored_form() {
        for limit in NamespaceLimit::all() {
            let name = limit.to_string();
            assert_eq!(NamespaceLimit::find(&name), Some(limit));
            let least = *limit.range().start();
            let stored = checked(&[(&name, &format!(" 0{least} "))]).unwrap();
            assert_eq!(stored[&name], least.to_string());
            assert_eq!(limit.value_in(&stored), Some(least));
        }
    }

    #[test]
    fn only_bytes_have_units() {
        assert_eq!(stored_value("stored.bytes", "2 GiB").unwrap(), "2147483648");
        assert_eq!(stored_value("soft.fetch.bytes.per.second", "10mb").unwrap(), "10000000");
        for (name, value) in [
            ("partitions", "1kb"),
            ("partitions", "-1"),
            ("partitions", ""),
            ("stored.bytes", "1.5GB"),
            ("stored.bytes", "99999999999TiB"),
            ("produce.bytes.per.second", "10"),
            ("metadata.percent", "101"),
        ] {
            let error = stored_value(name, value).unwrap_err();
            assert!(error.contains(&format!("for the limit {name}: expected")), "{error}");
        }
    }

    #[test]
    fn an_unknown_name_is_refused_with_the_nearest_one_and_without_all_of_its_text() {
        assert!(check_name("partition").unwrap_err().ends_with("did you mean partitions?"));
        assert!(check_name(&"é".repeat(100_000)).unwrap_err().len() < 1_000);
    }

    #[test]
    fn neither_a_soft_limit_nor_a_guarantee_exceeds_the_hard_limit() {
        assert!(checked(&[("partitions", "10"), ("soft.partitions", "10")]).is_ok());
        let error = checked(&[("partitions", "10"), ("soft.partitions", "11")]).unwrap_err();
        assert!(error.starts_with("soft.partitions=11 exceeds partitions=10"), "{error}");
        let rates =
            [("fetch.bytes.per.second", "1MB"), ("guaranteed.fetch.bytes.per.second", "2MB")];
        assert!(checked(&rates).is_err());
    }
}
