//! Databases that are not in UTF-8.

use anyhow::{Result, ensure};
use ottla_tests::process::run;
use ottla_tests::relay::OutboxRelay;
use ottla_tests::wait::{SOON, Wait};

use super::set_up::refused_by_all;
use super::{OutboxRig, header, key};

/// Relays a `letter` of an encoding, and a character that UTF-8 lacks, from before the slot and from its stream.
async fn relay_from(rig: &OutboxRig, encoding: &str, letter: &str, lacking: &[u8]) -> Result<()> {
    let name = encoding.to_lowercase();
    let create = format!("CREATE DATABASE {name} ENCODING '{encoding}' TEMPLATE template0");
    rig.database.sql(&create).await?;
    let sql = async |statements: &str| {
        let mut client = rig.database.client("psql")?;
        client.env("PGCLIENTENCODING", "UTF8").args(["-XqtA", "-d", &name, "-c", statements]);
        run(client, SOON).await
    };
    let hex: Vec<String> = lacking.iter().map(|byte| format!("{byte:02x}")).collect();
    let odd = format!("convert_from('\\x{}', '{encoding}')", hex.concat());
    // The second row has the character only in a column that no record has.
    let insert = |id: &str| {
        format!(
            "INSERT INTO {letter} VALUES ('{id}' || {odd}, 'dead', {odd}, NULL), ('{id}{letter}', '{letter}', '{letter}', {odd})"
        )
    };
    sql(&format!(
        "CREATE TABLE {letter} (id text PRIMARY KEY, aggregateid text, {letter} text, note text)"
    ))
    .await?;
    sql(&insert("old")).await?;
    let dead = format!("{name}.dead");
    rig.create_topic(&name, &[]).await?;
    rig.create_topic(&dead, &[]).await?;
    let url = format!("postgres://postgres@127.0.0.1:{}/{name}", rig.database.port());
    let names = ["--name", &name, "--topic", &name, "--delete"];
    let letters = ["--table", letter, "--payload-column", letter, "--publication", letter];
    let flags = [&names[..], &letters].concat();
    let mut relay = OutboxRelay::new(&rig.scratch, &url, &rig.server.bootstrap(), &flags);
    refused_by_all(&mut relay, "that UTF-8 lacks").await?;
    relay.flags.push(format!("--dead-letter-topic={dead}"));
    relay.start().await?;
    sql(&insert("new")).await?;

    for record in rig.read(&name, 2).await? {
        assert_eq!(key(&record), letter);
        assert_eq!(record.value.as_deref(), Some(letter.as_bytes()));
    }
    for record in rig.read(&dead, 2).await? {
        assert_eq!(record.value.as_deref(), Some(lacking));
        ensure!(header(&record, "ottla.error").is_some_and(|reason| reason.contains(encoding)));
    }
    let wait = Wait::new("the deletion of the rows", SOON);
    while sql(&format!("SELECT count(*) FROM {letter}")).await? != "0\n" {
        wait.pause().await?;
    }
    relay.stop().await
}

#[tokio::test]
async fn a_character_that_utf8_lacks_makes_a_dead_letter() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres");
    let rig = OutboxRig::start("win1252", &[]).await?;
    relay_from(&rig, "WIN1252", "é", b"\x81").await?;
    rig.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn encodings_with_longer_characters_are_converted_too() -> Result<()> {
    ottla_tests::isolate!(Light, "postgres-18");
    let rig = OutboxRig::start_tool("euc", "postgres-18", &[]).await?;
    relay_from(&rig, "EUC_JP", "丂", b"\xa9\xa1").await?;
    relay_from(&rig, "EUC_JIS_2004", "か゚", b"\x8f\xa2\xa1").await?;
    relay_from(&rig, "EUC_KR", "한", b"\xc9\xa1").await?;
    relay_from(&rig, "EUC_CN", "中", b"\xaa\xa1").await?;
    relay_from(&rig, "EUC_TW", "乂", b"\xfe\xfe").await?;
    rig.done();
    Ok(())
}
