//! Messages by their fields, made from their debug texts.

use std::collections::BTreeMap;

/// Fields that differ between any two servers, or between two runs.
const NOT_COMPARED: [&str; 33] = [
    "broker_port",
    "cluster_id",
    "controller_id",
    "endpoint_information_epoch",
    "expiry_timestamp",
    "expiry_timestamp_ms",
    "finalized_features_epoch",
    "hmac",
    "host",
    "host_name",
    "issue_timestamp",
    "issue_timestamp_ms",
    "last_caught_up_timestamp",
    "last_fetch_timestamp",
    "last_timestamp",
    "leader_epoch",
    "listeners",
    "log_dir",
    "log_end_offset",
    "max_timestamp",
    "max_timestamp_ms",
    "member_id",
    "offset_lag",
    "port",
    "producer_id",
    "replica_directory_id",
    "size",
    "throttle_time_ms",
    "token_id",
    "topic_id",
    "total_bytes",
    "transaction_start_time_ms",
    "usable_bytes",
];
/// Texts for people. Their words do not count, but a client may see a difference between none and an empty one.
const TEXTS: [&str; 6] = [
    "acknowledge_error_message",
    "error_message",
    "error_string",
    "documentation",
    "status_detail",
    "batch_index_error_message",
];
/// The fields that tell the elements of a list apart.
const NAMES: [&str; 12] = [
    "name",
    "topic",
    "resource_name",
    "group_id",
    "partition_index",
    "partition",
    "index",
    "feature",
    "api_key",
    "node_id",
    "user",
    "mechanism",
];

/// The value of an element of a list, beside its fields.
pub const PRESENT: &str = "present";

/// A value in a response.
enum Value {
    Plain(String),
    Fields(Vec<(String, Value)>),
    List(Vec<Value>),
}

/// The fields of a response by their paths.
pub fn fields(debug_text: &str) -> BTreeMap<String, String> {
    let mut lines = debug_text.lines().map(str::trim);
    let mut found = BTreeMap::new();
    if let Some(first) = lines.next() {
        flatten(&value(first, &mut lines), "", &mut found);
    }
    found
}

/// Reads the value that begins with `text`, and goes on in `lines` when it has several.
fn value<'a>(text: &str, lines: &mut impl Iterator<Item = &'a str>) -> Value {
    let is_list = text.ends_with('[');
    if !is_list && !text.ends_with('{') && !text.ends_with('(') {
        return Value::Plain(text.trim_end_matches(',').to_owned());
    }
    let (mut named, mut elements) = (Vec::new(), Vec::new());
    while let Some(line) = lines.next() {
        if line.starts_with(['}', ']', ')']) {
            break;
        }
        match field(line) {
            Some((name, rest)) => named.push((name.to_owned(), value(rest, lines))),
            None => elements.push(value(line, lines)),
        }
    }
    match elements.pop() {
        // `Some(…)`, or a type around one value.
        Some(only) if !is_list && elements.is_empty() => only,
        Some(last) => {
            elements.push(last);
            Value::List(elements)
        }
        None if is_list => Value::List(elements),
        None => Value::Fields(named),
    }
}

/// The name of a field and the text behind it, when a line begins with one.
fn field(line: &str) -> Option<(&str, &str)> {
    let is_of_name = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
    line.split_once(": ").filter(|(name, _)| name.bytes().all(is_of_name))
}

/// The path of the first field in which a message differs from another one, by their debug texts.
pub fn changed_field(original: &str, changed: &str) -> Option<String> {
    let lines: Vec<&str> = changed.lines().collect();
    let at = lines.iter().zip(original.lines()).position(|(line, original)| *line != original)?;
    let mut path = Vec::new();
    let mut indent = usize::MAX;
    // Each structure around the field begins further to the left.
    for line in lines[..=at].iter().rev() {
        let text = line.trim_start();
        if line.len() - text.len() < indent {
            indent = line.len() - text.len();
            path.extend(field(text).map(|(name, _)| name));
        }
    }
    path.reverse();
    Some(path.join("."))
}

fn flatten(value: &Value, path: &str, found: &mut BTreeMap<String, String>) {
    match value {
        Value::Plain(text) => drop(found.insert(path.to_owned(), text.clone())),
        Value::Fields(fields) => {
            for (name, value) in fields {
                // Those of a version that the codec's structs lack are among the tagged fields.
                let is_empty = name == "unknown_tagged_fields" && matches!(value, Value::Plain(_));
                if is_empty || NOT_COMPARED.contains(&name.as_str()) {
                    continue;
                }
                let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
                match value {
                    Value::Plain(text) if TEXTS.contains(&name.as_str()) => {
                        let kind = match text.as_str() {
                            "None" => "none",
                            "\"\"" => "an empty text",
                            _ => "a text",
                        };
                        found.insert(path, kind.to_owned());
                    }
                    value => flatten(value, &path, found),
                }
            }
        }
        Value::List(elements) => {
            for (at, element) in elements.iter().enumerate() {
                let name = name_of(element).unwrap_or_else(|| at.to_string());
                let mut path = format!("{path}[{name}]");
                if found.keys().any(|known| known.starts_with(&path)) {
                    path = format!("{path}#{at}");
                }
                if matches!(element, Value::Fields(_)) {
                    found.insert(path.clone(), PRESENT.to_owned());
                }
                flatten(element, &path, found);
            }
        }
    }
}

fn name_of(element: &Value) -> Option<String> {
    let Value::Fields(fields) = element else { return None };
    let find = |name: &&str| fields.iter().find(|(field, _)| field == *name);
    match NAMES.iter().find_map(find).map(|(_, value)| value) {
        // Newer versions name a topic by its id alone.
        Some(Value::Plain(text)) if text.trim_matches('"').is_empty() => match find(&"topic_id") {
            Some((_, Value::Plain(topic))) => Some(topic.clone()),
            _ => Some(String::new()),
        },
        Some(Value::Plain(text)) => Some(text.trim_matches('"').to_owned()),
        _ => None,
    }
}
