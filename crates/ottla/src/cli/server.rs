//! `ottla server`: runs a node.

use ottla_cli_kit::args::SettingArgs;
use ottla_cli_kit::examples::Examples;
use ottla_client::failure::Failure;

use crate::run;

/// The examples in the help of `ottla server`.
pub const EXAMPLES: &[Examples] = &[(
    "ottla server",
    &[
        "ottla server",
        "ottla server --data-dir data --kafka-listen 0.0.0.0:9092 --kafka-advertise 10.0.0.1:9092",
        "ottla server --config ottla.toml --object-store s3://records/ottla",
    ],
)];

/// Runs a node until a signal or a failure ends it.
pub fn run_server(settings: SettingArgs) -> Result<(), Failure> {
    run::run(&mut settings.sources().load()?)
}
