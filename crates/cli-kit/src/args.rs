//! The arguments that several commands share. Flags for settings come from the definitions of the
//! settings.

use std::path::PathBuf;
use std::sync::Once;
use std::time::Duration;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use ottla_client::failure::Failure;
use ottla_config::{Config, LoadedConfig, SettingInfo, Sources, parse_duration, settings};

use crate::deadline::DEADLINE;
use crate::output::{OutputFormat, print_error, printable};
use crate::target::NodeAddress;

/// The node that is asked, and the form of the answer.
#[derive(Clone, Debug, Args)]
pub struct NodeArgs {
    #[command(flatten)]
    /// The cluster.
    pub address: NodeAddress,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    pub output: OutputFormat,
}

/// The flags of a command that deletes one named thing.
#[derive(Debug, Args)]
pub struct DeletionFlags {
    /// Succeed if it does not exist.
    #[arg(long)]
    pub if_exists: bool,
    /// Show what would be deleted, without deleting it.
    #[arg(long)]
    pub dry_run: bool,
    /// Skip the confirmation prompt.
    #[arg(long)]
    pub yes: bool,
}

/// The name of a duration in the help.
pub const DURATION: &str = "DURATION";

/// The longest duration. It stands for any longer one, so that no deadline overflows.
const DURATION_MAX: Duration = Duration::from_secs(10 * 365 * 86_400);

/// Parses a duration with units, or a bare number of seconds.
pub fn duration(text: &str) -> Result<Duration, String> {
    let bare = text.trim().parse::<f64>().ok().filter(|seconds| *seconds >= 0.0);
    let duration = match bare {
        Some(seconds) => Duration::try_from_secs_f64(seconds).unwrap_or(DURATION_MAX),
        None => parse_duration(text)?,
    };
    Ok(duration.min(DURATION_MAX))
}

/// The time of a `--wait`, which `--timeout` bounds. Without a value it is the timeout, as in kubectl, or `default`.
pub fn wait_time(given: Option<Duration>, default: Duration) -> Duration {
    let wait = given.or_else(|| DEADLINE.timeout()).unwrap_or(default);
    DEADLINE.left().map_or(wait, |left| wait.min(left))
}

/// The settings file and the flags that are settings.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SettingArgs {
    /// The path of `--config`.
    pub file: Option<PathBuf>,
    /// The given flags of settings, with their values.
    pub flags: Vec<(&'static str, String)>,
}

impl SettingArgs {
    /// Loads the settings from all layers.
    pub fn load(self) -> Result<LoadedConfig, Failure> {
        Ok(self.sources().load()?)
    }

    /// The same for a command that does not show the settings' warnings itself.
    pub fn load_and_warn(self) -> Result<Config, Failure> {
        let loaded = self.load()?;
        warn_once(&loaded.warnings);
        Ok(loaded.config)
    }

    /// The layers, with the environment of this process.
    pub fn sources(self) -> Sources {
        Sources { file: self.file, environment: std::env::vars_os().collect(), flags: self.flags }
    }

    /// Whether this flag of a setting was given, such as `data-dir`.
    pub fn has_flag(&self, flag: &str) -> bool {
        self.flags.iter().any(|(given, _)| *given == flag)
    }

    /// Says which of the given flags have no effect. Commands accept them, so that a server's flags can be passed on.
    pub fn note_server_flags(&self, used: &[&str]) {
        let unused = self.flags.iter().filter(|(flag, _)| !used.contains(flag));
        let unused: Vec<String> = unused.map(|(flag, _)| format!("--{flag}")).collect();
        if !unused.is_empty() {
            print_error(&format!("note: this command has no use for {}", unused.join(", ")));
        }
    }

    /// Adds `--config`, unless the command has its own, and the flags of these settings.
    pub fn add_flags(command: Command, is_offered: fn(&str) -> bool) -> Command {
        let file = Arg::new(FILE_ID)
            .long(FILE_FLAG)
            .value_name("FILE")
            .help_heading(SETTINGS_HEADING)
            .value_parser(clap::value_parser!(PathBuf))
            .help("Settings file in TOML, YAML or JSON; the extension selects the format.");
        let is_free = command.get_arguments().all(|arg| arg.get_long() != Some(FILE_FLAG));
        let flags = setting_flags().filter(|(flag, _)| is_offered(flag));
        command
            .args(is_free.then_some(file))
            .args(flags.map(|(flag, setting)| setting_arg(flag, setting)))
    }
}

/// Prints the warnings of the settings, which a command may load several times.
pub fn warn_once(warnings: &[String]) {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        warnings.iter().for_each(|text| print_error(&format!("warning: {}", printable(text))));
    });
}

/// The heading of the settings' flags in the help.
pub const SETTINGS_HEADING: &str = "Node settings";

const FILE_FLAG: &str = "config";
const FILE_ID: &str = "settings-file";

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
        Self::add_flags(command, |_| true)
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
        // A command may offer only some of the flags.
        self.file = matches.try_get_one::<PathBuf>(FILE_ID).ok().flatten().cloned();
        self.flags = setting_flags()
            .filter_map(|(flag, _)| {
                Some((flag, matches.try_get_one::<String>(flag).ok()??.clone()))
            })
            .collect();
        Ok(())
    }
}
