//! `ottla schema list` and `ottla schema get`.

use clap::Args;
use ottla_cli_kit::output::cell;
use ottla_cli_kit::output::{OutputFormat, print, print_json, print_rows};
use ottla_client::failure::Failure;
use ottla_client::registry::{RemoteSchema, RemoteVisibility, VersionChoice};
use ottla_operations::schemas::{list_subjects, list_versions};
use ottla_schemas::SchemaKey;
use serde::Serialize;
use uuid::Uuid;

use super::{RegistryArgs, subject_name};

/// The subjects or versions that `ottla schema list` shows.
#[derive(Debug, Args)]
pub struct ListSchemasArgs {
    /// Subject whose versions are listed.
    #[arg(value_parser = subject_name)]
    subject: Option<String>,
    /// List only the subjects whose names begin with this text, such as the context :.test:.
    #[arg(long, value_name = "TEXT", conflicts_with = "subject")]
    prefix: Option<String>,
    /// Include soft-deleted subjects and versions.
    #[arg(long)]
    deleted: bool,
    #[command(flatten)]
    registry: RegistryArgs,
}

/// The schema that `ottla schema get` prints.
#[derive(Debug, Args)]
pub struct GetSchemaArgs {
    /// Subject. With --id, it selects the context.
    #[arg(value_parser = subject_name, required_unless_present_any = ["id", "guid"])]
    subject: Option<String>,
    /// Version of the subject: a number, or latest. The default is latest.
    #[arg(long, value_name = "VERSION", conflicts_with_all = ["id", "guid"])]
    version: Option<VersionChoice>,
    /// Schema id, as records carry it.
    #[arg(long, value_name = "ID", conflicts_with = "guid")]
    id: Option<i32>,
    /// Schema GUID, as the headers of records carry it.
    #[arg(long, value_name = "GUID")]
    guid: Option<Uuid>,
    /// Also find a soft-deleted version.
    #[arg(long)]
    deleted: bool,
    #[command(flatten)]
    registry: RegistryArgs,
}

#[derive(Default, Serialize)]
struct SchemaRow {
    subject: Option<String>,
    version: Option<i32>,
    id: Option<i32>,
    guid: Option<String>,
    #[serde(flatten)]
    content: RemoteSchema,
}

fn visibility(with_deleted: bool) -> RemoteVisibility {
    if with_deleted { RemoteVisibility::WithDeleted } else { RemoteVisibility::Live }
}

fn state(is_deleted: bool) -> String {
    if is_deleted { "deleted" } else { "live" }.to_owned()
}

/// Prints the subjects, or the versions of one.
pub async fn list(args: &ListSchemasArgs) -> Result<(), Failure> {
    let registry = args.registry.client().await?;
    let is_json = args.registry.node.output == OutputFormat::Json;
    if let Some(subject) = &args.subject {
        let rows = list_versions(&registry, subject, visibility(args.deleted)).await?;
        if is_json {
            return print_json("SchemaVersion", &rows);
        }
        let cells = rows.into_iter().map(|row| {
            [
                row.version.to_string(),
                row.id.to_string(),
                row.schema_type,
                cell(row.guid),
                state(row.deleted),
            ]
        });
        return print_rows([">VERSION", ">ID", "TYPE", "GUID", "STATE"], cells);
    }
    let prefix = args.prefix.as_deref().unwrap_or_default();
    let rows = list_subjects(&registry, prefix, visibility(args.deleted)).await?;
    if is_json {
        return print_json("Subject", &rows);
    }
    let cells = rows.into_iter().map(|row| {
        let versions = row.versions.len().to_string();
        [
            row.subject,
            row.schema_type,
            versions,
            cell(row.versions.last()),
            row.id.to_string(),
            cell(row.compatibility),
            state(row.deleted),
        ]
    });
    print_rows(["SUBJECT", "TYPE", ">VERSIONS", ">LATEST", ">ID", "COMPATIBILITY", "STATE"], cells)
}

/// Prints the text of a schema, or all about it in JSON.
pub async fn get(args: &GetSchemaArgs) -> Result<(), Failure> {
    let registry = args.registry.client().await?;
    let by_guid = args.guid.map(|guid| SchemaKey::Guid(guid.into_bytes()));
    let row = match args.id.map(SchemaKey::Id).or(by_guid) {
        Some(key) => SchemaRow {
            id: args.id,
            guid: args.guid.map(|guid| guid.to_string()),
            content: registry.schema(key, args.subject.as_deref()).await?,
            ..SchemaRow::default()
        },
        None => {
            let subject = args.subject.as_deref().expect("the parser demands a subject or a key");
            let version = args.version.unwrap_or(VersionChoice::Latest);
            let found = registry.version(subject, version, visibility(args.deleted)).await?;
            SchemaRow {
                subject: Some(found.subject),
                version: Some(found.version),
                id: Some(found.id),
                guid: found.guid,
                content: found.content,
            }
        }
    };
    match args.registry.node.output {
        OutputFormat::Json => print_json("Schema", &[row]),
        OutputFormat::Table => print(&format!("{}\n", row.content.schema.trim_end())),
    }
}
