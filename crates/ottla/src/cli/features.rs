//! The features with commands. `crates/library/src/features.rs` lists those of a node.

use clap::error::ErrorKind;
use clap::{ArgMatches, Command, FromArgMatches, Subcommand};
use ottla_cli_kit::feature::{CliFeature, FeatureCommand};
use ottla_operations::apply::Resources;

/// In the order of their commands in the help, and of their lists in an export.
pub const CLI_FEATURES: &[CliFeature] = &[
    ottla_links::CLI,
    ottla_tables::CLI,
    ottla_pipelines::CLI,
    ottla_appends::CLI,
    ottla_outbox::CLI,
];

/// The parsed command of any feature.
#[derive(Debug)]
pub struct FeatureCommands(pub Box<dyn FeatureCommand>);

/// The kinds of lists that features add to `ottla apply`.
pub fn resources() -> Resources {
    CLI_FEATURES.iter().filter_map(|feature| feature.resource).collect()
}

/// The feature whose commands begin with this word.
pub fn feature_of(word: &str) -> Option<&'static CliFeature> {
    CLI_FEATURES.iter().find(|feature| (feature.parser.has_word)(word))
}

impl Subcommand for FeatureCommands {
    fn augment_subcommands(command: Command) -> Command {
        CLI_FEATURES.iter().fold(command, |command, feature| (feature.parser.add_to)(command))
    }

    fn augment_subcommands_for_update(command: Command) -> Command {
        Self::augment_subcommands(command)
    }

    fn has_subcommand(word: &str) -> bool {
        feature_of(word).is_some()
    }
}

impl FromArgMatches for FeatureCommands {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let feature = matches.subcommand_name().and_then(feature_of);
        let feature = feature.ok_or_else(|| clap::Error::new(ErrorKind::InvalidSubcommand))?;
        (feature.parser.parse)(matches).map(Self)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
