//! rsyslog ships the lines of a file to a topic: each arrives once and in order, also when the broker is killed.
//! rsyslog as a consumer writes them to another file.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_env::delay;
use ottla_tests::ottla::Ottla;
use ottla_tests::process::Process;
use ottla_tests::{Route, Scratch, tool, topic};
use tokio::process::Command;

use super::until;

const TOPIC: &str = "lines";
/// Lines that are written together, and the time between two such writes.
const TOGETHER: usize = 200;
const PAUSE: Duration = Duration::from_millis(50);
/// Writes that take longer than it takes to kill the broker and to start it again.
const WRITES_AROUND_KILL: usize = 60;

/// The files of a running rsyslog.
struct Shipper {
    shipped: PathBuf,
    written: usize,
    consumed: PathBuf,
    _process: Process,
}

impl Shipper {
    fn start(scratch: &Scratch, bootstrap: &str) -> Result<Self> {
        let folder = scratch.path().join("rsyslog");
        fs::create_dir(&folder)?;
        let (shipped, consumed) = (folder.join("shipped"), folder.join("consumed"));
        fs::write(&shipped, "")?;
        let settings = folder.join("rsyslog.conf");
        let folder = folder.display();
        let text = format!(
            r#"global(workDirectory="{folder}")
module(load="imfile")
module(load="imkafka")
module(load="omkafka")
template(name="line" type="string" string="%msg%")
template(name="received" type="string" string="%rawmsg%\n")
input(type="imfile" file="{folder}/shipped" tag="shipped" ruleset="ship")
ruleset(name="ship") {{
  action(type="omkafka" broker=["{bootstrap}"] topic="{TOPIC}" template="line"
    confParam=["enable.idempotence=true"] action.resumeRetryCount="-1" action.resumeInterval="1")
}}
input(type="imkafka" broker=["{bootstrap}"] topic="{TOPIC}" consumerGroup="rsyslog" ruleset="consume"
  confParam=["auto.offset.reset=earliest"])
ruleset(name="consume") {{
  action(type="omfile" file="{folder}/consumed" template="received")
}}
"#
        );
        fs::write(&settings, text)?;
        let mut command = Command::new(tool("bin/rsyslogd")?);
        command.args(["-n", "-f"]).arg(settings).arg("-i").arg(format!("{folder}/pid"));
        let process = Process::start("rsyslog", command, &scratch.path().join("rsyslog.log"))?;
        Ok(Self { shipped, written: 0, consumed, _process: process })
    }

    /// Appends lines to the file that is shipped.
    fn write(&mut self) -> Result<()> {
        let mut lines = String::new();
        for number in self.written..self.written + TOGETHER {
            writeln!(lines, "line {number}")?;
        }
        self.written += TOGETHER;
        Ok(OpenOptions::new().append(true).open(&self.shipped)?.write_all(lines.as_bytes())?)
    }

    /// Waits until all lines are in the topic and in the other file, and compares them.
    async fn until_shipped(&self, bootstrap: &str) -> Result<()> {
        let expected: Vec<String> =
            (0..self.written).map(|number| format!("line {number}")).collect();
        let enough = |lines: &Vec<String>| lines.len() >= self.written;
        let shipped = until(async || in_topic(bootstrap).await, enough).await?;
        let wrong = shipped.iter().zip(&expected).find(|(found, expected)| found != expected);
        ensure!(wrong.is_none(), "(found, expected) is {wrong:?}");
        ensure!(shipped.len() == self.written, "{} of {}", shipped.len(), self.written);
        until(
            async || Ok(fs::read_to_string(&self.consumed)?),
            |consumed| {
                // A consumer reads again what it had not committed.
                let mut seen = BTreeSet::new();
                consumed.lines().filter(|line| seen.insert(*line)).eq(&expected)
            },
        )
        .await?;
        Ok(())
    }
}

ottla_tests::on_both_routes!(every_line_of_a_log_arrives_once_and_in_order);
async fn every_line_of_a_log_arrives_once_and_in_order(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light, "rsyslog");
    let scratch = Scratch::new("ecosystem-rsyslog")?;
    let mut server = Ottla::new(&scratch, "ottla")?.on_route(route);
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, 1).await?;
    let mut shipper = Shipper::start(&scratch, &bootstrap)?;
    shipper.write()?;
    shipper.until_shipped(&bootstrap).await?;

    let before = shipper.written;
    let kill = async {
        until(async || in_topic(&bootstrap).await, |lines| lines.len() > before).await?;
        server.kill().await?;
        server.start().await
    };
    let write = async {
        for _ in 0..WRITES_AROUND_KILL {
            shipper.write()?;
            delay(PAUSE).await;
        }
        Ok(())
    };
    tokio::try_join!(kill, write)?;
    shipper.write()?;
    shipper.until_shipped(&bootstrap).await?;
    scratch.done();
    Ok(())
}

/// The lines in the topic, in its order.
async fn in_topic(bootstrap: &str) -> Result<Vec<String>> {
    let content = topic::read(bootstrap, TOPIC, 0).await?;
    Ok(content.records.into_iter().map(|(_, _, line)| line).collect())
}
