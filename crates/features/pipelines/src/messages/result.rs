//! The results of workers. Any bytes may be in their topics.

use std::borrow::Cow;
use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use ottla_model::printable;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::LogRecord;
use crate::definition::StageOutput;

/// The value of a result.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ResultFields<'a> {
    task: Option<String>,
    #[serde(borrow)]
    outputs: Option<BTreeMap<String, &'a RawValue>>,
    outputs_base64: Option<BTreeMap<String, String>>,
    keys: Option<BTreeMap<String, Option<String>>>,
    #[serde(borrow)]
    error: Option<&'a RawValue>,
    retry: Option<bool>,
    started: Option<bool>,
}

/// A record of a result topic.
pub(crate) struct WorkerResult<'a> {
    /// The text that should be the token of its task.
    pub token: Cow<'a, str>,
    fields: Result<ResultFields<'a>, String>,
}

/// The meaning of a valid result.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum WorkerReport<'a> {
    Started,
    /// In the order of their declaration.
    Outputs(Vec<ReportedOutput<'a>>),
    Error {
        reason: String,
        may_retry: bool,
    },
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ReportedOutput<'a> {
    pub is_json: bool,
    pub value: Cow<'a, [u8]>,
    /// `None`: the key of the source record.
    pub key: Option<Option<Bytes>>,
}

impl<'a> WorkerResult<'a> {
    pub fn read(record: &'a LogRecord) -> Self {
        #[derive(Deserialize)]
        struct TokenField {
            task: String,
        }
        let value = record.value.as_deref().unwrap_or_default();
        // The parser would also accept a list of the fields.
        let mut fields = match value.trim_ascii_start().first() {
            Some(b'{') => serde_json::from_slice::<ResultFields<'a>>(value)
                .map_err(|error| format!("the result is invalid: {:.300}", error.to_string())),
            _ => Err("the result is no JSON object".to_owned()),
        };
        let named = match &mut fields {
            Ok(fields) => fields.task.take().filter(|task| !task.is_empty()),
            Err(_) => serde_json::from_slice::<TokenField>(value).ok().map(|field| field.task),
        };
        let key = str::from_utf8(record.key.as_deref().unwrap_or_default()).unwrap_or_default();
        let token = named.map_or(Cow::Borrowed(key.trim_matches(['"', '\\'])), Cow::Owned);
        Self { token, fields }
    }

    /// Whether it only reports the start of its task.
    pub fn is_start(&self) -> bool {
        self.report(&[]) == Ok(WorkerReport::Started)
    }

    /// Its meaning for a stage with these outputs, or the reason of its refusal.
    pub fn report(&self, declared: &[StageOutput]) -> Result<WorkerReport<'a>, String> {
        let fields = self.fields.as_ref().map_err(String::clone)?;
        let has_outputs = fields.outputs.is_some() || fields.outputs_base64.is_some();
        // Some languages write a zero value for each field that a worker has not set.
        let has_zero_values = fields.error.is_some_and(|error| error.get() == "\"\"")
            && (has_outputs || fields.started == Some(true));
        if let Some(error) = fields.error.filter(|_| !has_zero_values) {
            let reason =
                serde_json::from_str(error.get()).unwrap_or_else(|_| error.get().to_owned());
            return Ok(WorkerReport::Error { reason, may_retry: fields.retry != Some(false) });
        }
        match fields.started {
            Some(true) if !has_outputs => Ok(WorkerReport::Started),
            Some(false) if !has_outputs => Err("`started` of a result can only be true".to_owned()),
            _ if fields.retry.is_some_and(|retry| retry || !has_outputs) && !has_zero_values => {
                Err("the result has `retry` without `error`".to_owned())
            }
            _ => fields.outputs(declared).map(WorkerReport::Outputs),
        }
    }
}

impl<'a> ResultFields<'a> {
    fn outputs(&self, declared: &[StageOutput]) -> Result<Vec<ReportedOutput<'a>>, String> {
        let json_names = self.outputs.iter().flat_map(BTreeMap::keys);
        let binary_names = self.outputs_base64.iter().flat_map(BTreeMap::keys);
        let key_names = self.keys.iter().flat_map(BTreeMap::keys);
        let mut names = json_names.chain(binary_names).chain(key_names);
        if let Some(name) = names.find(|name| declared.iter().all(|output| output.name != **name)) {
            let known: Vec<&str> = declared.iter().map(|output| &*output.name).collect();
            return Err(format!(
                "the result has the undeclared output \"{}\"; the stage declares [{}]",
                printable(&name[..name.floor_char_boundary(60)]),
                known.join(", ")
            ));
        }
        declared.iter().map(|output| self.output(&output.name)).collect()
    }

    fn output(&self, name: &str) -> Result<ReportedOutput<'a>, String> {
        let json = self.outputs.as_ref().and_then(|outputs| outputs.get(name).copied());
        let binary = self.outputs_base64.as_ref().and_then(|outputs| outputs.get(name));
        let value = match (json, binary) {
            (Some(json), None) => Cow::Borrowed(json.get().as_bytes()),
            (None, Some(text)) => {
                let decoded = STANDARD.decode(text);
                decoded.map_err(|error| format!("the output {name} is no base64: {error}"))?.into()
            }
            (None, None) => return Err(format!("the result is missing the output {name}")),
            (Some(_), Some(_)) => return Err(format!("the result has the output {name} twice")),
        };
        let key = self.keys.as_ref().and_then(|keys| keys.get(name));
        let key = key.map(|key| key.clone().map(Bytes::from));
        Ok(ReportedOutput { is_json: json.is_some(), value, key })
    }
}
