//! `ottla config`: the settings of a node.

use clap::Subcommand;
use ottla_node::unusable_addresses;

use crate::cli::args::SettingArgs;
use crate::cli::examples::Examples;
use crate::exit::Failure;
use crate::output::print;
use crate::run;

/// The examples in the help of `ottla config`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla config", &["ottla config check --config ottla.toml", "ottla config reference"]),
    (
        "ottla config print",
        &[
            "ottla config print > ottla.toml",
            "OTTLA__PRODUCE__LINGER=50ms ottla config print --origin --config ottla.toml",
        ],
    ),
    ("ottla config check", &["ottla config check --config ottla.toml"]),
    ("ottla config reference", &["ottla config reference | less"]),
];

/// The commands for settings.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Print the effective settings as TOML.
    Print {
        /// Show the source of each value: default, file, environment or flag.
        #[arg(long)]
        origin: bool,
        #[command(flatten)]
        settings: SettingArgs,
    },
    /// Validate the settings without starting a node.
    ///
    /// An advertised address that other machines cannot use is an error here, and a warning at a
    /// server's start.
    Check(SettingArgs),
    /// Print the settings reference as Markdown.
    Reference,
}

/// Runs a command about settings.
pub fn run_config(command: ConfigCommand) -> Result<(), Failure> {
    match command {
        ConfigCommand::Print { origin, settings } => print(&settings.load()?.to_toml(origin)),
        ConfigCommand::Check(settings) => {
            let unusable = unusable_addresses(&run::check(&settings.load()?.config)?);
            if !unusable.is_empty() {
                return Err(Failure::new(unusable.join("\n")));
            }
            print("the settings are valid\n")
        }
        ConfigCommand::Reference => print(&ottla_config::reference_markdown()),
    }
}
