//! Checks of clients and their zones.

use std::collections::{BTreeMap, BTreeSet};

use ottla_model::{human_bytes, quoted};

use crate::activity::{ConnectedClient, NodeActivity};
use crate::health::Finding;
use crate::observer::Observation;
use crate::prices;

/// Batches are tiny below this size, and matter from this rate on: each is an entry of a commit.
const TINY_BATCH_BYTES: f64 = 1_024.0;
const TINY_BATCH_RATE: f64 = 500.0;

/// Traffic across zones matters from this share of all traffic, and from so many dollars per month.
const CROSS_SHARE_MIN: f64 = 0.05;
const CROSS_DOLLARS_MIN: f64 = 10.0;

/// A client with less than this share of the inline budget is not named.
const INLINE_SHARE_MIN: f64 = 0.02;

/// A producer is named for its inline records from this rate on, if they cost more than objects by so many dollars a month.
const COSTLY_RATE_MIN: f64 = 250_000.0;
const COSTLY_DOLLARS_MIN: f64 = 10.0;

/// The PUTs per second that a producer with a linger of 100 ms causes on a broker, at most.
const PUTS_PER_SECOND: f64 = 10.0;

/// Whether a finding may name a client of a broker with this zone and inline budget.
pub fn is_notable(client: &ConnectedClient, zone: &str, inline_budget: u64) -> bool {
    client.defect.is_some()
        || has_tiny_batches(client)
        || (client.zone != zone && client.bytes_per_second() > 0.0)
        || claims_inline(client, inline_budget)
        || client.inline_bytes_per_second() >= COSTLY_RATE_MIN
}

fn has_tiny_batches(client: &ConnectedClient) -> bool {
    client.batches_per_second >= TINY_BATCH_RATE
        && client.produced_bytes_per_second < client.batches_per_second * TINY_BATCH_BYTES
}

fn claims_inline(client: &ConnectedClient, budget: u64) -> bool {
    budget > 0 && client.inline_demand_per_second > budget as f64 * INLINE_SHARE_MIN
}

/// The notable clients of all brokers, the busiest first.
fn clients(seen: &Observation) -> impl Iterator<Item = &ConnectedClient> {
    let mut all: Vec<_> = seen.activities.values().flat_map(|activity| &activity.clients).collect();
    all.sort_by(|one, other| other.bytes_per_second().total_cmp(&one.bytes_per_second()));
    all.into_iter()
}

fn named(client: &ConnectedClient) -> String {
    format!("client {} at {}", quoted(&client.client_id), client.host)
}

fn rate(bytes_per_second: f64) -> String {
    format!("{}/s", human_bytes(bytes_per_second as u64))
}

fn traffic(client: &ConnectedClient) -> String {
    format!(
        "{}: {} through broker {}",
        named(client),
        rate(client.bytes_per_second()),
        client.broker
    )
}

fn zones(seen: &Observation) -> BTreeSet<&str> {
    seen.brokers.iter().map(|broker| &*broker.zone).filter(|zone| !zone.is_empty()).collect()
}

pub(super) fn zones_without_broker(seen: &Observation) -> Vec<Finding> {
    let (served, mut unserved) = (zones(seen), BTreeMap::<&str, Vec<&ConnectedClient>>::new());
    for client in clients(seen).filter(|one| one.bytes_per_second() > 0.0 && !served.is_empty()) {
        if !client.zone.is_empty() && !served.contains(&*client.zone) {
            unserved.entry(&client.zone).or_default().push(client);
        }
    }
    let places: Vec<String> =
        seen.brokers.iter().map(|one| format!("{} in {}", one.node, quoted(&one.zone))).collect();
    let found = unserved.into_iter().map(|(zone, clients)| {
        let message = format!("clients name the zone {}, which has no broker", quoted(zone));
        let remedy =
            "correct node.zone of the brokers there, start one, or correct the clients' zone";
        let bytes = clients.iter().map(|client| client.bytes_per_second()).sum();
        let evidence = [format!("brokers: {}", places.join(", "))]
            .into_iter()
            .chain(clients.into_iter().map(traffic));
        Finding::new("zone_without_broker", None, message, remedy)
            .with_evidence(evidence)
            .with_cost(prices::of_rate("cross-zone", bytes))
    });
    found.collect()
}

pub(super) fn cross_zone_traffic(seen: &Observation) -> Option<Finding> {
    let [same, cross, unknown] =
        ["same", "cross", "unknown"].map(|part| seen.total(&format!("client_bytes.{part}")));
    // A client without a zone uses the brokers of all zones alike.
    let crossing = cross + unknown * (1.0 - 1.0 / zones(seen).len().max(1) as f64);
    let (dollars, share) =
        (prices::of_rate("cross-zone", crossing), crossing / (same + cross + unknown));
    (dollars >= CROSS_DOLLARS_MIN && share >= CROSS_SHARE_MIN).then(|| {
        let message = format!("about {:.0} % of the clients' traffic crosses zones", share * 100.0);
        let sums = format!(
            "{} with clients of other zones, {} with clients without a zone",
            rate(cross),
            rate(unknown)
        );
        let is_far = |client: &&ConnectedClient| {
            seen.brokers.iter().any(|one| one.node == client.broker && one.zone != client.zone)
        };
        let remedy = "add ottla_az=ZONE to their client ids, or set kafka.client_zones";
        let evidence = [sums].into_iter().chain(clients(seen).filter(is_far).map(traffic));
        Finding::new("cross_zone_traffic", None, message, remedy)
            .with_evidence(evidence)
            .with_cost(dollars)
    })
}

pub(super) fn defects(seen: &Observation) -> Vec<Finding> {
    let mut by_library: BTreeMap<(&str, &str), BTreeSet<String>> = BTreeMap::new();
    for (client, defect) in clients(seen).filter_map(|one| Some((one, one.defect.as_ref()?))) {
        by_library.entry((&client.library, defect)).or_default().insert(named(client));
    }
    let found = by_library.into_iter().map(|((library, defect), clients)| {
        let (problem, remedy) = defect.split_once("; ").unwrap_or((defect, "upgrade it"));
        Finding::new("client_defect", None, format!("clients use {library}: {problem}"), remedy)
            .with_evidence(clients)
    });
    found.collect()
}

pub(super) fn inline_budgets(seen: &Observation) -> Vec<Finding> {
    let check = |(node, activity): (&i32, &NodeActivity)| {
        let (budget, used) = (activity.inline_budget as f64, activity.value("route.inline"));
        // Bulk producers have a demand too, and get none of the budget.
        (budget > 0.0 && activity.inline_demand > budget && used > budget / 4.0).then(|| {
            let message = format!("producers need {} inline on broker {node}, whose inline budget is {}", rate(activity.inline_demand), rate(budget));
            let users = activity.clients.iter().filter(|one| claims_inline(one, activity.inline_budget));
            let evidence = users.map(|one| format!("{}: {}", named(one), rate(one.inline_demand_per_second)));
            let remedy = "raise linger.ms and batch.size of these producers, or give their topics ottla.write.class=bulk";
            Finding::new("inline_budget_exhausted", Some(*node), message, remedy).with_evidence(evidence).with_cost(seen.inline_cost(used))
        })
    };
    seen.activities.iter().filter_map(check).collect()
}

pub(super) fn costly_producers(seen: &Observation) -> Option<Finding> {
    let mut by_client: BTreeMap<(String, &str), (f64, f64)> = BTreeMap::new();
    for (node, activity) in &seen.activities {
        let inline: f64 =
            activity.clients.iter().map(ConnectedClient::inline_bytes_per_second).sum();
        for client in activity.clients.iter().filter(|client| client.broker == *node) {
            let Some(writes) = &client.inline else { continue };
            // The producers of a broker share its objects.
            let puts = PUTS_PER_SECOND * client.inline_bytes_per_second() / inline;
            let (bytes, saved) =
                by_client.entry((named(client), &writes.object_settings)).or_default();
            *bytes += client.inline_bytes_per_second();
            *saved +=
                seen.inline_cost(client.inline_bytes_per_second()) - prices::of_rate("put", puts);
        }
    }
    let mut costly: Vec<_> =
        by_client.into_iter().filter(|(_, (_, saved))| *saved >= COSTLY_DOLLARS_MIN).collect();
    costly.sort_by(|(_, (_, first)), (_, (_, second))| second.total_cmp(first));
    let bytes: f64 = costly.iter().map(|(_, (bytes, _))| bytes).sum();
    let saved: f64 = costly.iter().map(|(_, (_, saved))| saved).sum();
    let evidence = costly.iter().map(|((client, settings), (bytes, saved))| {
        format!(
            "{client}: {} inline; {settings} would save about ${saved:.0} a month",
            rate(*bytes)
        )
    });
    let message = format!("producers write {} inline, which crosses zones", rate(bytes));
    let remedy = "if they can wait 100 to 300 ms for an acknowledgement, give them these settings";
    (!costly.is_empty()).then(|| {
        Finding::new("costly_producers", None, message, remedy)
            .with_evidence(evidence)
            .with_cost(saved)
    })
}

pub(super) fn tiny_batches(seen: &Observation) -> Option<Finding> {
    let producers: Vec<_> = clients(seen).filter(|one| has_tiny_batches(one)).collect();
    (!producers.is_empty()).then(|| {
        let batches: f64 = producers.iter().map(|one| one.batches_per_second).sum();
        let evidence = producers.iter().map(|one| {
            let bytes = one.produced_bytes_per_second / one.batches_per_second;
            format!(
                "{}: {:.0} batches per second of {bytes:.0} bytes",
                named(one),
                one.batches_per_second
            )
        });
        let message = format!("producers send {batches:.0} tiny batches per second");
        Finding::new(
            "tiny_batches",
            None,
            message,
            "raise their linger.ms, and do not flush after each record",
        )
        .with_evidence(evidence)
    })
}
