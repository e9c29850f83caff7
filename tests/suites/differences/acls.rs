//! Questions about ACLs, to servers that have an authorizer.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use ottla_model::{AclOperation, AclPermission, PatternType, ResourceType};

use super::case::{Case, by_version, case, own_name, text};

/// The codes that only filters have.
pub const ANY: i8 = 1;
const MATCH: i8 = 2;

/// An ACL for all hosts. A name that ends in `…` is a prefix.
pub fn acl(
    user: &str,
    permission: AclPermission,
    operation: AclOperation,
    kind: ResourceType,
    name: &str,
) -> AclCreation {
    let prefix = name.strip_suffix('…');
    let pattern = if prefix.is_some() { PatternType::Prefixed } else { PatternType::Literal };
    AclCreation::default()
        .with_principal(text(&format!("User:{user}")))
        .with_host(text("*"))
        .with_permission_type(permission.code())
        .with_operation(operation.code())
        .with_resource_type(kind.code())
        .with_resource_pattern_type(pattern.code())
        .with_resource_name(text(prefix.unwrap_or(name)))
}

/// A request for these ACLs.
pub fn create(acls: Vec<AclCreation>) -> CreateAclsRequest {
    CreateAclsRequest::default().with_creations(acls)
}

/// A filter of the ACLs of one user.
pub fn describe(user: &str, pattern: i8, name: Option<&str>) -> DescribeAclsRequest {
    DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(name.map(text))
        .with_pattern_type_filter(pattern)
        .with_principal_filter(Some(text(&format!("User:{user}"))))
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY)
}

/// The deletion of the ACLs of one user.
pub fn delete(user: &str, pattern: i8, name: Option<&str>) -> DeleteAclsRequest {
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(name.map(text))
        .with_pattern_type_filter(pattern)
        .with_principal_filter(Some(text(&format!("User:{user}"))))
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    DeleteAclsRequest::default().with_filters(vec![filter])
}

/// All questions of this file, in order. No resource name has two ACLs in an answer: Kafka lists them in any order.
pub fn cases() -> Vec<Case> {
    fn reads(user: &str, name: &str) -> AclCreation {
        acl(user, AclPermission::Allow, AclOperation::Read, ResourceType::Topic, name)
    }
    let several =
        |user: &str| create(["ab", "a…", "*", "abc…", "b"].map(|name| reads(user, name)).into());
    let one = |change: fn(AclCreation) -> AclCreation| create(vec![change(reads("other", "t"))]);
    let (literal, prefixed) = (PatternType::Literal.code(), PatternType::Prefixed.code());
    vec![
        case("several", several("listed")),
        case("of a user", describe("listed", ANY, None)).after_change(),
        case("of a name", describe("listed", ANY, Some("a"))),
        case("that cover a name", describe("listed", MATCH, Some("ab"))),
        case("that cover any name", describe("listed", MATCH, None)),
        case("prefixed ones", describe("listed", prefixed, None)),
        case("of the wildcard", describe("listed", literal, Some("*"))),
        case("of all users", describe("*", ANY, None)),
        case("of a host", describe("listed", ANY, None).with_host_filter(Some(text("127.0.0.1")))),
        case("of an implied operation", describe("listed", ANY, None).with_operation(8)),
        case("of a topic", describe("listed", literal, Some("b"))).varied(),
        by_version("for each version", move |version| several(&own_name("deleted", version))),
        by_version("that cover a name", |version| {
            delete(&own_name("deleted", version), MATCH, Some("ab"))
        }),
        by_version("the rest", |version| delete(&own_name("deleted", version), ANY, None)),
        case("none", delete("nobody", literal, Some("none"))).varied(),
        case("another cluster", one(|acl| acl.with_resource_type(ResourceType::Cluster.code()))),
        case("a host name", one(|acl| acl.with_host(text("localhost")))),
        case("a group of users", one(|acl| acl.with_principal(text("Group:g")))),
        case("any operation", one(|acl| acl.with_operation(ANY))),
        case("a pattern of filters", one(|acl| acl.with_resource_pattern_type(MATCH))),
        case("one", one(|acl| acl)).varied(),
    ]
}
