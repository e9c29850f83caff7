//! Values as people type them, in every layer.

use super::{from_file, load};
use crate::{LoadedConfig, names, settings};

fn value(loaded: &LoadedConfig, name: &str) -> String {
    loaded.effective.iter().find(|one| one.setting.name() == name).unwrap().value()
}

/// The printed value of a setting with this text in its variable, or the error.
fn of_variable(name: &str, text: &str) -> Result<String, String> {
    let loaded = load(None, &[(&names::variable(name), text), ("HOME", "/home/me")], &[]).0;
    loaded.map(|loaded| value(&loaded, name)).map_err(|errors| errors.to_string())
}

/// The same for a value in YAML. What is printed loads as the same settings.
fn of_yaml(name: &str, text: &str) -> Result<String, String> {
    let file = format!("{}: {text}\n", name.replace('.', ":\n  "));
    let loaded = load(Some(("a.yaml", &file)), &[("HOME", "/home/me")], &[]).0;
    let loaded = loaded.map_err(|errors| errors.to_string())?;
    assert_eq!(from_file("again.toml", &loaded.to_toml(true)), loaded.config, "{file}");
    Ok(value(&loaded, name))
}

#[test]
fn usual_spellings_have_their_meaning_in_a_file_and_in_a_variable() {
    for (name, texts, expected) in [
        ("cache.bytes", "512Mi|\"512Mi\"|0.5 GiB|512m|5.36870912e+08|512Mi # half", "512MiB"),
        ("kafka.offsets_retention", "1h30m|1.5h|PT90M|'90 minutes'", "90m"),
        ("object_store.allow_http", "True|yes|ON|1|\"true\"", "true"),
        ("kafka.auto_create_topics", "FALSE|no|off|0", "false"),
        ("kafka.num_partitions", "10|\"10\"|010|10.0|1e1|0xa", "10"),
        ("node.id", "auto|AUTO", "auto"),
        ("node.zone", "1|'1'|“1”", "1"),
        ("node.zone", "01", "01"),
        ("node.zone", "1.10", "1.10"),
        ("node.zone", "1e3", "1e3"),
        ("node.zone", "True", "True"),
        ("node.zone", "null|~|\"\"|", ""),
        ("node.data_dir", "~/data", "/home/me/data"),
        ("object_store.url", "~/objects", "/home/me/objects"),
        (
            "node.roles",
            "[broker, controller]|[\"Controller\",\"broker\"]|broker controller",
            "broker,controller",
        ),
        ("node.controllers", "[2@b:1, 1@a:1]|1@a:1, 2@CONTROLLER://b:1,", "1@a:1,2@b:1"),
        (
            "kafka.listen",
            "PLAINTEXT://127.0.0.1:9092|localhost:9092|9092|localhost",
            "127.0.0.1:9092",
        ),
        ("admin.listen", ":9094|0.0.0.0|http://0.0.0.0:9094/", "0.0.0.0:9094"),
        ("rpc.listen", "\"[::1]\"", "[::1]:9093"),
        ("kafka.advertise", "PLAINTEXT://a:1|' a:1 '", "a:1"),
        ("kafka.listeners", "B://:2, A://localhost:1", "A://127.0.0.1:1,B://0.0.0.0:2"),
        ("kafka.client_zones", "A = 1, 10.0.0.0/8 = 2|[A=1, 10.0.0.0/8=2]", "A=1,10.0.0.0/8=2"),
        ("kafka.client_zones", "A=rack 1", "A=rack 1"),
        ("log.format", "JSON", "json"),
        ("log.filter", "warning|WARN|[warn]", "warn"),
    ] {
        for text in texts.split('|') {
            assert_eq!(of_yaml(name, text).as_deref(), Ok(expected), "{name}: {text}");
            assert_eq!(of_variable(name, text).as_deref(), Ok(expected), "{name}={text}");
        }
    }
}

#[test]
fn lists_of_pairs_can_be_maps() {
    for (name, text, expected) in [
        ("node.controllers", "{1: 'a:1', 2: 'b:1'}", "1@a:1,2@b:1"),
        ("kafka.advertised_listeners", "[{A: 'a:1'}, 'B://b:1']", "A://a:1,B://b:1"),
        ("kafka.client_zones", "{10.0.0.0/8: 1.10}", "10.0.0.0/8=1.10"),
        ("kafka.listeners", "[]", ""),
    ] {
        assert_eq!(of_yaml(name, text).as_deref(), Ok(expected));
    }
}

#[test]
fn a_value_with_another_meaning_than_the_intended_one_is_refused_with_the_cause() {
    for (name, text, cause) in [
        ("kafka.security_protocol", "TLS", "SASL_PLAINTEXT or SASL_SSL"),
        ("kafka.advertise", "ssl://a:2", "cannot turn on TLS"),
        ("kafka.listen", "SSL://127.0.0.1:1", "cannot turn on TLS"),
        ("admin.listen", "https://127.0.0.1:1", "cannot turn on TLS"),
        ("kafka.advertise", "$(POD_IP):9092", "nothing has replaced"),
        ("object_store.url", "${BUCKET}", "nothing has replaced"),
        ("node.data_dir", "$HOME/data", "nothing has replaced"),
        ("node.data_dir", "C:\\data", "Windows path"),
        ("node.data_dir", "s3://bucket", "is a URL"),
        ("node.data_dir", "~other/data", "whole path"),
        ("node.roles", "[]", "at least one"),
        ("kafka.connections_rate", "-1", "-1 is out of range; expected 0 to"),
        ("kafka.connections_max", "50.000", "a whole number"),
        ("sweep.interval", "5M", "with its unit"),
        ("log.filter", "verbose", "not a log level"),
    ] {
        for error in [of_yaml(name, text).unwrap_err(), of_variable(name, text).unwrap_err()] {
            assert!(error.contains(name) && error.contains(cause), "{error}");
        }
    }
    assert!(of_variable("node.zone", "a\nb").unwrap_err().contains("line break"));
}

#[test]
fn every_setting_can_be_empty_or_null() {
    for setting in settings() {
        let (name, default) = (setting.name(), Ok(setting.default));
        for text in ["", " \r", "\"\"", "null"] {
            assert_eq!(of_variable(&name, text).as_deref(), default, "{name}={text:?}");
        }
        assert_eq!(of_yaml(&name, "~").as_deref(), default, "{name}");
    }
}

#[test]
fn an_empty_value_never_replaces_an_earlier_one_in_silence() {
    let file = Some(("a.toml", "node.data_dir = '/data'\nobject_store.url = 'file:///b'"));
    let empty = [("OTTLA__NODE__DATA_DIR", ""), ("OTTLA__OBJECT_STORE__URL", "")];
    let loaded = load(file, &empty, &[]).0.unwrap();
    assert_eq!(value(&loaded, "node.data_dir"), "/data");
    assert_eq!(loaded.config.object_store.url, None);
    let [warning] = &loaded.warnings[..] else { panic!("{:?}", loaded.warnings) };
    assert!(warning.contains("OTTLA__OBJECT_STORE__URL is empty, and clears"), "{warning}");
    assert!(load(file, &[], &[("data-dir", "")]).0.is_err());
}

#[test]
fn an_empty_value_never_replaces_a_bucket_by_the_local_disk() {
    let (file, name) =
        (Some(("a.toml", "object_store.url = 's3://b/p'")), "OTTLA__OBJECT_STORE__URL");
    let flag = [("object-store", "")];
    for (loaded, remedy) in [
        (load(file, &[(name, "")], &[]).0, "unset the variable"),
        (load(file, &[(name, "null")], &flag).0, "unset the variable"),
        (load(file, &[], &flag).0, "omit the flag"),
        (load(None, &[(name, "gs://b")], &flag).0, "omit the flag"),
    ] {
        let error = loaded.unwrap_err().to_string();
        assert!(error.contains(remedy) && error.contains("file://"), "{error}");
    }
    let replaced = load(file, &[(name, "")], &[("object-store", "file:///a")]).0.unwrap();
    assert_eq!(value(&replaced, "object_store.url"), "file:///a");
}

#[test]
fn the_lines_of_an_env_file_are_read_as_they_are_meant() {
    let line = |name, text| load(None, &[(name, text)], &[]).0.unwrap();
    for (name, text) in [("\u{feff}OTTLA__NODE__ZONE", "a\r"), ("OTTLA__NODE__ZONE ", " \"a\" # b")]
    {
        let loaded = line(name, text);
        assert_eq!((loaded.config.node.zone.as_str(), loaded.warnings.len()), ("a", 0));
    }
    let unclear = line("OTTLA__NODE__ZONE", "rack #1");
    assert_eq!(unclear.config.node.zone, "rack #1");
    assert!(unclear.warnings[0].contains("part of the value"), "{:?}", unclear.warnings);
}

#[test]
fn a_variable_that_resembles_a_setting_gets_a_warning() {
    let warnings = |name| load(None, &[(name, "x")], &[]).0.unwrap().warnings.join("\n");
    for (name, meant) in [
        ("OTTLA_OBJECT_STORE_URL", "OTTLA__OBJECT_STORE__URL"),
        ("OTTLA_OBJECT_STORE__ENDPIONT", "OTTLA__OBJECT_STORE__ENDPOINT"),
        ("ottla__node__id", "OTTLA__NODE__ID"),
        ("OTTLA_DATA_DIR", "OTTLA__NODE__DATA_DIR"),
        ("OTTLA_LOG_LEVEL", "OTTLA__LOG__FILTER"),
        ("KAFKA_NUM_PARTITIONS", "OTTLA__KAFKA__NUM_PARTITIONS"),
        ("OTTLA_CONFIG", "--config"),
    ] {
        assert!(warnings(name).contains(meant), "{name}: {}", warnings(name));
    }
    let of_others = "OTTLA_PORT OTTLA_SERVICE_HOST OTTLA_ADMIN_PORT OTTLA_KAFKA_PORT_9092_TCP_ADDR \
                     OTTLA_TLS_CA OTTLA_TLS_CERT OTTLA_TLS_KEY OTTLA_SASL_MECHANISM \
                     OTTLA_ADMIN OTTLA_BOOTSTRAP OTTLA_BIN KAFKA_PORT KAFKA_HEAP_OPTS KAFKA_";
    for name in of_others.split(' ') {
        assert_eq!(warnings(name), "", "{name}");
    }
}
