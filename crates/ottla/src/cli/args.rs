//! The arguments that several commands share. Flags for settings come from the definitions of the
//! settings.

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use ottla_config::{LoadedConfig, SettingInfo, Sources, settings};

use crate::client::address::NodeAddress;
use crate::exit::Failure;
use crate::output::OutputFormat;

/// The node that is asked, and the form of the answer.
#[derive(Clone, Debug, Args)]
pub struct NodeArgs {
    #[command(flatten)]
    pub address: NodeAddress,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    pub output: OutputFormat,
}

/// The settings file and the flags that are settings.
#[derive(Clone, Debug, Default)]
pub struct SettingArgs {
    pub(super) file: Option<PathBuf>,
    pub(super) flags: Vec<(&'static str, String)>,
}

impl SettingArgs {
    /// Loads the settings from all layers.
    pub fn load(self) -> Result<LoadedConfig, Failure> {
        let environment = std::env::vars_os().collect();
        Ok(Sources { file: self.file, environment, flags: self.flags }.load()?)
    }
}

/// The heading of the settings' flags in the help.
pub const SETTINGS_HEADING: &str = "Node settings";

const CONFIG_FLAG: &str = "config";

fn setting_flags() -> impl Iterator<Item = (&'static str, &'static SettingInfo)> {
    settings().filter_map(|setting| Some((setting.flag?, setting)))
}

fn setting_arg(flag: &'static str, setting: &SettingInfo) -> Arg {
    let mut help = setting.help();
    if !setting.default.is_empty() {
        help.push_str(&format!(" [default: {}]", setting.default));
    }
    Arg::new(flag)
        .long(flag)
        .value_name(setting.placeholder)
        .help(help)
        .help_heading(SETTINGS_HEADING)
}

impl Args for SettingArgs {
    fn augment_args(command: Command) -> Command {
        let file = Arg::new(CONFIG_FLAG)
            .long(CONFIG_FLAG)
            .value_name("FILE")
            .help_heading(SETTINGS_HEADING)
            .value_parser(clap::value_parser!(PathBuf))
            .help("Settings file in TOML, YAML or JSON; the extension selects the format.");
        let flags = setting_flags().map(|(flag, setting)| setting_arg(flag, setting));
        command.arg(file).args(flags)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for SettingArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut args = Self::default();
        args.update_from_arg_matches(matches)?;
        Ok(args)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.file = matches.get_one::<PathBuf>(CONFIG_FLAG).cloned();
        self.flags = setting_flags()
            .filter_map(|(flag, _)| Some((flag, matches.get_one::<String>(flag)?.clone())))
            .collect();
        Ok(())
    }
}
