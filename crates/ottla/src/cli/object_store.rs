//! `ottla object-store`: whether an object store has what Ottla needs.

use clap::Subcommand;

use crate::cli::args::SettingArgs;
use crate::cli::examples::Examples;
use crate::exit::Failure;
use crate::object_store_check;
use crate::output::OutputFormat;

/// The examples in the help of `ottla object-store`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla object-store", &["ottla object-store check s3://records/ottla"]),
    (
        "ottla object-store check",
        &[
            "ottla object-store check s3://records/ottla",
            "ottla object-store check --config ottla.toml",
            "OTTLA__OBJECT_STORE__ENDPOINT=https://s3.example ottla object-store check s3://records -o json",
        ],
    ),
];

/// The commands for object stores.
#[derive(Debug, Subcommand)]
pub enum ObjectStoreCommand {
    /// Check everything that Ottla needs from an object store, and measure its latency.
    ///
    /// Credentials, region and endpoint are those of the server: from the settings file, the
    /// environment, or the machine's role. All requests stay in a new folder below `ottla-check/`,
    /// which is deleted at the end; no object of a cluster is touched. Says what is wrong and what to
    /// do, and ends with 1 then.
    Check {
        /// The store, as in `object_store.url`. Not given: the store in the settings.
        url: Option<String>,
        /// The number of writes, and of reads, whose latency is measured.
        #[arg(long, value_name = "NUMBER", default_value_t = 100)]
        requests: u16,
        /// The form of the output.
        #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
        output: OutputFormat,
        #[command(flatten)]
        settings: SettingArgs,
    },
}

/// Runs a command about an object store.
pub fn run_object_store(command: ObjectStoreCommand) -> Result<(), Failure> {
    let ObjectStoreCommand::Check { url, requests, output, settings } = command;
    let config = settings.load()?.config;
    object_store_check::run(&config, url.as_deref(), usize::from(requests), output)
}
