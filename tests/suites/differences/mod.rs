//! Asks Apache Kafka and Ottla the same questions, and compares the answers: every API in every version that
//! both have, with ordinary, borderline and wrong requests.
//!
//! Most questions are written by hand. [`Case::varied`] makes others from one, by the shape of its request: each
//! field is null, empty, odd, −1, the largest number or there twice. Every version has such a question.
//!
//! `known.txt` has the differences that stay, each with its reason. A new difference fails the test, and so does
//! one in the list that is gone. [The page for users](documentation) lists the same.
//!
//! A second test ([`rights`]) has both servers authorize, and asks as users with different rights.

mod acls;
mod admin;
mod answer;
mod case;
mod comparison;
mod configs;
mod consumers;
mod documentation;
mod groups;
mod logins;
mod members;
mod offsets_topic;
mod records;
mod rights;
mod security;
mod server;
mod share;
mod streams;
mod transactions;
mod versions;

use std::fs;

use anyhow::{Result, ensure};
use ottla_tests::kafka::Kafka;
use ottla_tests::ottla::Ottla;
use ottla_tests::{Scratch, root};

use case::Case;
use comparison::Comparison;
use server::Server;

/// The list of differences.
const KNOWN: &str = "tests/suites/differences/known.txt";
/// The list of further differences with authorization.
const KNOWN_WITH_ACLS: &str = "tests/suites/differences/known_with_acls.txt";

#[tokio::test]
async fn ottla_answers_as_kafka_does() -> Result<()> {
    ottla_tests::isolate!(Heavy, "kafka");
    let scratch = Scratch::new("differences")?;
    // The first member of a group does not wait for others. Kafka's own topics leave room for others in a page of partitions.
    let settings = "group.initial.rebalance.delay.ms=0\ntransaction.state.log.num.partitions=1\n\
        share.coordinator.state.topic.num.partitions=1\ngroup.streams.initial.rebalance.delay.ms=0\n";
    let kafka = Kafka::start_short_lived(&scratch, &[], settings).await?;
    let ottla = Ottla::new(&scratch, "ottla")?;
    let mut ottla = ottla.env("OTTLA__KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "0ms");
    ottla.start().await?;
    let of_kafka = Server::prepare(kafka.bootstrap()).await?;
    let of_ottla = Server::prepare(ottla.bootstrap()).await?;
    versions::check(&of_kafka.versions)?;

    let known = fs::read_to_string(root().join(KNOWN))?;
    let mut comparison = Comparison::new(of_kafka, of_ottla, &known);
    let cases = [
        offsets_topic::of_empty_topic(),
        admin::cases(),
        configs::cases(),
        groups::cases(),
        records::cases(),
        security::cases(),
        security::tokens(),
        security::of_nodes(),
        consumers::cases(),
        transactions::cases(),
    ];
    let cases: Vec<Case> = cases.into_iter().flatten().collect();
    for case in &cases {
        comparison.ask(case).await?;
    }
    // Some variations change what other questions are about: they come last.
    for case in cases.iter().filter(|case| case.is_varied) {
        comparison.vary(case).await?;
    }
    // These questions follow one another through the life of a member.
    for case in &members::cases() {
        comparison.ask(case).await?;
        if case.is_varied {
            comparison.vary(case).await?;
        }
    }
    transactions::ask_through_life(&mut comparison).await?;
    share::ask_all(&mut comparison).await?;
    streams::ask_all(&mut comparison).await?;
    for case in [offsets_topic::of_readers(), configs::of_one_broker()].iter().flatten() {
        comparison.ask(case).await?;
    }
    let report = comparison.report(KNOWN)?;
    ensure!(report.is_empty(), "{report}");
    comparison.check_all_varied()?;
    scratch.done();
    Ok(())
}
