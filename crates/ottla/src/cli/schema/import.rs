//! `ottla schema import`.
//!
//! The source has a context of its own, so no credential of one registry reaches the other.

use std::fmt;
use std::path::PathBuf;

use clap::Args;
use ottla_cli_kit::deadline::DEADLINE;
use ottla_cli_kit::output::{
    OutputFormat, counted, print, print_error, print_json_with, print_rows, printable,
};
use ottla_cli_kit::progress::with_progress;
use ottla_cli_kit::prompts::{ask, has_terminal, read_secret};
use ottla_client::context::ClientContext;
use ottla_client::credentials::{
    ClientOptions, ClientProperty, ConnectionSecurity, RegistryClientOptions,
};
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::registry::{RegistryClient, RegistryUrl};
use ottla_operations::schemas::{ImportOptions, SchemaImportReport, import_registry};
use serde::Serialize;

use super::RegistryArgs;

/// The arguments of `ottla schema import`.
#[derive(Debug, Args)]
pub struct ImportSchemasArgs {
    #[command(flatten)]
    source: ImportSourceArgs,
    /// Copy only the settings of subjects, and not the compatibility and the mode of the registry and its contexts.
    #[arg(long)]
    keep_global_settings: bool,
    /// Compare both registries and show the conflicts, without changing anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    registry: RegistryArgs,
}

/// The registry that is copied.
#[derive(Args)]
struct ImportSourceArgs {
    /// URL of the registry to copy.
    #[arg(long, value_name = "URL,…", required_unless_present = "from_config", aliases = ["source", "from-url"])]
    from: Option<String>,
    /// User or API key of that registry. A terminal is asked for a missing password.
    #[arg(long, value_name = "NAME")]
    from_user: Option<String>,
    /// File with its password or API secret, or - for standard input.
    #[arg(long, value_name = "FILE", requires = "from_user")]
    from_password_file: Option<PathBuf>,
    /// File with a bearer token of that registry, or - for standard input.
    #[arg(long, value_name = "FILE", conflicts_with = "from_user")]
    from_token_file: Option<PathBuf>,
    /// Trusted certificates of that registry. The default is the system's authorities.
    #[arg(long, value_name = "FILE")]
    from_tls_ca: Option<String>,
    /// Properties of its clients: schema.registry.url, basic.auth.user.info and schema.registry.ssl.*.
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
}

/// A URL may have a password.
impl fmt::Debug for ImportSourceArgs {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("ImportSourceArgs")
            .field("has_url", &self.from.is_some())
            .field("from_user", &self.from_user)
            .field("from_password_file", &self.from_password_file)
            .field("from_token_file", &self.from_token_file)
            .field("from_tls_ca", &self.from_tls_ca)
            .field("from_config", &self.from_config)
            .finish()
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ImportSummary<'a> {
    dry_run: bool,
    #[serde(flatten)]
    report: &'a SchemaImportReport,
    conflicts: usize,
}

impl ImportSourceArgs {
    fn client(&self) -> Result<RegistryClient, Failure> {
        let mut flags = ClientOptions::default();
        flags.set(ClientProperty::RegistryUrl, self.from.as_deref().unwrap_or_default());
        flags.set(ClientProperty::RegistryTrust, self.from_tls_ca.as_deref().unwrap_or_default());
        if let Some(user) = &self.from_user {
            flags.set(
                ClientProperty::RegistryUserInfo,
                &format!("{user}:{}", self.password_of(user)?),
            );
        }
        if let Some(path) = &self.from_token_file {
            flags.set(
                ClientProperty::RegistryToken,
                read_secret(path, "Token of the source")?.trim(),
            );
        }
        let file = self.from_config.as_deref().map(ClientOptions::read).transpose()?;
        let options = RegistryClientOptions::of(&file.unwrap_or_default().below(&flags));
        let missing =
            || Failure::of_usage("pass --from, or set schema.registry.url in --from-config");
        let urls = RegistryUrl::parse_list(options.urls.as_deref().ok_or_else(missing)?)?;
        let context =
            ClientContext::new(ConnectionSecurity::default(), DEADLINE.clone(), print_error);
        RegistryClient::new(&context, urls, &options, false)
    }

    fn password_of(&self, user: &str) -> Result<String, Failure> {
        let prompt = format!("Password of {user} in the source");
        match &self.from_password_file {
            Some(path) => read_secret(path, &prompt),
            None if has_terminal() => ask(&prompt),
            None => Err(Failure::of_usage("--from-user needs --from-password-file")),
        }
    }
}

/// Copies a registry, and prints the counts and the conflicts.
pub async fn import(args: &ImportSchemasArgs) -> Result<(), Failure> {
    let source = args.source.client()?;
    let target = args.registry.client_for_change(args.dry_run).await?;
    let options =
        ImportOptions { dry_run: args.dry_run, keeps_global_settings: args.keep_global_settings };
    let report = with_progress(import_registry(&source, &target, options)).await?;
    for warning in &report.warnings {
        print_error(&printable(&format!("warning: {warning}")));
    }
    let conflicts = report.conflicts.len();
    match args.registry.node.output {
        OutputFormat::Json => {
            let summary = ImportSummary { dry_run: args.dry_run, report: &report, conflicts };
            print_json_with("ImportConflict", &report.conflicts, "result", &summary)?;
        }
        OutputFormat::Table => print_report(&report, args.dry_run)?,
    }
    if conflicts == 0 {
        return Ok(());
    }
    let failure = Failure::new(format!("{} cannot be copied", counted(conflicts, "version")));
    Err(failure
        .with_advice("see docs/operations/schemas.md#conflicts")
        .with_kind(FailureKind::Partial))
}

fn print_report(report: &SchemaImportReport, dry_run: bool) -> Result<(), Failure> {
    if !report.conflicts.is_empty() {
        let rows = report.conflicts.iter().map(|conflict| {
            [
                conflict.subject.clone(),
                conflict.version.to_string(),
                conflict.id.to_string(),
                conflict.reason.clone(),
            ]
        });
        print_rows(["SUBJECT", ">VERSION", ">ID", "CONFLICT"], rows)?;
    }
    let SchemaImportReport { copied, present, deleted, .. } = report;
    let source = format!(
        "{} of {}",
        counted(report.versions, "version"),
        counted(report.subjects, "subject")
    );
    let settings = counted(report.settings, "setting");
    print(&match dry_run {
        true => format!(
            "{source}: {copied} to copy, {present} already there, {deleted} to delete; {settings} to change; nothing was changed\n"
        ),
        false => format!(
            "{source}: {copied} copied and verified, {present} already there, {deleted} deleted; {settings} changed\n"
        ),
    })
}
