//! The broker's part of a node's reports.

use std::collections::BTreeMap;

use ottla_monitor::activity::{ConnectedClient, NodeActivity};
use ottla_monitor::limits::NOTABLE_CLIENTS_MAX;
use ottla_monitor::observer::is_notable;
use ottla_service::{ConnectionTraffic, Service};

/// The connections by client, the busiest first.
pub fn clients(service: &Service, broker: i32) -> Vec<ConnectedClient> {
    let mut by_client: BTreeMap<[String; 5], ConnectedClient> = BTreeMap::new();
    for ConnectionTraffic { caller, zone, defect, object_settings, counts, window } in
        service.connections()
    {
        let library =
            format!("{} {}", caller.software.name, caller.software.version).trim().to_owned();
        let host = caller.address.ip().to_canonical().to_string();
        let key = [caller.client_id.to_string(), caller.principal.to_string(), host, library, zone];
        let (usage, seconds) = (by_client.entry(key).or_default(), window.as_secs_f64().max(1.0));
        usage.defect = defect.map(str::to_owned);
        usage.connections += 1;
        usage.requests_per_second += counts.requests as f64 / seconds;
        usage.batches_per_second += counts.batches as f64 / seconds;
        usage.records_per_second += counts.records as f64 / seconds;
        usage.produced_bytes_per_second += counts.produced_bytes as f64 / seconds;
        usage.fetched_bytes_per_second += counts.fetched_bytes as f64 / seconds;
        usage.inline_demand_per_second += counts.inline_demand as f64 / seconds;
        if counts.inline_bytes > 0 {
            let inline = usage.inline.get_or_insert_default();
            inline.bytes_per_second += counts.inline_bytes as f64 / seconds;
            object_settings.clone_into(&mut inline.object_settings);
        }
    }
    let named =
        |([client_id, user, host, library, zone], usage): ([String; 5], ConnectedClient)| {
            ConnectedClient { broker, client_id, user, host, library, zone, ..usage }
        };
    let mut clients: Vec<ConnectedClient> = by_client.into_iter().map(named).collect();
    clients.sort_by(|one, other| other.bytes_per_second().total_cmp(&one.bytes_per_second()));
    clients
}

/// Adds the topics and the notable clients of a broker in a zone.
pub fn add_traffic(activity: &mut NodeActivity, service: &Service, (broker, zone): (i32, &str)) {
    for (topic, counts) in service.take_topic_traffic() {
        activity
            .topics
            .push((topic.0, [counts.produced_bytes, counts.records, counts.fetched_bytes]));
        activity.inline_demand += counts.inline_demand as f64 / activity.seconds;
    }
    activity.inline_budget = service.inline_budget();
    let mut notable = clients(service, broker);
    notable.retain(|client| is_notable(client, zone, activity.inline_budget));
    // Many clients without a zone must not hide the others.
    notable.sort_by_key(|client| {
        !is_notable(client, &client.zone, activity.inline_budget) && client.zone.is_empty()
    });
    notable.truncate(NOTABLE_CLIENTS_MAX);
    activity.clients = notable;
}
