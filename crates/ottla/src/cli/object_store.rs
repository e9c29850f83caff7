//! `ottla object-store`: whether an object store has what Ottla needs.

use anyhow::Context as _;
use clap::Subcommand;
use ottla_cli_kit::args::SettingArgs;
use ottla_cli_kit::deadline::DeadlineAlarm;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{OutputFormat, print, print_error, print_json, table};
use ottla_cli_kit::runtime::block_on_threads;
use ottla_cli_kit::signals::Signals;
use ottla_client::failure::Failure;
use ottla_operations::store_check::{StoreProblem, StoreReport, check_store, clock_line};

/// The examples in the help of `ottla object-store`.
pub const EXAMPLES: &[Examples] = &[
    (
        "ottla object-store",
        &[
            "ottla object-store check --requests 10",
            "ottla object-store check s3://records --requests 10",
        ],
    ),
    (
        "ottla object-store check",
        &[
            "ottla object-store check s3://records/ottla",
            "ottla object-store check --config ottla.toml --requests 10",
            "OTTLA__OBJECT_STORE__ENDPOINT=http://localhost:9000 OTTLA__OBJECT_STORE__ALLOW_HTTP=true \
             ottla object-store check s3://records --requests 10 -o json",
        ],
    ),
];

/// The commands for object stores.
#[derive(Debug, Subcommand)]
pub enum ObjectStoreCommand {
    /// Test the operations that Ottla needs and measure latency; exit 1 on any problem.
    ///
    /// Credentials, region and endpoint come from the same sources as for a server: settings file,
    /// environment or instance role. The test writes only below a new prefix in `ottla-check/` and
    /// deletes it afterwards, so it is safe on a bucket in use.
    Check {
        /// Object store to test [default: `object_store.url`]
        url: Option<String>,
        /// Number of writes, and of reads, to time.
        #[arg(long, value_name = "NUMBER", default_value_t = 100)]
        requests: u16,
        /// Output format.
        #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
        output: OutputFormat,
        #[command(flatten)]
        settings: SettingArgs,
    },
}

/// Runs a command about an object store.
pub fn run_object_store(command: ObjectStoreCommand) -> Result<(), Failure> {
    let ObjectStoreCommand::Check { url, requests, output, settings } = command;
    if let Some(url) = url.as_ref().filter(|_| settings.has_flag("object-store")) {
        print_error(&format!("note: checking {url}, which takes precedence over --object-store"));
    }
    settings.note_server_flags(&["object-store", "data-dir"]);
    let config = settings.load_and_warn()?;
    let report = block_on_threads(async {
        let mut signals = Signals::watch().context("cannot watch for signals")?;
        let mut alarm = DeadlineAlarm::take();
        let next_signal = async || {
            tokio::select! {
                biased;
                signal = signals.next() => signal,
                () = alarm.ring() => "--timeout",
            }
        };
        let checked =
            check_store(&config, url.as_deref(), usize::from(requests), next_signal).await;
        checked.map_err(|error| alarm.explain(error.into()))
    })?;
    match output {
        OutputFormat::Table => print(&tables(&report))?,
        OutputFormat::Json => print_json("ObjectStore", std::slice::from_ref(&report))?,
    }
    if report.problems.is_empty() {
        return Ok(());
    }
    let line =
        |problem: &StoreProblem| format!("{}. To fix it: {}", problem.problem, problem.advice);
    Err(Failure::of_lines(&report.problems.iter().map(line).collect::<Vec<_>>()))
}

fn tables(report: &StoreReport) -> String {
    let mut checks = vec![["CHECK", "RESULT"].map(str::to_owned)];
    checks.extend(report.checks.iter().map(|one| [one.property, one.result].map(str::to_owned)));
    let access =
        [("Address", &report.address), ("Region", &report.region), ("Identity", &report.identity)];
    let line =
        |(name, value): (&str, &Option<String>)| Some(format!("{name}: {}\n", value.as_ref()?));
    let mut text: String = access.into_iter().filter_map(line).collect();
    if !text.is_empty() {
        text.push('\n');
    }
    text.push_str(&table(&checks));
    if !report.latency.is_empty() {
        let mut rows = vec![["REQUEST", ">SIZE", ">COUNT", ">P50", ">P99"].map(str::to_owned)];
        rows.extend(report.latency.iter().map(|one| {
            let size = format!("{} MiB", one.bytes >> 20);
            let times = [one.p50_ms, one.p99_ms].map(|ms| format!("{ms} ms"));
            let [p50, p99] = times;
            [one.request.to_owned(), size, one.succeeded.to_string(), p50, p99]
        }));
        text.push_str(&format!("\n{}", table(&rows)));
    }
    if let Some(verification) = &report.upload_verification {
        text.push_str(&format!("\n{}\n", verification.description));
    }
    if let Some(difference) = report.clock_difference_ms {
        text.push_str(&format!("\n{}\n", clock_line(difference)));
    }
    text.extend(report.warnings.iter().map(|warning| format!("\nWarning: {warning}\n")));
    text.extend(report.notes.iter().map(|note| format!("\nNote: {note}\n")));
    text
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use ottla_config::Sources;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_tables_show_checks_latency_clock_and_warnings() {
        let config = Sources::default().load().unwrap().config;
        let checked = check_store(&config, Some("memory:"), 3, async || pending().await).await;
        let mut report = checked.unwrap();
        let text = tables(&report);
        assert!(text.lines().skip(1).take(10).all(|line| line.ends_with(" ok")), "{text}");
        assert!(text.contains("put      1 MiB      3  0 ms  0 ms\n"), "{text}");
        report.checks[1].result = "skipped";
        assert!(tables(&report).contains("skipped"));
        report.clock_difference_ms = Some(-2_000);
        assert!(tables(&report).ends_with("the store's clock is 2 s behind this machine's\n"));
        report.warnings.push("the lifecycle rules are hidden".to_owned());
        let text = tables(&report);
        assert!(text.contains("\nWarning: the lifecycle rules are hidden"), "{text}");
    }
}
