//! `ottla topic produce --encode`: JSON as keys and values of registered schemas.

use bytes::Bytes;
use clap::Args;
use ottla_cli_kit::target::{NodeAddress, RegistryFlag};
use ottla_client::failure::Failure;
use ottla_client::registry::{RegistryClient, VersionChoice};
use ottla_schemas::{Schema, SchemaFormat, SchemaKey, framing};

/// The schemas of produced records.
#[derive(Clone, Debug, Args)]
pub struct EncodeArgs {
    /// Encode JSON values by the latest schema of the subject TOPIC-value, and keys by that of
    /// TOPIC-key if it exists.
    #[arg(long)]
    encode: bool,
    /// Encode JSON values by this schema: an id, a subject, or `SUBJECT@VERSION`.
    #[arg(long, value_name = "SCHEMA", value_parser = schema_choice, alias = "schema-id")]
    value_schema: Option<SchemaChoice>,
    /// The same for keys.
    #[arg(long, value_name = "SCHEMA", value_parser = schema_choice, alias = "schema-key-id")]
    key_schema: Option<SchemaChoice>,
    /// Protobuf message of the values [default: the schema's first]
    #[arg(long, value_name = "NAME", alias = "schema-type")]
    value_message: Option<String>,
    /// The same for keys.
    #[arg(long, value_name = "NAME", alias = "schema-key-type")]
    key_message: Option<String>,
    #[command(flatten)]
    registry: RegistryFlag,
}

/// A schema as a flag names it.
#[derive(Clone, Debug, PartialEq, Eq)]
enum SchemaChoice {
    Id(i32),
    /// Without a version, the latest.
    Subject {
        name: String,
        version: Option<i32>,
    },
}

fn schema_choice(text: &str) -> Result<SchemaChoice, &'static str> {
    if let Ok(id) = text.parse() {
        return Ok(SchemaChoice::Id(id));
    }
    let (name, version) = match text.rsplit_once('@') {
        Some((name, "latest")) => (name, None),
        Some((name, number)) if number.parse::<i32>().is_ok() => (name, number.parse().ok()),
        _ => (text, None),
    };
    if name.is_empty() {
        return Err("expected an id, a subject, or SUBJECT@VERSION");
    }
    Ok(SchemaChoice::Subject { name: name.to_owned(), version })
}

/// Encodes keys and values. A side without a schema stays as it is.
#[derive(Default)]
pub struct LineEncoder {
    key: Option<SideEncoder>,
    value: Option<SideEncoder>,
}

struct SideEncoder {
    id: i32,
    schema: Schema,
    message: Option<String>,
}

impl EncodeArgs {
    /// Reads the schemas that the flags name. Without such a flag it sends no request.
    pub async fn encoder(
        &self,
        address: &NodeAddress,
        topic: &str,
        has_keys: bool,
    ) -> Result<LineEncoder, Failure> {
        if self.key_schema.is_some() && !has_keys {
            return Err(Failure::of_usage("--key-schema needs --key-separator"));
        }
        let mut encoder = LineEncoder::default();
        if self.encode || self.value_schema.is_some() || self.key_schema.is_some() {
            let registry = self.registry.client(address).await?;
            let subject = format!("{topic}-value");
            if self.encode || self.value_schema.is_some() {
                encoder.value = Some(read(&registry, self.value_schema.as_ref(), &subject).await?);
            }
            let subject = format!("{topic}-key");
            if has_keys && (self.encode || self.key_schema.is_some()) {
                encoder.key = match read(&registry, self.key_schema.as_ref(), &subject).await {
                    Err(failure) if failure.is_not_found() && self.key_schema.is_none() => None,
                    read => Some(read?),
                };
            }
        }
        choose_message(&mut encoder.value, self.value_message.as_deref(), "value")?;
        choose_message(&mut encoder.key, self.key_message.as_deref(), "key")?;
        Ok(encoder)
    }
}

/// The chosen schema, or else the latest of the topic's own subject.
async fn read(
    registry: &RegistryClient,
    choice: Option<&SchemaChoice>,
    own_subject: &str,
) -> Result<SideEncoder, Failure> {
    let found = match choice {
        Some(&SchemaChoice::Id(id)) => {
            let schema = registry.parsed(SchemaKey::Id(id), Some(own_subject)).await?;
            return Ok(SideEncoder { id, schema, message: None });
        }
        Some(SchemaChoice::Subject { name, version }) => {
            let version = version.map_or(VersionChoice::Latest, VersionChoice::Number);
            registry.parsed_version(name, version).await?
        }
        None => match registry.parsed_version(own_subject, VersionChoice::Latest).await {
            Err(failure) if failure.is_not_found() => {
                let advice = "add a schema with `ottla schema register`, or name another subject \
                              with --value-schema, such as that of an alias's topic";
                return Err(failure.with_advice(advice));
            }
            found => found?,
        },
    };
    Ok(SideEncoder { id: found.id, schema: found.schema, message: None })
}

fn choose_message(
    encoder: &mut Option<SideEncoder>,
    message: Option<&str>,
    side: &str,
) -> Result<(), Failure> {
    let Some(message) = message else { return Ok(()) };
    let encoder = encoder.as_mut().filter(|side| side.schema.format() == SchemaFormat::Protobuf);
    let encoder = encoder.ok_or_else(|| {
        let reason = format!("--{side}-message needs a Protobuf schema; see --{side}-schema");
        Failure::of_usage(&reason)
    })?;
    encoder.message = Some(message.to_owned());
    Ok(())
}

impl LineEncoder {
    /// The key to store, or the reason why the schema refuses it.
    pub fn key(&self, text: Bytes) -> Result<Bytes, String> {
        encode(self.key.as_ref(), text, "key")
    }

    /// The same for a value.
    pub fn value(&self, text: Bytes) -> Result<Bytes, String> {
        encode(self.value.as_ref(), text, "value")
    }
}

fn encode(encoder: Option<&SideEncoder>, text: Bytes, side: &str) -> Result<Bytes, String> {
    let Some(SideEncoder { id, schema, message }) = encoder else { return Ok(text) };
    let json = str::from_utf8(&text).map_err(|_| format!("the {side} is not UTF-8"))?;
    let encoded = framing::encode(schema, *id, json, message.as_deref());
    encoded
        .map(Bytes::from)
        .map_err(|error| format!("the {side} does not fit schema {id}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schema_is_named_by_id_subject_or_version() {
        let subject = |name: &str, version| SchemaChoice::Subject { name: name.into(), version };
        assert_eq!(schema_choice("7"), Ok(SchemaChoice::Id(7)));
        assert_eq!(schema_choice("7@latest"), Ok(subject("7", None)));
        assert_eq!(schema_choice(":.eu:a@b"), Ok(subject(":.eu:a@b", None)));
        assert_eq!(schema_choice("a@b@2"), Ok(subject("a@b", Some(2))));
        assert!(schema_choice("@1").is_err());
    }
}
