//! The data sets of `make_extensions.py` over HTTP: the responses that the release gave, and reads and writes of JSON.

use std::fs;

use anyhow::{Context, Result, bail, ensure};
use ottla_tests::ottla::Ottla;
use serde::Deserialize;
use serde_json::{Value, json};

/// An entry of `expected.json`: a GET, and the fields of its response that further work does not change.
#[derive(Deserialize)]
struct ExpectedResponse {
    api: String,
    path: String,
    /// Empty: the request names none.
    namespace: String,
    response: Value,
}

/// Repeats the requests of the `expected.json` in the node's data directory.
pub async fn check(node: &Ottla) -> Result<()> {
    let file = fs::read(node.data().join("expected.json"))?;
    let all: Vec<ExpectedResponse> = serde_json::from_slice(&file)?;
    ensure!(!all.is_empty(), "the data set expects no response");
    for ExpectedResponse { api, path, namespace, response } in all {
        let client = match api.as_str() {
            "admin" => node.admin_api().header("ottla-namespace", &namespace),
            "registry" => node.registry(),
            "rest" => node.rest(),
            other => bail!("the data set names the API {other}"),
        };
        let request = format!("GET {path} {namespace}");
        let found = client.get(&path).await?.json(200).context(request.clone())?;
        ensure!(includes(&found, &response), "{request}: {found} instead of {response}");
    }
    Ok(())
}

/// Whether two values are equal, except for further fields in the objects of the first. A later release may add some.
fn includes(found: &Value, expected: &Value) -> bool {
    match (found, expected) {
        (Value::Object(found), Value::Object(expected)) => expected
            .iter()
            .all(|(name, field)| found.get(name).is_some_and(|found| includes(found, field))),
        (Value::Array(found), Value::Array(expected)) => {
            found.len() == expected.len()
                && found.iter().zip(expected).all(|(found, item)| includes(found, item))
        }
        _ => found == expected,
    }
}

/// One field of each object in a list.
pub fn column(list: &Value, name: &str) -> Vec<Value> {
    list.as_array().into_iter().flatten().map(|item| item[name].clone()).collect()
}

/// Writes one JSON value, and returns its offset. `topic` is a path, such as `/topics/orders`.
pub async fn produce(node: &Ottla, topic: &str, value: impl Into<Value>) -> Result<i64> {
    let rest = node.rest().header("content-type", "application/vnd.kafka.json.v2+json");
    let body = json!({"records": [{"value": value.into()}]});
    let stored = rest.post(topic, &body).await?.json(200)?;
    stored["offsets"][0]["offset"].as_i64().with_context(|| format!("{topic}: {stored}"))
}

/// The committed records in partition 0 of the topic with this path.
pub async fn records(node: &Ottla, topic: &str) -> Result<Value> {
    let path = format!("{topic}/partitions/0/records?format=json");
    Ok(node.rest().get(&path).await?.json(200)?["records"].take())
}

/// Their JSON values.
pub async fn values(node: &Ottla, topic: &str) -> Result<Vec<Value>> {
    Ok(column(&records(node, topic).await?, "value"))
}
