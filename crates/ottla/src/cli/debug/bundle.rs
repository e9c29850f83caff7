//! `ottla debug bundle`. A broken cluster needs it most, so every part may be missing.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use clap::Args;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures_util::{StreamExt as _, stream};
use ottla_admin::api::table::{GET_DIAGNOSTICS, LIST_NODES};
use ottla_admin::api::{DiagnosticsQuery, NoFields};
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::output::{OutputFormat, counted, json_text, print, print_json, printable};
use ottla_client::admin::NodeClient;
use ottla_client::admin_operation::API_PREFIX;
use ottla_client::failure::Failure;
use ottla_env::Clock;
use ottla_model::TimestampMs;
use ottla_monitor::inspection::NodeDiagnostics;
use serde_json::{Value, json};

use crate::cli::doctor;

/// The reports about the whole cluster. Each becomes the file of its name.
const REPORTS: [&str; 6] = [
    "history",
    "storage",
    "topics?limit=10000&sort=bytes",
    "groups?limit=10000",
    "clients?limit=10000",
    "transactions?limit=10000",
];

/// Concurrent requests. Without a leader, each takes seconds.
const REQUESTS_MAX: usize = 8;

/// The place of the archive.
#[derive(Debug, Args)]
pub struct BundleArgs {
    /// File to create; it must not exist [default: ottla-bundle-TIME.tar.gz].
    #[arg(long = "file", short = 'f', value_name = "FILE")]
    archive: Option<PathBuf>,
    #[command(flatten)]
    node: NodeArgs,
}

/// Names and contents of files, and the parts that are missing.
#[derive(Default)]
struct BundleParts {
    files: Vec<(String, String)>,
    errors: Vec<String>,
}

pub async fn write_bundle(BundleArgs { archive, node }: &BundleArgs) -> Result<(), Failure> {
    let now = Clock::system().now();
    let folder = format!("ottla-bundle-{}", ottla_node::utc(now).replace([':', '-'], ""));
    let path = archive.clone().unwrap_or_else(|| format!("{folder}.tar.gz").into());
    let shown = printable(&path.display().to_string());
    let BundleParts { mut files, errors } = collect(&node.address.admin().await?).await?;
    files.extend((!errors.is_empty()).then(|| ("errors.txt".to_owned(), errors.join("\n") + "\n")));
    let written = packed(&folder, &files, now).and_then(|bytes| create(&path, &bytes));
    written.map_err(|error| {
        Failure::new(format!("cannot create {shown}: {error}; name a new file with --file"))
    })?;
    match node.output {
        OutputFormat::Json => {
            print_json("Bundle", &[json!({"file": path.to_string_lossy(), "errors": errors})])?
        }
        OutputFormat::Table => {
            print(&format!("wrote {shown} with {}\n", counted(files.len(), "file")))?
        }
    }
    Failure::if_partial(&errors)
}

async fn collect(admin: &NodeClient) -> Result<BundleParts, Failure> {
    let reports = stream::iter(REPORTS)
        .map(async |report| admin.get::<Value>(&format!("{API_PREFIX}{report}")).await);
    let (nodes, diagnosis, reports) = tokio::join!(
        Box::pin(admin.ask(LIST_NODES, &NoFields {})),
        Box::pin(doctor::diagnose(admin)),
        reports.buffered(REQUESTS_MAX).collect::<Vec<_>>()
    );
    let (nodes, mut parts) = (nodes?, BundleParts::default());
    parts.add("nodes.json", json_text(&nodes));
    parts.files.extend(
        diagnosis.iter().map(|found| ("doctor.txt".to_owned(), doctor::text(&found.findings))),
    );
    parts.add("findings.json", diagnosis.and_then(|found| json_text(&found)));
    for (path, report) in REPORTS.into_iter().zip(reports) {
        let name = path.split_once('?').map_or(path, |(name, _)| name);
        parts.add(&format!("{name}.json"), report.and_then(|report| json_text(&report)));
    }
    let queries = nodes.items.iter().map(|node| DiagnosticsQuery { address: node.address.clone() });
    let answers = stream::iter(queries)
        .map(async |query| admin.ask_as(GET_DIAGNOSTICS, None, &query).await)
        .buffered(REQUESTS_MAX);
    for (at, (node, answer)) in
        nodes.items.iter().zip(answers.collect::<Vec<_>>().await).enumerate()
    {
        // No text of a node becomes a path.
        let folder =
            node.node.map_or_else(|| format!("nodes/unknown-{at}"), |id| format!("nodes/{id}"));
        match answer {
            Ok(NodeDiagnostics { settings, metrics, log }) => {
                let files =
                    [("settings.toml", settings), ("metrics.txt", metrics), ("log.txt", log)];
                parts.files.extend(files.map(|(name, text)| (format!("{folder}/{name}"), text)));
            }
            Err(failure) => parts.add(&folder, Err(failure)),
        }
    }
    Ok(parts)
}

impl BundleParts {
    fn add(&mut self, name: &str, content: Result<String, Failure>) {
        match content {
            Ok(text) => self.files.push((name.to_owned(), text)),
            Err(failure) => self.errors.push(format!("{name} is missing: {failure}")),
        }
    }
}

fn packed(folder: &str, files: &[(String, String)], now: TimestampMs) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (name, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(now.0.unsigned_abs() / 1_000);
        archive.append_data(&mut header, format!("{folder}/{name}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish()
}

/// Replaces no file, and leaves no half of one.
fn create(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(bytes).inspect_err(|_| drop(fs::remove_file(path)))
}
