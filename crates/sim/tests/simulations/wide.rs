//! Many brokers, and a zone that restarts at once: see [`ottla_sim::nodes::wide`].

use ottla_sim::nodes::wide::{WidePhase, WidePlan};

/// The run itself checks the invariants, and the progress of every client.
fn assert_zone_restarts(zone_brokers: usize) {
    let report = WidePlan { zone_brokers, awaits_merge: false, has_defect: false }
        .run()
        .expect("every promise holds");
    assert!(!report.has_event("start given up"));
    for phase in [WidePhase::Kill, WidePhase::Stop] {
        assert_eq!(report.count(phase, "brokers that write again"), zone_brokers as u64);
    }
}

#[test]
fn a_zone_restarts_at_once() {
    assert_zone_restarts(5);
}

#[test]
#[ignore = "make wide"]
fn a_zone_of_a_hundred_brokers_restarts_at_once() {
    assert_zone_restarts(100);
}
