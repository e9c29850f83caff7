//! The settings of a new instance. As in Confluent's proxy, each may be a string, and unknown ones are ignored.

use std::time::Duration;

use ottla_http_server::HttpResult;
use ottla_service::{IsolationLevel, OffsetTarget};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::errors::{INVALID_SETTING, failure, quoted};
use crate::formats::{EmbeddedFormat, RecordFormats};
use crate::limits::{INSTANCE_NAME_BYTES_MAX, POLL_WAIT_DEFAULT};
use crate::reading::wait_of;

/// A new consumer instance.
#[derive(Default, Deserialize, JsonSchema)]
pub struct NewInstanceV2 {
    /// Unique among the user's instances in the group. By default a random one.
    name: Option<String>,
    /// An older spelling of `name`.
    id: Option<String>,
    /// binary (the default), json, string, avro, protobuf, jsonschema or cloudevents.
    format: Option<InstanceSettingValue>,
    /// The format of keys. By default that of values.
    #[serde(rename = "key.format")]
    key_format: Option<InstanceSettingValue>,
    /// latest (the default), earliest or none.
    #[serde(rename = "auto.offset.reset")]
    reset: Option<InstanceSettingValue>,
    /// Whether a poll or a deletion commits the records of the last poll; true by default.
    #[serde(rename = "auto.commit.enable", alias = "enable.auto.commit")]
    commits: Option<InstanceSettingValue>,
    /// The wait of a poll without a `timeout`; 1,000 by default.
    #[serde(rename = "consumer.request.timeout.ms")]
    wait_ms: Option<InstanceSettingValue>,
    /// A number without effect: a poll returns as soon as it has a record.
    #[serde(rename = "fetch.min.bytes")]
    bytes_min: Option<InstanceSettingValue>,
    /// read_uncommitted (the default) or read_committed.
    #[serde(rename = "isolation.level")]
    isolation: Option<InstanceSettingValue>,
}

/// The value of a setting.
#[derive(Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a string, an integer or a boolean")]
enum InstanceSettingValue {
    Text(String),
    Number(i64),
    Flag(bool),
}

/// The valid settings of an instance.
#[derive(Clone, Copy, Debug)]
pub struct InstanceSettings {
    pub formats: RecordFormats,
    /// The position without a committed offset, or with one that is out of range; `None` is an error.
    pub reset: Option<OffsetTarget>,
    pub commits_automatically: bool,
    pub wait: Duration,
    pub isolation: IsolationLevel,
}

/// Reads a setting, whatever its case.
fn parse<T>(
    name: &str,
    sent: Option<&InstanceSettingValue>,
    expected: &str,
    read: impl Fn(&str) -> Option<T>,
) -> HttpResult<Option<T>> {
    let text = match sent {
        None => return Ok(None),
        Some(InstanceSettingValue::Text(text)) => text.trim().to_ascii_lowercase(),
        Some(InstanceSettingValue::Number(number)) => number.to_string(),
        Some(InstanceSettingValue::Flag(flag)) => flag.to_string(),
    };
    let invalid =
        || failure(INVALID_SETTING, format!("{name} is {}; use {expected}", quoted(&text)));
    read(&text).map(Some).ok_or_else(invalid)
}

impl NewInstanceV2 {
    /// The name that the client has chosen.
    pub fn name(&self) -> HttpResult<Option<&str>> {
        match self.name.as_deref().or(self.id.as_deref()) {
            // Clients remove the last two from a path.
            Some(name)
                if name.len() > INSTANCE_NAME_BYTES_MAX || matches!(name, "" | "." | "..") =>
            {
                let message =
                    format!("a name has 1 to {INSTANCE_NAME_BYTES_MAX} bytes, and is not . or ..");
                Err(failure(INVALID_SETTING, message))
            }
            name => Ok(name),
        }
    }

    pub fn settings(&self) -> HttpResult<InstanceSettings> {
        let formats = "binary, json, string, avro, protobuf, jsonschema or cloudevents";
        let format = parse("format", self.format.as_ref(), formats, EmbeddedFormat::from_name)?;
        let key_format =
            parse("key.format", self.key_format.as_ref(), formats, EmbeddedFormat::from_name)?;
        let reset_of = |text: &str| match text {
            "earliest" => Some(Some(OffsetTarget::Earliest)),
            "latest" => Some(Some(OffsetTarget::Latest)),
            "none" => Some(None),
            _ => None,
        };
        let reset =
            parse("auto.offset.reset", self.reset.as_ref(), "earliest, latest or none", reset_of)?;
        let flag_of = |text: &str| text.parse::<bool>().ok();
        let commits = parse("auto.commit.enable", self.commits.as_ref(), "true or false", flag_of)?;
        let number_of = |text: &str| text.parse::<i64>().ok();
        let wait_ms =
            parse("consumer.request.timeout.ms", self.wait_ms.as_ref(), "a number", number_of)?;
        parse("fetch.min.bytes", self.bytes_min.as_ref(), "a number", number_of)?;
        let level_of = |text: &str| match text {
            "read_committed" => Some(IsolationLevel::ReadCommitted),
            "read_uncommitted" => Some(IsolationLevel::ReadUncommitted),
            _ => None,
        };
        let levels = "read_committed or read_uncommitted";
        let isolation = parse("isolation.level", self.isolation.as_ref(), levels, level_of)?;
        Ok(InstanceSettings {
            formats: RecordFormats::new(key_format, format),
            reset: reset.unwrap_or(Some(OffsetTarget::Latest)),
            commits_automatically: commits.unwrap_or(true),
            wait: wait_of(wait_ms).unwrap_or(POLL_WAIT_DEFAULT),
            isolation: isolation.unwrap_or_default(),
        })
    }
}
