//! A whole cluster in one thread from one seed: three controllers and three to six brokers in three zones,
//! one object store, and clients in each zone. See [`ottla_sim::nodes`].
//!
//! `OTTLA_SIM_CLUSTERS=n` runs n seeds, `OTTLA_SIM_FOR=n` n hours of clusters on all cores;
//! [`runs`] has the other variables.

use ottla_sim::nodes::long_run;
use ottla_sim::nodes::runs::{self, Machines};

/// Runs one seed. The other tests start it in a process of its own.
#[test]
#[ignore = "run by the others, in a process of its own"]
fn run_of_one_seed() {
    runs::run_here(Machines::Cluster);
}

#[test]
fn one_seed_gives_one_trace() {
    runs::assert_same_traces(Machines::Cluster, 3, 10);
}

#[test]
fn a_cluster_keeps_every_promise_whatever_fails_in_it() {
    runs::run_seeds(Machines::Cluster, "OTTLA_SIM_CLUSTERS", 108..109);
}

#[test]
fn many_clusters_keep_every_promise_for_long() {
    long_run::run_for_long();
}

#[test]
fn clients_write_on_after_a_crash() {
    runs::run_failures(0, 0);
}

#[test]
fn clients_write_on_while_a_part_is_unreachable() {
    runs::run_failures(3, 3);
}

#[test]
fn clients_leave_brokers_that_are_cut_off_or_stopped() {
    // All clients of the zone are at its own brokers at first.
    runs::run_failures(6, 1);
}

#[test]
fn clients_write_on_through_the_events_in_the_life_of_a_cluster() {
    // This cluster has spare controllers.
    runs::run_life_events(2);
}

#[test]
fn a_crash_loop_loses_nothing_and_leaves_no_object_behind() {
    runs::run_crash_loop(0);
}

#[test]
fn planted_defects_are_found() {
    runs::assert_defects_are_found(Machines::Cluster, 1..21);
}
