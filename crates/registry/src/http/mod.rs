//! The REST API of Confluent's schema registry. A handler translates a request into one operation of [`RegistryCall`](crate::RegistryCall).

mod cluster;
mod parameters;
mod schemas;
mod settings;
mod subjects;
#[cfg(test)]
mod tests;

use ottla_http_server::{HttpApi, HttpApiInfo, RouteTable};

use crate::Registry;

const MEDIA_TYPES: &[&str] = &[
    "application/vnd.schemaregistry.v1+json",
    "application/vnd.schemaregistry+json",
    "application/json",
    "application/octet-stream",
];

/// The routes of `registry.listen`.
pub fn http_api(registry: Registry) -> HttpApi {
    let mut table = RouteTable::new();
    schemas::add_routes(&mut table);
    subjects::add_routes(&mut table);
    settings::add_routes(&mut table);
    cluster::add_routes(&mut table);
    let info = HttpApiInfo {
        name: "registry",
        title: "Ottla schema registry",
        description: "Schemas in Avro, Protobuf and JSON Schema. The prefix /contexts/.NAME selects a context.",
        media_types: MEDIA_TYPES,
    };
    HttpApi::new(info, table, registry).with_optional_prefix("/contexts/{context}")
}
