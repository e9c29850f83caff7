//! Many brokers, and a zone that restarts at once: see [`ottla_sim::nodes::wide`].

use ottla_sim::nodes::wide::WidePlan;

#[test]
fn a_zone_restarts_at_once() {
    let plan = WidePlan { zone_brokers: 5, awaits_merge: false, has_defect: false };
    assert!(!plan.run().unwrap().has_event("start given up"));
}
