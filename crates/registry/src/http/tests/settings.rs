//! Each field of a config and each query parameter has its effect, or is refused.

use super::*;
use crate::SubjectConfig;

/// The request for a JSON Schema of an object or a null, with string properties.
fn object(names: &[String], more: Value) -> Value {
    let mut object = more;
    object["type"] = json!("object");
    object["properties"] = names.iter().map(|name| (name, json!({"type": "string"}))).collect();
    json!({"schemaType": "JSON", "schema": json!({"oneOf": [{"type": "null"}, object]}).to_string()})
}

async fn configure(registry: &ApiClient, subject: &str, change: Value) -> Result<()> {
    registry.put(&format!("/config/{subject}"), &change).await?.json(200).map(drop)
}

#[tokio::test]
async fn a_null_removes_each_field_of_a_config() -> Result<()> {
    let (_broker, registry) = &start().await?;
    let mut config = json!({
        "alias": "b", "normalize": true, "validateNewSchemas": true, "validateFields": true, "validateRules": true,
        "compatibilityLevel": "FULL", "compatibilityPolicy": "STRICT", "compatibilityGroup": "major",
        "defaultMetadata": {}, "overrideMetadata": {}, "defaultRuleSet": {}, "overrideRuleSet": {},
    });
    configure(registry, "a", config.clone()).await?;
    for name in SubjectConfig::FIELDS {
        configure(
            registry,
            "a",
            json!({name.replace("compatibilityLevel", "compatibility"): null}),
        )
        .await?;
        ensure!(config.as_object_mut().unwrap().remove(name).is_some());
        expect(registry, "/config/a", config.clone()).await?;
    }
    for refused in [json!({"compatibilityPolicy": "LOOSE"}), json!({"aliasForDeks": "b"})] {
        registry.put("/config/a", &refused).await?.error(42203)?;
    }
    Ok(())
}

#[tokio::test]
async fn the_lenient_policy_lets_optional_properties_come_and_go() -> Result<()> {
    let (_broker, registry) = &start().await?;
    let names: Vec<String> = (0..150).map(|number| format!("p{number:03}")).collect();
    for (subject, model) in
        [("open", json!({})), ("closed", json!({"additionalProperties": false}))]
    {
        configure(registry, subject, json!({"compatibility": "FULL"})).await?;
        register(registry, subject, &object(&names[149..], model.clone())).await?;
        refuse(registry, subject, &object(&names, model.clone()), 40901).await?;
        configure(registry, subject, json!({"compatibilityPolicy": "lenient"})).await?;
        refuse(registry, subject, &object(&names, json!({"required": ["p000"]})), 40901).await?;
        // More harmless findings than a list holds precede the one that counts.
        let mut retyped = object(&names, model.clone());
        let text = retyped["schema"].as_str().unwrap();
        retyped["schema"] =
            text.replace(r#""p149":{"type":"string"}"#, r#""p149":{"type":"integer"}"#).into();
        refuse(registry, subject, &retyped, 40901).await?;
        register(registry, subject, &object(&names, model.clone())).await?;
        register(registry, subject, &object(&names[..1], model)).await?;
    }
    Ok(())
}

#[tokio::test]
async fn the_lenient_policy_refuses_another_type_in_a_member_of_a_combination() -> Result<()> {
    let (_broker, registry) = &start().await?;
    for keyword in ["oneOf", "anyOf", "allOf"] {
        let combined = |first: Value| {
            let members = [first, json!({"note": {"type": "string"}})]
                .map(|properties| json!({"type": "object", "properties": properties}));
            json!({"schemaType": "JSON", "schema": json!({keyword: members}).to_string()})
        };
        let text = json!({"type": "string"});
        configure(registry, keyword, json!({"compatibilityPolicy": "LENIENT"})).await?;
        register(registry, keyword, &combined(json!({"amount": text}))).await?;
        refuse(registry, keyword, &combined(json!({"amount": {"type": "integer"}})), 40901).await?;
        register(registry, keyword, &combined(json!({"amount": text, "unit": text}))).await?;
    }
    Ok(())
}

#[tokio::test]
async fn reserved_names_are_no_fields_and_stay_reserved() -> Result<()> {
    let (_broker, registry) = &start().await?;
    registry
        .put("/config", &json!({"validateFields": true, "compatibility": "NONE"}))
        .await?
        .json(200)?;
    for (format, text) in [
        ("AVRO", r#"{"type":"record","name":"R","fields":[{"name":"NAME","type":"int"}]}"#),
        ("PROTOBUF", "message First {} message R { oneof o { int32 NAME = 1; } }"),
        ("JSON", r#"{"properties":{"NAME":{}}}"#),
    ] {
        let request = |name, reserved: Option<&str>| {
            let metadata =
                reserved.map(|names| json!({"properties": {"confluent:reserved": names}}));
            json!({"schemaType": format, "schema": text.replace("NAME", name), "metadata": metadata})
        };
        refuse(registry, format, &request("ssn", Some("pin, ssn")), 40901).await?;
        register(registry, format, &request("id", Some("pin, ssn"))).await?;
        refuse(registry, format, &request("pin", None), 40901).await?;
        refuse(registry, format, &request("other", Some("pin")), 40901).await?;
        configure(registry, format, json!({"validateFields": false})).await?;
        register(registry, format, &request("pin", None)).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_list_follows_aliases_and_selects_by_rules() -> Result<()> {
    let (_broker, registry) = &start().await?;
    let rules = json!({"domainRules": [{"name": "", "type": "ENCRYPT"}]});
    let ruled = json!({"schema": "\"int\"", "ruleSet": rules});
    refuse(registry, "b", &ruled, 42210).await?;
    registry.put("/config", &json!({"validateRules": false})).await?.json(200)?;
    register(registry, "a", &json!({"schema": "\"int\""})).await?;
    register(registry, "b", &ruled).await?;
    register(registry, "c", &ruled).await?;
    configure(registry, "nickname", json!({"alias": "a"})).await?;
    for (query, expected) in [
        ("ruleType=ENCRYPT&offset=1", json!([["c", null]])),
        ("ruleType=ENCRYPT&limit=1", json!([["b", null]])),
        ("subjectPrefix=nick", json!([])),
        ("subjectPrefix=nick&aliases=true", json!([["a", ["nickname"]]])),
        ("aliases=true&limit=2", json!([["a", ["nickname"]], ["b", null]])),
    ] {
        let listed = registry.get(&format!("/schemas?{query}")).await?.json(200)?;
        let rows =
            listed.as_array().unwrap().iter().map(|row| json!([row["subject"], row["aliases"]]));
        ensure!(rows.collect::<Value>() == expected, "{query}: {listed}");
    }
    Ok(())
}

#[tokio::test]
async fn references_are_qualified_and_modes_are_removed_within_a_context() -> Result<()> {
    let (_broker, registry) = &start().await?;
    let part =
        json!({"schema": r#"{"type":"fixed","name":"Part","size":1,"confluent:tags":["PII"]}"#});
    register(registry, ":.eu:part", &part).await?;
    let mut whole = record(json!([{"name": "part", "type": "Part"}]));
    whole["references"] = json!([{"name": "Part", "subject": "part", "version": 1}]);
    register(registry, ":.eu:whole", &whole).await?;
    for path in ["/contexts/.eu/schemas/ids/2", "/subjects/:.eu:whole/versions/1"] {
        for (query, subject) in [("findTags=*", "part"), ("referenceFormat=qualified", ":.eu:part")]
        {
            let found = registry.get(&format!("{path}?{query}")).await?.json(200)?;
            ensure!(found["references"][0]["subject"] == subject, "{found}");
        }
    }
    registry.get("/subjects/:.eu:part/versions/1?findTags=PII").await?.error(42205)?;
    let propagating = json!({"schema": r#"{"type":"fixed","name":"Part","size":1}"#, "propagateSchemaTags": true});
    refuse(registry, ":.eu:part", &propagating, 42201).await?;

    for subject in [":.eu:part", ":.europe:part"] {
        registry.put(&format!("/mode/{subject}"), &json!({"mode": "READONLY"})).await?.json(200)?;
    }
    registry.delete("/mode/:.eu:?recursive=true").await?.json(200)?;
    registry.get("/mode/:.eu:part").await?.error(40409)?;
    expect(registry, "/mode/:.europe:part", json!({"mode": "READONLY"})).await
}
