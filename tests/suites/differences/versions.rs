//! The versions of Kafka's APIs beside Ottla's in `docs/reference/kafka-api.md`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::{env, fs};

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::ApiKey;
use ottla_tests::{root, tool};

const FILE: &str = "crates/wire/src/apis/kafka.txt";

/// Compares the file with the answer of a real Kafka.
pub fn check(versions: &BTreeMap<i16, (i16, i16)>) -> Result<()> {
    let wanted = text(versions)?;
    let path = root().join(FILE);
    if env::var_os("OTTLA_WRITE_GOLDEN").is_some() {
        fs::write(&path, &wanted)?;
    }
    let found = fs::read_to_string(&path)?;
    ensure!(found == wanted, "{FILE} is stale; renew it with OTTLA_WRITE_GOLDEN=1, then the docs");
    Ok(())
}

fn text(versions: &BTreeMap<i16, (i16, i16)>) -> Result<String> {
    let mut text = format!("Apache Kafka {}\n", installed()?);
    for (key, (min, max)) in versions {
        let served = ottla_wire::apis::ApiKey::try_from(*key).ok().map(|api| format!("{api:?}"));
        let known = || Some(format!("{:?}", ApiKey::try_from(*key).ok()?));
        let name = served.or_else(known).with_context(|| format!("what is API {key}?"))?;
        writeln!(text, "{key} {name} {min}–{max}")?;
    }
    Ok(text)
}

/// The version of the installed Kafka, by the name of a library.
fn installed() -> Result<String> {
    let version = |name: &str| {
        Some(name.strip_prefix("kafka-server-")?.strip_suffix(".jar")?.to_owned())
            .filter(|version| version.starts_with(|first: char| first.is_ascii_digit()))
    };
    for file in fs::read_dir(tool("kafka")?)? {
        if let Some(version) = version(&file?.file_name().to_string_lossy()) {
            return Ok(version);
        }
    }
    anyhow::bail!("no library of Kafka's server")
}
