//! Samples of the nodes' memory, descriptors, threads and disk, and of the bucket. All are also in `samples.csv`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use ottla_env::{delay, spawn_blocking};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::flatness::{JUDGED_FROM, Levels, Sample, Tolerance};
use crate::http;
use crate::torture::cluster::ClusterWorld;
use crate::torture::cluster_kind::ClusterKind;
use crate::torture::cluster_network::name_of;

/// Time between two samples of a series.
const SAMPLE_PAUSE: Duration = Duration::from_secs(5);
/// A node that does not send its metrics in this time is away, and has no sample.
const METRICS_WITHIN: Duration = Duration::from_secs(2);
const HEAP_SERIES: &str = "ottla_allocator_bytes{kind=\"allocated\"} ";
const BUCKET: &str = "bucket";
const MIB: u64 = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Resource {
    /// Resident bytes, without the pages of the binary.
    Memory,
    /// The bytes of live allocations, which have less noise.
    Heap,
    Descriptors,
    Threads,
    /// The allocated bytes of a folder.
    Disk,
    /// The files in it.
    Files,
}

impl Resource {
    fn tolerance(self) -> Tolerance {
        let (amount, percent) = match self {
            Self::Memory => (16 * MIB, 10),
            Self::Heap => (4 * MIB, 10),
            // A leader has about 20 connections more than a follower.
            Self::Descriptors => (32, 0),
            // The pool for blocking work keeps the threads of its largest burst while they get any work.
            Self::Threads => (8, 0),
            // Rounds differ in the size of their records.
            Self::Disk => (16 * MIB, 25),
            Self::Files => (16, 25),
        };
        Tolerance { amount, percent }
    }

    fn show(self, value: u64) -> String {
        match self {
            Self::Memory | Self::Heap | Self::Disk => {
                format!("{:.1} MiB", value as f64 / MIB as f64)
            }
            Self::Descriptors | Self::Threads | Self::Files => value.to_string(),
        }
    }
}

/// All samples so far.
#[derive(Default)]
struct SampledRun {
    series: BTreeMap<(String, Resource), Vec<Sample>>,
    /// The sampled processes of each node.
    processes: BTreeMap<String, BTreeSet<u32>>,
    length: Duration,
    /// Of this program and all that it has started.
    cpu_seconds: f64,
}

/// Takes samples until it is stopped. It is displayed as their table.
pub(super) struct ResourceSampler {
    run: Arc<Mutex<SampledRun>>,
    /// The nodes that must keep their process.
    spared: Vec<String>,
    tasks: JoinSet<()>,
}

/// The place where a task puts its samples.
#[derive(Clone)]
struct SampleSink {
    run: Arc<Mutex<SampledRun>>,
    file: Arc<File>,
    began: Instant,
}

impl SampleSink {
    fn add(&self, name: &str, values: impl IntoIterator<Item = (Resource, u64)>) {
        let at = self.began.elapsed();
        let mut run = self.run.lock();
        run.length = at;
        for (resource, value) in values {
            run.series.entry((name.to_owned(), resource)).or_default().push(Sample { at, value });
            let line = format!("{},{name},{resource:?},{value}\n", at.as_secs());
            // The verdict does not need the file.
            drop((&*self.file).write_all(line.as_bytes()));
        }
    }

    async fn sample_node(self, node: SampledNode) {
        let name = name_of(node.place);
        loop {
            delay(SAMPLE_PAUSE).await;
            let Some(process) = node.processes.borrow().get(&node.place).copied() else { continue };
            let metrics = timeout(METRICS_WITHIN, http::get(node.admin_port, "/metrics")).await;
            let Ok(Ok((200, metrics))) = metrics else { continue };
            let Some(of_process) = measure_process(process, &metrics) else { continue };
            self.run.lock().processes.entry(name.clone()).or_default().insert(process);
            self.add(&name, measure_folder(&node.data));
            // The size of any other process shows only its age.
            if ClusterKind::Enduring.spares(node.place) {
                self.add(&name, of_process);
            }
        }
    }

    async fn sample_bucket(self, folder: PathBuf) {
        let cpu_before = cpu_seconds();
        loop {
            delay(SAMPLE_PAUSE).await;
            let folder = folder.clone();
            let measured = spawn_blocking(move || (measure_folder(&folder), cpu_seconds())).await;
            if let Ok((values, cpu_seconds)) = measured {
                self.add(BUCKET, values);
                self.run.lock().cpu_seconds = cpu_seconds - cpu_before;
            }
        }
    }
}

struct SampledNode {
    place: usize,
    admin_port: u16,
    data: PathBuf,
    processes: watch::Receiver<BTreeMap<usize, u32>>,
}

impl ResourceSampler {
    pub(super) fn start(world: &mut ClusterWorld) -> Result<Self> {
        let mut file = File::create(world.scratch.path().join("samples.csv"))?;
        writeln!(file, "second,node,resource,value")?;
        let sink = SampleSink { run: Arc::default(), file: Arc::new(file), began: Instant::now() };
        let mut tasks = JoinSet::new();
        let mut spared = Vec::new();
        for (place, node) in world.nodes.cluster.nodes().enumerate() {
            tasks.spawn(sink.clone().sample_node(SampledNode {
                place,
                admin_port: node.admin_port(),
                data: node.data().to_owned(),
                processes: world.nodes.processes.subscribe(),
            }));
            spared.extend(ClusterKind::Enduring.spares(place).then(|| name_of(place)));
        }
        let bucket = world.scratch.path().join("s3").join(crate::versitygw::BUCKET).join("records");
        tasks.spawn(sink.clone().sample_bucket(bucket));
        Ok(Self { run: sink.run, spared, tasks })
    }

    pub(super) fn stop(&mut self) {
        self.tasks.abort_all();
    }

    /// The last samples of the spared nodes and of the bucket.
    pub(super) fn latest(&self) -> String {
        let run = self.run.lock();
        let describe = |name: &str| {
            let of_node = run.series.iter().filter(|((node, _), _)| node == name);
            let last = of_node.filter_map(|((_, resource), samples)| {
                let value = samples.last().filter(|sample| sample.value > 0)?.value;
                Some(
                    format!("{resource:?} {}", resource.show(value))
                        .replace(" MiB", "M")
                        .to_lowercase(),
                )
            });
            format!("{name}: {}", last.collect::<Vec<_>>().join(", "))
        };
        let names = self.spared.iter().map(String::as_str).chain([BUCKET]);
        names.map(describe).collect::<Vec<_>>().join("; ")
    }

    /// The series that are not flat, and the spared nodes that had another process.
    pub(super) fn anomalies(&self) -> Vec<String> {
        let run = self.run.lock();
        let mut found = Vec::new();
        for name in &self.spared {
            let count = run.processes.get(name).map_or(0, BTreeSet::len);
            found.extend((count != 1).then(|| format!("not-spared: {name} had {count} processes")));
        }
        for ((name, resource), samples) in run.series.iter().filter(|_| run.length >= JUDGED_FROM) {
            match Levels::of(samples, run.length) {
                Some(levels) if levels.is_flat(resource.tolerance()) => {}
                Some(levels) => found.push(format!("growth: {name}, {resource:?}: {levels:?}")),
                None => found.push(format!("too-few-samples: {name}, {resource:?}")),
            }
        }
        found
    }
}

impl fmt::Display for ResourceSampler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let run = self.run.lock();
        let headings = ["2nd quarter", "3rd quarter", "4th quarter", "allowed", "peak"];
        let columns = |cells: [String; 5]| cells.map(|cell| format!("{cell:>13}")).concat();
        writeln!(f, "{:<14}processes  {:<12}{}", "node", "", columns(headings.map(String::from)))?;
        for ((name, resource), samples) in &run.series {
            let peak = samples.iter().map(|sample| sample.value).max().unwrap_or_default();
            // Only controllers write files.
            let Some(levels) = Levels::of(samples, run.length).filter(|_| peak > 0) else {
                continue;
            };
            let Levels([second, third, fourth]) = levels;
            let cells = [second, third, fourth, levels.allowed(resource.tolerance()), peak];
            let cells = columns(cells.map(|value| resource.show(value)));
            let processes = run.processes.get(name).map_or(0, BTreeSet::len);
            let verdict = if levels.is_flat(resource.tolerance()) { "flat" } else { "GROWS" };
            let resource = format!("{resource:?}").to_lowercase();
            writeln!(f, "{name:<14}{processes:>9}  {resource:<12}{cells}  {verdict}")?;
        }
        if run.length < JUDGED_FROM {
            writeln!(
                f,
                "Growth does not count in a run below {} minutes.",
                JUDGED_FROM.as_secs() / 60
            )?;
        }
        let seconds = run.length.as_secs_f64().max(1.0);
        writeln!(f, "{:.0} minutes, {:.2} cores in all", seconds / 60.0, run.cpu_seconds / seconds)
    }
}

/// `None` if the process has ended.
fn measure_process(process: u32, metrics: &str) -> Option<[(Resource, u64); 4]> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let number = |text: &str, name: &str| {
        let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
        rest.split_whitespace().next()?.parse::<f64>().ok().map(|value| value as u64)
    };
    Some([
        (Resource::Memory, number(&status, "RssAnon:")? * 1024),
        (Resource::Heap, number(metrics, HEAP_SERIES)?),
        (Resource::Descriptors, fs::read_dir(format!("/proc/{process}/fd")).ok()?.count() as u64),
        (Resource::Threads, number(&status, "Threads:")?),
    ])
}

/// Files may vanish during the walk, and a missing folder is empty.
fn measure_folder(top: &Path) -> [(Resource, u64); 2] {
    let mut bytes = 0;
    let mut files = 0;
    let mut folders = vec![top.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let Ok(metadata) = entry.metadata() else { continue };
            if metadata.is_dir() {
                folders.push(entry.path());
            } else {
                bytes += metadata.blocks() * 512;
                files += 1;
            }
        }
    }
    [(Resource::Disk, bytes), (Resource::Files, files)]
}

/// The processor time of this process, of its running children and of those that have ended.
fn cpu_seconds() -> f64 {
    const TICKS_PER_SECOND: f64 = 100.0;
    let own = std::process::id().to_string();
    let ticks = |entry: fs::DirEntry| {
        let stat = fs::read_to_string(entry.path().join("stat")).ok()?;
        let (process, _) = stat.split_once(' ')?;
        let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
        let is_ours = entry.file_name() == process && (process == own || *fields.get(1)? == own);
        let times = fields.get(11..15)?.iter().filter_map(|field| field.parse::<f64>().ok());
        is_ours.then(|| times.sum::<f64>())
    };
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    processes.filter_map(ticks).sum::<f64>() / TICKS_PER_SECOND
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_planted_leak_and_a_restart_of_a_spared_node_are_named() {
        let name = "broker-12".to_owned();
        let mut run = SampledRun { length: Duration::from_secs(7_200), ..SampledRun::default() };
        for minute in 0..120 {
            let at = Duration::from_secs(minute * 60);
            for (resource, value) in [(Resource::Descriptors, 40 + minute), (Resource::Threads, 9)]
            {
                run.series.entry((name.clone(), resource)).or_default().push(Sample { at, value });
            }
        }
        run.processes.insert(name.clone(), [7, 8].into());
        let run = Arc::new(Mutex::new(run));
        let sampler = ResourceSampler { run, spared: vec![name], tasks: JoinSet::new() };
        let expected = [
            "not-spared: broker-12 had 2 processes",
            "growth: broker-12, Descriptors: Levels([77, 107, 137])",
        ];
        assert_eq!(sampler.anomalies(), expected);
        assert_eq!(sampler.to_string().matches("GROWS").count(), 1, "{sampler}");
    }
}
