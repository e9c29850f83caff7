//! The dispatch of the command line's commands.

use crate::cli::{ConfigCommand, ObjectStoreCommand, Subcommands};
use crate::cluster_commands::{run_cluster, run_quorum};
use crate::controller_commands::run_controller;
use crate::exit::Failure;
use crate::group_commands::run_group;
use crate::node_commands::run_node;
use crate::output::{print, print_bytes};
use crate::storage_commands::{run_fsck, run_merge, run_object, run_sweep};
use crate::topic_commands::run_topic;
use crate::{examples, object_store_check, pages, program, run as server};

/// Runs a command to its end.
pub fn run(command: Subcommands) -> Result<(), Failure> {
    match command {
        Subcommands::Server(settings) => server::run(settings.load()?.config),
        Subcommands::Topic(command) => run_topic(&command),
        Subcommands::Group(command) => run_group(&command),
        Subcommands::Cluster(command) => run_cluster(&command),
        Subcommands::Node(command) => run_node(&command),
        Subcommands::Quorum(command) => run_quorum(&command),
        Subcommands::Controller(command) => run_controller(command),
        Subcommands::Object(command) => run_object(command),
        Subcommands::Merge(command) => run_merge(command),
        Subcommands::Sweep(command) => run_sweep(command),
        Subcommands::Fsck(args) => run_fsck(args),
        Subcommands::ObjectStore(ObjectStoreCommand::Check { url, requests, output, settings }) => {
            let config = settings.load()?.config;
            object_store_check::run(&config, url.as_deref(), usize::from(requests), output)
        }
        Subcommands::Config(ConfigCommand::Print { origin, settings }) => {
            print(&settings.load()?.to_toml(origin))
        }
        Subcommands::Config(ConfigCommand::Check(settings)) => {
            server::check(&settings.load()?.config)?;
            print("the settings are valid\n")
        }
        Subcommands::Config(ConfigCommand::Reference) => print(&ottla_config::reference_markdown()),
        Subcommands::ApiVersions => print(&api_versions()),
        Subcommands::Completions { shell } => {
            let mut script: Vec<u8> = Vec::new();
            clap_complete::generate(shell, &mut examples::command(), "ottla", &mut script);
            print_bytes(&script).map(drop)
        }
        Subcommands::Version => {
            print(&format!("ottla {} ({})\n", env!("CARGO_PKG_VERSION"), program::THIS.commit))
        }
        Subcommands::Docs { write: true } => pages::write(),
        Subcommands::Docs { write: false } => pages::check(),
    }
}

/// The table of APIs as plain text.
fn api_versions() -> String {
    let mut table = format!("{:>4}  {:<22}  {:>3}  {:>3}\n", "KEY", "API", "MIN", "MAX");
    for api in ottla_wire::apis::APIS {
        let (key, name, versions) = (api.key as i16, api.name, api.advertised);
        table
            .push_str(&format!("{key:>4}  {name:<22}  {:>3}  {:>3}\n", versions.min, versions.max));
    }
    table
}
