//! The table of routes.

use ottla_http_server::{HttpApi, HttpApiInfo, RouteTable};

use crate::formats::V2_TYPES;
use crate::{RestState, cloud_events, instances, metadata, queues, reading, sources, v3, writing};

/// The routes of the REST API, for a listener.
pub fn http_api(state: RestState) -> HttpApi {
    let info = HttpApiInfo {
        name: "rest",
        title: "Ottla REST API",
        description: "Records, consumers, queues, CloudEvents and administration over HTTP.",
        media_types: V2_TYPES,
    };
    // Clients of Confluent Server and Confluent Cloud ask for `/kafka/v3`.
    HttpApi::new(info, routes(), state).with_optional_prefix("/kafka")
}

fn routes() -> RouteTable<RestState> {
    let mut table = RouteTable::new();
    metadata::add_routes(&mut table);
    writing::add_routes(&mut table);
    reading::add_routes(&mut table);
    instances::add_routes(&mut table);
    queues::add_routes(&mut table);
    sources::add_routes(&mut table);
    cloud_events::add_routes(&mut table);
    v3::add_routes(&mut table);
    table
}
