//! The link `east` resumes behind the three records of its mirror `events`.
//!
//! The data set includes the source. That has deleted those three records, so the link cannot copy them again. It also
//! has two further ones, and has deleted one of the two quotas that the link has copied.

use std::fs;
use std::net::TcpListener;

use anyhow::{Context, Result, ensure};
use ottla_tests::ottla::Ottla;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, ports, topic};

use crate::releases::data_set::produce;
use crate::releases::responses::{column, records};

/// The port in the link's stored definition. It is below those of [`ports`].
const STORED_PORT: u16 = 11_400;
/// A test listens here while it uses [`STORED_PORT`], so that tests on one machine take turns.
const LOCK_PORT: u16 = STORED_PORT - 1;

/// The running source of the link.
pub struct LinkSource {
    server: Ottla,
    _lock: TcpListener,
}

impl LinkSource {
    /// Moves the source out of the unpacked data set, and starts it at the address that the link has stored.
    pub async fn start(scratch: &Scratch, node: &Ottla) -> Result<Self> {
        let wait = Wait::new("the end of the other tests with this data set", 5 * SOON);
        let lock = loop {
            match TcpListener::bind(("127.0.0.1", LOCK_PORT)) {
                Ok(lock) => break lock,
                Err(error) => {
                    wait.pause().await.with_context(|| format!("{LOCK_PORT}: {error}"))?
                }
            }
        };
        let mut server = Ottla::new(scratch, "source")?;
        fs::rename(node.data().join("source"), server.data())?;
        server.set_kafka_port(STORED_PORT);
        server.start().await?;
        Ok(Self { server, _lock: lock })
    }

    /// The stored link continues without a command.
    pub async fn check_resumed(&self, node: &Ottla) -> Result<()> {
        self.follow(node, 5).await?;
        const POLICY_VIOLATION: i16 = 44;
        let own = topic::batch(&["own".to_owned()], 1, None)?;
        ensure!(produce(node, "events", own).await?.0 == POLICY_VIOLATION);
        // A link removes only a quota that its stored notes list.
        let wait = Wait::new("the removal of a copied quota", SOON);
        loop {
            let quotas = node.admin_api().get("/v1/quotas").await?.json(200)?;
            if column(&quotas["items"], "entity") == ["client-id=\"kept\""] {
                return Ok(());
            }
            wait.pause().await.with_context(|| quotas.to_string())?;
        }
    }

    /// A link with the new address continues the stored mirror.
    pub async fn move_to_other_port(&mut self, node: &Ottla) -> Result<()> {
        self.server.stop().await?;
        self.server.set_kafka_port(ports::free()?);
        self.server.start().await?;
        let source = self.server.bootstrap();
        node.ask(&format!("link create east --source {source} --quotas --replace")).await?;
        self.follow(node, 6).await
    }

    /// Writes the record with this offset at the source. The mirror must then have all up to it, each under its offset.
    async fn follow(&self, node: &Ottla, last: i64) -> Result<()> {
        let batch = topic::batch(&[format!("\"event {last}\"")], 1, None)?;
        ensure!(produce(&self.server, "events", batch).await? == (0, last));
        let wait = Wait::new("the copy of the source's records", SOON);
        let mirror = loop {
            let mirror = records(node, "/topics/events").await?;
            if column(&mirror, "offset").last().is_some_and(|offset| *offset == last) {
                break mirror;
            }
            wait.pause().await.with_context(|| format!("the mirror has {mirror}"))?;
        };
        let offsets: Vec<i64> = (0..=last).collect();
        let values: Vec<String> = offsets.iter().map(|offset| format!("event {offset}")).collect();
        let is_whole = column(&mirror, "offset") == offsets && column(&mirror, "value") == values;
        ensure!(is_whole, "the mirror has {mirror}");
        Ok(())
    }
}
