//! The broker's part of a node's reports.

use std::collections::BTreeMap;

use ottla_monitor::activity::{ConnectedClient, MemberChanges, NodeActivity};
use ottla_monitor::client_failure::ClientFailure;
use ottla_monitor::limits::{NOTABLE_CLIENTS_MAX, NOTABLE_FAILURES_MAX};
use ottla_monitor::observer::is_notable;
use ottla_service::client_errors::{ClientErrorKey, ErrorResource, LastingError};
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

/// The errors that clients keep getting. The first of each client precede the second ones, so that a cut hides no client.
pub fn client_failures(service: &Service, broker: i32) -> Vec<ClientFailure> {
    let mut errors = service.lasting_errors();
    let mut listed = BTreeMap::new();
    errors.sort_by_cached_key(|error| {
        let earlier: &mut usize = listed.entry(error.key.client.clone()).or_default();
        std::mem::replace(earlier, *earlier + 1)
    });
    errors.into_iter().map(|error| client_failure(error, broker)).collect()
}

fn client_failure(
    LastingError { key, detail, count, age }: LastingError,
    broker: i32,
) -> ClientFailure {
    let ClientErrorKey { client, operation, error, resource } = key;
    let (resource_type, resource) = match resource {
        ErrorResource::None => ("", String::new()),
        ErrorResource::Named(kind, name) => (kind, name.to_string()),
        ErrorResource::TopicId(id) => ("topic", id.to_string()),
    };
    let failure = ClientFailure {
        broker,
        client_id: client.client_id.to_string(),
        user: client.principal.to_string(),
        host: client.host.to_string(),
        operation: operation.to_owned(),
        error,
        resource_type: resource_type.to_owned(),
        resource,
        detail,
        count,
        seconds: age.as_secs(),
        ..ClientFailure::default()
    };
    failure.explained()
}

fn unstable_groups(service: &Service) -> Vec<MemberChanges> {
    let changes = service.group_churn().into_iter().map(|churn| MemberChanges {
        group: churn.group.as_str().to_owned(),
        rebalances: churn.rebalances,
        joined: churn.joined,
        left: churn.left,
        evicted: churn.evicted,
        seconds: churn.span.as_secs(),
        calm_seconds: churn.silence.as_secs(),
    });
    changes.filter(MemberChanges::are_unusual).take(NOTABLE_FAILURES_MAX).collect()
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
    activity.failures = client_failures(service, broker);
    activity.failures.truncate(NOTABLE_FAILURES_MAX);
    activity.unstable_groups = unstable_groups(service);
}
