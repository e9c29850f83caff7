//! The producers and the tail of `throughput`, over TLS.
//!
//! Both servers have an SSL listener beside their plaintext one, with the same certificate. Both use TLS 1.3 with
//! AES-128-GCM, which is Ottla's choice; Kafka's own choice, AES-256-GCM, would cost it more. A JVM compiles its
//! code for TLS only under load, so both sides are warmed up over TLS.

use std::fs;
use std::path::Path;

use anyhow::Result;
use ottla_benches::consume::ReadLoad;
use ottla_benches::produce::Load;
use ottla_tests::kafka::Kafka;
use ottla_tests::server::Server;
use ottla_tests::{Scratch, ports};
use ottla_tls::testing::TestAuthority;

use super::throughput::{TAIL_RECORDS, TAIL_ROUNDS};
use crate::Bench;
use crate::side::{Running, Side};
use crate::targets::{TLS_PRODUCE, TLS_TAIL};

pub async fn run(bench: &mut Bench) -> Result<()> {
    let files = Scratch::new("bench-certificates")?;
    let (keys, authorities) = (files.path().join("server.pem"), files.path().join("ca.pem"));
    let authority = TestAuthority::new("bench");
    let own = authority.server(&["localhost", "127.0.0.1"]);
    fs::write(&keys, own.key + &own.certificate)?;
    fs::write(&authorities, authority.pem())?;
    let authorities = authorities.display().to_string();
    let settings = &[("security.protocol", "SSL"), ("ssl.ca.location", authorities.as_str())];
    let writing = |topic, records| Load { settings, ..Load::of(topic, records) };
    let reading = |topic, rounds| ReadLoad { settings, rounds, ..ReadLoad::of(topic) };
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("tls, run {run} of {}", bench.runs);
            let address = format!("127.0.0.1:{}", ports::free()?);
            let mut running = start(side, &address, &keys).await?;
            let (all, tail) = (writing("all", bench.records), writing("tail", TAIL_RECORDS));
            for topic in [all.topic, tail.topic] {
                running.create(topic, all.partitions).await?;
            }
            running.warm_up(&address, settings).await?;

            let produced = running.timed(|_| all.run(&address))?;
            bench.add_throughput(TLS_PRODUCE, side, all.bytes(), &produced);
            running.timed(|_| tail.run(&address))?;
            let read = running.timed(|_| reading(tail.topic, TAIL_ROUNDS).run(&address))?;
            bench.add_throughput(TLS_TAIL, side, tail.bytes() * TAIL_ROUNDS, &read);
            running.end();
        }
    }
    files.done();
    Ok(())
}

/// A fresh server with an SSL listener on `address`. `keys` has its key and its certificate.
async fn start(side: Side, address: &str, keys: &Path) -> Result<Running> {
    let scratch = Scratch::new(&format!("bench-{}", side.name()))?;
    let (listener, keys) = (format!("SSL://{address}"), keys.display().to_string());
    let server = if side == Side::Kafka {
        let settings = format!(
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL\n\
             ssl.keystore.type=PEM\nssl.keystore.location={keys}\nssl.cipher.suites=TLS_AES_128_GCM_SHA256\n"
        );
        Server::Kafka(Box::new(
            Kafka::start_with_listeners(&scratch, &[&listener], &settings).await?,
        ))
    } else {
        let mut node = side
            .node(&scratch)?
            .env("OTTLA__KAFKA__LISTENERS", &listener)
            .env("OTTLA__TLS__CERTIFICATE_FILE", &keys)
            .env("OTTLA__TLS__KEY_FILE", &keys);
        node.start().await?;
        Server::Ottla(Box::new(node))
    };
    Ok(Running { server, scratch })
}
