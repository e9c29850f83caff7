//! `ottla schema`: the subjects and schemas of a registry, over its HTTP API.

mod compatibility;
mod delete;
mod import;
mod read;
mod register;

use clap::{Args, Subcommand};
use compatibility::CompatibilityArgs;
use delete::DeleteSchemaArgs;
use import::ImportSchemasArgs;
use ottla_cli_kit::args::NodeArgs;
use ottla_cli_kit::examples::Examples;
use ottla_cli_kit::runtime::block_on;
use ottla_cli_kit::target::RegistryFlag;
use ottla_client::failure::Failure;
use ottla_client::registry::RegistryClient;
use read::{GetSchemaArgs, ListSchemasArgs};
use register::{CheckSchemaArgs, RegisterSchemaArgs};

/// The examples in the help of `ottla schema`.
pub const EXAMPLES: &[Examples] = &[
    ("ottla schema", &["ottla schema list"]),
    (
        "ottla schema register",
        &[
            "ottla schema register orders-value --file order.avsc",
            "ottla schema register money --file money.proto --compatibility FULL",
            "ottla schema register invoices-value --file invoice.proto --reference money.proto=money:1",
        ],
    ),
    (
        "ottla schema list",
        &["ottla schema list", "ottla schema list orders-value --deleted -o json"],
    ),
    (
        "ottla schema get",
        &["ottla schema get orders-value --version 1", "ottla schema get --id 1 -o json"],
    ),
    ("ottla schema check", &["ottla schema check orders-value --file order.avsc"]),
    (
        "ottla schema compatibility",
        &[
            "ottla schema compatibility orders-value",
            "ottla schema compatibility orders-value --set FULL_TRANSITIVE",
            "ottla schema compatibility orders-value --clear",
        ],
    ),
    (
        "ottla schema delete",
        &[
            "ottla schema delete invoices-value --version 1 --dry-run",
            "ottla schema delete invoices-value --permanent --yes",
        ],
    ),
    (
        "ottla schema import",
        &[
            "ottla schema import --from http://localhost:8081 --from-user admin --from-password-file admin.password --dry-run",
            "ottla schema import --from-config registry.properties",
        ],
    ),
];

/// The commands about schemas.
#[derive(Debug, Subcommand)]
pub enum SchemaCommand {
    /// Register a schema as the next version of a subject, unless a version has it already.
    Register(RegisterSchemaArgs),
    /// List the subjects, or the versions of one.
    List(ListSchemasArgs),
    /// Print a schema, by its subject, its id or its GUID.
    Get(GetSchemaArgs),
    /// Test whether a subject would accept a schema; exit 1 if it is incompatible.
    Check(CheckSchemaArgs),
    /// Show, set or clear the compatibility level of a subject or a context.
    Compatibility(CompatibilityArgs),
    /// Delete a subject or one version; asks for confirmation.
    ///
    /// A deleted schema stays readable by its id, unless --permanent is given.
    Delete(DeleteSchemaArgs),
    /// Copy a running registry, with its ids and GUIDs; exit 3 if a version has a conflict.
    ///
    /// The source may be Confluent's registry, Karapace or Ottla, and is only read. A second run
    /// copies what is new, and resumes an interrupted one. No version or id is overwritten.
    Import(ImportSchemasArgs),
}

/// The registry that is asked, and the form of the answer.
#[derive(Debug, Args)]
struct RegistryArgs {
    #[command(flatten)]
    node: NodeArgs,
    #[command(flatten)]
    flag: RegistryFlag,
}

impl RegistryArgs {
    async fn client(&self) -> Result<RegistryClient, Failure> {
        Box::pin(self.flag.client(&self.node.address)).await
    }

    /// Connects for a change. A real one prints its target.
    async fn client_for_change(&self, dry_run: bool) -> Result<RegistryClient, Failure> {
        if dry_run {
            self.client().await
        } else {
            self.flag.announced_client(&self.node.address).await
        }
    }
}

/// Parses the name of a subject. An empty one would name the registry itself.
fn subject_name(text: &str) -> Result<String, &'static str> {
    if text.is_empty() { Err("a subject's name is not empty") } else { Ok(text.to_owned()) }
}

/// Runs a command about schemas.
pub fn run_schema(command: &SchemaCommand) -> Result<(), Failure> {
    match command {
        SchemaCommand::Register(args) => block_on(register::register(args)),
        SchemaCommand::List(args) => block_on(read::list(args)),
        SchemaCommand::Get(args) => block_on(read::get(args)),
        SchemaCommand::Check(args) => block_on(register::check(args)),
        SchemaCommand::Compatibility(args) => block_on(compatibility::compatibility(args)),
        SchemaCommand::Delete(args) => block_on(delete::delete(args)),
        SchemaCommand::Import(args) => block_on(import::import(args)),
    }
}
