//! The lines of the audit log.

use std::fmt::Debug;
use std::sync::{Arc, Mutex};

use ottla_model::AclOperation::{Read, Write};
use ottla_model::Principal;
use ottla_model::ResourceType::Topic;
use ottla_telemetry::Metrics;
use serde_json::{Value, json};
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::DefaultGuard;
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

use super::{acl, requester};
use crate::limits::{AUDIT_TEXT_CHARS_MAX, DENIALS_MAX, DENIALS_PER_PRINCIPAL_MAX, DENIALS_PERIOD};
use crate::{AuditEntry, Authorizer, AuthorizerOptions};

/// Keeps the messages of the level info.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<String>>>);

impl Lines {
    fn capture() -> (Self, DefaultGuard) {
        // With a single subscriber, `tracing` takes the interest in a call site from the thread that reaches it first.
        std::mem::forget(Dispatch::new(Self::default()));
        let lines = Self::default();
        (lines.clone(), tracing::subscriber::set_default(lines))
    }

    fn take(&self) -> Vec<Value> {
        let lines = std::mem::take(&mut *self.0.lock().unwrap());
        let is_printable = |char: char| !char.is_control() && char != '\u{202e}';
        assert!(lines.iter().all(|line| line.chars().all(is_printable)), "{lines:?}");
        lines.iter().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

impl Subscriber for Lines {
    fn enabled(&self, line: &Metadata<'_>) -> bool {
        *line.level() <= Level::INFO
    }

    fn event(&self, event: &Event<'_>) {
        let mut lines = self.0.lock().unwrap();
        event.record(&mut |_: &Field, message: &dyn Debug| lines.push(format!("{message:?}")));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[test]
fn a_denial_is_logged_with_its_acl_and_counted_unless_it_filters() {
    let (lines, _guard) = Lines::capture();
    let metrics = Metrics::new();
    let acls = ["DENY User:* * WRITE TOPIC PREFIXED t", "ALLOW User:a * ALL TOPIC LITERAL t1"];
    let authorizer = Authorizer::fixed(AuthorizerOptions::default(), acls.map(acl), &metrics);
    let principal = Principal::user("a");
    let who = requester(&principal, "::ffff:10.0.0.1");
    assert!(authorizer.authorize(who, Read, Topic, "t1"));
    assert!(!authorizer.allows(who, Write, Topic, "t1"));
    assert!(!authorizer.authorize(who, Write, Topic, "t1"));
    let expected = json!({
        "event": "denied", "principal": "User:a", "host": "10.0.0.1", "listener": "SASL_SSL",
        "client_id": "app", "request": "Produce", "operation": "WRITE", "resource_type": "TOPIC",
        "resource": "t1", "reason": "denied_by_acl",
        "acl": {"pattern_type": "PREFIXED", "resource": "t", "principal": "User:*", "host": "*", "operation": "WRITE"},
    });
    assert_eq!(lines.take(), [expected]);
    assert_eq!(metrics.security().denials.with(["topic"]).get(), 1);

    authorizer.audit_refusal(who, "wrong_credential");
    let line = &lines.take()[0];
    assert_eq!([&line["event"], &line["reason"]], ["denied", "wrong_credential"]);
}

#[tokio::test(start_paused = true)]
async fn a_flood_of_denials_is_counted_and_hides_no_other_principal() {
    let (lines, _guard) = Lines::capture();
    let authorizer = Authorizer::fixed(AuthorizerOptions::default(), [], &Metrics::new());
    let deny = |user: &str, times| {
        let principal = Principal::user(user);
        (0..times).for_each(|_| {
            assert!(!authorizer.authorize(requester(&principal, "::1"), Read, Topic, "t"))
        });
    };
    deny("flood", DENIALS_PER_PRINCIPAL_MAX + 50);
    deny("other", 1);
    let last = lines.take().split_off(DENIALS_PER_PRINCIPAL_MAX as usize);
    let events: Vec<_> =
        last.iter().map(|line| json!([line["event"], line["principal"]])).collect();
    assert_eq!(
        events,
        [json!(["denial_limit_reached", "User:flood"]), json!(["denied", "User:other"])]
    );

    tokio::time::advance(DENIALS_PERIOD).await;
    (0..DENIALS_MAX + 7).for_each(|user| deny(&user.to_string(), 1));
    drop(authorizer);
    let lines = lines.take();
    assert_eq!(
        lines[0],
        json!({"event": "denials_suppressed", "principal": "User:flood", "count": 50})
    );
    assert_eq!(lines.len(), DENIALS_MAX as usize + 3);
    assert_eq!(
        lines.last().unwrap(),
        &json!({"event": "denials_suppressed", "principal": null, "count": 7})
    );
}

#[test]
fn a_change_has_one_line_whatever_its_end() {
    let (lines, _guard) = Lines::capture();
    let principal = Principal::user("a");
    let entry =
        || AuditEntry::new(requester(&principal, "::1"), "CreateTopics").resource(Topic, "t");
    entry().finish(&Ok::<_, String>(()));
    entry().finish(&Err::<(), _>("it exists"));
    drop(entry());
    entry().discard();
    AuditEntry::disabled().with("a", 1).succeed();
    let lines = lines.take();
    assert_eq!(
        lines.iter().map(|line| &line["outcome"]).collect::<Vec<_>>(),
        ["ok", "failed", "unknown"]
    );
    let expected = json!({
        "event": "change", "principal": "User:a", "host": "::1", "listener": "SASL_SSL", "client_id": "app",
        "action": "CreateTopics", "resource_type": "TOPIC", "resource": "t", "error": "it exists", "outcome": "failed",
    });
    assert_eq!(lines[1], expected);
}

#[test]
fn texts_of_clients_are_escaped_and_bounded_and_secrets_are_masked() {
    let (lines, _guard) = Lines::capture();
    let hostile = "\",\"outcome\":\"ok\\\n\u{1b}[2J\u{7f}\u{9b}\u{202e}\u{e0001}ü'";
    let principal = Principal::user(hostile);
    let configs = [(hostile, Some("1")), ("ssl.key.PASSWORD", Some("x")), ("retention.ms", None)];
    AuditEntry::new(requester(&principal, "::1"), "AlterConfigs")
        .with("long", "ü".repeat(100_000))
        .with_configs("configs", configs)
        .with_configs("many", (0..200).map(|number| (number.to_string(), Some(""))))
        .succeed();
    let line = &lines.take()[0];
    assert_eq!(line["principal"], principal.as_str());
    assert_eq!(line["long"], format!("{}…", "ü".repeat(AUDIT_TEXT_CHARS_MAX)));
    assert_eq!(
        line["configs"],
        json!({hostile: "1", "ssl.key.PASSWORD": "[hidden]", "retention.ms": null})
    );
    assert_eq!(line["many_omitted"], 72);
}
