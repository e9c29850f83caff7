//! `ottla object`: the objects of a cluster.

use std::collections::BTreeSet;

use clap::Subcommand;
use ottla_control_api::{ExtentTotals, KnownObject, ObjectStanding, TopicStorage};
use ottla_model::ObjectName;
use ottla_object_io::{ListedObject, keys};
use serde::Serialize;

use super::inspect::inspect;
use crate::cli::args::SettingArgs;
use crate::cli::examples::Examples;
use crate::exit::{Failure, UNHEALTHY};
use crate::output::{OutputFormat, human_bytes, print, print_json, print_rows};
use crate::runtime::block_on_threads;
use ottla_operations::access::{ClusterAccess, pages};
use ottla_operations::lost_extents::retain_lost;

/// The examples in the help of `ottla object`.
pub const OBJECT_EXAMPLES: &[Examples] = &[
    (
        "ottla object",
        &["ottla object usage --config ottla.toml", "ottla object ls --config ottla.toml"],
    ),
    ("ottla object ls", &["ottla object ls --config ottla.toml"]),
    (
        "ottla object inspect",
        &[
            "ottla object inspect 1-5-00000000deadbeef-42.0 --object-store s3://records/ottla",
            "ottla object inspect ./downloaded-object -o json",
        ],
    ),
    ("ottla object usage", &["ottla object usage --config ottla.toml"]),
    ("ottla object orphans", &["ottla object orphans --config ottla.toml -o json"]),
    (
        "ottla object verify",
        &[
            "ottla object verify --sample 100 --config ottla.toml",
            "ottla object verify --config ottla.toml",
        ],
    ),
];

/// The commands about objects.
#[derive(Debug, Subcommand)]
pub enum StoredObjectCommand {
    /// List the objects that the control plane knows.
    Ls(StorageArgs),
    /// Show what an object holds, and verify every byte.
    ///
    /// Needs nothing but the object. Ends with 1 when it is damaged.
    Inspect {
        /// A file, or the name or the key of an object in the store.
        object: String,
        #[command(flatten)]
        args: StorageArgs,
    },
    /// Show the number and the size of objects by level, and the place of each topic's records.
    Usage(StorageArgs),
    /// List what is in the bucket and not needed: what the sweep deletes, and what it leaves alone.
    Orphans(StorageArgs),
    /// Read objects, and verify every record in them. Ends with 10 when some are damaged.
    Verify {
        /// The number of objects, drawn at random. Not given: all.
        #[arg(long, value_name = "NUMBER")]
        sample: Option<usize>,
        #[command(flatten)]
        args: StorageArgs,
    },
}

/// The settings of the cluster, and the form of the output.
#[derive(Clone, Debug, clap::Args)]
pub struct StorageArgs {
    /// The form of the output.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    pub output: OutputFormat,
    #[command(flatten)]
    pub settings: SettingArgs,
}

/// Runs a command about objects.
pub fn run_object(command: StoredObjectCommand) -> Result<(), Failure> {
    match command {
        StoredObjectCommand::Inspect { object, args } => {
            let config = args.settings.load()?.config;
            block_on_threads(inspect(&config, &object, args.output))
        }
        StoredObjectCommand::Verify { sample, args } => {
            with_access(args.settings, async |access| verify(access, sample, args.output).await)
        }
        StoredObjectCommand::Ls(args) => {
            with_access(args.settings, async |access| list(access, args.output).await)
        }
        StoredObjectCommand::Usage(args) => {
            with_access(args.settings, async |access| usage(access, args.output).await)
        }
        StoredObjectCommand::Orphans(args) => {
            with_access(args.settings, async |access| orphans(access, args.output).await)
        }
    }
}

/// Runs a command with the cluster of these settings.
pub fn with_access(
    settings: SettingArgs,
    command: impl AsyncFnOnce(&ClusterAccess) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let config = settings.load()?.config;
    block_on_threads(async {
        let access = ClusterAccess::open(&config).await?;
        let done = command(&access).await;
        access.close().await;
        done
    })
}

/// An object in a list.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ObjectLine {
    object: String,
    level: u8,
    bytes: u64,
    needed_bytes: u64,
    extents: u32,
}

async fn list(access: &ClusterAccess, output: OutputFormat) -> Result<(), Failure> {
    let line = |object: KnownObject| ObjectLine {
        object: object.name.to_string(),
        level: object.level,
        bytes: object.size,
        needed_bytes: object.live_bytes,
        extents: object.extents,
    };
    let lines: Vec<ObjectLine> = access.objects().await?.into_iter().map(line).collect();
    if output == OutputFormat::Json {
        return print_json("Object", &lines);
    }
    let row = |line: &ObjectLine| {
        [
            line.object.clone(),
            line.level.to_string(),
            human_bytes(line.bytes),
            human_bytes(line.needed_bytes),
            line.extents.to_string(),
        ]
    };
    print_rows(["OBJECT", ">LEVEL", ">SIZE", ">NEEDED", ">EXTENTS"], lines.iter().map(row))
}

/// The objects of a level, or those without any needed byte.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct LevelLine {
    level: String,
    objects: u64,
    bytes: u64,
    needed_bytes: u64,
    extents: u64,
}

impl LevelLine {
    fn add(&mut self, object: &KnownObject) {
        self.objects += 1;
        self.bytes += object.size;
        self.needed_bytes += object.live_bytes;
        self.extents += u64::from(object.extents);
    }
}

/// The objects by level, the condemned ones last.
fn levels(objects: &[KnownObject]) -> Vec<LevelLine> {
    let mut lines: Vec<LevelLine> = Vec::new();
    let mut condemned = LevelLine { level: "condemned".to_owned(), ..LevelLine::default() };
    for object in objects {
        if object.condemned_at.is_some() {
            condemned.add(object);
            continue;
        }
        let level = usize::from(object.level);
        while lines.len() <= level {
            lines.push(LevelLine { level: lines.len().to_string(), ..LevelLine::default() });
        }
        if let Some(line) = lines.get_mut(level) {
            line.add(object);
        }
    }
    lines.push(condemned);
    lines
}

/// The records of a topic.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct TopicLine {
    topic: String,
    partitions: u64,
    extents: u64,
    bytes: u64,
    /// The part of the bytes that was merged.
    merged_bytes: u64,
}

impl TopicLine {
    fn new(topic: TopicStorage) -> Self {
        let sum = |count: fn(&ExtentTotals) -> u64| topic.levels.iter().map(count).sum();
        let bytes = sum(|level| level.bytes);
        let written = topic.levels.first().map_or(0, |level| level.bytes);
        Self {
            topic: topic.name.to_string(),
            partitions: topic.partitions,
            extents: sum(|level| level.extents),
            bytes,
            merged_bytes: bytes - written,
        }
    }
}

/// Levels and topics, for programs.
#[derive(Debug, Serialize)]
struct UsageReport {
    levels: Vec<LevelLine>,
    topics: Vec<TopicLine>,
}

async fn usage(access: &ClusterAccess, output: OutputFormat) -> Result<(), Failure> {
    let levels = levels(&access.objects().await?);
    let topics: Vec<TopicLine> = access.topics().await?.into_iter().map(TopicLine::new).collect();
    if output == OutputFormat::Json {
        return print_json("StorageUsage", &[UsageReport { levels, topics }]);
    }
    let row = |line: &LevelLine| {
        [
            line.level.clone(),
            line.objects.to_string(),
            human_bytes(line.bytes),
            human_bytes(line.needed_bytes),
            line.extents.to_string(),
        ]
    };
    print_rows(["LEVEL", ">OBJECTS", ">SIZE", ">NEEDED", ">EXTENTS"], levels.iter().map(row))?;
    print("\n")?;
    let row = |line: &TopicLine| {
        [
            line.topic.clone(),
            line.partitions.to_string(),
            line.extents.to_string(),
            human_bytes(line.bytes),
            human_bytes(line.merged_bytes),
        ]
    };
    print_rows(["TOPIC", ">PARTITIONS", ">EXTENTS", ">SIZE", ">MERGED"], topics.iter().map(row))
}

/// An object that no record is in.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct OrphanLine {
    key: String,
    bytes: u64,
    written_ms: i64,
    standing: &'static str,
}

/// What the sweep does with an object that no record is in; `None`: it is needed.
fn fate(standing: ObjectStanding) -> Option<&'static str> {
    match standing {
        ObjectStanding::Committed => None,
        ObjectStanding::Undecided => Some("in flight"),
        ObjectStanding::Orphan => Some("orphan, will be deleted"),
        ObjectStanding::Foreign => Some("of nobody that this cluster knows, stays"),
    }
}

async fn orphans(access: &ClusterAccess, output: OutputFormat) -> Result<(), Failure> {
    let listed = access.list().await?;
    let known: BTreeSet<ObjectName> =
        access.objects().await?.into_iter().map(|object| object.name).collect();
    let name = |entry: &ListedObject| keys::object_name(access.cluster, &entry.key);
    let (named, foreign): (Vec<_>, Vec<_>) =
        listed.into_iter().map(|entry| (name(&entry), entry)).partition(|(name, _)| name.is_some());
    let unknown: Vec<(ObjectName, ListedObject)> = named
        .into_iter()
        .filter_map(|(name, entry)| Some((name.filter(|name| !known.contains(name))?, entry)))
        .collect();
    let names: Vec<ObjectName> = unknown.iter().map(|(name, _)| *name).collect();
    let standings = access.standings(&names).await?;
    let unknown = unknown.into_iter().map(|(_, entry)| entry).zip(standings);
    let foreign = foreign.into_iter().map(|(_, entry)| (entry, ObjectStanding::Foreign));
    let line = |(entry, standing): (ListedObject, ObjectStanding)| {
        let (bytes, written_ms) = (entry.size, entry.modified_ms);
        Some(OrphanLine { key: entry.key, bytes, written_ms, standing: fate(standing)? })
    };
    let lines: Vec<OrphanLine> = unknown.chain(foreign).filter_map(line).collect();
    if output == OutputFormat::Json {
        return print_json("Orphan", &lines);
    }
    let row =
        |line: &OrphanLine| [line.key.clone(), human_bytes(line.bytes), line.standing.to_owned()];
    print_rows(["KEY", ">SIZE", "STANDING"], lines.iter().map(row))
}

/// The amount that a verification has read.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Verification {
    objects: usize,
    extents: usize,
    bytes: u64,
    damaged_extents: usize,
}

/// Reads objects and verifies them against the control plane's extents.
async fn verify(
    access: &ClusterAccess,
    sample: Option<usize>,
    output: OutputFormat,
) -> Result<(), Failure> {
    let mut objects = access.objects().await?;
    objects.retain(|object| object.extents > 0);
    if let Some(sample) = sample {
        while objects.len() > sample {
            objects.swap_remove(access.random.below(objects.len() as u64) as usize);
        }
        objects.sort_by_key(|object| object.id);
    }
    let mut done = Verification { objects: objects.len(), ..Verification::default() };
    let mut damaged = Vec::new();
    for objects in pages(&objects) {
        let mut plan = access.extents_in(objects).await?;
        done.extents += plan.extents.len();
        done.bytes += plan.extents.iter().map(|extent| u64::from(extent.length)).sum::<u64>();
        let lost = retain_lost(access, &mut plan).await?;
        damaged.extend(lost.into_iter().map(|lost| lost.reason));
    }
    done.damaged_extents = damaged.len();
    if output == OutputFormat::Json {
        print_json("Verification", std::slice::from_ref(&done))?;
    } else {
        let Verification { objects, extents, bytes, .. } = done;
        let bytes = human_bytes(bytes);
        print(&format!("{objects} objects with {extents} extents were read, {bytes}\n"))?;
    }
    if damaged.is_empty() {
        return Ok(());
    }
    let count = damaged.len();
    damaged.dedup();
    damaged.truncate(20);
    damaged.push(format!("{count} extents are damaged: see ottla fsck --deep"));
    Err(Failure::new(damaged.join("\n")).with_code(UNHEALTHY))
}

#[cfg(test)]
mod tests {
    use ottla_model::{Attempt, JobId, JobOutput, LeaseNonce, ObjectId, TimestampMs};

    use super::*;

    #[test]
    fn objects_are_counted_by_level_and_condemned_ones_apart() {
        let object = |id: u64, level, condemned_at| KnownObject {
            id: ObjectId(id),
            name: ObjectName::merged(JobId(1), LeaseNonce(1), JobOutput(0), Attempt(0)),
            size: 100,
            live_bytes: 60,
            extents: 2,
            level,
            condemned_at,
        };
        let condemned = object(3, 1, Some(TimestampMs(5)));
        let lines = levels(&[object(1, 0, None), object(2, 2, None), condemned]);
        let counts: Vec<_> = lines.iter().map(|line| (&line.level[..], line.objects)).collect();
        assert_eq!(counts, [("0", 1), ("1", 0), ("2", 1), ("condemned", 1)]);
        assert_eq!((lines[2].bytes, lines[2].needed_bytes, lines[2].extents), (100, 60, 2));
    }
}
