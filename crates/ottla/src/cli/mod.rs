//! The command line. Each noun has a module with its arguments, its printing and its examples.

mod acl;
mod alias;
mod apply;
mod bench;
mod clients;
mod cluster;
mod cluster_report;
mod config;
mod controller;
mod conventions;
mod cut;
mod debug;
mod docs;
mod doctor;
mod features;
mod fsck;
mod group;
mod job;
mod merge;
mod namespace;
mod node;
mod object;
mod object_store;
mod profile;
mod quorum;
mod quota;

mod schema;
mod server;
mod storage;
mod storage_job;
mod sweep;
#[cfg(test)]
mod target_tests;
#[cfg(test)]
mod tests;
mod topic;
mod txn;
mod user;

use std::path::PathBuf;

use acl::AclCommand;
use apply::{ApplyArgs, ExportArgs};
use bench::BenchCommand;
use clap::{Command, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use clients::ClientCommand;
use cluster::ClusterCommand;
use config::ConfigCommand;
use controller::ControllerCommand;
use conventions::{in_parsing_order, timeout_of, with_conventions};
use cut::CutCommand;
use debug::DebugCommand;
use features::{CLI_FEATURES, FeatureCommands};
use fsck::CheckArgs;
use group::GroupCommand;
use merge::MergeCommand;
use node::NodeCommand;
use object::StoredObjectCommand;
use object_store::ObjectStoreCommand;
use ottla_cli_kit::args::{NodeArgs, SettingArgs};
use ottla_cli_kit::deadline::DEADLINE;
use ottla_cli_kit::examples::{Examples, with_examples};
use ottla_cli_kit::output::{print, print_bytes};
use ottla_client::failure::Failure;
use profile::ProfileCommand;
use quorum::QuorumCommand;
use quota::QuotaCommand;
use schema::SchemaCommand;
use sweep::SweepCommand;
use topic::TopicCommand;
use txn::TxnCommand;
use user::UserCommand;

use crate::program;

/// The examples of the commands that have no module.
const EXAMPLES: &[Examples] = &[
    (
        "ottla",
        &[
            "ottla server",
            "ottla topic create greetings",
            "echo hello | ottla topic produce greetings",
            "ottla cluster status",
        ],
    ),
    ("ottla api-versions", &["ottla api-versions"]),
    (
        "ottla completions",
        &[
            "ottla completions bash > ottla.bash && source ottla.bash",
            "ottla completions zsh > _ottla",
        ],
    ),
    ("ottla version", &["ottla version"]),
];

/// A Kafka-compatible broker that stores its records in an object store.
#[derive(Debug, Parser)]
#[command(name = "ottla", version, arg_required_else_help = true)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Subcommands,
}

/// The commands of `ottla`.
#[derive(Debug, Subcommand)]
pub enum Subcommands {
    /// Run a node.
    ///
    /// Without arguments, one process runs all roles and stores its data in a local directory.
    /// SIGTERM or Ctrl-C starts a graceful shutdown; a second signal exits immediately.
    Server(SettingArgs),
    /// Manage topics, and produce or consume records.
    #[command(subcommand)]
    Topic(TopicCommand),
    /// Show consumer groups, their members and their lag.
    #[command(subcommand)]
    Group(GroupCommand),
    /// Show transactions, and abort an open one.
    #[command(subcommand)]
    Txn(TxnCommand),
    /// Name consistent cuts over topics, for batch jobs.
    ///
    /// These commands use the admin listener of a broker. `create` and `delete` need ALTER on the
    /// cluster.
    #[command(subcommand)]
    Cut(CutCommand),
    /// Show the state, lag and losses of links, tables, pipelines, relays and all other background jobs.
    ///
    /// These commands use the admin listener of a broker.
    #[command(subcommand)]
    Job(job::JobCommand),
    /// Manage the subjects and schemas of the schema registry, and import another registry.
    ///
    /// These commands need `registry.listen` on the brokers, or --schema-registry.
    #[command(subcommand)]
    Schema(SchemaCommand),
    /// Manage namespaces: virtual clusters with their own topics, groups, users and limits.
    ///
    /// Other commands work inside one with --namespace, or as one of its users. These commands use
    /// the admin listener of a broker, and a change needs ALTER on the cluster.
    #[command(subcommand)]
    Namespace(namespace::NamespaceCommand),
    /// Give a topic a second name, or share it read-only with another namespace.
    ///
    /// These commands use the admin listener of a broker. A change needs ALTER on the cluster, or in
    /// a namespace on its own cluster resource.
    #[command(subcommand)]
    Alias(alias::AliasCommand),
    /// Manage the users that log in with a password.
    #[command(subcommand)]
    User(UserCommand),
    /// Manage access control lists, and explain their decisions.
    ///
    /// These commands need `security.authorization=true` on the nodes.
    #[command(subcommand)]
    Acl(AclCommand),
    /// Manage the quotas of users, client ids and addresses.
    #[command(subcommand)]
    Quota(QuotaCommand),
    #[command(flatten)]
    Feature(FeatureCommands),
    /// Create and update topics, users, ACLs, quotas, schemas, links, pipelines, aliases and namespaces from files.
    ///
    /// The command validates and prints its plan before the first change. A second run changes
    /// nothing, and only --prune deletes. The topics that a link mirrors stay as they are.
    Apply(ApplyArgs),
    /// Print all topics, users, ACLs, quotas, schemas, links, pipelines, aliases and namespaces in the format of `ottla apply`.
    ///
    /// Passwords and the client options of links cannot be exported. Links are left out while no
    /// topic is a mirror.
    Export(ExportArgs),
    /// Find what is wrong with a cluster, and say how to fix it.
    ///
    /// Findings are ranked: by severity, and causes before their symptoms. Exit 10 on a critical
    /// finding or a warning; notices leave the cluster healthy.
    Doctor(NodeArgs),
    /// Show the connected clients.
    #[command(subcommand)]
    Client(ClientCommand),
    /// Collect a debug bundle, or change log levels at run time.
    #[command(subcommand)]
    Debug(DebugCommand),
    /// Measure the throughput and latency of Ottla or another Kafka cluster.
    ///
    /// Records go to a temporary topic `ottla-bench-…`. Without --rate, the load can slow other clients.
    #[command(subcommand)]
    Bench(BenchCommand),
    /// Show a running cluster's status, health and cost.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// List, drain, undrain or forget brokers, and check a node's readiness.
    #[command(subcommand)]
    Node(NodeCommand),
    /// Show and change the controllers' Raft quorum.
    #[command(subcommand)]
    Quorum(QuorumCommand),
    /// Back up or restore the cluster metadata.
    #[command(subcommand)]
    Controller(ControllerCommand),
    /// List, inspect and verify the cluster's objects.
    #[command(subcommand)]
    Object(StoredObjectCommand),
    /// Manage the job that merges small objects into large ones.
    ///
    /// An extent is a contiguous range of one partition's records inside an object. The level is
    /// the number of merges that the records have been through.
    #[command(subcommand)]
    Merge(MergeCommand),
    /// Manage the job that deletes unreferenced objects (garbage collection).
    ///
    /// An object is condemned once it holds no live records, and due for deletion after
    /// `sweep.condemned_delay`. An orphan was uploaded but never committed.
    #[command(subcommand)]
    Sweep(SweepCommand),
    /// Check the cluster metadata against the objects in the bucket.
    ///
    /// Pass the settings of any node. A single-node cluster may be stopped; its metadata is then
    /// checked for consistency too. Exit 10 if objects are missing or damaged, or if the bucket's
    /// lifecycle rules would lose records.
    ///
    /// The report counts objects as `live` (holding records), `condemned` (unreferenced, awaiting
    /// deletion), `orphans` (uploaded but never committed), `undecided` (uploaded, commit still
    /// possible) and `foreign` (from a writer unknown to this cluster). An extent is a contiguous
    /// range of one partition's records inside an object.
    Fsck(CheckArgs),
    /// Test whether an object store is suitable for Ottla.
    #[command(subcommand)]
    ObjectStore(ObjectStoreCommand),
    /// Print and validate settings.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Save the addresses and credentials of clusters under names.
    ///
    /// Commands select a profile by `--profile` or `OTTLA_PROFILE`. Each is a file in
    /// `~/.config/ottla/profiles` that only its owner can read.
    #[command(subcommand)]
    Profile(ProfileCommand),
    /// List the supported Kafka APIs and versions.
    ApiVersions,
    /// Print a shell completion script.
    Completions {
        /// Shell to generate the script for.
        #[arg(value_enum)]
        shell: Shell,
    },
    /// Print the version and commit.
    Version,
    /// Check the generated reference pages in a source checkout.
    #[command(hide = true)]
    Docs {
        /// Regenerate the pages instead of checking them.
        #[arg(long)]
        write: bool,
        /// Write the man pages into this directory instead.
        #[arg(long, value_name = "DIRECTORY", conflicts_with = "write")]
        man: Option<PathBuf>,
    },
}

fn all_examples() -> Vec<Examples> {
    [
        EXAMPLES,
        server::EXAMPLES,
        topic::EXAMPLES,
        group::EXAMPLES,
        txn::EXAMPLES,
        cut::EXAMPLES,
        job::EXAMPLES,
        schema::EXAMPLES,
        namespace::EXAMPLES,
        alias::EXAMPLES,
        user::EXAMPLES,
        acl::EXAMPLES,
        quota::EXAMPLES,
        apply::EXAMPLES,
        profile::EXAMPLES,
        doctor::EXAMPLES,
        clients::EXAMPLES,
        debug::EXAMPLES,
        bench::EXAMPLES,
        cluster::EXAMPLES,
        cluster::UPGRADE_EXAMPLES,
        node::EXAMPLES,
        quorum::EXAMPLES,
        controller::EXAMPLES,
        object::EXAMPLES,
        merge::EXAMPLES,
        sweep::EXAMPLES,
        fsck::EXAMPLES,
        object_store::EXAMPLES,
        config::EXAMPLES,
    ]
    .into_iter()
    .chain(CLI_FEATURES.iter().map(|feature| feature.examples))
    .flatten()
    .copied()
    .collect()
}

/// The command line with all examples and shared spellings.
fn command() -> Command {
    with_conventions(with_examples(Cli::command(), "ottla", &all_examples()), "ottla")
}

/// The command that the arguments of this process ask for. Ends the process after a wrong usage, or after help.
pub fn parse() -> Cli {
    let mut command = command();
    let words = in_parsing_order(&command, std::env::args_os());
    let matches = command
        .try_get_matches_from_mut(&words)
        .unwrap_or_else(|error| conventions::without_hidden_tip(error, &command, &words).exit());
    if let Some((timeout, scope)) = timeout_of(&matches) {
        DEADLINE.start(timeout, scope);
    }
    Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
}

/// Runs a command to its end.
pub fn run(subcommand: Subcommands) -> Result<(), Failure> {
    match subcommand {
        Subcommands::Server(settings) => server::run_server(settings),
        Subcommands::Topic(command) => topic::run_topic(&command),
        Subcommands::Group(command) => group::run_group(&command),
        Subcommands::Txn(command) => txn::run_txn(&command),
        Subcommands::Cut(command) => cut::run_cut(&command),
        Subcommands::Job(command) => job::run_job(&command),
        Subcommands::Schema(command) => schema::run_schema(&command),
        Subcommands::Namespace(command) => namespace::run_namespace(&command),
        Subcommands::Alias(command) => alias::run_alias(&command),
        Subcommands::User(command) => user::run_user(&command),
        Subcommands::Acl(command) => acl::run_acl(&command),
        Subcommands::Quota(command) => quota::run_quota(&command),
        Subcommands::Feature(FeatureCommands(command)) => command.run(),
        Subcommands::Apply(args) => apply::run_apply(&args),
        Subcommands::Export(args) => apply::run_export(&args),
        Subcommands::Profile(command) => profile::run_profile(&command),
        Subcommands::Doctor(node) => doctor::run_doctor(&node),
        Subcommands::Client(command) => clients::run_client(&command),
        Subcommands::Debug(command) => debug::run_debug(&command),
        Subcommands::Bench(command) => bench::run_bench(&command),
        Subcommands::Cluster(command) => cluster::run_cluster(&command),
        Subcommands::Node(command) => node::run_node(&command),
        Subcommands::Quorum(command) => quorum::run_quorum(&command),
        Subcommands::Controller(command) => controller::run_controller(command),
        Subcommands::Object(command) => object::run_object(command),
        Subcommands::Merge(command) => merge::run_merge(command),
        Subcommands::Sweep(command) => sweep::run_sweep(command),
        Subcommands::Fsck(args) => fsck::run_fsck(args),
        Subcommands::ObjectStore(command) => object_store::run_object_store(command),
        Subcommands::Config(command) => config::run_config(command),
        Subcommands::ApiVersions => print(&api_versions()),
        Subcommands::Completions { shell } => {
            let mut script: Vec<u8> = Vec::new();
            clap_complete::generate(shell, &mut command(), "ottla", &mut script);
            print_bytes(&script).map(drop)
        }
        Subcommands::Version => {
            print(&format!("ottla {} ({})\n", env!("CARGO_PKG_VERSION"), program::THIS.commit))
        }
        Subcommands::Docs { man: Some(directory), .. } => docs::write_man(command(), &directory),
        Subcommands::Docs { write: true, .. } => docs::write(command()),
        Subcommands::Docs { write: false, .. } => docs::check(command()),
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
