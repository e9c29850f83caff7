//! `ottla cluster cost`: what a cluster pays to its cloud.
//!
//! Each node counts its own requests and bytes since its start. Their rates, extended to a month, are multiplied by
//! prices. Stored bytes come from the control plane, by topic and by Iceberg table.

mod breakdown;
mod tables;

pub use breakdown::{CostGrouping, OwnerCost, breakdown};

use std::collections::BTreeMap;
use std::iter;
use std::str::FromStr;
use std::time::Duration;

use ottla_env::Clock;
use ottla_model::StorageClass;
pub use ottla_monitor::prices::{GIB, MONTH_DAYS, is_request};
use ottla_monitor::prices::{MONTH_SECONDS, PRICES, standard_request, zone_crossings};
use serde::Serialize;

use crate::access::ControlAccess;
use crate::error::OperationError;

/// The currency of all prices.
pub const CURRENCY: &str = "USD";
/// The cause of the traffic of the inline route.
const INLINE: &str = "inline records";
/// The same for its part that is staged, which crosses once.
const STAGED: &str = "staged records";
/// The beginning of the cause of a topic's storage, before its stored name.
const TOPIC_CAUSE: &str = "topic ";
/// The same for the files of an Iceberg table.
const TABLE_CAUSE: &str = "table ";
const THOUSAND: f64 = 1_000.0;
/// The items whose prices follow from the bucket's settings. Each node reports them.
const SURCHARGES: [&str; 3] = ["replication", "storage-class", CROSS_REGION];
/// The one among them that also bills reads, and only on some nodes.
const CROSS_REGION: &str = "cross-region";

/// A price that replaces a default. It is parsed from `NAME=PRICE`.
#[derive(Clone, Debug, PartialEq)]
pub struct Price(&'static str, f64);

impl FromStr for Price {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let names = || PRICES.into_iter().map(|(name, _)| name).chain(SURCHARGES);
        let known = || names().collect::<Vec<_>>().join(", ");
        let (name, price) = text.split_once('=').ok_or("expected a price such as get=0.0004")?;
        let name = names()
            .find(|known| *known == name)
            .ok_or_else(|| format!("unknown price '{name}'; expected one of {}", known()))?;
        match price.parse() {
            Ok(price) if price >= 0.0 && f64::is_finite(price) => Ok(Self(name, price)),
            _ => Err(format!("invalid price '{price}'; expected a number of 0 or more")),
        }
    }
}

/// Something that is paid for.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CostLine {
    /// The name of the price.
    pub item: &'static str,
    /// Why, or for which topic.
    pub cause: String,
    /// Requests, or GiB.
    pub per_month: f64,
    /// The amount at its price.
    pub cost: f64,
}

/// The counters of one node.
#[derive(Clone, Debug)]
pub struct NodeCounters {
    /// The time since its start; at least a second.
    pub window: Duration,
    text: String,
}

/// The reason why a node's counters give no rates.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoRates {
    /// Its metrics lack the time of its start.
    #[error("it does not export process_start_time_seconds, so its rates are unknown")]
    NoStartTime,
    /// Its start is in the future of this machine.
    #[error("its clock is ahead of this machine's; correct the clocks, or retry later")]
    ClockAhead,
}

impl NodeCounters {
    /// Reads samples in Prometheus's text format, which the node has made a moment ago.
    ///
    /// # Errors
    /// When the time that they cover is unknown.
    pub fn read(text: String) -> Result<Self, NoRates> {
        let started = start_time(&text).ok_or(NoRates::NoStartTime)?;
        let seconds = Clock::system().now().0 as f64 / THOUSAND - started;
        // The start is known to a second.
        let window = Duration::try_from_secs_f64(seconds.max(1.0)).ok().filter(|_| seconds > -1.0);
        Ok(Self { window: window.ok_or(NoRates::ClockAhead)?, text })
    }

    /// The item, cause and price of each charge that the bucket's settings add.
    fn surcharges(&self) -> impl Iterator<Item = (&'static str, &str, f64)> {
        let samples = self.text.lines().filter_map(Sample::parse);
        samples.filter(|sample| sample.name == "ottla_objectstore_surcharge_dollars").filter_map(
            |sample| {
                let item =
                    SURCHARGES.into_iter().find(|item| sample.label("item") == Some(*item))?;
                Some((item, sample.label("cause")?, sample.value))
            },
        )
    }

    /// The node's zone; empty if it states none.
    fn zone(&self) -> &str {
        let mut samples = self.text.lines().filter_map(Sample::parse);
        let info = samples.find(|sample| sample.name == "ottla_node_info");
        info.and_then(|sample| sample.label("zone")).unwrap_or_default()
    }
}

/// The start of the node that has these metrics, in seconds since 1970.
pub fn start_time(text: &str) -> Option<f64> {
    let mut samples = text.lines().filter_map(Sample::parse);
    let start = samples.find(|one| one.name == "process_start_time_seconds")?;
    (start.value > 0.0).then_some(start.value)
}

/// Estimates the cost of a month, the most expensive item first. `overrides` replace default prices.
///
/// # Errors
/// When no leader answers.
pub async fn estimate(
    access: &ControlAccess,
    nodes: impl Iterator<Item = &NodeCounters>,
    overrides: &[Price],
) -> Result<Vec<CostLine>, OperationError> {
    let nodes: Vec<&NodeCounters> = nodes.collect();
    let mut lines = counted(nodes.iter().copied());
    if let Some(inline) = lines.iter_mut().find(|line| line.cause == INLINE) {
        let controllers = access.control.quorum().await?.members.len();
        // A controller whose counters are missing has no known zone.
        let missing = iter::repeat_n("", controllers.saturating_sub(nodes.len()));
        let zones = nodes.iter().map(|node| node.zone()).chain(missing);
        inline.per_month *= zone_crossings(controllers, zones);
    }
    lines.extend(stored(access).await?);
    lines.extend(tables::stored_tables(access).await?);
    let prices = prices_with(overrides);
    for line in &mut lines {
        line.cost = unit_price(line.item, &prices) * line.per_month;
    }
    lines.extend(surcharges(&nodes, &prices));
    lines.sort_by(|one, other| other.cost.total_cmp(&one.cost));
    Ok(lines)
}

/// The cost of so many requests or GiB of an item. `overrides` replace default prices.
pub(crate) fn cost_of(item: &str, amount: f64, overrides: &[Price]) -> f64 {
    unit_price(item, &prices_with(overrides)) * amount
}

fn prices_with(overrides: &[Price]) -> BTreeMap<&'static str, f64> {
    PRICES.into_iter().chain(overrides.iter().map(|Price(name, price)| (*name, *price))).collect()
}

/// The price of one request or GiB. A request of a cheaper class is on a standard line too, so it adds the difference.
fn unit_price(item: &str, prices: &BTreeMap<&str, f64>) -> f64 {
    let listed = |item: &str| prices.get(item).copied().unwrap_or_default();
    let price = listed(item) - standard_request(item).map_or(0.0, listed);
    if is_request(item) { price.max(0.0) / THOUSAND } else { price }
}

/// The requests of all nodes, their traffic with the store and that between zones.
fn counted<'a>(nodes: impl Iterator<Item = &'a NodeCounters>) -> Vec<CostLine> {
    let mut monthly: BTreeMap<(&'static str, String), f64> = BTreeMap::new();
    for NodeCounters { window, text } in nodes {
        for (item, cause, amount) in text.lines().filter_map(|line| Sample::parse(line)?.cost()) {
            *monthly.entry((item, cause)).or_default() +=
                amount * MONTH_SECONDS / window.as_secs_f64();
        }
    }
    // The bytes of the inline route include the staged ones.
    let staged = monthly.get(&("cross-zone", STAGED.to_owned())).copied().unwrap_or_default();
    monthly
        .entry(("cross-zone", INLINE.to_owned()))
        .and_modify(|inline| *inline = (*inline - staged).max(0.0));
    let line = |((item, cause), per_month)| CostLine { item, cause, per_month, cost: 0.0 };
    monthly.into_iter().map(line).collect()
}

/// The charges of the bucket's location, class and replication. `prices` replace those that the nodes report.
fn surcharges(nodes: &[&NodeCounters], prices: &BTreeMap<&str, f64>) -> Vec<CostLine> {
    let mut lines: Vec<CostLine> = Vec::new();
    for (item, cause, reported) in nodes.iter().flat_map(|node| node.surcharges()) {
        if lines.iter().any(|line| line.item == item && line.cause == cause) {
            continue;
        }
        // A node that cannot read the bucket's settings writes to the same bucket.
        let pays = |node: &&NodeCounters| {
            item != CROSS_REGION || node.surcharges().any(|(other, ..)| other == item)
        };
        let is_billed = |line: &&CostLine| {
            line.item == "upload" || (line.item == "download" && item == CROSS_REGION)
        };
        let traffic = counted(nodes.iter().copied().filter(pays));
        let billed = traffic.iter().filter(is_billed);
        let per_month = billed.fold(0.0, |sum, line| sum + line.per_month);
        let cost = per_month * prices.get(item).copied().unwrap_or(reported);
        lines.push(CostLine { item, cause: cause.to_owned(), per_month, cost });
    }
    lines
}

/// The stored bytes of each topic, and what else is in the objects, for each storage class that has any.
async fn stored(access: &ControlAccess) -> Result<Vec<CostLine>, OperationError> {
    let objects = access.objects().await?;
    let topics = access.topics().await?;
    let mut lines = Vec::new();
    for class in StorageClass::ALL {
        let is_standard = class == StorageClass::Standard;
        let (item, billed_min) = match class {
            StorageClass::Standard => ("storage", 0),
            StorageClass::Infrequent => ("storage-infrequent", StorageClass::OBJECT_BYTES_MIN),
            StorageClass::Cold => ("storage-cold", StorageClass::OBJECT_BYTES_MIN),
        };
        let line =
            |cause, bytes: u64| CostLine { item, cause, per_month: bytes as f64 / GIB, cost: 0.0 };
        let of_class =
            objects.iter().filter(|object| StorageClass::of_level(object.level) == class);
        let mut unneeded: u64 = of_class.map(|object| object.size.max(billed_min)).sum();
        if unneeded == 0 && !is_standard {
            continue;
        }
        for topic in &topics {
            let levels = topic.levels.iter().zip(0..=u8::MAX);
            let of_class = levels.filter(|(_, level)| StorageClass::of_level(*level) == class);
            let bytes: u64 = of_class.map(|(totals, _)| totals.bytes).sum();
            unneeded = unneeded.saturating_sub(bytes);
            if bytes > 0 || is_standard {
                lines.push(line(format!("{TOPIC_CAUSE}{}", topic.name), bytes));
            }
        }
        let mut cause = "headers, and records that are not needed".to_owned();
        if !is_standard {
            cause += &format!("; each object is billed for at least {} days", class.days_min());
        }
        lines.push(line(cause, unneeded));
    }
    Ok(lines)
}

/// A line of Prometheus's text format.
struct Sample<'a> {
    name: &'a str,
    labels: &'a str,
    value: f64,
}

impl<'a> Sample<'a> {
    /// `None` for comments.
    fn parse(line: &'a str) -> Option<Self> {
        let (series, value) = line.rsplit_once(' ')?;
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        Some(Self { name, labels, value: value.parse().ok()? })
    }

    fn label(&self, name: &str) -> Option<&'a str> {
        let (_, rest) = self.labels.split_once(&format!("{name}=\""))?;
        rest.split_once('"').map(|(value, _)| value)
    }

    /// The price's name, the reason, and the amount since the start.
    fn cost(&self) -> Option<(&'static str, String, f64)> {
        let price =
            |name: &str| PRICES.into_iter().map(|(price, _)| price).find(|price| *price == name);
        match self.name {
            "ottla_objectstore_requests_total" => {
                Some((price(self.label("op")?)?, self.label("cause")?.to_owned(), self.value))
            }
            "ottla_objectstore_class_requests_total" => {
                let op = self.label("op")?;
                let item = price(&format!("{op}-{}", self.label("class")?))?;
                Some((item, format!("the class's price above that of {op}"), self.value))
            }
            "ottla_objectstore_retrieved_bytes_total" => {
                let item = price(&format!("retrieval-{}", self.label("class")?))?;
                Some((item, "reads of old records".to_owned(), self.value / GIB))
            }
            // Deletes are counted, too, with no bytes.
            "ottla_objectstore_bytes_total" if self.value > 0.0 => {
                let item = if self.label("dir")? == "out" { "upload" } else { "download" };
                Some((item, self.label("cause")?.to_owned(), self.value / GIB))
            }
            "ottla_kafka_sent_bytes_total" | "ottla_kafka_received_bytes_total"
                if self.label("locality") == Some("cross") =>
            {
                Some(("cross-zone", "clients".to_owned(), self.value / GIB))
            }
            "ottla_produce_route_bytes_total"
                if self.label("route") == Some("inline") && self.value > 0.0 =>
            {
                Some(("cross-zone", INLINE.to_owned(), self.value / GIB))
            }
            "ottla_journal_unstaged_bytes_total" if self.value > 0.0 => {
                Some(("cross-zone", INLINE.to_owned(), self.value / GIB))
            }
            "ottla_inline_staged_bytes_total" if self.value > 0.0 => {
                Some(("cross-zone", STAGED.to_owned(), self.value / GIB))
            }
            "ottla_journal_pulled_bytes_total" if self.value > 0.0 => {
                Some(("cross-zone", "staged records for a third zone".to_owned(), self.value / GIB))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_and_traffic_between_zones_are_paid_for() {
        let cost = |line| Sample::parse(line).and_then(|sample| sample.cost());
        let puts = r#"ottla_objectstore_requests_total{cause="wal",op="put",outcome="ok"} 12"#;
        assert_eq!(cost(puts), Some(("put", "wal".to_owned(), 12.0)));
        let deletes =
            r#"ottla_objectstore_requests_total{cause="wal",op="delete",outcome="ok"} 12"#;
        assert_eq!(cost(deletes), None, "S3 deletes for nothing");
        let sent = r#"ottla_kafka_sent_bytes_total{locality="cross"} 2147483648"#;
        assert_eq!(cost(sent), Some(("cross-zone", "clients".to_owned(), 2.0)));
        assert_eq!(cost(r#"ottla_kafka_sent_bytes_total{locality="same"} 5"#), None);
        assert_eq!(cost("# TYPE ottla_kafka_sent_bytes_total counter"), None);
    }

    #[test]
    fn bytes_to_and_from_the_store_have_a_price_of_their_own() {
        let cost = |line| Sample::parse(line).and_then(|sample| sample.cost());
        let written = r#"ottla_objectstore_bytes_total{cause="wal",dir="out"} 1073741824"#;
        assert_eq!(cost(written), Some(("upload", "wal".to_owned(), 1.0)));
        let read = r#"ottla_objectstore_bytes_total{cause="catch_up",dir="in"} 536870912"#;
        assert_eq!(cost(read), Some(("download", "catch_up".to_owned(), 0.5)));
        assert_eq!(cost(r#"ottla_objectstore_bytes_total{cause="other",dir="in"} 0"#), None);
        assert_eq!("download=0.09".parse(), Ok(Price("download", 0.09)));
    }

    #[test]
    fn each_node_counts_at_the_rate_of_its_own_window() {
        let text = "ottla_objectstore_requests_total{cause=\"wal\",op=\"put\"} 10\n";
        let node = |days: u64| NodeCounters {
            window: Duration::from_secs(days * 86_400),
            text: text.into(),
        };
        let lines = counted([node(1), node(10)].iter());
        assert_eq!(lines.iter().map(|line| line.per_month).collect::<Vec<_>>(), [330.0]);
        let read = |start| NodeCounters::read(format!("process_start_time_seconds {start}")).err();
        assert_eq!(
            ["1", "0", "1e15"].map(read),
            [None, Some(NoRates::NoStartTime), Some(NoRates::ClockAhead)]
        );
    }

    #[test]
    fn staged_records_do_not_count_among_the_other_inline_ones() {
        let text = "ottla_produce_route_bytes_total{route=\"inline\"} 3221225472\n\
                    ottla_inline_staged_bytes_total 2147483648";
        let node = NodeCounters { window: Duration::from_secs(30 * 86_400), text: text.to_owned() };
        let lines = counted([&node].into_iter());
        let amounts: Vec<_> =
            lines.iter().map(|line| (line.cause.as_str(), line.per_month)).collect();
        assert_eq!(amounts, [(INLINE, 1.0), (STAGED, 2.0)]);
    }

    #[test]
    fn inline_records_cost_traffic_between_the_zones_of_the_controllers() {
        let cost = |line| Sample::parse(line).and_then(|sample| sample.cost());
        let inline = r#"ottla_produce_route_bytes_total{route="inline"} 1073741824"#;
        assert_eq!(cost(inline), Some(("cross-zone", INLINE.to_owned(), 1.0)));
        assert_eq!(cost(r#"ottla_produce_route_bytes_total{route="inline"} 0"#), None);
        assert_eq!(cost(r#"ottla_produce_route_bytes_total{route="object"} 5"#), None);
        let crossings = |controllers, zones: [&str; 3]| {
            let node = |zone| NodeCounters {
                window: Duration::ZERO,
                text: format!("ottla_node_info{{node_id=\"1\",zone=\"{zone}\"}} 1"),
            };
            zone_crossings(controllers, zones.map(node).iter().map(NodeCounters::zone))
        };
        assert_eq!(crossings(3, ["a", "b", "c"]), 2.0 + 2.0 / 3.0);
        assert_eq!(crossings(3, ["", "", ""]), 2.0 + 2.0 / 3.0);
        assert_eq!(crossings(3, ["a", "a", "a"]), 0.0);
        assert_eq!(crossings(1, ["a", "b", "c"]), 0.0);
    }

    #[test]
    fn a_cheaper_class_adds_its_retrievals_and_the_higher_price_of_its_requests() {
        let text = "ottla_objectstore_requests_total{cause=\"catch_up\",op=\"get\"} 1000000\n\
            ottla_objectstore_class_requests_total{class=\"cold\",op=\"get\"} 1000000\n\
            ottla_objectstore_class_requests_total{class=\"infrequent\",op=\"put\"} 2000\n\
            ottla_objectstore_retrieved_bytes_total{class=\"cold\"} 2147483648\n";
        let node = NodeCounters { window: Duration::from_secs(30 * 86_400), text: text.into() };
        let cost = |line: CostLine| {
            format!("{} {:.2}", line.item, unit_price(line.item, &PRICES.into()) * line.per_month)
        };
        let costs: Vec<_> = counted([node].iter()).into_iter().map(cost).collect();
        assert_eq!(
            costs,
            ["get 0.40", "get-cold 9.60", "put-infrequent 0.01", "retrieval-cold 0.06"]
        );
    }

    #[test]
    fn a_price_has_a_known_name() {
        assert_eq!("get=0.5".parse(), Ok(Price("get", 0.5)));
        for wrong in ["get", "gold=1", "get=cheap", "get=-1", "get=inf"] {
            assert!(wrong.parse::<Price>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn replication_bills_the_writes_of_all_nodes_and_a_distance_the_traffic_of_the_far_ones() {
        let node = |surcharges: &[&str]| {
            let mut text = "ottla_objectstore_bytes_total{cause=\"wal\",dir=\"out\"} 1073741824\n\
                ottla_objectstore_bytes_total{cause=\"tail\",dir=\"in\"} 2147483648\n"
                .to_owned();
            for item in surcharges {
                text += &format!(
                    "ottla_objectstore_surcharge_dollars{{cause=\"a b\",item=\"{item}\"}} 0.5\n"
                );
            }
            NodeCounters { window: Duration::from_secs(30 * 86_400), text }
        };
        let nodes = [node(&["replication", CROSS_REGION]), node(&["replication"]), node(&[])];
        let costs = |prices| {
            let lines = surcharges(&nodes.each_ref(), &prices).into_iter();
            lines.map(|line| (line.item, line.cost)).collect::<Vec<_>>()
        };
        assert_eq!(costs(BTreeMap::new()), [("replication", 1.5), (CROSS_REGION, 1.5)]);
        assert_eq!(costs([("replication", 2.0)].into())[0], ("replication", 6.0));
        assert_eq!("replication=2".parse(), Ok(Price("replication", 2.0)));
    }
}
