//! The data set of `make_names.py`: names from 0.3.0 that begin like the prefix of a namespace.

use std::fs;

use anyhow::{Result, ensure};
use ottla_tests::security::{ADMIN, PASSWORD};
use ottla_tests::{Scratch, script};

use super::data_set::unpack_archive;

const VARIABLES: &str = "ada='~ottla~red~ada'; group='~ottla~red~billing'
    as_ada() { OTTLA_USER=$ada OTTLA_PASSWORD=password-of-ada \"$@\"; }
";

/// Commands after the migration, each with its exit code and a part of its output.
const MIGRATED: [(&str, i32, &str); 16] = [
    ("ottla user list", 0, "\n~ottla~red~ada"),
    ("ottla group list", 0, "\n~ottla~red~billing"),
    ("ottla txn list", 0, "\n~ottla~red~engine"),
    ("ottla quota list", 0, "\n~ottla~red~ada"),
    ("ottla acl list --principal $ada", 0, "wages"),
    ("ottla acl check --principal $ada --operation describe --topic wages", 5, ""),
    ("ottla acl check --principal $ada --operation read --group $group", 0, "allowed"),
    ("as_ada ottla topic describe wages", 5, ""),
    // The prefix of this DENY is too short to be reserved.
    ("as_ada ottla group lag '~ottla~blue~g'", 5, ""),
    ("as_ada ottla group lag $group -o json | tr -d ' \n'", 0, "\"committed\":2"),
    ("kcat_as_ada -G $group -e -q orders | tr '\n' .", 0, "three."),
    ("as_ada ottla group lag $group -o json | tr -d ' \n'", 0, "\"lag\":0"),
    ("echo four | kcat_as_ada -P -t orders -X 'transactional.id=~ottla~red~engine'", 0, ""),
    ("as_ada ottla topic consume orders --exit", 0, "four"),
    ("ottla user list --namespace red | wc -l", 0, "1"),
    ("ottla group list --namespace red | wc -l", 0, "1"),
];

#[tokio::test]
async fn names_that_namespaces_have_reserved_are_in_the_plan_and_work_after_it() -> Result<()> {
    ottla_tests::isolate!(Light, "kcat");
    let scratch = Scratch::new("releases-names")?;
    let server = unpack_archive(&scratch, "0.3.0-names").await?;
    let plan = server.succeed("cluster upgrade plan").await?;
    for name in ["ada", "billing", "engine"] {
        ensure!(plan.contains(&format!("~ottla~red~{name}")), "{plan}");
    }
    fs::write(scratch.path().join("password"), PASSWORD)?;
    let mut server = server.env("OTTLA__KAFKA__SECURITY_PROTOCOL", "SASL_PLAINTEXT").with_acls();
    server.start().await?;
    let kcat = format!(
        "kcat_as_ada() {{ {} -b $OTTLA_BOOTSTRAP -X security.protocol=SASL_PLAINTEXT \
         -X sasl.mechanism=SCRAM-SHA-256 -X sasl.username=$ada -X sasl.password=password-of-ada \"$@\"; }}\n",
        ottla_tests::tool("bin/kcat")?.display()
    );
    let bootstrap = server.bootstrap();
    let says = async |line: &str, code: i32, part: &str| {
        let mut shell = script::shell(&format!("{VARIABLES}{kcat}{line}"))?;
        shell.env("OTTLA_BOOTSTRAP", &bootstrap);
        shell.env("OTTLA_USER", ADMIN).env("OTTLA_PASSWORD", PASSWORD);
        let printed = script::exits_with(shell, code).await?;
        ensure!(printed.contains(part), "{line} does not print {part:?}:\n{printed}");
        anyhow::Ok(())
    };
    says("ottla cluster upgrade finalize --level 15", 0, "").await?;
    says("ottla namespace create red", 1, "ottla cluster upgrade finalize").await?;
    says("ottla cluster upgrade finalize; ottla namespace create red", 0, "").await?;
    for (line, code, part) in MIGRATED {
        says(line, code, part).await?;
    }
    server.kill().await?;
    server.start().await?;
    says("as_ada ottla group lag $group", 0, "orders").await?;
    server.stop().await?;
    server.succeed("fsck --deep").await?;
    scratch.done();
    Ok(())
}
