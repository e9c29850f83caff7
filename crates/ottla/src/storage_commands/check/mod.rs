//! `ottla fsck`: compares what the control plane knows of a cluster's objects with the bucket.
//!
//! 1. The objects in the bucket are listed, and those of the control plane after them. So no object that is
//!    written meanwhile looks lost.
//! 2. Each object in the bucket is classified by its name, and each object with records is looked for.
//! 3. The records in objects that are missing or have another length are read; with `--deep`, those in all
//!    objects, and the index of each. Every checksum is verified, and every offset.
//! 4. With `--deep`, the extents of each partition must follow each other without a gap.
//!
//! Nothing is changed without `--repair`. Deleting objects is the sweep's work.

#[cfg(test)]
mod running_cluster_tests;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use clap::Args;
use ottla::object_store;
use ottla_control_api::{KnownObject, MergePlan, ObjectStanding};
use ottla_env::Clock;
use ottla_model::{ClusterId, ObjectName, Offset, PartitionId, TimestampMs, TopicId, TopicName};
use ottla_object_io::{BucketRules, ListedObject, keys};
use ottla_storage::merge::DamagedExtent;
use serde::Serialize;

use crate::cli::args::SettingArgs;
use crate::cli::examples::Examples;
use crate::exit::{Failure, UNHEALTHY};
use crate::output::{OutputFormat, confirm, print, print_json};
use crate::runtime::block_on_threads;
use ottla_operations::access::ClusterAccess;
use ottla_operations::bucket_settings::BucketSettings;
use ottla_operations::lost_extents::{LostExtents, find_lost_extents};
use ottla_operations::offset_gaps::{OffsetGap, SeenOffsets, find_gaps};
use ottla_operations::repair::repair;
use ottla_operations::whole_objects::{DamagedIndexes, find_damaged_indexes};

/// The examples in the help of `ottla fsck`.
pub const FSCK_EXAMPLES: &[Examples] = &[(
    "ottla fsck",
    &[
        "ottla fsck --data-dir /var/lib/ottla",
        "ottla fsck --deep --controllers 1@10.0.0.1:9093 --object-store s3://records/ottla",
        "ottla fsck --repair --config ottla.toml",
    ],
)];

/// Findings of a kind that are listed. Further ones are counted.
const LISTED_MAX: usize = 20;

/// An unfinished upload of this age is nobody's any more.
const UPLOAD_AGE_MS: i64 = 86_400_000;

/// What to check, and what to do about it.
#[derive(Clone, Debug, Args)]
pub struct CheckArgs {
    /// Also read all objects, and verify every record in them.
    #[arg(long)]
    deep: bool,
    /// Give up the records that are lost, after a question: consumers continue behind them. Write objects anew whose
    /// records are whole and whose length or index is not, and abort unfinished uploads.
    #[arg(long)]
    repair: bool,
    /// Do not ask before a repair.
    #[arg(long, requires = "repair")]
    yes: bool,
    /// The form of the output.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    #[command(flatten)]
    settings: SettingArgs,
}

/// Checks a cluster and prints the findings. Fails on damage that is not repaired.
pub fn run_fsck(args: CheckArgs) -> Result<(), Failure> {
    let config = args.settings.clone().load()?.config;
    block_on_threads(async {
        let access = ClusterAccess::open(&config).await?;
        let (url, options) = object_store(&config, None)?;
        let settings = BucketSettings::read(&url, &options).await;
        let done = check_and_repair(&access, &args, settings).await;
        let below = access.cluster.to_string();
        access.close().await;
        if args.repair && done.is_ok() {
            let before = TimestampMs(Clock::system().now().0 - UPLOAD_AGE_MS);
            let aborted = BucketRules::abort_uploads(&url, &options, (&below, before)).await;
            match aborted {
                Ok(0) => {}
                Ok(aborted) => print(&format!("{aborted} unfinished uploads were aborted\n"))?,
                Err(error) => print(&format!("note: {error}\n"))?,
            }
        }
        done
    })
}

async fn check_and_repair(
    access: &ClusterAccess,
    args: &CheckArgs,
    settings: BucketSettings,
) -> Result<(), Failure> {
    let (mut findings, damaged) = check(access, args.deep).await?;
    findings.settings = settings;
    match args.output {
        OutputFormat::Table => print(&findings.table())?,
        OutputFormat::Json => print_json("StorageCheck", &[findings.report()])?,
    }
    let errors = findings.errors();
    if errors.is_empty() {
        return Ok(());
    }
    let failure = Failure::new(errors.join("\n")).with_code(UNHEALTHY);
    if !args.repair || (damaged.is_empty() && findings.unsound.is_empty()) {
        return Err(failure);
    }
    failure.report();
    let lost = findings.lost.iter().map(LostRecords::count).sum::<i64>();
    if lost > 0 && !args.yes {
        let question = format!(
            "This gives up {lost} records for ever. They are not lost if the object store only lacks \
             them now: look there first."
        );
        confirm(&question, &access.cluster.to_string(), "nothing was changed")?;
    }
    print(&repair(access, damaged, &findings.unsound).await?.text())?;
    // The repair mends neither a state that contradicts itself, nor the settings of the bucket.
    let settings = findings.settings.problems.iter().map(ToString::to_string);
    let left = findings.violations.into_iter().chain(findings.unchecked).chain(settings);
    let left: Vec<String> = left.collect();
    if left.is_empty() { Ok(()) } else { Err(Failure::new(left.join("\n")).with_code(UNHEALTHY)) }
}

/// Checks a cluster. Also returns the extents that cannot be read, for a repair.
pub async fn check(access: &ClusterAccess, deep: bool) -> Result<(Findings, Vec<MergePlan>)> {
    let listed = access.list().await?;
    let known = access.objects().await?;
    let listing = Listing::new(access.cluster, &listed, &known);
    let standings = access.standings(&listing.unknown).await?;
    let mut findings = Findings::new(&listing, &known, &standings);
    let suspects: Vec<KnownObject> = known
        .into_iter()
        .filter(|object| object.extents > 0)
        .filter(|object| deep || listing.sizes.get(&object.name) != Some(&object.size))
        .collect();
    let damaged = find_damage(access, &suspects, deep, &mut findings).await?;
    let lost: BTreeSet<String> = findings.lost.iter().map(|lost| lost.object.clone()).collect();
    if deep {
        let DamagedIndexes { objects, damaged, unchecked } =
            find_damaged_indexes(access, &suspects, &lost).await;
        (findings.unsound, findings.damaged_indexes, findings.unchecked) =
            (objects, damaged, unchecked);
    }
    let has_wrong_length = suspects.iter().filter(|object| {
        findings.wrong_length.contains(&object.name) && !lost.contains(&object.name.to_string())
    });
    findings.unsound.extend(has_wrong_length);
    findings.unsound.sort_by_key(|object| object.id);
    findings.unsound.dedup();
    if let Some(controller) = &access.stopped {
        let state = controller.state();
        findings.violations.extend(state.check().err().map(|violation| violation.to_string()));
    }
    let mut counts = vec![("cluster", access.cluster.to_string())];
    if let Some(controller) = &access.stopped {
        let (applied, digest) = controller.digest();
        counts.push(("applied", applied.0.to_string()));
        counts.push(("digest", format!("{digest:032x}")));
    }
    findings.counts.splice(0..0, counts);
    Ok((findings, damaged))
}

/// Reads the records in these objects, and adds the lost ones to the findings. Returns their extents.
async fn find_damage(
    access: &ClusterAccess,
    suspects: &[KnownObject],
    deep: bool,
    findings: &mut Findings,
) -> Result<Vec<MergePlan>> {
    let mut seen = SeenOffsets::default();
    let LostExtents { plans, damage } = find_lost_extents(access, suspects, &mut seen).await?;
    findings.missing.retain(|name| damage.iter().any(|(damaged, _)| damaged == name));
    // The state of a stopped node is checked as a whole.
    let gaps = if deep && access.stopped.is_none() {
        find_gaps(&*access.control, &seen).await?
    } else {
        Vec::new()
    };
    if damage.is_empty() && gaps.is_empty() {
        return Ok(plans);
    }
    let topics = access.topics().await?.into_iter();
    let names: BTreeMap<TopicId, TopicName> =
        topics.map(|topic| (topic.topic, topic.name)).collect();
    for (object, DamagedExtent { extent, reason }) in damage {
        let offsets = (extent.base_offset, extent.last_offset);
        findings.add_lost(&names, extent.partition, offsets, (object, reason));
    }
    findings.violations.extend(gaps.into_iter().map(|OffsetGap { partition, first, last }| {
        let (topic, index) = (topic_name(&names, partition.topic), partition.index.0);
        format!("{topic}-{index} has no extent with the offsets {first} to {last}")
    }));
    Ok(plans)
}

/// The name of a topic; its id when it has none any more.
fn topic_name(names: &BTreeMap<TopicId, TopicName>, topic: TopicId) -> String {
    names.get(&topic).map_or_else(|| topic.to_string(), ToString::to_string)
}

/// The relevant content of the bucket.
struct Listing {
    sizes: BTreeMap<ObjectName, u64>,
    /// The names that are not among the control plane's objects.
    unknown: Vec<ObjectName>,
    /// Keys that Ottla does not make.
    foreign: usize,
}

impl Listing {
    fn new(cluster: ClusterId, listed: &[ListedObject], known: &[KnownObject]) -> Self {
        let mut sizes = BTreeMap::new();
        let mut foreign = 0;
        for entry in listed {
            match keys::object_name(cluster, &entry.key) {
                Some(name) => drop(sizes.insert(name, entry.size)),
                None => foreign += 1,
            }
        }
        let mut names: Vec<ObjectName> = known.iter().map(|object| object.name).collect();
        names.sort_unstable();
        let unknown = sizes.keys().filter(|name| names.binary_search(name).is_err());
        let unknown = unknown.copied().collect();
        Self { sizes, unknown, foreign }
    }
}

/// Records that cannot be read: neighbours in one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
struct LostRecords {
    topic: String,
    partition: i32,
    first_offset: i64,
    last_offset: i64,
    object: String,
    reason: String,
}

impl LostRecords {
    fn count(&self) -> i64 {
        self.last_offset - self.first_offset + 1
    }
}

/// The result of a check.
#[derive(Debug, Default)]
pub struct Findings {
    /// Name and value of each count, in the printed order.
    counts: Vec<(&'static str, String)>,
    /// Invariants that the state breaks.
    violations: Vec<String>,
    /// Objects with records that are not in the bucket.
    missing: Vec<ObjectName>,
    /// Objects with records whose length differs from the state.
    wrong_length: Vec<ObjectName>,
    /// Objects whose records can be read, and whose own index cannot.
    damaged_indexes: Vec<String>,
    /// Objects that could not be read as a whole.
    unchecked: Vec<String>,
    /// Objects that a repair writes anew: their records can be read, and something else is wrong.
    unsound: Vec<KnownObject>,
    /// The bucket's own settings.
    settings: BucketSettings,
    /// Records that cannot be read.
    lost: Vec<LostRecords>,
}

/// The findings for programs.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct CheckReport<'a> {
    counts: BTreeMap<&'static str, String>,
    errors: Vec<String>,
    lost_records: &'a [LostRecords],
    /// Settings of the bucket that could not be read. No reason to fail.
    warnings: &'a [String],
    /// Settings of the bucket that cost money. No reason to fail.
    notes: &'a [String],
}

impl Findings {
    /// Counts objects. `standings` are those of the unknown ones in the listing.
    fn new(listing: &Listing, known: &[KnownObject], standings: &[ObjectStanding]) -> Self {
        let count = |standing| standings.iter().filter(|found| **found == standing).count();
        let (mut live, mut bytes, mut condemned) = (0_u64, 0, 0_u64);
        let (mut missing, mut wrong_length) = (Vec::new(), Vec::new());
        for object in known {
            if object.extents == 0 {
                condemned += 1;
                continue;
            }
            live += 1;
            bytes += object.size;
            match listing.sizes.get(&object.name) {
                None => missing.push(object.name),
                Some(size) if *size != object.size => wrong_length.push(object.name),
                Some(_) => {}
            }
        }
        let foreign = listing.foreign + count(ObjectStanding::Foreign);
        let counts = vec![
            ("live", live.to_string()),
            ("bytes", bytes.to_string()),
            ("condemned", condemned.to_string()),
            ("orphans", count(ObjectStanding::Orphan).to_string()),
            ("undecided", count(ObjectStanding::Undecided).to_string()),
            ("foreign", foreign.to_string()),
        ];
        Self { counts, missing, wrong_length, ..Self::default() }
    }

    fn add_lost(
        &mut self,
        topics: &BTreeMap<TopicId, TopicName>,
        partition: PartitionId,
        (first, last): (Offset, Offset),
        (object, reason): (ObjectName, String),
    ) {
        let topic = topic_name(topics, partition.topic);
        let (partition, object) = (partition.index.0, object.to_string());
        let next = LostRecords {
            topic,
            partition,
            first_offset: first.0,
            last_offset: last.0,
            object,
            reason,
        };
        let continued = self.lost.last_mut().filter(|earlier| {
            (&earlier.topic, earlier.partition, &earlier.object)
                == (&next.topic, next.partition, &next.object)
                && earlier.last_offset + 1 == next.first_offset
        });
        match continued {
            Some(earlier) => earlier.last_offset = next.last_offset,
            None => self.lost.push(next),
        }
    }

    /// All counts, in the printed order.
    fn all_counts(&self) -> Vec<(&'static str, String)> {
        let mut counts = self.counts.clone();
        let lost: i64 = self.lost.iter().map(LostRecords::count).sum();
        counts.push(("missing", self.missing.len().to_string()));
        counts.push(("wrong-length", self.wrong_length.len().to_string()));
        counts.push(("lost-records", lost.to_string()));
        counts
    }

    fn table(&self) -> String {
        let line = |(name, value): &(&str, String)| format!("{name:<13} {value}\n");
        let warnings = self.settings.warnings.iter().map(|text| format!("warning: {text}\n"));
        let notes = self.settings.notes.iter().map(|note| format!("note: {note}\n"));
        self.all_counts().iter().map(line).chain(warnings).chain(notes).collect()
    }

    fn report(&self) -> CheckReport<'_> {
        CheckReport {
            counts: self.all_counts().into_iter().collect(),
            errors: self.errors(),
            lost_records: &self.lost,
            warnings: &self.settings.warnings,
            notes: &self.settings.notes,
        }
    }

    fn errors(&self) -> Vec<String> {
        let mut errors = Vec::new();
        list(self.violations.iter().cloned(), &mut errors);
        let damaged = [
            ("is missing from the bucket", &self.missing),
            ("has another length in the bucket than when it was committed", &self.wrong_length),
        ];
        for (damage, names) in damaged {
            let lines = names.iter().map(|name| format!("{name} {damage}"));
            list(lines, &mut errors);
        }
        list(self.damaged_indexes.iter().cloned(), &mut errors);
        list(self.unchecked.iter().cloned(), &mut errors);
        let lost = self.lost.iter().map(|lost| {
            let LostRecords { topic, partition, first_offset, last_offset, reason, .. } = lost;
            format!(
                "the records {first_offset} to {last_offset} of {topic}-{partition} are lost: {reason}"
            )
        });
        list(lost, &mut errors);
        errors.extend(self.settings.problems.iter().map(ToString::to_string));
        errors
    }
}

/// Adds the first lines, and the number of the others.
fn list(mut lines: impl ExactSizeIterator<Item = String>, all: &mut Vec<String>) {
    all.extend(lines.by_ref().take(LISTED_MAX));
    if lines.len() > 0 {
        all.push(format!("and {} more", lines.len()));
    }
}
