//! Ottla against Apache Kafka: one after the other on the same machine, with the same client
//! (librdkafka), the same load and default server settings; and beside them the measures that have
//! no counterpart in Kafka.
//!
//! `make bench` runs all cases, `make bench CASES="throughput apply"` some; every case starts the
//! servers that it needs. [`targets`] lists the measures and their targets. Figures are medians
//! of the runs, in the unit that the table names: MB are millions of bytes; "per CPU second" counts
//! the processor time of the server, user and system, which is the fairer figure where clients and
//! server share the cores.
//!
//! | Case | Measures |
//! | --- | --- |
//! | `throughput` | four idempotent producers, 16 partitions, then consumers: from the cache, and from cold objects |
//! | `tls` | the producers and the tail of `throughput`, over TLS |
//! | `merged` | catching up on small pieces of 1,000 partitions, before and after a merge |
//! | `codecs` | the same producers with text and each codec |
//! | `one` | one idempotent producer, one partition |
//! | `delayed` | the same with 100 ms added to every PUT (a node in this process, a store that waits) |
//! | `overhead` | latency of a produced batch without flush wait and upload, at half load |
//! | `latency` | produce to poll at 500 records a second; synchronous produces |
//! | `apply` | commits through the state machine |
//! | `memory` | idle, and while all producers and consumers run at once |
//! | `start` | until ready: empty, and with 10,000 partitions |
//! | `groups` | commits, joins of many members, and members that die |
//! | `admin` | creation and metadata of 10,000 partitions, configs of 1,000 topics |
//! | `clients` | producers of ten client libraries on three nodes: throughput, latency and cost; then `classes` |
//! | `classes` | latency and cost of each write class, against the rate |
//! | `untuned` | producers with default settings on the inline route: three nodes on a slow store, and one on a directory |
//! | `transactions` | small transactions of 1 and 50 producers, and Kafka Streams with exactly-once: three nodes on a slow store |
//! | `transaction-state` | a controller's state after a million transactions |
//! | `share` | 20 share consumers on 4 partitions, with implicit and explicit acknowledgements: three nodes on a slow store |
//! | `advice` | the recommended settings of each library on a slow store: backlog at a low rate, batches at full speed |
//! | `recovery` | the time of a start after a kill, of a drain, and of the backlog after an outage of the store |
//! | `edge` | the refusal of forged batches, and a fetch beside 1,000 long polls |
//! | `cluster` | three nodes of each, Ottla's on an S3 server: throughput, traffic between nodes, latency |
//! | `remote` | latency and objects of such a cluster on a store as slow as a remote one |
//!
//! `make bench CLUSTER=1` runs the last two. A run that names no case has those above `clients`.
//!
//! `groups` starts this program again as `ottla-benches members …`, to have members that it can kill.
//!
//! | Variable | Effect |
//! | --- | --- |
//! | `OTTLA_BENCH_RUNS`, `OTTLA_BENCH_RECORDS` | the size |
//! | `OTTLA_BENCH_SIDES=Ottla` | leaves Kafka out |
//! | `OTTLA_BENCH_BASELINE=/path/to/ottla` | also measures that binary in every run, except in `delayed` and `apply` |
//!
//! Each case saves its samples when it ends ([`results`]). `ottla-benches report` prints all saved
//! cases, and `ottla-benches publish` writes them into the documentation ([`publish`]).
//!
//! The figures hide a difference: Kafka acknowledges from the page cache, Ottla after its objects and
//! its log were synced to the disk.

#![allow(clippy::print_stdout, reason = "a program for people")]

mod cases;
mod publish;
mod report;
mod results;
mod side;
mod spread;
mod targets;
mod three_zones;
mod traffic;

use std::{env, mem};

use anyhow::{Context, Result, bail, ensure};
use tokio::time::Instant;

use report::Report;
use results::{CaseResult, Provenance};
use side::Side;

/// Records of a large load.
const RECORDS: u64 = 800_000;
/// Runs of each case.
const RUNS: u64 = 3;

/// The settings of the cases, and the report that they add to.
struct Bench {
    runs: u64,
    records: u64,
    sides: Vec<Side>,
    report: Report,
}

/// The cases of a run that names none.
const DEFAULT_CASES: [&str; 13] = [
    "throughput",
    "tls",
    "merged",
    "codecs",
    "one",
    "delayed",
    "overhead",
    "latency",
    "apply",
    "memory",
    "start",
    "groups",
    "admin",
];

#[tokio::main]
async fn main() -> Result<()> {
    let named: Vec<String> = env::args().skip(1).collect();
    let root = ottla_tests::root();
    match named.first().map(String::as_str) {
        Some(cases::groups::MEMBERS) => cases::groups::run_members(&named[1..]),
        Some("report") => {
            let saved = results::load(&root)?;
            ensure!(!saved.is_empty(), "no results are saved; run make bench");
            print_results(&saved);
            Ok(())
        }
        Some("publish") if named[1..] == ["clients"] => publish::clients::run(&root),
        Some("publish") => publish::run(&root),
        Some(_) => measure(&named).await,
        None => measure(&DEFAULT_CASES.map(str::to_owned)).await,
    }
}

/// Runs the cases. Each is saved at once, so that a later failure does not lose it.
async fn measure(cases: &[String]) -> Result<()> {
    let mut bench = Bench {
        runs: setting("OTTLA_BENCH_RUNS", RUNS)?,
        records: setting("OTTLA_BENCH_RECORDS", RECORDS)?,
        sides: sides()?,
        report: Report::default(),
    };
    let provenance = Provenance::of(&bench).await?;
    let mut results = Vec::new();
    let names = |name: &str| cases.iter().any(|case| case == name);
    let classes = (names("clients") && !names("classes")).then(|| "classes".to_owned());
    for case in cases.iter().chain(&classes) {
        let begin = Instant::now();
        run_case(&mut bench, case).await.with_context(|| format!("case {case}"))?;
        let result = CaseResult {
            case: case.clone(),
            provenance: provenance.clone(),
            seconds: begin.elapsed().as_secs_f64(),
            report: mem::take(&mut bench.report),
        };
        result.save(&ottla_tests::root())?;
        results.push(result);
    }
    print_results(&results);
    Ok(())
}

async fn run_case(bench: &mut Bench, case: &str) -> Result<()> {
    match case {
        "throughput" => cases::throughput::run(bench).await,
        "tls" => cases::tls::run(bench).await,
        "merged" => cases::merged::run(bench).await,
        "codecs" => cases::codecs::run(bench).await,
        "one" => cases::one::run(bench).await,
        "delayed" => Box::pin(cases::delayed::run(bench)).await,
        "overhead" => cases::overhead::run(bench).await,
        "latency" => cases::latency::run(bench).await,
        "apply" => cases::apply::run(bench).await,
        "memory" => cases::memory::run(bench).await,
        "start" => cases::start::run(bench).await,
        "groups" => cases::groups::run(bench).await,
        "admin" => cases::admin::run(bench).await,
        "clients" => cases::clients::run(bench).await,
        "classes" => cases::classes::run(bench).await,
        "untuned" => cases::untuned::run(bench).await,
        "transactions" => cases::transactions::run(bench).await,
        "transaction-state" => cases::transaction_state::run(bench).await,
        "share" => cases::share::run(bench).await,
        "advice" => cases::advice::run(bench).await,
        "recovery" => cases::recovery::run(bench).await,
        "edge" => cases::edge::run(bench).await,
        "cluster" => cases::cluster::run(bench).await,
        "remote" => cases::remote::run(bench).await,
        _ => bail!(
            "there is no case {case}; there are {}, clients, classes, untuned, transactions, \
             transaction-state, share, advice, edge, recovery, cluster and remote",
            DEFAULT_CASES.join(", ")
        ),
    }
}

/// The sides that the environment asks for.
fn sides() -> Result<Vec<Side>> {
    let only = env::var("OTTLA_BENCH_SIDES").unwrap_or_default();
    let both = [Side::Kafka, Side::Ottla].into_iter();
    let mut sides: Vec<Side> = both.filter(|side| only.is_empty() || only == side.name()).collect();
    ensure!(!sides.is_empty(), "OTTLA_BENCH_SIDES is {only}; expected Kafka or Ottla");
    if let Some(binary) = side::baseline() {
        ensure!(binary.is_file(), "OTTLA_BENCH_BASELINE: {} is no file", binary.display());
        sides.push(Side::Baseline);
    }
    Ok(sides)
}

fn print_results(results: &[CaseResult]) {
    for result in results {
        let Provenance { version, date, .. } = &result.provenance;
        let command = result.provenance.command(&[&result.case]);
        println!("\n`{command}`, {version}, {date}, measured in {:.0} s\n", result.seconds);
        print!("{}{}", result.report.table(), result.report.baseline_table());
    }
    if let Some(last) = results.last() {
        println!("\nMedians of the runs (least to most). Machine: {}.", last.provenance.machine);
    }
}

fn setting(name: &str, default: u64) -> Result<u64> {
    env::var(name).map_or(Ok(default), |text| text.parse().with_context(|| name.to_owned()))
}
