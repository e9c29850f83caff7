//! `make torture`: rounds of [`ottla_tests::torture`] for a given time.

use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use clap::Parser;
use ottla_env::Random;
use ottla_tests::torture::cluster::{ClusterCounts, ClusterWorld};
use ottla_tests::torture::cluster_kind::ClusterKind;
use ottla_tests::torture::endurance::Endurance;
use ottla_tests::torture::plan::{Plan, StoreKind};
use ottla_tests::torture::report::{Counts, table};
use ottla_tests::torture::round::{self, Logs};
use ottla_tests::torture::silence::SilenceTable;
use ottla_tests::torture::world::World;
use ottla_tests::{durations, root};
use tokio::time::Instant;

/// Histories of rounds without anomalies that are kept.
const HISTORIES_KEPT: usize = 5;
/// Rounds of a world before a new one replaces it.
const ROUNDS_OF_A_WORLD: u64 = 6;
/// Failed rounds after which the run ends. Each keeps its world on disk.
const FAILURES_MAX: u64 = 10;
/// Anomalies of a round that are shown; the history has them all.
const SHOWN: usize = 12;

/// Kills, freezes and restarts a server whose store fails, and checks every record.
#[derive(Debug, Parser)]
struct Options {
    /// How long: 90s, 10m, 1h.
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = durations::parse)]
    r#for: Duration,
    /// Makes the same plans again. Not given: a fresh one, which is printed.
    #[arg(long)]
    seed: Option<u64>,
    /// How long clients write in a round: 30 s, or 90 s in a cluster.
    #[arg(long, value_name = "DURATION", value_parser = durations::parse)]
    round: Option<Duration>,
    /// A cluster of three controllers, six brokers and two compactors, instead of one server.
    #[arg(long)]
    cluster: bool,
    /// Gives that cluster TLS, SASL and ACLs.
    #[arg(long, requires = "cluster")]
    secured: bool,
    /// One secured cluster for the whole time, with a load on every feature. Its resources must stay flat.
    #[arg(long, conflicts_with_all = ["cluster", "store"])]
    endurance: bool,
    /// Only rounds on this store.
    #[arg(long, value_parser = store)]
    store: Option<StoreKind>,
    /// The number of the first round: with the seed of a failed run, the failed round.
    #[arg(long, default_value_t = 0)]
    first: u64,
}

fn store(text: &str) -> Result<StoreKind, String> {
    match text {
        "file" => Ok(StoreKind::File),
        "s3" => Ok(StoreKind::S3),
        _ => Err("file or s3".to_owned()),
    }
}

fn main() -> Result<ExitCode> {
    let runtime = tokio::runtime::Runtime::new()?;
    let code = runtime.block_on(Box::pin(report(Options::parse())));
    // The clients of a round that has failed may still wait for its nodes, and some of them have threads of their own.
    runtime.shutdown_timeout(Duration::from_secs(5));
    Ok(code)
}

#[allow(clippy::print_stdout, clippy::print_stderr, reason = "a program that reports")]
async fn report(options: Options) -> ExitCode {
    let seed = options.seed.unwrap_or_else(|| Random::system().u64() >> 32);
    let ended = if options.endurance {
        Box::pin(run_endurance(&options, seed)).await
    } else if options.cluster {
        Box::pin(run_cluster(&options, seed)).await.map(|summary| (summary, 0))
    } else {
        run(&options, seed).await.map(|all| (table(&all), all.anomalies))
    };
    match ended {
        Ok((summary, anomalies)) => {
            println!("\n{summary}");
            ExitCode::from(u8::from(anomalies > 0))
        }
        Err(error) => {
            eprintln!("torture: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// The clients' time in a round of one server.
const ROUND: Duration = Duration::from_secs(30);
/// The same in a cluster, where a compactor is frozen for a minute.
const CLUSTER_ROUND: Duration = Duration::from_secs(90);

/// Time under load after which a cluster has merged objects, and the lease of the merge has had another holder.
const MERGED_WITHIN: Duration = CLUSTER_ROUND.saturating_mul(3);

/// The seed of a round. Rounds have unrelated events, and each can be made again alone.
fn seed_of_round(seed: u64, number: u64) -> u64 {
    Random::seeded(seed.wrapping_add(number << 32)).u64()
}

/// Ends at the first failed round, and leaves its nodes' folders and logs.
#[allow(clippy::print_stdout, reason = "a program that reports")]
async fn run_cluster(options: &Options, seed: u64) -> Result<String> {
    println!("seed {seed}");
    let until = Instant::now() + options.r#for;
    let load = options.round.unwrap_or(CLUSTER_ROUND);
    let kind = if options.secured { ClusterKind::Secured } else { ClusterKind::Open };
    let mut all = ClusterCounts::default();
    let mut silences = SilenceTable::default();
    let mut number = options.first;
    while Instant::now() < until {
        // The same for every round of a world, so that each can be made again.
        let seed_of_world = seed_of_round(seed, number / ROUNDS_OF_A_WORLD * ROUNDS_OF_A_WORLD);
        let name = format!("torture-cluster-{number}");
        let mut world = ClusterWorld::new(&name, seed_of_world, kind).await?;
        for _ in 0..ROUNDS_OF_A_WORLD {
            let round = match world.round(number, seed_of_round(seed, number), load).await {
                Ok(round) if round.anomalies.is_empty() => round,
                failed => {
                    let error = failed.map_or_else(|error| error, |round| anyhow!("{round}"));
                    return Err(leave(world, &format!("round {number} of seed {seed}"), error));
                }
            };
            println!("round {number:>3}  {round}");
            all.add(&round.counts);
            silences.add(&round.silences);
            number += 1;
            if Instant::now() >= until {
                break;
            }
        }
        match world.check_objects().await {
            Ok(objects) => println!("fsck       {objects} objects with records, no others"),
            Err(error) => {
                let when = format!("the objects before round {number} of seed {seed}");
                return Err(leave(world, &when, error));
            }
        }
        world.done();
    }
    let is_long = load * all.clients.rounds as u32 >= MERGED_WITHIN;
    let has_merged = all.merged_objects > 0 && all.merge_lease_changes > 0;
    ensure!(!is_long || has_merged, "too few merges to show anything: {all}");
    Ok(format!("{all}\n\n{silences}"))
}

/// Continues after a failed round, and always leaves the folder. Returns the report, and 1 if the run has failed.
#[allow(clippy::print_stdout, reason = "a program that reports")]
async fn run_endurance(options: &Options, seed: u64) -> Result<(String, u64)> {
    let mut run = Box::pin(Endurance::start(seed)).await?;
    let report_file = run.folder().join("report.txt");
    println!("seed {seed}, in {}", run.folder().display());
    let begin = Instant::now();
    let load = options.round.unwrap_or(CLUSTER_ROUND);
    let mut number = options.first;
    while begin.elapsed() < options.r#for && !run.is_broken() {
        let round = run.round(number, seed_of_round(seed, number), load).await;
        let minute = begin.elapsed().as_secs() / 60;
        println!("round {number:>3}, minute {minute:>3}  {round}\n  {}", run.latest_samples());
        // For a run that is interrupted. A failure to write it must not end the run.
        drop(fs::write(&report_file, run.to_string()));
        number += 1;
    }
    let has_passed = run.judge().await;
    let verdict = if has_passed { "passed" } else { "FAILED" };
    let report = format!("{run}\n{verdict}: seed {seed}, in {}", run.folder().display());
    drop(fs::write(&report_file, &report));
    run.leave();
    Ok((report, u64::from(!has_passed)))
}

/// Leaves the folders and logs of a cluster. The error then says where they are, and when it happened.
fn leave(world: ClusterWorld, when: &str, error: anyhow::Error) -> anyhow::Error {
    let folder = world.scratch.path().display().to_string();
    world.scratch.leave();
    error.context(format!("{when}, in {folder}"))
}

#[allow(clippy::print_stdout, reason = "a program that reports")]
async fn run(options: &Options, seed: u64) -> Result<Counts> {
    let folder = root().join(format!("target/torture/seed-{seed}"));
    fs::create_dir_all(&folder)?;
    println!("seed {seed}, histories in {}", folder.display());
    let until = Instant::now() + options.r#for;
    let mut all = Counts::default();
    let mut worlds: BTreeMap<&str, (World, Logs, u64)> = BTreeMap::new();
    let mut histories = HistoryFolder { folder: folder.clone(), histories: VecDeque::new() };
    let mut failures = 0;
    let mut number = options.first;
    while Instant::now() < until && failures < FAILURES_MAX {
        let alternating = if number.is_multiple_of(2) { StoreKind::S3 } else { StoreKind::File };
        let kind = options.store.unwrap_or(alternating);
        let name = if kind == StoreKind::S3 { "s3" } else { "file" };
        let seed_of_round = seed_of_round(seed, number);
        let plan = Plan::new(seed_of_round, kind, options.round.unwrap_or(ROUND));
        let (mut world, left, rounds) = match worlds.remove(name) {
            Some(old) => old,
            None => {
                let folder = format!("torture-{name}-{number}");
                (World::new(&folder, kind, seed_of_round).await?, Logs::new(), 0)
            }
        };
        let mut counts = Counts::default();
        let finished = round::run(&mut world, number, &plan, left, &mut counts).await;
        let (anomalies, left) = match finished {
            Ok(finished) => {
                histories.write(number, &plan, &finished)?;
                (finished.anomalies, finished.left)
            }
            Err(error) => {
                counts.rounds += 1;
                counts.anomalies += 1;
                (vec![format!("failed: {error:#}")], Logs::new())
            }
        };
        println!("round {number:>3}  {name:<4}  {counts}");
        all.add(&counts);
        if anomalies.is_empty() {
            if rounds + 1 < ROUNDS_OF_A_WORLD {
                worlds.insert(name, (world, left, rounds + 1));
            } else {
                world.scratch.done();
            }
        } else {
            failures += 1;
            histories.write_anomalies(number, &plan, &anomalies)?;
            show(&anomalies, &world);
            world.scratch.leave();
        }
        number += 1;
    }
    for (_, (world, _, _)) in worlds {
        world.scratch.done();
    }
    Ok(all)
}

#[allow(clippy::print_stdout, reason = "a program that reports")]
fn show(anomalies: &[String], world: &World) {
    for anomaly in anomalies.iter().take(SHOWN) {
        println!("           {anomaly}");
    }
    println!("           its world: {}", world.scratch.path().display());
}

/// The folder of histories. It keeps those of the last good rounds and of every failed one.
struct HistoryFolder {
    folder: PathBuf,
    histories: VecDeque<PathBuf>,
}

impl HistoryFolder {
    fn write(&mut self, number: u64, plan: &Plan, finished: &round::RoundResult) -> Result<()> {
        let path = self.folder.join(format!("round-{number}.jsonl"));
        finished.history.write(&path).with_context(|| path.display().to_string())?;
        if !finished.anomalies.is_empty() {
            return Ok(());
        }
        write_plan(&self.folder, number, plan)?;
        self.histories.push_back(path);
        if self.histories.len() > HISTORIES_KEPT
            && let Some(oldest) = self.histories.pop_front()
        {
            fs::remove_file(oldest)?;
        }
        Ok(())
    }

    /// Writes the plan and the anomalies of a failed round.
    fn write_anomalies(&self, number: u64, plan: &Plan, anomalies: &[String]) -> Result<()> {
        write_plan(&self.folder, number, plan)?;
        let path = self.folder.join(format!("round-{number}.anomalies"));
        Ok(fs::write(path, anomalies.join("\n"))?)
    }
}

fn write_plan(folder: &Path, number: u64, plan: &Plan) -> Result<()> {
    Ok(fs::write(folder.join(format!("round-{number}.plan")), format!("{plan:#?}\n"))?)
}
