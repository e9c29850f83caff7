//! `ottla schema register` and `ottla schema check`.

use std::path::PathBuf;

use clap::Args;
use ottla_cli_kit::change_report::ChangeReport;
use ottla_cli_kit::output::{OutputFormat, print, print_json, printable};
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::registry::{RemoteConfig, RemoteReference, RemoteSchema, VersionChoice};
use ottla_operations::schemas::{
    compatibility_level, read_schema_file, register_schema, schema_of_text, schema_type,
};
use ottla_schemas::SchemaFormat;
use serde::Serialize;

use super::{RegistryArgs, subject_name};
use crate::cli::topic::change::print_change;

/// A schema in a file, and its subject.
#[derive(Debug, Args)]
struct SchemaFileArgs {
    /// Subject, such as orders-value. A context goes before it, as in :.test:orders-value.
    #[arg(value_parser = subject_name)]
    subject: String,
    /// File with the schema, or - for standard input.
    #[arg(short, long, value_name = "FILE", alias = "schema")]
    file: PathBuf,
    /// AVRO, PROTOBUF or JSON. The default follows from the text.
    #[arg(long = "type", value_name = "TYPE", value_parser = schema_type, alias = "schema-type")]
    schema_type: Option<SchemaFormat>,
    /// Schema that this one imports under NAME; repeatable. The default version is the latest.
    #[arg(long, value_name = "NAME=SUBJECT[:VERSION]", value_parser = reference)]
    reference: Vec<RemoteReference>,
}

/// The schema that `ottla schema register` registers.
#[derive(Debug, Args)]
pub struct RegisterSchemaArgs {
    #[command(flatten)]
    schema: SchemaFileArgs,
    /// Ignore orders without a meaning, such as that of a JSON Schema's keys.
    #[arg(long)]
    normalize: bool,
    /// Set the subject's level first: NONE, BACKWARD, FORWARD or FULL, the last three also with _TRANSITIVE.
    #[arg(long, value_name = "LEVEL", value_parser = compatibility_level)]
    compatibility: Option<&'static str>,
    #[command(flatten)]
    registry: RegistryArgs,
}

/// The schema that `ottla schema check` tests.
#[derive(Debug, Args)]
pub struct CheckSchemaArgs {
    #[command(flatten)]
    schema: SchemaFileArgs,
    /// Compare with this version alone: a number, or latest.
    #[arg(long, value_name = "VERSION")]
    version: Option<VersionChoice>,
    #[command(flatten)]
    registry: RegistryArgs,
}

#[derive(Serialize)]
struct CompatibilityRow<'a> {
    subject: &'a str,
    compatible: bool,
    reasons: &'a [String],
}

/// Parses `NAME=SUBJECT[:VERSION]`. A subject may have colons, as that of a context does.
fn reference(text: &str) -> Result<RemoteReference, &'static str> {
    let split =
        text.split_once('=').filter(|(name, target)| !name.is_empty() && !target.is_empty());
    let (name, target) = split.ok_or("expected NAME=SUBJECT or NAME=SUBJECT:VERSION")?;
    let numbered = target
        .rsplit_once(':')
        .and_then(|(subject, version)| Some((subject, version.parse().ok()?)));
    let (subject, version) = match numbered {
        Some((subject, VersionChoice::Number(number))) => (subject, number),
        Some((subject, VersionChoice::Latest)) => (subject, -1),
        None => (target, -1),
    };
    Ok(RemoteReference { name: name.to_owned(), subject: subject.to_owned(), version })
}

impl SchemaFileArgs {
    fn read(&self) -> Result<RemoteSchema, Failure> {
        let schema = schema_of_text(read_schema_file(&self.file)?, self.schema_type);
        Ok(RemoteSchema { references: self.reference.clone(), ..schema })
    }
}

/// Registers a schema, and prints its version and id.
pub async fn register(args: &RegisterSchemaArgs) -> Result<(), Failure> {
    let subject = &args.schema.subject;
    let schema = args.schema.read()?;
    let registry = args.registry.client_for_change(false).await?;
    let mut has_new_level = false;
    if let Some(level) = args.compatibility {
        // An invalid schema must leave the level as it is.
        Box::pin(registry.parse(&schema, subject)).await?;
        has_new_level =
            registry.config(subject).await?.get("compatibility").is_none_or(|own| own != level);
        let config = RemoteConfig::from_iter([("compatibility".to_owned(), level.into())]);
        registry.set_config(subject, &config).await?;
    }
    let registered = Box::pin(register_schema(&registry, subject, &schema, args.normalize)).await;
    let registered = registered.map_err(|failure| match has_new_level {
        true => {
            failure.with_advice("the subject has the new level").with_kind(FailureKind::Partial)
        }
        false => failure,
    })?;
    let place = format!("version {} of {subject}, with id {}", registered.version, registered.id);
    let change = match (registered.is_new, has_new_level) {
        (true, _) => {
            ChangeReport::done("register", subject).saying(format!("registered as {place}"))
        }
        (false, true) => ChangeReport::done("register", subject)
            .saying(format!("already {place}; the level was set")),
        (false, false) => ChangeReport::unchanged(
            "register",
            subject,
            format!("already {place}; nothing was changed"),
        ),
    };
    print_change(change, registered, "", args.registry.node.output)
}

/// Prints the verdict with its reasons. Fails if the schema is incompatible.
pub async fn check(args: &CheckSchemaArgs) -> Result<(), Failure> {
    let subject = &args.schema.subject;
    let schema = args.schema.read()?;
    let verdict = args.registry.client().await?.check(subject, &schema, args.version).await?;
    let row =
        CompatibilityRow { subject, compatible: verdict.is_compatible, reasons: &verdict.messages };
    match args.registry.node.output {
        OutputFormat::Json => print_json("SchemaCompatibility", &[row])?,
        OutputFormat::Table if row.compatible => print("compatible\n")?,
        OutputFormat::Table => {
            print(&row.reasons.iter().map(|reason| printable(reason) + "\n").collect::<String>())?;
        }
    }
    match verdict.is_compatible {
        true => Ok(()),
        false => {
            Err(Failure::new(printable(&format!("the schema is incompatible with {subject}"))))
        }
    }
}
