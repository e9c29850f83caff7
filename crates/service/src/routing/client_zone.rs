//! The zone of a client.
//!
//! The first of these that names a zone with a live broker decides:
//!
//! 1. a tag in the client id: ours, and those of systems that clients migrate from;
//! 2. the consumer's `client.rack`, which it sends with each Fetch;
//! 3. the listener that it uses, by the setting `kafka.client_zones`;
//! 4. its address, by the same setting.
//!
//! A client without any of them sees the best broker of all zones for each partition. So does a
//! client whose zone has no broker, until the first refresh after one is back. These leaders depend
//! neither on the broker that is asked nor on the client's address, which may differ between brokers.
//! A producer that saw other leaders at each refresh would have its records stored out of order.

use super::placement::Placement;
use crate::caller::Caller;
use crate::options::BrokerOptions;

/// Tags that name the client's zone in its client id.
const AZ_TAGS: [&str; 6] =
    ["ottla_az=", "diskless_az=", "ws_az=", "warpstream_az=", "zone=", "automq_az="];

/// The zone of a client, if anything names one. It may have no broker.
pub fn client_zone<'a>(
    options: &'a BrokerOptions,
    caller: &'a Caller,
    placement: &'a Placement,
) -> Option<&'a str> {
    zone_with_rack(options, caller, &caller.zone, placement)
}

fn zone_with_rack<'a>(
    options: &'a BrokerOptions,
    caller: &'a Caller,
    rack: &'a str,
    placement: &'a Placement,
) -> Option<&'a str> {
    let zones = &options.client_zones;
    let by_listener = zones.of_listener(&caller.listener);
    let by_address = zones.of_address(caller.address.ip().to_canonical());
    let tagged = tagged_zones(&caller.client_id, placement);
    let others = [Some(rack), by_listener.map(|az| &*az.0), by_address.map(|az| &*az.0)];
    let named = || tagged.clone().chain(others.into_iter().flatten()).filter(|az| !az.is_empty());
    named().find(|az| placement.serves(az)).or_else(|| named().next())
}

/// The zones in the tags of a client id. A tag begins at the start or after a space, comma or pipe,
/// and its value ends at one of these or at `=`.
fn tagged_zones<'a>(
    client_id: &'a str,
    placement: &'a Placement,
) -> impl Iterator<Item = &'a str> + Clone {
    client_id
        .split([' ', ',', '|'])
        .filter_map(|part| AZ_TAGS.iter().find_map(|tag| part.strip_prefix(tag)))
        .filter_map(|value| value.split('=').next())
        .map(|value| placement.zone_of_tag(value).unwrap_or(value))
}

/// The zone by which a client's leaders and replicas are chosen; empty without one. It may have no broker.
pub fn serving_zone<'a>(
    options: &'a BrokerOptions,
    caller: &'a Caller,
    placement: &'a Placement,
) -> &'a str {
    // Not every broker knows the rack, so it counts only where it moves the client.
    let rack = if placement.serves(&caller.zone) { &*caller.zone } else { "" };
    zone_with_rack(options, caller, rack, placement).unwrap_or_default()
}

/// The same as a broker sees it that has had no Fetch from the client.
pub(crate) fn serving_zone_without_rack<'a>(
    options: &'a BrokerOptions,
    caller: &'a Caller,
    placement: &'a Placement,
) -> &'a str {
    zone_with_rack(options, caller, "", placement).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_model::ClientZones;
    use ottla_test_kit::values::{LISTENER, broker};

    use super::*;
    use crate::routing::placement::Placements;

    /// A broker in zone eu-2, which sees brokers in three zones.
    fn world() -> (BrokerOptions, Arc<Placement>) {
        let client_zones: ClientZones = "OUTSIDE=eu-1,10.1.0.0/16=eu-1a".parse().unwrap();
        let options = BrokerOptions {
            az: ottla_model::Az("eu-2".to_owned()),
            client_zones,
            ..BrokerOptions::default()
        };
        let registered = [broker(1, "eu-1"), broker(2, "eu-1a"), broker(3, "eu-2")];
        let placements = Placements::new(broker(3, "eu-2"));
        (options, placements.current(registered.into(), [].into(), LISTENER))
    }

    fn client(client_id: &str) -> Caller {
        let mut client = Caller::new(LISTENER.into(), ([10, 9, 0, 1], 5_000).into());
        client.client_id = client_id.into();
        client
    }

    #[test]
    fn a_client_id_tells_the_zone_in_the_tags_of_many_systems() {
        let (options, placement) = &world();
        let az = |id: &str| serving_zone(options, &client(id), placement).to_owned();
        assert_eq!(az("ottla_az=eu-1"), "eu-1");
        assert_eq!(az("app,zone=eu-1a,x"), "eu-1a");
        assert_eq!(az("ws_az=eu-1-configs"), "eu-1");
        assert_eq!(az("diskless_az=eu-1|src->dst|connector"), "eu-1");
        assert_eq!(az("timezone=eu-1"), "");
        assert_eq!(az("zone=nowhere"), "nowhere");
        assert_eq!(az(""), "", "not the zone of the broker that is asked");
    }

    #[test]
    fn the_first_source_that_names_a_served_zone_decides() {
        let (options, placement) = &world();
        let zone = |client: &Caller| client_zone(options, client, placement).map(ToOwned::to_owned);
        let mut client = client("app");
        assert_eq!(zone(&client), None);
        client.address = ([10, 1, 0, 7], 5_000).into();
        assert_eq!(zone(&client).as_deref(), Some("eu-1a"));
        client.listener = "OUTSIDE".into();
        assert_eq!(zone(&client).as_deref(), Some("eu-1"));
        client.zone = "eu-2".into();
        assert_eq!(zone(&client).as_deref(), Some("eu-2"));
        client.client_id = "zone=eu-1a".into();
        assert_eq!(zone(&client).as_deref(), Some("eu-1a"));
        client.client_id = "zone=nowhere".into();
        assert_eq!(zone(&client).as_deref(), Some("eu-2"), "another source names a served zone");
        client.zone = "".into();
        client.listener = LISTENER.into();
        client.address = ([10, 9, 0, 1], 5_000).into();
        assert_eq!(zone(&client).as_deref(), Some("nowhere"));
    }
}
