//! The flags that define a link.

use std::path::PathBuf;

use clap::Args;
use ottla_cli_kit::output::print_error;
use ottla_cli_kit::prompts::TerminalPrompts;
use ottla_client::credentials::ClientOptions;
use ottla_client::failure::Failure;
use ottla_config::{ByteSize, parse_size};

use crate::{LinkDefinition, LinkSettings};

/// The source of a link, and the things that it copies.
#[derive(Debug, Args)]
pub struct LinkFlags {
    /// Brokers of the source, as the nodes of this cluster reach them.
    #[arg(long, value_name = "HOST:PORT,…", required = true, value_delimiter = ',')]
    source: Vec<String>,
    /// Kafka client.properties for the source. The link stores its secrets encrypted, and the contents of its files.
    #[arg(long, value_name = "FILE")]
    source_config: Option<PathBuf>,
    /// One entry of such a file; repeatable.
    #[arg(long, value_name = "KEY=VALUE")]
    source_option: Vec<String>,
    /// Copy the topics whose whole name matches; repeatable. The default is all but the internal ones.
    #[arg(long, value_name = "REGEX")]
    topic: Vec<String>,
    /// Leave out the topics whose whole name matches; repeatable.
    #[arg(long, value_name = "REGEX")]
    exclude_topic: Vec<String>,
    /// Copy the offsets of the groups whose whole name matches; repeatable. The default is all, and none with --prefix.
    #[arg(long, value_name = "REGEX")]
    group: Vec<String>,
    /// Leave out the groups whose whole name matches; repeatable.
    #[arg(long, value_name = "REGEX")]
    exclude_group: Vec<String>,
    /// Put this before the name of each topic here. Such a link takes no mirrors, so two sites can mirror each other.
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
    /// Copy the ACLs too.
    #[arg(long)]
    acls: bool,
    /// Copy the quotas too.
    #[arg(long)]
    quotas: bool,
    /// Copy the schemas of this registry of the source, with their ids.
    #[arg(long, value_name = "URL")]
    schema_registry: Option<String>,
    /// Delete records here when the source deletes them, as the repartition topics of Kafka Streams need.
    #[arg(long)]
    log_start: bool,
    /// Copy at most SIZE in a second, such as 10MiB. One broker then copies all.
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    rate: Option<ByteSize>,
}

impl LinkFlags {
    /// The definition, with the contents of the files that its client options name.
    pub fn definition(&self, name: &str) -> Result<LinkDefinition, Failure> {
        let settings = LinkSettings {
            source: self.source.clone(),
            topics: self.topic.clone(),
            exclude_topics: self.exclude_topic.clone(),
            groups: self.group.clone(),
            exclude_groups: self.exclude_group.clone(),
            prefix: self.prefix.clone().unwrap_or_default(),
            acls: self.acls,
            quotas: self.quotas,
            schema_registry: self.schema_registry.clone(),
            rate: self.rate.map(|rate| rate.0),
            log_start: self.log_start,
        };
        let client = self.client_options()?.portable(&TerminalPrompts)?;
        Ok(LinkDefinition { name: name.to_owned(), settings, client })
    }

    fn client_options(&self) -> Result<ClientOptions, Failure> {
        let mut given = ClientOptions::default();
        for entry in &self.source_option {
            let (key, value) = entry
                .split_once('=')
                .ok_or_else(|| Failure::of_usage("--source-option takes KEY=VALUE"))?;
            if !given.add(key, value).map_err(|reason| Failure::of_usage(&reason))? {
                return Err(Failure::of_usage(&format!(
                    "--source-option {key} is not supported; see docs/security/cli.md"
                )));
            }
        }
        if given.has_secret() {
            print_error(
                "warning: other users of this machine can see a secret in an argument; prefer \
                 --source-config",
            );
        }
        let of_file = self.source_config.as_deref().map(ClientOptions::read).transpose()?;
        Ok(of_file.unwrap_or_default().below(&given))
    }
}
