//! Tests through the public interface.

mod audit;
mod model;
mod rules;

use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, PatternType, Principal, ResourceType,
};

use crate::Requester;

/// An ACL from words, for example `ALLOW User:a * READ TOPIC LITERAL orders`.
fn acl(text: &str) -> AclBinding {
    let words: Vec<_> = text.split(' ').collect();
    let [permission, principal, host, operation, kind, pattern, name] = words[..] else {
        panic!("{text}");
    };
    AclBinding {
        resource: AclResource {
            kind: ResourceType::of_name(kind).unwrap(),
            pattern: PatternType::of_name(pattern).unwrap(),
            name: name.into(),
        },
        principal: Principal::parse(principal).unwrap(),
        host: host.into(),
        operation: AclOperation::of_name(operation).unwrap(),
        permission: AclPermission::of_name(permission).unwrap(),
    }
}

fn requester<'a>(principal: &'a Principal, host: &str) -> Requester<'a> {
    let host = host.parse().unwrap();
    Requester {
        principal,
        groups: &[],
        host,
        client_id: "app",
        listener: "SASL_SSL",
        request: "Produce",
    }
}
