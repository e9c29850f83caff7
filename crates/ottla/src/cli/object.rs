//! `ottla object`: the objects of a cluster.

use std::path::Path;

use clap::Subcommand;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{OutputFormat, human_bytes, print, print_json, print_rows, table};
use ottla_cli_kit::progress::with_progress;
use ottla_cli_kit::runtime::block_on_threads;
use ottla_client::failure::{Failure, FailureKind};
use ottla_config::Config;
use ottla_operations::objects::{
    self, LevelLine, ObjectLine, ObjectReport, OrphanLine, TopicLine, Verification,
};
use ottla_operations::{ClusterAccess, ControlAccess, Intent};

use crate::cli::storage::{StorageArgs, with_access, with_control};

/// The examples in the help of `ottla object`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla object", &["ottla object usage", "ottla object ls --config ottla.toml"]),
    ("ottla object ls", &["ottla object ls", "ottla object ls --admin 10.0.0.1:9094"]),
    (
        "ottla object inspect",
        &[
            "ottla object inspect \"$OBJECT\" --object-store s3://records/ottla",
            "ottla object inspect ./downloaded-object -o json",
        ],
    ),
    ("ottla object usage", &["ottla object usage", "ottla object usage --config ottla.toml"]),
    (
        "ottla object orphans",
        &["ottla object orphans", "ottla object orphans --config ottla.toml -o json"],
    ),
    (
        "ottla object verify",
        &["ottla object verify --sample 100", "ottla object verify --config ottla.toml"],
    ),
];

/// The commands about objects.
#[derive(Debug, Subcommand)]
pub enum StoredObjectCommand {
    /// List the objects in the cluster metadata.
    ///
    /// NEEDED is the size of the live records. The level is the number of merges that the records
    /// have been through. An extent is a contiguous range of one partition's records inside an
    /// object.
    Ls(StorageArgs),
    /// Show an object's contents and verify its checksums; exit 1 if it is damaged.
    ///
    /// The cluster does not have to be running.
    Inspect {
        /// Local file, object name or object key.
        object: String,
        #[command(flatten)]
        args: StorageArgs,
    },
    /// Show storage use by merge level and by topic.
    ///
    /// The level is the number of merges that the records have been through. `condemned` objects
    /// are unreferenced and await deletion. NEEDED is the size of the live records. An extent is a
    /// contiguous range of one partition's records inside an object.
    Usage(StorageArgs),
    /// List objects that are in the bucket but not in the cluster metadata.
    ///
    /// STANDING says what happens to each. An upload in flight may still be committed. An orphan
    /// can never be committed, and the sweep deletes it. A foreign object, from a writer unknown to
    /// this cluster, stays.
    Orphans(StorageArgs),
    /// Read objects and verify their records; exit 10 if any are damaged.
    ///
    /// An extent is a contiguous range of one partition's records inside an object.
    Verify {
        /// Verify a random sample of NUMBER objects [default: all]
        #[arg(long, value_name = "NUMBER")]
        sample: Option<usize>,
        #[command(flatten)]
        args: StorageArgs,
    },
}

/// Runs a command about objects.
pub fn run_object(command: StoredObjectCommand) -> Result<(), Failure> {
    match command {
        StoredObjectCommand::Inspect { object, args } => {
            let config = match Path::new(&object).exists() {
                true => args.target.without_cluster()?,
                false => args.target.store_settings()?,
            };
            block_on_threads(inspect(&config, &object, args.output))
        }
        StoredObjectCommand::Verify { sample, args } => {
            with_access(&args.target, Intent::Read, async |access, _| {
                verify(access, sample, args.output).await
            })
        }
        StoredObjectCommand::Ls(args) => {
            with_control(&args.target, Intent::Read, async |access| list(access, args.output).await)
        }
        StoredObjectCommand::Usage(args) => {
            with_control(&args.target, Intent::Read, async |access| {
                usage(access, args.output).await
            })
        }
        StoredObjectCommand::Orphans(args) => {
            with_access(&args.target, Intent::Read, async |access, _| {
                orphans(access, args.output).await
            })
        }
    }
}

async fn list(access: &ControlAccess, output: OutputFormat) -> Result<(), Failure> {
    let lines = objects::list(access).await?;
    if output == OutputFormat::Json {
        return print_json("Object", &lines);
    }
    let row = |line: &ObjectLine| {
        [
            line.object.clone(),
            if line.is_index { "index".to_owned() } else { line.level.to_string() },
            human_bytes(line.bytes),
            human_bytes(line.needed_bytes),
            line.extents.to_string(),
        ]
    };
    print_rows(["OBJECT", ">LEVEL", ">SIZE", ">NEEDED", ">EXTENTS"], lines.iter().map(row))
}

async fn usage(access: &ControlAccess, output: OutputFormat) -> Result<(), Failure> {
    let report = objects::usage(access).await?;
    if output == OutputFormat::Json {
        return print_json("StorageUsage", &[report]);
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
    print_rows(
        ["LEVEL", ">OBJECTS", ">SIZE", ">NEEDED", ">EXTENTS"],
        report.levels.iter().map(row),
    )?;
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
    print_rows(
        ["TOPIC", ">PARTITIONS", ">EXTENTS", ">SIZE", ">MERGED"],
        report.topics.iter().map(row),
    )
}

async fn orphans(access: &ClusterAccess, output: OutputFormat) -> Result<(), Failure> {
    let lines = with_progress(objects::orphans(access)).await?;
    if output == OutputFormat::Json {
        return print_json("Orphan", &lines);
    }
    let row =
        |line: &OrphanLine| [line.key.clone(), human_bytes(line.bytes), line.standing.to_owned()];
    print_rows(["KEY", ">SIZE", "STANDING"], lines.iter().map(row))
}

async fn verify(
    access: &ClusterAccess,
    sample: Option<usize>,
    output: OutputFormat,
) -> Result<(), Failure> {
    let (done, mut damaged) = with_progress(objects::verify(access, sample)).await?;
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
    damaged.push(format!(
        "{count} record ranges (extents) are damaged: run `ottla fsck --deep` for their offsets"
    ));
    Err(Failure::of_lines(&damaged).with_kind(FailureKind::Unhealthy))
}

/// Prints the content of an object. Fails when it is damaged.
async fn inspect(config: &Config, object: &str, output: OutputFormat) -> Result<(), Failure> {
    let (report, damage) = objects::inspect(config, object).await?;
    match output {
        OutputFormat::Table => print(&inspection_text(&report))?,
        OutputFormat::Json => print_json("Object", &[report])?,
    }
    match damage {
        None => Ok(()),
        Some(error) => Err(Failure::new(format!("{object} is damaged: {error}"))),
    }
}

fn inspection_text(report: &ObjectReport) -> String {
    let head = [
        ["cluster".to_owned(), report.cluster.clone()],
        ["written by".to_owned(), report.written_by.clone()],
        ["size".to_owned(), human_bytes(report.bytes as u64)],
    ];
    if let Some(index) = &report.index {
        let objects::IndexReport { extents, lists, .. } = index;
        let objects = index.objects.len();
        let content =
            format!("an index object: {lists} lists with {extents} extents in {objects} objects");
        return format!("{}\n{content}:\n{}\n", table(&head), index.objects.join("\n"));
    }
    let heads =
        ["TOPIC-ID", ">PARTITION", ">POSITION", ">SIZE", ">BATCHES", ">RECORDS", ">PRODUCERS"];
    let mut rows = vec![heads.map(str::to_owned)];
    rows.extend(report.runs.iter().map(|run| {
        [
            run.topic_id.clone(),
            run.partition.to_string(),
            run.position.to_string(),
            human_bytes(run.bytes),
            run.batches.to_string(),
            run.records.to_string(),
            run.producers.to_string(),
        ]
    }));
    format!("{}\n{}", table(&head), table(&rows))
}
