//! The machines of a wide cluster, with default settings.

use ottla_control_plane::limits::SNAPSHOT_ENTRIES;

use crate::nodes::layout::{ClientSet, Layout, ServerPlace};
use crate::nodes::names::{HOME, machine};

pub(super) const ZONES: usize = 3;
/// The most brokers of a zone: machines have one byte for their number, and producers have numbers below 1,000.
const ZONE_BROKERS_MAX: usize = 150;
/// The number of the first broker's machine in a zone. Those of the controller and of the clients are lower.
const FIRST_MACHINE: u8 = 101;
/// The node ids of a zone begin at a multiple of this, as with one StatefulSet for each zone.
const ZONE_IDS: usize = 1_000;

/// A controller and so many brokers in each zone. Each broker is also a compactor.
pub(super) fn layout(zone_brokers: usize) -> Layout {
    assert!(zone_brokers <= ZONE_BROKERS_MAX, "a zone has at most {ZONE_BROKERS_MAX} brokers");
    let mut layout = Layout::cluster_of((ZONES, 0), ZONES, ZONES);
    layout.servers.iter_mut().for_each(use_defaults);
    for model in layout.servers.split_off(ZONES) {
        for number in 0..zone_brokers {
            let mut place = model.clone();
            place.address = machine(HOME, model.zone as u8, FIRST_MACHINE + number as u8);
            place.set_flag("node-id", ZONE_IDS * (1 + model.zone) + number);
            layout.servers.push(place);
        }
    }
    for clients in &mut layout.clients {
        clients.set = ClientSet::Group;
        clients.has_moves = false;
        // Their list of bootstrap brokers prefers no zone. Their client id still names one.
        clients.near.clear();
        clients.all = layout.servers[ZONES..].iter().map(ServerPlace::kafka_address).collect();
    }
    layout
}

/// Keeps only the endpoint and the credentials that nobody uses.
fn use_defaults(place: &mut ServerPlace) {
    place.settings.retain(|(name, _)| name.starts_with("OTTLA__OBJECT_STORE__"));
    place.snapshot_entries = SNAPSHOT_ENTRIES as u32;
    place.view_lag.share = 0.0;
}
