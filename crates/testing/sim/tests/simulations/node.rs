//! A whole node in one thread from one seed, with its clients: see [`ottla_sim::nodes`].
//!
//! `OTTLA_SIM_NODES=n` runs n seeds; [`runs`] has the other variables.

use ottla_sim::nodes::runs::{self, Machines};

/// Runs one seed. The other tests start it in a process of its own.
#[test]
#[ignore = "run by the others, in a process of its own"]
fn run_of_one_seed() {
    runs::run_here(Machines::One);
}

#[test]
fn one_seed_gives_one_trace() {
    runs::assert_same_traces(Machines::One, 3, 60);
}

#[test]
fn a_node_keeps_every_promise_whatever_fails_around_it() {
    runs::run_seeds(Machines::One, "OTTLA_SIM_NODES", 0..4);
}

/// The first seed has losses of power and new owners of partitions.
#[test]
fn planted_defects_are_found() {
    runs::assert_defects_are_found(Machines::One, 1..21);
}
