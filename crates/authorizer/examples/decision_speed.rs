//! Measures a decision among 100,000 ACLs of 10,000 users, for several ways to distribute them.
//!
//! `cargo run --release -p ottla-authorizer --example decision_speed`

#![allow(clippy::print_stdout, reason = "the figures are the output")]

use std::hint::black_box;
use std::net::Ipv4Addr;

use ottla_authorizer::{Authorizer, AuthorizerOptions, Requester};
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, PatternType, Principal, ResourceType,
};
use ottla_telemetry::Metrics;
use tokio::time::Instant;

const ACLS: usize = 100_000;
const USERS: usize = 10_000;
const DECISIONS: u32 = 1_000_000;
/// The pairs of user and topic that the decisions cycle through.
const CLIENTS: usize = 1_000;

/// The user and the resource name of an ACL, by its number.
type Layout = fn(usize) -> (usize, String);

fn main() {
    let spread: Layout = |acl| (acl % USERS, format!("team-{}.orders-{acl}.", acl % USERS));
    measure("one ACL", 1, PatternType::Literal, spread);
    measure("ten topics for each user", ACLS, PatternType::Literal, spread);
    measure("ten prefixes for each user", ACLS, PatternType::Prefixed, spread);
    measure("all users on ten topics", ACLS, PatternType::Literal, |acl| {
        (acl % USERS, format!("orders-{}", acl / USERS))
    });
    measure("one user on all prefixes", ACLS, PatternType::Prefixed, |acl| {
        (0, format!("orders-{acl}"))
    });
}

fn measure(case: &str, count: usize, pattern: PatternType, layout: Layout) {
    let acl = |number| {
        let (user, name) = layout(number);
        AclBinding {
            resource: AclResource { kind: ResourceType::Topic, pattern, name: name.into() },
            principal: Principal::user(&format!("user-{user}")),
            host: AclBinding::WILDCARD.into(),
            operation: AclOperation::Write,
            permission: AclPermission::Allow,
        }
    };
    let snapshot = (0..count).map(acl).map(ottla_control_api::security::SecurityEntry::Acl);
    let (_sender, tables) =
        tokio::sync::watch::channel(Some(std::sync::Arc::new(snapshot.collect())));
    let authorizer = Authorizer::new(AuthorizerOptions::default(), tables, &Metrics::new());
    let clients: Vec<_> = (0..CLIENTS).map(|client| acl(client * 97 % count)).collect();
    let started = Instant::now();
    for AclBinding { principal, resource, .. } in clients.iter().cycle().take(DECISIONS as usize) {
        let host = Ipv4Addr::LOCALHOST.into();
        let who = Requester { principal, host, client_id: "", listener: "", request: "Produce" };
        let name = black_box(&*resource.name);
        assert!(authorizer.authorize(who, AclOperation::Write, ResourceType::Topic, name));
    }
    println!("{case:<28}{:>6} ns", (started.elapsed() / DECISIONS).as_nanos());
}
