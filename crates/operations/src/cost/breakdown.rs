//! The cost of a month, divided among namespaces or the values of a tag.
//!
//! A topic's storage is its own, with that of its table. Among namespaces, the holder pays for the records that only its hold
//! keeps. All topics share the objects that brokers write, so every other item is divided by the
//! bytes that cause it: see [`RecordUse::part_of`].

use std::collections::BTreeMap;
use std::str::FromStr;

use ottla_control_api::topic_configs::{check_tag_key, tag_value};
use ottla_control_api::view::{TopicInfo, WatchEvent};
use ottla_control_api::watch::WatchStart;
use ottla_control_api::{CallError, CallErrorKind, ChargesByNamespace, TypedCalls as _, queries};
use ottla_model::NamespaceName;
use ottla_monitor::observer::{NamespaceFigures, RecordFigures};
use ottla_monitor::prices::{GIB, RecordUse};
use serde::Serialize;

use super::{CostLine, TABLE_CAUSE, TOPIC_CAUSE};
use crate::access::ControlAccess;
use crate::error::OperationError;

/// The owners among which a cost is divided. It is parsed from `namespace` or `tag:KEY`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CostGrouping {
    /// Namespaces.
    Namespace,
    /// The values of the tag with this key, in all namespaces.
    Tag(String),
}

impl FromStr for CostGrouping {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "namespace" {
            return Ok(Self::Namespace);
        }
        let key =
            text.strip_prefix("tag:").ok_or("expected namespace, or a tag such as tag:team")?;
        check_tag_key(key).map(|()| Self::Tag(key.to_owned()))
    }
}

/// The cost of one namespace, or of one value of a tag.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OwnerCost {
    /// The namespace or the value. `None` has the topics without the tag, and the items that no topic causes.
    pub name: Option<String>,
    /// The bytes of its records in objects, and of its tables.
    pub stored_bytes: u64,
    /// The cost of its storage.
    pub storage_cost: f64,
    /// Its part of all other items.
    pub traffic_cost: f64,
    /// Both.
    pub cost: f64,
}

/// Divides the lines of an estimate, the most expensive owner first. `observed` has the traffic.
///
/// # Errors
/// When no controller answers.
pub async fn breakdown(
    access: &ControlAccess,
    lines: &[CostLine],
    observed: &[NamespaceFigures],
    by: &CostGrouping,
) -> Result<Vec<OwnerCost>, OperationError> {
    // Only a view has the configs of topics.
    let Some(WatchEvent::Reset(view)) = access.control.watch(WatchStart::default()).next().await
    else {
        return Err(CallError::ShuttingDown.into());
    };
    let owners =
        view.topics.iter().filter_map(|topic| Some((topic.name.as_str(), by.owner_of(topic)?)));
    let mut owners: BTreeMap<&str, String> = owners.collect();
    if *by != CostGrouping::Namespace {
        return Ok(divide(lines, &owners, by.traffic(observed)));
    }
    // A table outlives its topic.
    let tables = lines.iter().filter_map(|line| line.cause.strip_prefix(TABLE_CAUSE));
    owners.extend(tables.map(|name| (name, NamespaceName::of_stored(name).to_string())));
    let mut costs = divide(lines, &owners, by.traffic(observed));
    match access.control.ask(queries::storage_charges(None)).await {
        Ok(charges) => move_held_records(&mut costs, &charges),
        // A leader of an earlier release charges no holders.
        Err(error) if error.kind() == CallErrorKind::Internal => {}
        Err(error) => return Err(error.into()),
    }
    Ok(costs)
}

/// Moves the records that only a hold keeps to the namespace of the holder, at the average price of their topics' namespaces.
fn move_held_records(costs: &mut Vec<OwnerCost>, charges: &ChargesByNamespace) {
    let mut moved = OwnerCost::default();
    for owner in costs.iter_mut() {
        let own = owner.name.as_deref().and_then(|name| charges.get(name));
        let bytes = own.map_or(0, |own| own.held_by_others_bytes).min(owner.stored_bytes);
        let cost = owner.storage_cost * bytes as f64 / owner.stored_bytes.max(1) as f64;
        owner.stored_bytes -= bytes;
        owner.storage_cost -= cost;
        owner.cost -= cost;
        moved.stored_bytes += bytes;
        moved.storage_cost += cost;
    }
    let held: u64 = charges.values().map(|own| own.held_elsewhere_bytes).sum();
    for (name, own) in charges.iter().filter(|(_, own)| own.held_elsewhere_bytes > 0) {
        let name = Some(name.to_string());
        let at = costs.iter().position(|owner| owner.name == name).unwrap_or_else(|| {
            costs.push(OwnerCost { name, ..OwnerCost::default() });
            costs.len() - 1
        });
        let share = own.held_elsewhere_bytes as f64 / held as f64;
        let holder = &mut costs[at];
        holder.stored_bytes += (moved.stored_bytes as f64 * share).round() as u64;
        holder.storage_cost += moved.storage_cost * share;
        holder.cost += moved.storage_cost * share;
    }
    costs.sort_by(|a, b| b.cost.total_cmp(&a.cost));
}

/// The use of each owner; `None` has the rest.
type OwnerUses = BTreeMap<Option<String>, RecordUse>;

impl CostGrouping {
    fn owner_of(&self, topic: &TopicInfo) -> Option<String> {
        match self {
            Self::Namespace => Some(NamespaceName::of_stored(topic.name.as_str()).to_string()),
            Self::Tag(key) => tag_value(&topic.configs, key).map(str::to_owned),
        }
    }

    fn traffic(&self, observed: &[NamespaceFigures]) -> OwnerUses {
        let mut uses = OwnerUses::new();
        let mut add = |owner: Option<&String>, records: &RecordFigures, sign: f64| {
            let used = uses.entry(owner.cloned()).or_default();
            used.produced += sign * records.produced_bytes as f64;
            used.fetched += sign * records.fetched_bytes as f64;
        };
        for namespace in observed {
            let Self::Tag(key) = self else {
                add(Some(&namespace.name), &namespace.records, 1.0);
                continue;
            };
            add(None, &namespace.records, 1.0);
            for tag in namespace.tags.iter().filter(|tag| tag.key == *key) {
                add(Some(&tag.value), &tag.records, 1.0);
                add(None, &tag.records, -1.0);
            }
        }
        uses
    }
}

fn divide(
    lines: &[CostLine],
    owners: &BTreeMap<&str, String>,
    mut uses: OwnerUses,
) -> Vec<OwnerCost> {
    let mut costs: BTreeMap<Option<String>, OwnerCost> = BTreeMap::new();
    let mut shared = Vec::new();
    for line in lines {
        let of_table = || line.cause.strip_prefix(TABLE_CAUSE);
        let Some(topic) = line.cause.strip_prefix(TOPIC_CAUSE).or_else(of_table) else {
            shared.push(line);
            continue;
        };
        let owner = owners.get(topic).cloned();
        uses.entry(owner.clone()).or_default().stored += line.per_month * GIB;
        costs.entry(owner).or_default().storage_cost += line.cost;
    }
    let all = uses.values().fold(RecordUse::default(), |all, used| all.plus(*used));
    for line in shared {
        let parts = uses.iter().map(|(owner, used)| (owner.clone(), used.part_of(all, line.item)));
        let unowned = (None, 1.0 - all.part_of(all, line.item));
        for (owner, part) in parts.chain([unowned]).filter(|(_, part)| *part > 0.0) {
            let cost = costs.entry(owner).or_default();
            match RecordUse::is_storage(line.item) {
                true => cost.storage_cost += part * line.cost,
                false => cost.traffic_cost += part * line.cost,
            }
        }
    }
    let complete = |(name, cost): (Option<String>, OwnerCost)| OwnerCost {
        stored_bytes: uses.get(&name).map_or(0, |used| used.stored.round() as u64),
        cost: cost.storage_cost + cost.traffic_cost,
        name,
        ..cost
    };
    let mut costs: Vec<OwnerCost> = costs.into_iter().map(complete).collect();
    costs.sort_by(|a, b| b.cost.total_cmp(&a.cost));
    costs
}

#[cfg(test)]
mod tests {
    use ottla_monitor::observer::TagFigures;

    use super::*;

    #[test]
    fn each_item_follows_the_bytes_that_cause_it_and_nothing_is_lost() {
        let line = |item, cause: &str, per_month, cost| CostLine {
            item,
            cause: cause.into(),
            per_month,
            cost,
        };
        let lines = [
            line("storage", "topic clicks", 3.0, 3.0),
            line("storage", "topic plain", 1.0, 1.0),
            line("storage", "headers", 4.0, 4.0),
            line("put", "wal", 0.0, 100.0),
            line("get", "tail", 0.0, 1_000.0),
        ];
        let produced =
            |produced_bytes| RecordFigures { produced_bytes, ..RecordFigures::default() };
        let tag = TagFigures { key: "team".into(), value: "ads".into(), records: produced(25) };
        let observed =
            [NamespaceFigures { records: produced(100), tags: vec![tag], ..Default::default() }];
        let traffic = "tag:team".parse::<CostGrouping>().unwrap().traffic(&observed);
        let costs = divide(&lines, &[("clicks", "ads".to_owned())].into(), traffic);
        let rows =
            costs.iter().map(|row| (row.name.as_deref(), row.storage_cost, row.traffic_cost));
        assert_eq!(rows.collect::<Vec<_>>(), [(None, 2.0, 1_075.0), (Some("ads"), 6.0, 25.0)]);
        assert_eq!(costs[1].stored_bytes, 3 << 30);
    }

    #[test]
    fn a_namespace_pays_for_its_tables_and_for_its_holds_on_the_topics_of_others() {
        use ottla_control_api::StorageCharges;
        let line = |cause: &str, gib| CostLine {
            item: "storage",
            cause: cause.into(),
            per_month: gib,
            cost: gib,
        };
        let lines = [line("topic orders", 3.0), line("table orders", 1.0)];
        let mut costs = divide(&lines, &[("orders", "red".to_owned())].into(), OwnerUses::new());
        let red = StorageCharges { held_by_others_bytes: 1 << 30, ..Default::default() };
        let blue = StorageCharges { held_elsewhere_bytes: 1 << 30, ..Default::default() };
        move_held_records(&mut costs, &[("red".into(), red), ("blue".into(), blue)].into());
        let rows = costs.iter().map(|row| (row.name.as_deref(), row.stored_bytes >> 30, row.cost));
        assert_eq!(rows.collect::<Vec<_>>(), [(Some("red"), 3, 3.0), (Some("blue"), 1, 1.0)]);
    }

    #[test]
    fn a_grouping_is_the_namespace_or_a_legal_key() {
        assert_eq!("namespace".parse(), Ok(CostGrouping::Namespace));
        for wrong in ["team", "tag", "tag:", "tag:a b"] {
            assert!(wrong.parse::<CostGrouping>().is_err(), "{wrong}");
        }
    }
}
