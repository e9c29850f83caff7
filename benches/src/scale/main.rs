//! How one node scales: with partitions, connections, producers, a backlog, and time; and how a cluster
//! does: with partitions and brokers.
//!
//! `cargo run --release -p ottla-benches --bin ottla-scale -- CASE...`, the first five when none is
//! named. Each case starts servers of its own, puts a load on them, mostly raw producers of a fixed rate
//! ([`ottla_tests::paced`]), and prints a table; each figure is a single run, unless its case says otherwise.
//! No figure here has a target, but `flat` and `instances` fail when something grows, and `memory` and `bucket` above their limits.
//!
//! | Case | Asks |
//! | --- | --- |
//! | `partitions` | what 1 to 50,000 partitions cost under the same load |
//! | `connections` | what 990 idle connections cost ten busy ones |
//! | `fetches` | what a fetch of 1,000 idle partitions costs, with and without a session |
//! | `producers` | whether 100 producers of one partition get what one gets |
//! | `backlog` | whether a consumer far behind disturbs one at the tail (`OTTLA_SCALE_BACKLOG_GIB`) |
//! | `memory` | whether a node with all roles stays within a memory limit under full load (`OTTLA_SCALE_MEMORY_MIB`) |
//! | `merging` | what a merge is worth to a reader of old records, and what it costs (`OTTLA_SCALE_MERGE_GIB`) |
//! | `compactors` | whether merge throughput grows with the compactors |
//! | `compaction` | what key compaction costs beside Kafka's cleaner |
//! | `keys` | whether 50 million keys are compacted in 512 MiB (`OTTLA_SCALE_KEYS`) |
//! | `growth` | whether the model of the state's growth agrees with a server |
//! | `acls` | what 10,000 users and 100,000 ACLs cost a produce and a fetch |
//! | `quotas` | whether byte rates hold, and whether a throttled tenant disturbs another one |
//! | `guarantees` | whether a guaranteed rate holds under threefold overload, also among 1,000 namespaces (`OTTLA_SCALE_NAMESPACES`; `OTTLA_SCALE_FLOW=fetch` for one flow) |
//! | `retention` | what it costs to find and to trim expired records, without a server |
//! | `bucket` | whether a short retention bounds the size of the bucket |
//! | `instances` | whether a million waiting instances of a pipeline cost the controllers anything (`OTTLA_SCALE_INSTANCES`) |
//! | `flat` | whether anything grows while records come and expire (`FOR=10m`, an hour by default) |
//! | `steady` | what grows during an hour of many small batches (`OTTLA_SCALE_SECONDS`) |
//! | `zone` | whether the work for a consumed byte grows with the brokers, the consumers or the partitions of a zone |
//! | `cluster` | what 10,000 and 100,000 partitions cost six brokers and three controllers |
//! | `brokers` | what idle brokers cost the leader and the machine (`OTTLA_SCALE_BROKERS`) |
//! | `scan` | whether a consumer that reads everything disturbs those at the tail of a cluster |
//!
//! `make scale CLUSTER=1` runs the last three.

#![allow(clippy::print_stdout, reason = "a program for people")]

mod acls;
mod backlog;
mod brokers;
mod bucket;
mod cluster;
mod compactors;
mod connections;
mod fetches;
mod flat;
mod growth;
mod guarantees;
mod instances;
mod key_compaction;
mod measurement;
mod memory;
mod merging;
mod partitions;
mod producers;
mod quotas;
mod retention;
mod scan;
mod steady;
mod table;
mod zone;

use std::env;

use anyhow::{Context, Result, bail};

/// The cases of a run that names none.
const CASES: [&str; 5] = ["partitions", "connections", "fetches", "producers", "backlog"];

#[tokio::main]
async fn main() -> Result<()> {
    let named: Vec<String> = env::args().skip(1).collect();
    let cases = if named.is_empty() { CASES.map(str::to_owned).to_vec() } else { named };
    for case in cases {
        match case.as_str() {
            "partitions" => partitions::run().await,
            "connections" => connections::run().await,
            "fetches" => fetches::run().await,
            "producers" => producers::run().await,
            "backlog" => backlog::run().await,
            "memory" => memory::run().await,
            "merging" => merging::run().await,
            "compactors" => compactors::run().await,
            "compaction" => key_compaction::speed().await,
            "keys" => key_compaction::memory().await,
            "growth" => growth::run().await,
            "acls" => acls::run().await,
            "quotas" => quotas::run().await,
            "guarantees" => guarantees::run().await,
            "retention" => retention::run().await,
            "bucket" => bucket::run().await,
            "instances" => instances::run().await,
            "flat" => flat::run().await,
            "steady" => steady::run().await,
            "cluster" => cluster::run().await,
            "brokers" => brokers::run().await,
            "zone" => zone::run().await,
            "scan" => scan::run().await,
            other => bail!(
                "there is no case {other}; there are {}, memory, merging, compactors, compaction, keys, growth, acls, quotas, guarantees, retention, bucket, instances, flat, steady, zone, cluster, brokers and scan",
                CASES.join(", ")
            ),
        }
        .context(case)?;
    }
    Ok(())
}

/// A number from the environment.
fn setting(name: &str, default: u64) -> Result<u64> {
    env::var(name).map_or(Ok(default), |text| text.parse().with_context(|| name.to_owned()))
}
