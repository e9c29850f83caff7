//! One example for each rule.

use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::security::{SecurityChange, SecurityEntry, SecurityKey, SecuritySnapshot};
use ottla_model::AclOperation::{self, Describe, DescribeConfigs, Read, Write};
use ottla_model::ResourceType::{Group, Topic};
use ottla_model::{PatternType, Principal};
use ottla_telemetry::Metrics;
use tokio::sync::watch;

use super::{acl, requester};
use crate::{
    AccessDecision, AccessQuery, AclFilter, AclIndex, Authorizer, AuthorizerOptions, PatternFilter,
    is_matchable_host,
};

fn authorizer(acls: &[&str]) -> Authorizer {
    Authorizer::fixed(AuthorizerOptions::default(), acls.iter().copied().map(acl), &Metrics::new())
}

/// Whether user `a` may use the topic `orders`.
fn allows(acls: &[&str], operation: AclOperation) -> bool {
    authorizer(acls).allows(
        requester(&Principal::user("a"), "10.0.0.1"),
        operation,
        Topic,
        "orders",
    )
}

#[test]
fn a_deny_overrides_an_allow_of_any_pattern() {
    let patterns = ["LITERAL orders", "LITERAL *", "PREFIXED ord", "PREFIXED orders"];
    for allowed in patterns {
        let allow = format!("ALLOW User:a * READ TOPIC {allowed}");
        assert!(allows(&[&allow], Read) && !allows(&[&allow], Write), "{allow}");
        for denied in patterns {
            let deny = format!("DENY User:* * ALL TOPIC {denied}");
            assert!(!allows(&[&allow, &deny], Read), "{allow}, {deny}");
        }
    }
    for other in
        ["TOPIC LITERAL ord", "TOPIC PREFIXED *", "TOPIC PREFIXED orders2", "GROUP LITERAL *"]
    {
        assert!(!allows(&[&format!("ALLOW User:a * READ {other}")], Read), "{other}");
    }
}

#[test]
fn only_an_allow_implies_other_operations() {
    let on = |rule: &str| format!("{rule} TOPIC LITERAL orders");
    let all = on("ALLOW User:a * ALL");
    assert!(allows(&[&on("ALLOW User:a * WRITE")], Describe));
    assert!(!allows(&[&on("ALLOW User:a * CREATE")], Describe));
    assert!(allows(&[&on("ALLOW User:a * ALTER_CONFIGS")], DescribeConfigs));
    assert!(allows(&[&all, &on("DENY User:a * READ")], Describe));
    assert!(allows(&[&all, &on("DENY User:a * DESCRIBE")], Read));
    assert!(!allows(&[&on("ALLOW User:a * READ"), &on("DENY User:a * DESCRIBE")], Describe));
}

#[test]
fn a_host_matches_in_every_spelling() {
    let principal = Principal::user("a");
    let matches = |host: &str, client| {
        let authorizer = authorizer(&[&format!("ALLOW User:a {host} READ TOPIC LITERAL t")]);
        authorizer.allows(requester(&principal, client), Read, Topic, "t")
    };
    for host in ["fe80::a", "fe80:0:0:0:0:0:0:a", "[FE80::A]", "fe80:0:0:0:0:0:0:a%eth0"] {
        assert!(matches(host, "fe80::a") && !matches(host, "fe80::b"), "{host}");
    }
    assert!(matches("10.0.0.1", "::ffff:10.0.0.1") && matches("::ffff:a00:1", "10.0.0.1"));
    for host in ["localhost", "127.0.0.0/33", "::ffff:7f00:0/104", "127.0.0.*", "127.0.0.1%lo", ""]
    {
        assert!(!matches(host, "127.0.0.1") && !is_matchable_host(host), "{host}");
    }
    assert!(is_matchable_host("*") && is_matchable_host("::1"));
}

#[test]
fn a_network_allows_or_denies_each_of_its_addresses() {
    let principal = Principal::user("a");
    let authorizer = authorizer(&[
        "ALLOW User:a 10.0.0.0/8 READ TOPIC LITERAL t",
        "DENY User:a 10.1.0.0/16 READ TOPIC LITERAL t",
        "ALLOW User:a 2001:db8::/32 READ TOPIC LITERAL t",
    ]);
    let allows = |client| authorizer.allows(requester(&principal, client), Read, Topic, "t");
    for client in ["10.0.0.0", "10.255.255.255", "::ffff:10.2.0.1", "2001:db8:1::7"] {
        assert!(allows(client), "{client}");
    }
    for client in ["10.1.255.255", "::ffff:10.1.0.1", "11.0.0.0", "2001:db9::"] {
        assert!(!allows(client), "{client}");
    }
}

#[test]
fn everyone_is_allowed_only_where_nobody_has_an_acl() {
    let options = AuthorizerOptions { allow_everyone_if_no_acl_found: true, ..Default::default() };
    let acls = [acl("DENY User:b 10.9.9.9 ALTER TOPIC PREFIXED ord")];
    let authorizer = Authorizer::fixed(options, acls, &Metrics::new());
    let principal = Principal::user("a");
    let who = requester(&principal, "10.0.0.1");
    assert!(!authorizer.allows(who, Read, Topic, "orders"));
    assert!(
        authorizer.allows(who, Read, Topic, "or") && authorizer.allows(who, Read, Group, "orders")
    );
    assert!(authorizer.authorize_any(who, Write, Topic));
}

#[test]
fn any_topic_needs_an_allow_that_no_deny_covers_whole() {
    let principal = Principal::user("a");
    let any = |allowed: &str, denied: &str| {
        let allow = format!("ALLOW User:a * WRITE TOPIC {allowed}");
        let deny = format!("DENY User:* * WRITE TOPIC {denied}");
        authorizer(&[&allow, &deny]).authorize_any(requester(&principal, "::1"), Write, Topic)
    };
    assert!(any("PREFIXED ord", "LITERAL ord") && any("PREFIXED ord", "PREFIXED orders"));
    assert!(any("LITERAL *", "PREFIXED h"));
    assert!(!any("LITERAL ord", "LITERAL ord") && !any("PREFIXED ord", "PREFIXED o"));
    assert!(!any("LITERAL *", "LITERAL *"));
}

#[test]
fn authorized_operations_have_a_bit_for_each_code() {
    let authorizer =
        authorizer(&["ALLOW User:a * READ TOPIC LITERAL t", "ALLOW User:a * ALL GROUP LITERAL t"]);
    let principal = Principal::user("a");
    let bits = |kind| authorizer.authorized_operations(requester(&principal, "::1"), kind, "t");
    assert_eq!((bits(Topic), bits(Group)), (0b1_0000_1000, 0b1101_0100_1000));
}

#[tokio::test(start_paused = true)]
async fn decisions_follow_the_watch_and_only_super_users_precede_it() {
    let (root, user) = (Principal::user("root"), Principal::user("a"));
    let options = AuthorizerOptions {
        super_users: [root.clone()].into(),
        allow_everyone_if_no_acl_found: true,
    };
    let (sender, tables) = watch::channel(None);
    let authorizer = Authorizer::new(options, tables, &Metrics::new());
    let reads = |who| authorizer.allows(requester(who, "::1"), Read, Topic, "t");
    let soon = Duration::from_secs(1);
    assert!(reads(&root) && !reads(&user) && authorizer.version() == 0);
    assert!(!authorizer.authorize_any(requester(&user, "::1"), Write, Topic));
    assert!(tokio::time::timeout(soon, authorizer.loaded()).await.is_err());

    let mut snapshot = SecuritySnapshot::default();
    sender.send_replace(Some(Arc::new(snapshot.clone())));
    authorizer.loaded().await;
    assert!(reads(&user));
    let loaded = authorizer.version();
    sender.send_replace(Some(Arc::new(snapshot.clone())));
    assert!(tokio::time::timeout(soon, authorizer.changed(loaded)).await.is_err());

    let deny = acl("DENY User:* * ALL TOPIC LITERAL *");
    snapshot.apply(&SecurityChange::Put(SecurityEntry::Acl(deny.clone())));
    let send = async { sender.send_replace(Some(Arc::new(snapshot.clone()))) };
    let (denied, _) = tokio::join!(biased; authorizer.changed(loaded), send);
    assert!(denied > loaded && reads(&root) && !reads(&user));

    // The last value counts although its sender is gone.
    snapshot.apply(&SecurityChange::Remove(SecurityKey::Acl(deny)));
    sender.send_replace(Some(Arc::new(snapshot)));
    drop(sender);
    assert!(reads(&user));
    assert!(tokio::time::timeout(soon, authorizer.changed(authorizer.version())).await.is_err());
}

#[test]
fn an_explanation_has_the_overridden_acls_and_those_of_other_hosts() {
    let [allow, deny, elsewhere, unrelated] = [
        "ALLOW User:a * READ TOPIC PREFIXED ord",
        "DENY User:* 10.0.0.1 DESCRIBE TOPIC LITERAL *",
        "ALLOW User:a 10.0.0.2 ALL TOPIC LITERAL orders",
        "DENY User:a * READ TOPIC LITERAL orders",
    ]
    .map(acl);
    let index = AclIndex::from_iter([&allow, &deny, &elsewhere, &unrelated].map(Clone::clone));
    let (principal, host) = (&Principal::user("a"), "10.0.0.1".parse().unwrap());
    let query = AccessQuery {
        principal,
        groups: &[],
        host,
        operation: Describe,
        kind: Topic,
        name: "orders",
    };
    let explained = index.explain(&AuthorizerOptions::default(), query);
    assert_eq!(explained.decision, AccessDecision::DeniedByAcl);
    let lists = [explained.allowing, explained.denying, explained.other_hosts];
    assert_eq!(lists, [[allow], [deny], [elsewhere]]);
}

#[test]
fn filters_select_by_stored_values_and_match_by_coverage() {
    let acls = ["LITERAL orders", "LITERAL *", "PREFIXED ord", "PREFIXED orders", "LITERAL ord"]
        .map(|pattern| acl(&format!("ALLOW User:* * ALL TOPIC {pattern}")));
    let selected = |filter: AclFilter| -> Vec<_> {
        (0..acls.len()).filter(|index| filter.matches(&acls[*index])).collect()
    };
    let named = |pattern| AclFilter { name: Some("orders".into()), pattern, ..Default::default() };
    let prefixed = PatternFilter::Exact(PatternType::Prefixed);
    assert_eq!(selected(named(PatternFilter::Any)), [0, 3]);
    assert_eq!(selected(named(PatternFilter::Match)), [0, 1, 2, 3]);
    assert_eq!(selected(named(prefixed)), [3]);
    assert_eq!(selected(AclFilter { pattern: prefixed, ..Default::default() }), [2, 3]);
    assert_eq!(
        selected(AclFilter { pattern: PatternFilter::Match, ..Default::default() }).len(),
        5
    );
    for narrower in [
        AclFilter { principal: Some("User:a".into()), ..Default::default() },
        AclFilter { host: Some("10.0.0.1".into()), ..Default::default() },
        AclFilter { operation: Some(Read), ..Default::default() },
        AclFilter { kind: Some(Group), ..Default::default() },
        AclFilter { permission: Some(ottla_model::AclPermission::Deny), ..Default::default() },
    ] {
        assert!(selected(narrower.clone()).is_empty(), "{narrower:?}");
    }
}

#[test]
fn the_acls_of_a_group_apply_to_its_members_alone() {
    let acls = [
        "ALLOW Group:staff * READ TOPIC LITERAL *",
        "DENY Group:guests * READ TOPIC LITERAL wages",
    ];
    let metrics = ottla_telemetry::Metrics::new();
    let authorizer = crate::Authorizer::fixed(Default::default(), acls.map(acl), &metrics);
    let user = Principal::user("staff");
    let may_read = |groups: &[&str], topic: &str| {
        let groups: Vec<_> = groups.iter().map(|name| Principal::group(name)).collect();
        let who = crate::Requester { groups: &groups, ..requester(&user, "10.0.0.1") };
        authorizer.allows(who, ottla_model::AclOperation::Read, Topic, topic)
    };
    assert!(may_read(&["staff"], "wages") && may_read(&["guests", "staff"], "news"));
    assert!(!may_read(&["guests", "staff"], "wages") && !may_read(&[], "wages"));
}
