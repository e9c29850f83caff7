//! `ottla config`: the settings of a node.

use clap::Subcommand;
use ottla_cli_kit::args::SettingArgs;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::output::{print, print_error, printable};
use ottla_client::failure::Failure;
use ottla_node::{MachineMemory, NodeOptions, fit_to_memory};
use ottla_object_io::CloudAccess;

use crate::run;

/// The examples in the help of `ottla config`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla config", &["ottla config print", "ottla config check --config ottla.toml"]),
    (
        "ottla config print",
        &[
            "ottla config print > ottla.toml",
            "OTTLA__PRODUCE__LINGER=50ms ottla config print --origin --config ottla.toml",
        ],
    ),
    ("ottla config check", &["ottla config check --config ottla.toml"]),
    ("ottla config reference", &["ottla config reference > settings.md"]),
];

/// The commands for settings.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Print the effective settings as TOML.
    ///
    /// Defaults that follow the memory limit appear with their values on this machine. Remove them
    /// from a file for another machine.
    Print {
        /// Show the source of each value: default, file, environment or flag.
        #[arg(long)]
        origin: bool,
        #[command(flatten)]
        settings: SettingArgs,
    },
    /// Validate the settings without starting a node.
    ///
    /// This is the validation of a server's start. Two faults are errors here and warnings at a
    /// start: an advertised address that other machines cannot use, and sizes that cannot fit the
    /// memory limit. Set `node.memory_limit` to check for another machine.
    Check(SettingArgs),
    /// Print the settings reference as Markdown.
    Reference,
}

/// Runs a command about settings.
pub fn run_config(command: ConfigCommand) -> Result<(), Failure> {
    match command {
        ConfigCommand::Print { origin, settings } => {
            let mut settings = settings.sources().load()?;
            fit_to_memory(&mut settings, MachineMemory::detect());
            warn(&settings.warnings);
            print(&settings.to_toml(origin))
        }
        ConfigCommand::Check(settings) => {
            let mut settings = settings.sources().load()?;
            warn(&std::mem::take(&mut settings.warnings));
            let checked = run::check(&mut settings)?;
            warn(&checked.warnings);
            if !checked.problems.is_empty() {
                return Err(Failure::new(checked.problems.join("\n")));
            }
            check_access(&checked.options)?;
            print("the settings are valid\n")
        }
        ConfigCommand::Reference => print(&ottla_config::reference_markdown()),
    }
}

/// Resolves the store's address and identity, as a start does when it opens the store. No request is sent.
fn check_access(options: &NodeOptions) -> Result<(), Failure> {
    let url = options.store_url.parse().map_err(Failure::new)?;
    let access = CloudAccess::resolve(&url, &options.store).map_err(anyhow::Error::from)?;
    warn(&access.map(|access| access.warnings).unwrap_or_default());
    Ok(())
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        print_error(&format!("warning: {}", printable(warning)));
    }
}
