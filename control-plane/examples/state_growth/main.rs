//! Measures the replicated state under large loads, in virtual time.
//!
//! `cargo run --release -p ottla-control-plane --example state_growth -- docs/plots/state.svg`
//!
//! Each load runs for days with a fraction of its partitions, and for its first minutes with all of them. Merges take no
//! time. `make scale CASES=growth` compares the model with a real server. `load 0` runs only the days of the first load.

#![allow(clippy::print_stdout, reason = "a program for people")]
#![allow(clippy::unwrap_used, reason = "a measurement that fails may panic")]

mod model;
mod plot;
mod restart;

use model::{GrowthLoad, GrowthSample, VirtualCluster};
use ottla_control_plane::snapshot;

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

const FAST: GrowthLoad = GrowthLoad {
    partitions: 10_000,
    batch_bytes: 100_000,
    objects_per_second: 125,
    retention_ms: 7 * 86_400_000,
    age_seconds: 60,
    // With 4 GiB.
    compactor_inputs: 288,
};
const WIDE: GrowthLoad =
    GrowthLoad { partitions: 100_000, batch_bytes: 1_000, objects_per_second: 12, ..FAST };
const DEEP: GrowthLoad =
    GrowthLoad { partitions: 1_000, batch_bytes: 1_000_000, retention_ms: -1, ..FAST };
const NARROW: GrowthLoad = GrowthLoad { partitions: 100, batch_bytes: 1_000_000, ..WIDE };
const MEDIUM: GrowthLoad = GrowthLoad { partitions: 10_000, batch_bytes: 10_000, ..WIDE };
const LARGE_COMPACTOR: GrowthLoad = GrowthLoad { compactor_inputs: 2_560, ..MEDIUM };

/// Name, load, scale and days. At each scale, a pass still fills large objects.
const LOADS: [(&str, GrowthLoad, u64, u64); 6] = [
    ("100 MB/s, 100 partitions, 7 days", NARROW, 2, 9),
    ("100 MB/s, 10,000 partitions, 7 days", MEDIUM, 250, 9),
    ("The same with a compactor of 32 GiB", LARGE_COMPACTOR, 40, 9),
    ("1 GB/s, 10,000 partitions, 7 days", FAST, 250, 9),
    ("100 MB/s, 100,000 partitions, 7 days", WIDE, 1_000, 9),
    ("1 GB/s, 1,000 partitions, kept for ever", DEEP, 4, 2),
];

/// The bounds of a run at the full scale.
const FULL_SCALE_BATCHES: u64 = 20_000_000;
const FULL_SCALE_SECONDS: u64 = 1_200;

/// The hours in which 1 GB/s are 10 PB.
const TEN_PETABYTES_HOURS: u64 = 2_778;

fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let number = |text: &str| text.parse::<u64>().unwrap();
    match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["restart", file, peak_bytes] => restart::measure(file.as_ref(), number(peak_bytes)),
        ["extents", partitions, objects] => {
            let load = GrowthLoad {
                partitions: number(partitions),
                batch_bytes: 100,
                objects_per_second: 1,
                age_seconds: 0,
                ..FAST
            };
            let mut cluster = VirtualCluster::new(load, 1);
            cluster.run(number(objects));
            println!("{}", cluster.sample().extents);
        }
        ["load", index] => {
            let (name, load, scale, days) = LOADS[number(index) as usize];
            println!("{name}");
            hourly_peaks(load, scale, days);
        }
        _ => {
            let curves = LOADS.map(|(name, load, scale, days)| {
                println!("{name}");
                let hours = hourly_peaks(load, scale, days);
                compare_scales(load, scale);
                (name, hours)
            });
            args.iter().for_each(|file| std::fs::write(file, plot::svg(&curves)).unwrap());
        }
    }
}

fn gib(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 30)
}

fn compare_scales(load: GrowthLoad, scale: u64) {
    let seconds = FULL_SCALE_SECONDS.min(FULL_SCALE_BATCHES / load.partitions);
    for scale in [1, scale] {
        let mut cluster = VirtualCluster::new(load, scale);
        let (peak, plan) = (gib(cluster.run(seconds).bytes), cluster.longest_plan);
        println!(
            "    1/{scale} for {seconds} s: {peak:.3} GiB, {:.2} writes, longest plan {plan:.0?}",
            cluster.writes()
        );
    }
}

fn hourly_peaks(load: GrowthLoad, scale: u64, days: u64) -> Vec<GrowthSample> {
    let mut cluster = VirtualCluster::new(load, scale);
    let hours: Vec<GrowthSample> = (0..24 * days).map(|_| cluster.run(3_600)).collect();
    let mut peak = *hours.iter().max().unwrap();
    println!(
        "    1/{scale} for {days} days: {:.2} GiB, {} extents, {} objects, {:.2} writes",
        gib(peak.bytes),
        peak.extents,
        peak.objects,
        cluster.writes()
    );
    if load.retention_ms < 0 {
        // The growth after the first day continues.
        let later = |of: fn(&GrowthSample) -> u64| {
            let (first, last) = (of(&hours[23]), of(hours.last().unwrap()));
            first + (last - first) * (TEN_PETABYTES_HOURS - 24) / (24 * days - 24)
        };
        peak = GrowthSample {
            bytes: later(|one| one.bytes),
            extents: later(|one| one.extents),
            objects: later(|one| one.objects),
        };
        println!(
            "    at 10 PB: {:.2} GiB, {} extents, {} objects",
            gib(peak.bytes),
            peak.extents,
            peak.objects
        );
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, snapshot::to_bytes(&cluster.state, b"").unwrap()).unwrap();
    let status = std::process::Command::new(std::env::current_exe().unwrap())
        .arg("restart")
        .arg(file.path())
        .arg(peak.bytes.to_string())
        .env("_RJEM_MALLOC_CONF", "dirty_decay_ms:0,muzzy_decay_ms:0")
        .status();
    assert!(status.unwrap().success());
    hours
}
