//! The operations of the four HTTP APIs, by their OpenAPI files.

use std::mem;

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::{Scratch, http, ports};
use serde_json::{Value, json};

use super::schema::{SchemaComparison, Writer, compact, resolved};
use super::{check, read};

/// The APIs with a listener of their own, as their flags name them.
const SERVED_APIS: [&str; 3] = ["rest", "registry", "iceberg"];

/// The released OpenAPI file of an API, and the present one.
struct Documents<'a> {
    released: &'a Value,
    present: &'a Value,
}

impl Documents<'_> {
    /// A line for each incompatible change.
    fn breaks(&self) -> Result<Vec<String>> {
        let mut found = Vec::new();
        for (path, methods) in self.released["paths"].as_object().context("no paths")? {
            for (method, old) in members(methods) {
                let name = format!("{} {path}", method.to_uppercase());
                let Some(new) = self.present["paths"][path].get(method) else {
                    found.push(format!("{name} is missing"));
                    continue;
                };
                let mut changes = self.parameter_breaks(old, new)?;
                changes.extend(self.body_breaks(old, new)?);
                if old["operationId"] != new["operationId"] {
                    changes.push(format!("the operationId {} is missing", old["operationId"]));
                }
                found.extend(changes.iter().map(|change| format!("{name}: {change}")));
            }
        }
        Ok(found)
    }

    fn parameter_breaks(&self, old: &Value, new: &Value) -> Result<Vec<String>> {
        let released = parameters(self.released, old)?;
        let present = parameters(self.present, new)?;
        self.comparison(Writer::User).breaks("", &released, &present)
    }

    /// The changes of the request's body and of the responses.
    fn body_breaks(&self, old: &Value, new: &Value) -> Result<Vec<String>> {
        let old_request = resolved(self.released, &old["requestBody"])?;
        let new_request = resolved(self.present, &new["requestBody"])?;
        let mut found = self.content_breaks("request", old_request, new_request, Writer::User)?;
        if new_request["required"] == true && old_request["required"] != true {
            found.push("a body is now required".to_owned());
        }
        for (status, released) in members(&old["responses"]) {
            let Some(present) = new["responses"].get(status) else {
                found.push(format!("the response {status} is missing"));
                continue;
            };
            let released = resolved(self.released, released)?;
            let present = resolved(self.present, present)?;
            found.extend(self.content_breaks(status, released, present, Writer::Ottla)?);
        }
        Ok(found)
    }

    fn content_breaks(
        &self,
        name: &str,
        old: &Value,
        new: &Value,
        writer: Writer,
    ) -> Result<Vec<String>> {
        let mut found = Vec::new();
        for (media_type, released) in members(&old["content"]) {
            let Some(present) = new["content"].get(media_type) else {
                found.push(format!("{name} as {media_type} is missing"));
                continue;
            };
            let mut comparison = self.comparison(writer);
            found.extend(comparison.breaks(name, &released["schema"], &present["schema"])?);
        }
        // Several media types have the same schema.
        found.sort();
        found.dedup();
        Ok(found)
    }

    fn comparison(&self, writer: Writer) -> SchemaComparison<'_> {
        SchemaComparison::new(self.released, self.present, writer)
    }
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// The parameters of an operation, as the schema of one object with keys such as `query limit`.
fn parameters(document: &Value, operation: &Value) -> Result<Value> {
    let mut properties = json!({});
    let mut required = Vec::new();
    for parameter in operation["parameters"].as_array().into_iter().flatten() {
        let parameter = resolved(document, parameter)?;
        let text = |key: &'static str| parameter[key].as_str().context(key);
        let key = format!("{} {}", text("in")?, text("name")?);
        properties[&key] = parameter["schema"].clone();
        if parameter["required"] == true {
            required.push(key);
        }
    }
    Ok(json!({"properties": properties, "required": required}))
}

/// Moves the schemas of requests and the responses to errors into one list, where equal ones are stored once.
fn without_repetitions(mut document: Value) -> Value {
    let mut shared: Vec<Value> = Vec::new();
    let mut share = |value: &mut Value| {
        let index = shared.iter().position(|known| known == value).unwrap_or(shared.len());
        let own = mem::replace(value, json!({"$ref": format!("#/components/x-shared/{index}")}));
        if index == shared.len() {
            shared.push(own);
        }
    };
    for operation in values_mut(document.get_mut("paths")).flat_map(|path| values_mut(Some(path))) {
        for media_type in values_mut(operation.pointer_mut("/requestBody/content")) {
            share(&mut media_type["schema"]);
        }
        for pointer in ["/responses/4XX", "/responses/5XX"] {
            if let Some(errors) = operation.pointer_mut(pointer).filter(|own| own["$ref"].is_null())
            {
                share(errors);
            }
        }
    }
    let numbered = shared.into_iter().enumerate().map(|(index, value)| (index.to_string(), value));
    document["components"]["x-shared"] = numbered.collect();
    document
}

fn values_mut(object: Option<&mut Value>) -> impl Iterator<Item = &mut Value> {
    object.and_then(Value::as_object_mut).into_iter().flat_map(|members| members.values_mut())
}

fn check_api(api: &str, description: &str) -> Result<()> {
    let present = compact(&without_repetitions(serde_json::from_str(description)?));
    check(&format!("openapi/{api}.json"), &present, |released, present| {
        let released = &serde_json::from_str(released)?;
        Documents { released, present: &serde_json::from_str(present)? }.breaks()
    })
}

#[test]
fn the_admin_api_keeps_its_operations() -> Result<()> {
    check_api("admin", &read("docs/reference/openapi.json")?)
}

#[tokio::test]
async fn the_rest_api_the_registry_and_the_catalog_keep_their_operations() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("interfaces-routes")?;
    let mut server = Ottla::new(&scratch, "ottla")?;
    let mut listeners = Vec::new();
    for api in SERVED_APIS {
        let port = ports::free()?;
        server = server.flag(&format!("--{api}-listen"), &format!("127.0.0.1:{port}"));
        listeners.push((api, port));
    }
    server.start().await?;
    for (api, port) in listeners {
        let (status, description) = http::get(port, "/openapi.json").await?;
        ensure!(status == 200, "{api}: {status} {description}");
        check_api(api, &description)?;
    }
    drop(server);
    scratch.done();
    Ok(())
}

#[test]
fn a_removal_from_an_operation_and_a_new_requirement_are_named() -> Result<()> {
    let body = json!({"content": {"text/json": {"schema": {"$ref": "#/topic"}}}});
    let released = json!({
        "topic": {"properties": {"name": {}}},
        "paths": {"/t": {"put": {
            "operationId": "putTopic",
            "parameters": [{"in": "query", "name": "wait", "required": false, "schema": {}}],
            "requestBody": body,
            "responses": {"200": body},
        }}},
    });
    let text = released.to_string();
    for (old, new, expected) in [
        (r#""name":{}"#, r#""name":{},"new":{}"#, &[][..]),
        ("put\"", "post\"", &["PUT /t is missing"]),
        ("putTopic", "setTopic", &[r#"PUT /t: the operationId "putTopic" is missing"#]),
        ("wait", "block", &["PUT /t: query wait is missing"]),
        ("false", "true", &["PUT /t: query wait is now required"]),
        ("200", "201", &["PUT /t: the response 200 is missing"]),
        (r#""name":{}"#, "", &["PUT /t: request.name is missing", "PUT /t: 200.name is missing"]),
        (r#""topic":{"#, r#""topic":{"required":["id"],"#, &["PUT /t: request.id is now required"]),
        (r#"Body":{"#, r#"Body":{"required":true,"#, &["PUT /t: a body is now required"]),
        (
            r#"200":{"content":{"text"#,
            r#"200":{"content":{"x"#,
            &["PUT /t: 200 as text/json is missing"],
        ),
    ] {
        ensure!(text.contains(old), "{old}");
        let present = &serde_json::from_str(&text.replace(old, new))?;
        assert_eq!(Documents { released: &released, present }.breaks()?, expected);
    }
    Ok(())
}
