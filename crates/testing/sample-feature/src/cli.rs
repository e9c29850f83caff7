//! `ottla timer`.

use clap::Subcommand;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::feature::{CliFeature, FeatureCommand};
use ottla_cli_kit::runtime::block_on;
use ottla_client::failure::Failure;

use crate::api::{CREATE_TIMER, NamedTimer};
use crate::resource::TimerResource;

/// The commands and the list in `ottla apply` of this feature.
pub const CLI: CliFeature = CliFeature {
    aliases: &[("timer", &["timers"])],
    resource: Some(&TimerResource),
    ..CliFeature::new::<TimerNoun>(EXAMPLES)
};

const EXAMPLES: &[Examples] = &[
    ("ottla timer", &["ottla timer start tea"]),
    ("ottla timer start", &["ottla timer start tea"]),
];

#[derive(Debug, Subcommand)]
enum TimerNoun {
    /// Start timers.
    #[command(subcommand)]
    Timer(TimerCommand),
}

#[derive(Debug, Subcommand)]
enum TimerCommand {
    /// Start a timer.
    Start {
        /// Name of the timer.
        name: String,
        #[command(flatten)]
        node: NodeArgs,
    },
}

impl FeatureCommand for TimerNoun {
    fn run(&self) -> Result<(), Failure> {
        let Self::Timer(TimerCommand::Start { name, node }) = self;
        block_on(async {
            let timer = NamedTimer { name: name.clone() };
            node.address.admin().await?.perform(CREATE_TIMER, &timer).await?;
            ChangeReport::done("start", name).print(node.output)
        })
    }
}
