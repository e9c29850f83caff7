//! The operations of features have the guards of the core's on an admin port without logins.

use ottla_config::Sources;
use ottla_library::features::FEATURES;
use ottla_node::{Node, NodeOptions};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{flags_with, options, start};

async fn exchange(node: &Node, line: &str, headers: &str) -> String {
    let mut stream = ottla_env::net::connect(node.admin_address().unwrap()).await.unwrap();
    let request = format!(
        "{line} HTTP/1.1\r\nhost: localhost\r\nottla-command: 1\r\nconnection: close\r\n{headers}\r\n"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

#[tokio::test]
async fn only_this_machine_changes_links_without_a_login() {
    let node = start(&options(&[])).await;
    for (line, headers, words) in [
        ("POST /v1/link-plans", "x-real-ip: 10.0.0.1\r\n", "read-only"),
        ("POST /v1/links/a/pause", "", "HTTP/1.1 404"),
        ("GET /v1/links/a/b", "", "no such operation"),
    ] {
        let answer = exchange(&node, line, headers).await;
        assert!(answer.contains(words), "{line}: {answer}");
        assert_eq!(answer.contains("no such operation"), line.ends_with("/b"), "{answer}");
    }
    node.stop().await.unwrap();
}

#[tokio::test]
async fn a_link_is_no_way_around_the_security_of_the_kafka_port() {
    let sources = Sources { flags: flags_with(&[]), ..Sources::default() };
    let mut config = sources.load().unwrap().config;
    config.security.authorization = true;
    config.security.super_users.0 = vec![ottla_model::Principal::user("root")];
    config.admin.authentication = Some(false);
    let node = start(&NodeOptions::new(&config, FEATURES).unwrap()).await;
    let answer = exchange(&node, "POST /v1/links", "").await;
    assert!(answer.contains("set admin.authentication"), "{answer}");
    node.stop().await.unwrap();
}
