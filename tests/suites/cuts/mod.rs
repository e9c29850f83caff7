//! Cuts, through the command line and the library.

mod commands;
mod consistency;

use anyhow::{Result, ensure};
use ottla::{Cut, Options, Ottla, Record, Split};
use ottla_tests::ottla::Ottla as Server;
use ottla_tests::{Scratch, script};

/// A node with its bucket in a folder.
struct CutSite {
    server: Server,
    bucket: String,
}

impl CutSite {
    async fn start(scratch: &Scratch, variables: &[(&str, &str)]) -> Result<Self> {
        let bucket = scratch.path().join("bucket").display().to_string();
        let mut server = Server::new(scratch, "ottla")?.flag("--object-store", &bucket);
        variables.iter().for_each(|(name, value)| server.set_env(name, value));
        server.start().await?;
        Ok(Self { server, bucket })
    }

    /// Runs a script that must end with this code. Returns its output, and after a failure its errors.
    async fn run(&self, script: &str, code: i32) -> Result<String> {
        let mut shell = script::shell(script)?;
        shell.env("OTTLA_ADMIN", format!("127.0.0.1:{}", self.server.admin_port()));
        script::exits_with(shell, code).await
    }

    async fn says(&self, script: &str, code: i32, part: &str) -> Result<()> {
        let printed = self.run(script, code).await?;
        ensure!(printed.contains(part), "{script} does not print {part:?}:\n{printed}");
        Ok(())
    }

    async fn prints(&self, script: &str, expected: &str) -> Result<()> {
        let printed = self.run(script, 0).await?;
        ensure!(printed == expected, "{script}: {printed:?} instead of {expected:?}");
        Ok(())
    }

    async fn client(&self) -> Result<Ottla> {
        Ok(ottla::connect(&self.server.bootstrap()).await?)
    }

    async fn follower(&self) -> Result<Ottla> {
        Ok(Options::new().read_only().open(&self.bucket).await?)
    }
}

fn records(values: &[&str]) -> Vec<Record> {
    values.iter().map(|value| Record::new(value.to_string()).with_partition(0)).collect()
}

/// The records of a range as sorted `topic:value`. Its splits travel as text, and the readers take them in turn.
async fn read_range(
    readers: &[&Ottla],
    since: Option<&Cut>,
    until: &Cut,
    count: usize,
) -> Result<Vec<String>, ottla::Error> {
    let mut values = Vec::new();
    for (split, instance) in until.splits(since, count)?.iter().zip(readers.iter().cycle()) {
        let mut reader = instance.split_reader(&split.to_string().parse::<Split>()?)?;
        while let Some(records) = reader.read().await? {
            values.extend(records.iter().map(|record| {
                let value = String::from_utf8_lossy(record.value.as_deref().unwrap_or_default());
                format!("{}:{value}", record.topic)
            }));
        }
    }
    values.sort();
    Ok(values)
}

mod manual {
    include!("example.rs");

    #[tokio::test]
    async fn the_examples_of_the_page_run_as_typed() -> anyhow::Result<()> {
        ottla_tests::isolate!(Light);
        let page = include_str!("../../../docs/cuts.md");
        assert!(page.contains(include_str!("example.rs")));
        let script = page.split("```sh\n").nth(1).and_then(|rest| rest.split("```").next());
        let scratch = ottla_tests::Scratch::new("cuts-manual")?;
        let site = super::CutSite::start(&scratch, &[]).await?;
        let printed = site.run(script.unwrap_or_default(), 0).await?;
        assert!(printed.ends_with("\nbread\n{\"orders\":{\"0\":3}}\n"), "{printed}");
        assert!(!printed.contains("milk"), "{printed}");
        let mut count = 0;
        for split in plan(&site.bucket)? {
            count += work(&site.bucket, &split)?;
        }
        assert_eq!(count, 1);
        scratch.done();
        Ok(())
    }
}
