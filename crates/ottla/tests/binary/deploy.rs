//! The cluster in containers, `deploy/compose.yaml`: its nodes have settings that fit together.

#![allow(clippy::unwrap_used, reason = "what tests are made of fails by panic, too")]

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_yaml_ng::Value;

use crate::deadline::Finish;

fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => panic!("a text is expected: {other:?}"),
    }
}

#[test]
fn every_node_of_the_compose_file_has_valid_settings() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/compose.yaml");
    let mut compose: Value = serde_yaml_ng::from_str(&fs::read_to_string(path).unwrap()).unwrap();
    compose.apply_merge().unwrap();
    let (mut ids, mut nodes) = (BTreeSet::new(), 0);
    for (name, service) in compose["services"].as_mapping().unwrap() {
        let arguments: Vec<String> =
            service["command"].as_sequence().into_iter().flatten().map(text).collect();
        if arguments.first().is_none_or(|first| first != "server") {
            continue;
        }
        nodes += 1;
        ids.extend(arguments.iter().filter(|one| one.starts_with("--node-id=")).cloned());
        let settings = service["environment"].as_mapping().unwrap();
        let output = Command::new(env!("CARGO_BIN_EXE_ottla"))
            .args(["config", "check"])
            .args(&arguments[1..])
            .env_clear()
            .envs(settings.iter().map(|(name, value)| (text(name), text(value))))
            .finish();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{}: {error}", text(name));
        let health: Vec<String> =
            service["healthcheck"]["test"].as_sequence().unwrap().iter().map(text).collect();
        let [_, _, _, script] = &health[..] else { panic!("{health:?}") };
        assert_eq!(health[..3], ["CMD", "bash", "-c"]);
        assert!(script.contains("/127.0.0.1/9094") && script.contains("GET /readyz "), "{script}");
        let has_default_port = !arguments.iter().any(|one| one.starts_with("--admin-listen"));
        assert!(has_default_port, "{}: the check asks another port", text(name));
    }
    assert_eq!((nodes, ids.len()), (6, 6), "{ids:?}");
}
