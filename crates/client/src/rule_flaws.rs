//! ACLs and quotas that would not apply to what was meant. Flags, files and the console get the same checks.
//!
//! Brokers store any name, as Kafka does, and other tools store such rules. So only a new one is refused.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ottla_authorizer::{is_matchable_host, supported_operations};
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, NameError, PatternType, Principal,
    ResourceType, TopicName, printable,
};

use crate::quotas::EntityParts;

/// The bytes of a client id that a broker keeps.
pub const CLIENT_ID_BYTES_MAX: usize = 256;

/// The beginning of the topic resource that stands for a subject of the schema registry.
pub const SUBJECT_RESOURCE_PREFIX: &str = "@subject:";

const LIST: &str = "a comma or a semicolon does not separate names; write one rule for each. Kafka's tools \
                    store a name that really has one";
const STAR: &str = "only a literal '*' is a wildcard; give the beginning of the names, with the pattern \
                    type prefixed";

/// The reason why an ACL would never match.
///
/// A name that looks like a list or a pattern can be real. It is a flaw of a DENY, which would leave the access open.
/// An ALLOW gets a warning from [`warn_of_doubts`].
pub fn acl_flaw(acl: &AclBinding) -> Option<String> {
    let AclBinding { resource, principal, host, operation, permission } = acl;
    let is_supported =
        *operation == AclOperation::All || supported_operations(resource.kind).contains(operation);
    let other = match () {
        () if !is_matchable_host(host) => {
            Some("the host must be an IP address, a CIDR block or '*'")
        }
        () if is_unspecified(host) => Some("no client has this address; '*' stands for all"),
        () if !is_supported => Some("this type of resource has no such operation"),
        () => doubt_of(acl).filter(|_| *permission == AclPermission::Deny),
    };
    principal_flaw(principal)
        .map(str::to_owned)
        .or_else(|| resource_flaw(resource))
        .or(other.map(str::to_owned))
}

/// Notes each doubt about new ACLs once.
pub fn warn_of_doubts<'a>(acls: impl IntoIterator<Item = &'a AclBinding>, note: fn(&str)) {
    let warning = |acl: &AclBinding| {
        let AclBinding { principal, resource: AclResource { kind, name, .. }, .. } = acl;
        Some(format!(
            "warning: {principal} on {kind} {name} is taken literally: {}",
            doubt_of(acl)?
        ))
    };
    let warnings: BTreeSet<String> = acls.into_iter().filter_map(warning).collect();
    warnings.iter().for_each(|line| note(&printable(line)));
}

/// The reason why the quotas of an entity would apply to nobody.
pub fn entity_flaw(entity: &EntityParts) -> Option<String> {
    entity.iter().find_map(|(kind, name)| {
        let name = name.as_deref()?;
        let flaw = match name {
            "*" | "<default>" => {
                return Some(format!(
                    "the quota of every {kind} is a default: --default {kind}, or default: [{kind}] in a file"
                ));
            }
            _ if kind == "user" && has_type(name) => "a quota names its user without User:",
            _ if kind == "user" && name.starts_with("Group:") => "groups have no quotas",
            _ if kind == "ip" && is_unspecified(name) => "no client has this address; use the default",
            _ if kind == "client-id" && name.len() > CLIENT_ID_BYTES_MAX => {
                "brokers know only the first 256 bytes of a client id; give those"
            }
            _ if name.contains('*') => "a quota has one name, and no wildcards",
            _ if kind == "user" => user_flaw(name).or(is_list_of_users(name).then_some(LIST))?,
            _ => text_flaw(name).or(name.contains(',').then_some(LIST))?,
        };
        Some(flaw.to_owned())
    })
}

fn doubt_of(AclBinding { resource, principal, .. }: &AclBinding) -> Option<&'static str> {
    let has_star =
        |name: &str| name != AclBinding::WILDCARD && (name.contains('*') || name.starts_with('^'));
    let is_list = match resource.kind {
        ResourceType::User => is_list_of_users(&resource.name),
        _ => resource.name.contains([',', ';']),
    };
    match () {
        () if is_list || is_list_of_users(principal.name()) => Some(LIST),
        () if has_star(principal.name()) => Some("the only wildcard of principals is User:*"),
        () => has_star(&resource.name).then_some(STAR),
    }
}

/// The subject of a certificate has commas too, between its attributes.
fn is_list_of_users(name: &str) -> bool {
    name.split_once([',', ';']).is_some_and(|(first, _)| !first.contains('='))
}

fn is_unspecified(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
}

fn has_type(name: &str) -> bool {
    name.split([',', ';', ' ']).any(|part| part.to_ascii_lowercase().starts_with("user:"))
}

fn principal_flaw(principal: &Principal) -> Option<&'static str> {
    match (principal.kind(), principal.name()) {
        ("Group", "*") => Some("Group:* is no wildcard; User:* stands for everybody"),
        ("User" | "Group", name) if has_type(name) => {
            Some("a rule has one principal, with one type")
        }
        ("User", name) => user_flaw(name),
        ("Group", name) => text_flaw(name),
        _ => Some(
            "a principal is a user or a group of the token's issuer; write User:NAME or Group:NAME",
        ),
    }
}

/// The reason why a name is hardly that of a user.
pub fn user_flaw(name: &str) -> Option<&'static str> {
    let is_attribute = |text: &str| {
        let kind = text.split_once('=').map_or("", |(kind, _)| kind.trim());
        ["CN", "OU", "O", "L", "ST", "C", "DC", "UID"].contains(&kind)
    };
    // A comma after a backslash is a part of a value.
    let unescaped = name.replace("\\,", "");
    let is_spaced =
        |part: &str| is_attribute(part) && (part.starts_with(' ') || part.contains(" ="));
    let is_misspelt = is_attribute(name.trim_start_matches('/'))
        && (name.starts_with('/') || unescaped.split(',').any(is_spaced));
    let spelling =
        "a certificate's subject is spelled as in CN=alice,O=shop, without spaces or slashes";
    text_flaw(name).or(is_misspelt.then_some(spelling))
}

fn resource_flaw(AclResource { kind, pattern, name }: &AclResource) -> Option<String> {
    let is_prefix = *pattern == PatternType::Prefixed;
    let flaw = match (kind, &**name) {
        (ResourceType::Cluster, AclResource::CLUSTER_NAME) if !is_prefix => return None,
        (ResourceType::Cluster, _) => "the cluster needs no name and no pattern type",
        (_, AclBinding::WILDCARD) => is_prefix.then_some(STAR)?,
        (ResourceType::Topic, _) if name.contains('*') => STAR,
        (ResourceType::Topic, SUBJECT_RESOURCE_PREFIX) if is_prefix => return None,
        (ResourceType::Topic, _)
            if let Some(subject) = name.strip_prefix(SUBJECT_RESOURCE_PREFIX) =>
        {
            subject_flaw(subject)?
        }
        (ResourceType::Topic, _) if name.contains(',') => LIST,
        (_, _) if text_flaw(name).is_some() => text_flaw(name)?,
        (ResourceType::Topic, _) => match TopicName::new(name).err()? {
            NameError::Dots if is_prefix => return None,
            error => return Some(error.to_string()),
        },
        (ResourceType::User, _) if !name.starts_with("User:") => {
            "the owner of tokens is a principal; write User:NAME"
        }
        _ => return None,
    };
    Some(flaw.to_owned())
}

fn subject_flaw(subject: &str) -> Option<&'static str> {
    let in_default_context = "a subject of the default context is named without :.:";
    text_flaw(subject).or(subject.starts_with(":.:").then_some(in_default_context))
}

/// The marks that templates, shells and editors leave in a name.
fn text_flaw(name: &str) -> Option<&'static str> {
    let is_invisible = |char: char| matches!(char, '\u{a0}' | '\u{200b}'..='\u{200f}' | '\u{feff}');
    let quotes = ['"', '\'', '“', '”', '‘', '’'];
    let is_variable = |rest: &str| {
        let word = rest.split(|char: char| !char.is_ascii_alphanumeric() && char != '_').next();
        word.is_some_and(|word| {
            word.len() > 1 && word.chars().all(|it| it.is_ascii_uppercase() || it == '_')
        })
    };
    let has_placeholder = ["${", "$(", "{{", "<no value>"].iter().any(|mark| name.contains(mark))
        || name.split('$').skip(1).any(is_variable)
        || name
            .rsplit_once('%')
            .is_some_and(|(start, _)| start.split('%').skip(1).any(is_variable));
    Some(match () {
        () if name.is_empty() => "a name is empty",
        () if name.trim() != name => "a name begins or ends with a space; remove it",
        () if name.contains(is_invisible) => "a name has an invisible character; type it again",
        () if has_placeholder => "a name has a variable that nothing has replaced",
        () if name.starts_with(quotes) && name.ends_with(quotes) => {
            "quotes are a part of a name; remove one pair"
        }
        () => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flaw(permission: &str, principal: &str, kind: &str, name: &str) -> String {
        let kind = ResourceType::of_name(kind).unwrap();
        let acl = AclBinding {
            resource: AclResource { kind, pattern: PatternType::Literal, name: name.into() },
            principal: Principal::parse(principal).unwrap(),
            host: "*".into(),
            operation: AclOperation::All,
            permission: AclPermission::of_name(permission).unwrap(),
        };
        acl_flaw(&acl).unwrap_or_default()
    }

    #[test]
    fn a_denial_that_would_leave_the_access_open_has_its_cause() {
        for (principal, kind, name, cause) in [
            ("User:bob", "topic", "wages,bonus", "comma"),
            ("User:bob", "topic", "tax ", "space"),
            ("User:bob", "topic", "${STAGE}.pay", "variable"),
            ("User:bob", "topic", "löhne", "ASCII letters"),
            ("User:bob", "topic", "hr.*", "prefixed"),
            ("User:bob", "topic", "@subject:", "empty"),
            ("User:bob", "topic", "@subject:hr-*", "prefixed"),
            ("User:bob", "topic", "@subject::.:hr", "default context"),
            ("User:bob", "group", "$STAGE-pay", "variable"),
            ("User:bob", "group", "%STAGE%-pay", "variable"),
            ("User:bob", "group", "a,b", "comma"),
            ("User:bob", "group", "hr-*", "prefixed"),
            ("User:bob", "transactional_id", "'pay'", "quotes"),
            ("User:bob", "user", "alice", "User:NAME"),
            ("User: bob", "topic", "hr", "space"),
            ("User:bob\u{200b}", "topic", "hr", "invisible"),
            ("User:User:bob", "topic", "hr", "one principal"),
            ("User:al;User:bob", "topic", "hr", "one principal"),
            ("User:al,bob", "topic", "hr", "comma"),
            ("User:b*", "topic", "hr", "User:*"),
            ("User:CN=bob, O=shop", "topic", "hr", "subject"),
            ("User:/CN=bob", "topic", "hr", "subject"),
            ("user:bob", "topic", "hr", "User:NAME"),
            ("Group:*", "topic", "hr", "no wildcard"),
        ] {
            let found = flaw("deny", principal, kind, name);
            assert!(found.contains(cause), "{principal} {name}: {found}");
        }
    }

    #[test]
    fn real_names_have_no_flaw() {
        for principal in
            ["User:*", "User:CN=a b,O=Shop\\, O=1", "User:HOST$", "Group:/site ops", "User:a@b.c"]
        {
            assert_eq!(flaw("deny", principal, "group", "my group$1"), "", "{principal}");
        }
        assert_eq!(flaw("allow", "User:bob", "group", "a,b*"), "");
    }

    #[test]
    fn a_quota_for_nobody_has_its_cause() {
        for (kind, name, cause) in [
            ("user", "User:bob", "without User:"),
            ("user", "*", "--default user"),
            ("client-id", "<default>", "--default client-id"),
            ("client-id", "app-*", "no wildcards"),
            ("user", "alice,client-id=x", "comma"),
            ("user", "{{ .user }}", "variable"),
            ("user", "Group:staff", "no quotas"),
            ("ip", "0.0.0.0", "no client"),
            ("client-id", &"c".repeat(300), "256 bytes"),
            ("user", "CN=a,O=b", ""),
        ] {
            let found = entity_flaw(&[(kind.to_owned(), Some(name.to_owned()))].into());
            assert_eq!(found.is_none(), cause.is_empty(), "{name}");
            assert!(found.unwrap_or_default().contains(cause), "{name}");
        }
    }
}
