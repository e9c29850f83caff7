//! Everything that could grow, measured. No list names a table, a gauge or a folder, so a new one is covered too.

use std::collections::BTreeMap;

use ottla_control_plane::state::State;
use ottla_format::state::StateKey;
use ottla_model::StorageClass;
use ottla_simulated_system::heap::live_bytes;
use ottla_telemetry::metrics::SampledValue;

use super::cluster::{SURVIVORS, SoakCluster, heap_of};
use super::series::SeriesUnit;
use crate::nodes::lock;
use crate::protocol::bucket::Bucket;

/// The endings of the gauges that measure a size.
const SIZE_GAUGES: [(&str, SeriesUnit); 4] = [
    ("_bytes", SeriesUnit::Bytes),
    ("_entries", SeriesUnit::Count),
    ("_sessions", SeriesUnit::Count),
    ("_connections", SeriesUnit::Count),
];

/// The gauges of the real process, which has all machines and the checkers.
const PROCESS_GAUGES: &str = "process_";

/// The number of tasks of each survivor.
pub type SurvivorTasks = [usize; SURVIVORS.len()];

/// The size of one thing.
pub struct SoakSample {
    pub name: String,
    pub unit: SeriesUnit,
    pub value: u64,
}

impl SoakSample {
    fn new(name: impl Into<String>, unit: SeriesUnit, value: u64) -> Self {
        Self { name: name.into(), unit, value }
    }
}

/// The number of items with each name, and the sum of their lengths.
fn totals(items: impl Iterator<Item = (String, usize)>) -> Vec<SoakSample> {
    let mut lengths: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    items.for_each(|(name, length)| lengths.entry(name).or_default().push(length as u64));
    let mut samples = Vec::new();
    for (name, lengths) in lengths {
        samples.push(SoakSample::new(&name, SeriesUnit::Count, lengths.len() as u64));
        samples.push(SoakSample::new(name, SeriesUnit::Bytes, lengths.iter().sum()));
    }
    samples
}

/// The records of each kind, as a snapshot has them.
fn of_state(state: &State) -> Vec<SoakSample> {
    totals(state.records().map(|(key, value)| {
        let kind = StateKey::decode(&key).expect("the state has encoded it").kind();
        (format!("state: {kind:?}"), key.len() + value.len())
    }))
}

/// The objects in each folder: the parts of a key that have no digit, and so no id.
fn of_bucket(bucket: &Bucket) -> Vec<SoakSample> {
    totals(bucket.objects.iter().map(|(key, (bytes, _))| {
        let folders = key.rsplit_once('/').map_or("", |(folders, _)| folders).split('/');
        let is_name = |folder: &&str| folder.len() > 2 && !folder.contains(char::is_numeric);
        let names: Vec<_> = folders.filter(is_name).collect();
        (format!("bucket: {}/", names.join("/")), bytes.len())
    }))
}

impl SoakCluster {
    /// Runs to a time, and returns the fewest tasks that each survivor had until then. A single count would include
    /// the tasks of requests in flight.
    pub fn run_counting_tasks(&mut self, end_ms: u64) -> SurvivorTasks {
        let mut fewest = SURVIVORS.map(|position| self.servers[position].tasks());
        while self.now_ms < end_ms {
            self.run_to(self.now_ms + 1);
            for (tasks, position) in fewest.iter_mut().zip(SURVIVORS) {
                *tasks = self.servers[position].tasks().min(*tasks);
            }
        }
        fewest
    }

    pub fn samples(&self, state: &State, tasks: SurvivorTasks) -> Vec<SoakSample> {
        let mut samples = of_state(state);
        samples.extend(of_bucket(&lock(&self.bucket)));
        let objects = state.known_objects(None, usize::MAX);
        let levels = objects.iter().map(|object| {
            let class = StorageClass::of_level(object.level);
            (format!("objects of the class {class:?}"), object.size as usize)
        });
        samples.extend(totals(levels));
        for (survivor, role) in ["controller", "broker"].into_iter().enumerate() {
            let own = self.samples_of_node(SURVIVORS[survivor], tasks[survivor]).into_iter();
            samples.extend(
                own.map(|sample| SoakSample { name: format!("{role}: {}", sample.name), ..sample }),
            );
        }
        samples
    }

    fn samples_of_node(&self, position: usize, tasks: usize) -> Vec<SoakSample> {
        let server = &self.servers[position];
        let mut samples = vec![
            SoakSample::new("heap", SeriesUnit::Bytes, live_bytes(heap_of(position))),
            SoakSample::new("tasks", SeriesUnit::Count, tasks as u64),
        ];
        if let Some(node) = server.controller() {
            let progress = node.controller().progress();
            let purged = progress.purged.map_or(0, |entry| entry.index);
            let kept = progress.last.map_or(0, |entry| entry.index).saturating_sub(purged);
            samples.push(SoakSample::new("Raft log", SeriesUnit::Count, kept));
        }
        let metrics = server.node().map(|node| node.metrics().sample()).unwrap_or_default();
        let labelled = metrics.iter().map(|metric| metric.series.len() as u64).sum();
        samples.push(SoakSample::new("series of metrics", SeriesUnit::Count, labelled));
        for metric in metrics.iter().filter(|metric| !metric.name.contains(PROCESS_GAUGES)) {
            let size = SIZE_GAUGES.iter().find(|(ending, _)| metric.name.ends_with(ending));
            let Some((_, unit)) = size else { continue };
            for series in &metric.series {
                let SampledValue::Gauge(value) = series.value else { continue };
                let labels = series.labels.iter().map(|(_, label)| format!(" {label}"));
                let name = format!("{}{}", metric.name, labels.collect::<String>());
                samples.push(SoakSample::new(name, *unit, value as u64));
            }
        }
        samples
    }
}
