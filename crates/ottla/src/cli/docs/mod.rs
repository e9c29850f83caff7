//! The generated pages of `docs/reference/`.
//!
//! Each page comes from the definitions that the program uses. `ottla docs` fails when a page is
//! stale, and `make test` runs it.

pub mod cli_page;

use std::fs;
use std::path::Path;

use clap::Command;
use cli_page::cli_page;
use ottla_cli_kit::output::print;
use ottla_client::failure::Failure;
use ottla_config::Sources;
use ottla_library::features::FEATURES;
use ottla_node::NodeOptions;
use ottla_telemetry::metrics::ClusterMetrics;
use ottla_telemetry::{MetricInfo, Metrics};

/// The directory of the pages in a checkout.
const DIRECTORY: &str = "docs/reference";

/// The command that renews stale pages.
const RENEW: &str = "cargo run -p ottla -- docs --write";

fn pages(root: Command) -> Vec<(&'static str, String)> {
    let pages = [
        ("config.md", ottla_config::reference_markdown()),
        ("metrics.md", metrics_page()),
        ("kafka-api.md", ottla_wire::apis::reference_page()),
        ("topic-configs.md", ottla_control_api::topic_configs::reference_page()),
        ("broker-configs.md", ottla_service::broker_configs_page()),
        ("rights.md", ottla_broker::rights_page()),
        ("cli.md", cli_page(root)),
    ]
    .map(|(name, page)| (name, with_notice(&page)));
    pages.into_iter().chain([("openapi.json", format!("{:#}\n", openapi()))]).collect()
}

/// The description of the admin API with all features.
fn openapi() -> serde_json::Value {
    let config = Sources::default().load().expect("the defaults are valid").config;
    let options = NodeOptions::new(&config, FEATURES).expect("the defaults fit together");
    let features: Vec<_> = options.features.iter().map(|feature| feature.admin()).collect();
    ottla_admin::api::openapi(&features)
}

/// Adds the origin of a page below its heading.
fn with_notice(page: &str) -> String {
    let (heading, rest) = page.split_once('\n').unwrap_or((page, ""));
    format!("{heading}\n\n<!-- Generated: {RENEW} -->\n{rest}")
}

/// Writes all pages.
pub fn write(root: Command) -> Result<(), Failure> {
    for (name, page) in pages(root) {
        let path = Path::new(DIRECTORY).join(name);
        fs::write(&path, page)
            .map_err(|e| Failure::new(format!("cannot write {}: {e}", path.display())))?;
        print(&format!("wrote {}\n", path.display()))?;
    }
    Ok(())
}

/// Writes one man page for each command.
pub fn write_man(root: Command, directory: &Path) -> Result<(), Failure> {
    clap_mangen::generate_to(root, directory)
        .map_err(|error| Failure::new(format!("cannot write to {}: {error}", directory.display())))
}

/// Fails when a page is missing or stale.
pub fn check(root: Command) -> Result<(), Failure> {
    let fresh = |name: &str, page: &String| {
        fs::read_to_string(Path::new(DIRECTORY).join(name)).is_ok_and(|found| found == *page)
    };
    let stale: Vec<&str> = pages(root)
        .iter()
        .filter(|(name, page)| !fresh(name, page))
        .map(|(name, _)| *name)
        .collect();
    if stale.is_empty() {
        return Ok(());
    }
    let names = stale.join(", ");
    Err(Failure::new(format!(
        "stale pages in {DIRECTORY}: {names}; regenerate them with `{RENEW}`"
    )))
}

fn metrics_page() -> String {
    let mut page = String::from(
        "# Metrics\n\nServed as `/metrics` on the admin listener, in Prometheus' text format. A \
         metric with labels appears when it was first counted. Label values come from small fixed \
         sets: clients cannot add series. The exception is `ottla_client_metric`, whose series have a \
         bound.\n\n",
    );
    let inventory = Metrics::inventory();
    add_metrics(&mut page, &inventory);
    page.push_str(
        "\n## Topics and groups\n\nServed as `/metrics/cluster`, by the leader alone and \
         [within bounds](../operations/monitoring.md#bounds).\n\n",
    );
    add_metrics(&mut page, &ClusterMetrics::inventory());
    page.push_str(
        "\n## Buckets\n\nUpper bounds of the histograms, in their units; the last bucket takes all.\n\n\
         | Histogram | Bounds |\n| --- | --- |\n",
    );
    for metric in inventory.iter().filter(|metric| !metric.buckets.is_empty()) {
        let bounds: Vec<String> = metric.buckets.iter().map(f64::to_string).collect();
        page.push_str(&format!("| `{}` | {} |\n", metric.name, bounds.join(" ")));
    }
    page
}

fn add_metrics(page: &mut String, inventory: &[MetricInfo]) {
    page.push_str("| Name | Type | Unit | Labels | Meaning |\n| --- | --- | --- | --- | --- |\n");
    for metric in inventory {
        let labels: Vec<String> = metric.labels.iter().map(|label| format!("`{label}`")).collect();
        let help = metric.help.replace('|', "\\|");
        let (name, kind, unit) = (metric.name, metric.kind, metric.unit());
        page.push_str(&format!(
            "| `{name}` | {kind} | {unit} | {} | {help} |\n",
            labels.join(", ")
        ));
    }
}
