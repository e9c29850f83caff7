//! Namespaces keep their limits, users and ACLs, and aliases follow their topics.

use std::fs;

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;
use ottla_tests::security::{ADMIN, PASSWORD};

use crate::releases::responses::{produce, values};

const LOGIN_SETTINGS: [(&str, &str); 4] = [
    ("OTTLA__KAFKA__SECURITY_PROTOCOL", "SASL_PLAINTEXT"),
    ("OTTLA__SECURITY__AUTHORIZATION", "true"),
    ("OTTLA__SECURITY__BOOTSTRAP_USER", ADMIN),
    ("OTTLA__SECURITY__BOOTSTRAP_PASSWORD", PASSWORD),
];

/// The alias that `blue` has of the topic `orders` in `red`.
const FEED: &str = "/namespaces/blue/topics/feed";

fn check_refused<T: std::fmt::Debug>(result: Result<T>, reason: &str) -> Result<()> {
    let is_refused = result.as_ref().is_err_and(|error| format!("{error:#}").contains(reason));
    ensure!(is_refused, "{result:?} instead of an error with {reason:?}");
    Ok(())
}

pub async fn write_and_read(node: &Ottla) -> Result<()> {
    ensure!(produce(node, "/namespaces/red/topics/orders", "red 3").await? == 3);
    check_refused(produce(node, FEED, "blue").await, "got 403")?;
    let feed = values(node, FEED).await?;
    ensure!(feed == ["red 0", "red 1", "red 2", "red 3"], "{feed:?}");

    ensure!(produce(node, "/topics/purchases", "through the alias").await? == 5);
    let orders = values(node, "/topics/orders").await?;
    ensure!(orders[5..] == ["through the alias"], "{orders:?}");

    // The namespace has two of its three partitions.
    let created = node.ask_as_client("topic create more --partitions 2 --namespace red").await;
    check_refused(created, "limit")
}

/// Runs the stopped node with logins. Each user lands in its namespace, and reads only the topic of its ACL.
pub async fn check_users(scratch: &Scratch, node: &mut Ottla) -> Result<()> {
    let password = scratch.path().join("password");
    fs::write(&password, PASSWORD)?;
    for (name, value) in LOGIN_SETTINGS {
        node.set_env(name, value);
    }
    node.start().await?;
    let consume = async |user: &str, topic: &str| {
        let login = format!("--user {user} --password-file {}", password.display());
        node.ask_as_client(&format!("topic consume {topic} --exit {login}")).await
    };
    for (user, topic) in [("alice", "orders"), ("bob", "feed")] {
        let read = consume(user, topic).await?;
        ensure!(read == "\"red 0\"\n\"red 1\"\n\"red 2\"\n\"red 3\"\n", "{user} reads {read}");
    }
    check_refused(consume("alice", "secrets").await, "exit status: 5")?;
    node.stop().await?;
    for (name, _) in LOGIN_SETTINGS {
        node.remove_env(name);
    }
    Ok(())
}
