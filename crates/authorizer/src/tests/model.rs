//! The authorizer beside a plain model that reads every ACL, while ACLs are added and removed.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_control_api::security::{SecurityChange, SecurityEntry, SecurityKey, SecuritySnapshot};
use ottla_model::AclOperation::{
    self, All, Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, Read, Write,
};
use ottla_model::AclPermission::{self, Allow, Deny};
use ottla_model::PatternType::{self, Literal, Prefixed};
use ottla_model::ResourceType::{Group, Topic};
use ottla_model::{AclBinding, AclResource, Principal};
use ottla_telemetry::Metrics;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use tokio::sync::watch;

use super::requester;
use crate::{AccessQuery, AclIndex, Authorizer, AuthorizerOptions};

/// Names that are prefixes and neighbours of each other. `é` and `è` share their first byte.
const NAMES: &[&str] = &["*", "*a", "a", "aa", "ab", "aba", "abb", "b", "h", "é", "è", "éa"];
const OPERATIONS: &[AclOperation] =
    &[All, Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs];
/// The hosts of ACLs, each with the clients that it matches.
const HOSTS: &[(&str, &[&str])] = &[
    ("*", CLIENTS),
    ("*", CLIENTS),
    ("10.0.0.1", &["10.0.0.1", "::ffff:10.0.0.1"]),
    ("0:0:0:0:0:0:0:1", &["::1"]),
    ("localhost", &[]),
];
const CLIENTS: &[&str] = &["10.0.0.1", "::ffff:10.0.0.1", "::1"];

struct Model<'a> {
    acls: &'a BTreeSet<AclBinding>,
    options: &'a AuthorizerOptions,
    principal: &'a Principal,
    client: &'a str,
}

impl Model<'_> {
    fn of_client(&self, permission: AclPermission) -> impl Iterator<Item = &AclBinding> {
        self.acls.iter().filter(move |acl| {
            let (_, clients) = HOSTS.iter().find(|host| host.0 == &*acl.host).unwrap();
            acl.permission == permission
                && acl.resource.kind == Topic
                && (acl.principal == *self.principal || acl.principal.as_str() == "User:*")
                && clients.contains(&self.client)
        })
    }

    fn allows(&self, operation: AclOperation, name: &str) -> bool {
        let covers = |acl: &&AclBinding| match acl.resource.pattern {
            Literal => [name, "*"].contains(&&*acl.resource.name),
            Prefixed => name.starts_with(&*acl.resource.name),
        };
        let granting: &[_] = match operation {
            Describe => &[All, Describe, Read, Write, Delete, Alter],
            DescribeConfigs => &[All, DescribeConfigs, AlterConfigs],
            _ => &[All, operation],
        };
        let has = |permission, operations: &[AclOperation]| {
            self.of_client(permission).filter(covers).any(|acl| operations.contains(&acl.operation))
        };
        let is_open = self.options.allow_everyone_if_no_acl_found
            && !self.acls.iter().filter(covers).any(|acl| acl.resource.kind == Topic);
        self.options.super_users.contains(self.principal)
            || (!has(Deny, &[All, operation]) && (has(Allow, granting) || is_open))
    }

    /// Tries each allowed name, and for a prefix or the wildcard a name that no literal ACL has.
    fn writes_any_topic(&self) -> bool {
        let unnamed = NAMES.iter().map(|name| format!("{name}#")).chain(["#".to_owned()]);
        let names = NAMES.iter().map(|name| (*name).to_owned()).chain(unnamed);
        let closed = AuthorizerOptions::default();
        let by_acls = Model { options: &closed, ..*self };
        self.allows(Write, "hardcode") || names.into_iter().any(|name| by_acls.allows(Write, &name))
    }
}

fn any_acl() -> impl Strategy<Value = AclBinding> {
    let resource =
        (select(&[Topic, Topic, Topic, Group][..]), select(PatternType::ALL), select(NAMES));
    let principal = select(&["User:a", "User:a", "User:b", "User:*", "Group:*"][..]);
    let permission = select(&[Allow, Allow, Deny][..]);
    (resource, principal, select(HOSTS), select(OPERATIONS), permission).prop_map(
        |((kind, pattern, name), principal, host, operation, permission)| AclBinding {
            resource: AclResource { kind, pattern, name: name.into() },
            principal: Principal::parse(principal).unwrap(),
            host: host.0.into(),
            operation,
            permission,
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn decisions_agree_with_the_model_after_every_change(
        steps in prop::collection::vec(
            (any_acl(), prop::option::weighted(0.3, any::<Index>()), select(CLIENTS)),
            1..60,
        ),
        user in select(&["a", "a", "a", "b", "*", "root"][..]),
        allow_everyone_if_no_acl_found: bool,
    ) {
        let super_users = [Principal::user("root")].into();
        let options = AuthorizerOptions { super_users, allow_everyone_if_no_acl_found };
        let (sender, tables) = watch::channel(None);
        let authorizer = Authorizer::new(options.clone(), tables, &Metrics::new());
        let (mut acls, mut snapshot) = (BTreeSet::<AclBinding>::new(), SecuritySnapshot::default());
        let principal = &Principal::user(user);
        for (acl, removed, client) in steps {
            if let Some(index) = removed.filter(|_| !acls.is_empty()) {
                let acl = acls.iter().nth(index.index(acls.len())).unwrap().clone();
                acls.remove(&acl);
                snapshot.apply(&SecurityChange::Remove(SecurityKey::Acl(acl)));
            } else {
                acls.insert(acl.clone());
                snapshot.apply(&SecurityChange::Put(SecurityEntry::Acl(acl)));
            }
            let index = AclIndex(Arc::new(snapshot.clone()));
            sender.send_replace(Some(index.0.clone()));
            let model = Model { acls: &acls, options: &options, principal, client };
            let who = requester(principal, client);
            prop_assert_eq!(authorizer.allows_any(who, Write, Topic), model.writes_any_topic());
            for name in NAMES.iter().chain(&["", "abab", "c"]) {
                for &operation in &[Read, Create, Describe, DescribeConfigs] {
                    let expected = model.allows(operation, name);
                    let query = AccessQuery { principal, groups: &[], host: who.host, operation, kind: Topic, name };
                    let decided = authorizer.allows(who, operation, Topic, name);
                    let explained = index.explain(&options, query).decision.is_allowed();
                    prop_assert_eq!((decided, explained), (expected, expected), "{:?}", query);
                }
            }
        }
    }
}
