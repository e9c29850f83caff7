//! ACLs and quotas that would not apply to what was meant. Flags, files and the console get the same checks.
//!
//! A *flaw* means that no client can match the rule. A new rule with a flaw is refused; brokers store any name, as Kafka
//! does, so existing rules stay. A *doubt* is about a name that looks like a mistake, but that a user, a group or a
//! client can really have. Such a rule is stored, with a warning.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ottla_authorizer::{is_matchable_host, supported_operations};
use ottla_model::{
    AclBinding, AclOperation, AclResource, NameError, PatternType, Principal, ResourceType,
    TopicName, printable,
};

use crate::quotas::{EntityParts, entity_text};

/// The bytes of a client id that a broker keeps.
pub const CLIENT_ID_BYTES_MAX: usize = 256;

/// The beginning of the topic resource that stands for a subject of the schema registry.
pub const SUBJECT_RESOURCE_PREFIX: &str = "@subject:";

const EMPTY: &str = "a name is empty";
const LIST: &str = "a comma or a semicolon does not separate names; write one rule for each";
const STAR: &str = "only a literal '*' is a wildcard; give the beginning of the names, with the pattern \
                    type prefixed";

/// The reason why an ACL would never match.
pub fn acl_flaw(acl: &AclBinding) -> Option<String> {
    let AclBinding { resource, principal, host, operation, .. } = acl;
    let is_supported =
        *operation == AclOperation::All || supported_operations(resource.kind).contains(operation);
    let other = match () {
        () if !is_matchable_host(host) => {
            Some("the host must be an IP address, a CIDR block or '*'")
        }
        () if is_unspecified(host) => Some("no client has this address; '*' stands for all"),
        () => (!is_supported).then_some("this type of resource has no such operation"),
    };
    principal_flaw(principal)
        .map(str::to_owned)
        .or_else(|| resource_flaw(resource))
        .or(other.map(str::to_owned))
}

/// The warning for a new ACL whose names may be a mistake.
pub fn acl_warning(acl: &AclBinding) -> Option<String> {
    let AclBinding { principal, resource: AclResource { kind, name, .. }, .. } = acl;
    let doubt = acl_doubt(acl)?;
    Some(printable(&format!("warning: {principal} on {kind} {name} is taken literally: {doubt}")))
}

/// Notes each warning about new ACLs once.
pub fn warn_of_doubts<'a>(acls: impl IntoIterator<Item = &'a AclBinding>, note: fn(&str)) {
    let warnings: BTreeSet<String> = acls.into_iter().filter_map(acl_warning).collect();
    warnings.iter().for_each(|line| note(line));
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
            "" if kind != "client-id" => EMPTY,
            _ if kind == "user" && has_type(name) => "a quota names its user without User:",
            _ if kind == "user" && name.starts_with("Group:") => "groups have no quotas",
            _ if kind == "ip" && is_unspecified(name) => "no client has this address; use the default",
            _ if kind == "ip" => entity_doubt(kind, name)?,
            _ if kind == "client-id" && name.len() > CLIENT_ID_BYTES_MAX => {
                "brokers know only the first 256 bytes of a client id; give those"
            }
            _ => return None,
        };
        Some(flaw.to_owned())
    })
}

/// The warning for the new quotas of an entity whose names may be a mistake.
pub fn entity_warning(entity: &EntityParts) -> Option<String> {
    let doubt = entity.iter().find_map(|(kind, name)| entity_doubt(kind, name.as_deref()?))?;
    Some(printable(&format!("warning: {} is taken literally: {doubt}", entity_text(entity))))
}

fn entity_doubt(kind: &str, name: &str) -> Option<&'static str> {
    match kind {
        _ if name.contains('*') => Some("a quota has one name, and no wildcards"),
        "user" => user_doubt(name),
        _ => text_flaw(name).or(name.contains(',').then_some(LIST)),
    }
}

fn acl_doubt(AclBinding { resource, principal, .. }: &AclBinding) -> Option<&'static str> {
    let has_star =
        |name: &str| name != AclBinding::WILDCARD && (name.contains('*') || name.starts_with('^'));
    let of_principal = match principal.name() {
        name if has_star(name) => Some("the only wildcard of principals is User:*"),
        name => user_doubt(name),
    };
    let name = resource.name.strip_prefix(SUBJECT_RESOURCE_PREFIX).filter(|name| !name.is_empty());
    let name = name.unwrap_or(&resource.name);
    let is_list = match resource.kind {
        ResourceType::User => is_list_of_users(name),
        _ => name.contains([',', ';']),
    };
    of_principal.or(text_flaw(name)).or(is_list.then_some(LIST)).or(has_star(name).then_some(STAR))
}

fn user_doubt(name: &str) -> Option<&'static str> {
    let has_other_type = name.get(..5).is_some_and(|start| start.eq_ignore_ascii_case("user:"));
    user_flaw(name)
        .or(is_list_of_users(name).then_some(LIST))
        .or(has_other_type.then_some("'user:' counts as a part of the name"))
}

/// The subject of a certificate has commas too, between its attributes.
fn is_list_of_users(name: &str) -> bool {
    name.split_once([',', ';']).is_some_and(|(first, _)| !first.contains('='))
}

fn is_unspecified(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
}

fn has_type(name: &str) -> bool {
    name.split([',', ';', ' ']).any(|part| part.starts_with("User:"))
}

fn principal_flaw(principal: &Principal) -> Option<&'static str> {
    match (principal.kind(), principal.name()) {
        ("Group", "*") => Some("Group:* is no wildcard; User:* stands for everybody"),
        ("User" | "Group", name) if has_type(name) => {
            Some("a rule has one principal, with one type")
        }
        ("User" | "Group", name) => name.is_empty().then_some(EMPTY),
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
        (_, "") => EMPTY,
        (ResourceType::Topic, _) if let Some(flaw) = text_flaw(name) => flaw,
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
    subject.is_empty().then_some(EMPTY).or(subject.starts_with(":.:").then_some(in_default_context))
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
        () if name.is_empty() => EMPTY,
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
    use ottla_model::AclPermission;

    use super::*;

    fn denial(principal: &str, kind: &str, name: &str) -> AclBinding {
        let kind = ResourceType::of_name(kind).unwrap();
        AclBinding {
            resource: AclResource { kind, pattern: PatternType::Literal, name: name.into() },
            principal: Principal::parse(principal).unwrap(),
            host: "*".into(),
            operation: AclOperation::All,
            permission: AclPermission::Deny,
        }
    }

    fn entity(kind: &str, name: &str) -> EntityParts {
        [(kind.to_owned(), Some(name.to_owned()))].into()
    }

    #[test]
    fn a_denial_that_no_client_can_match_has_its_cause() {
        for (principal, kind, name, cause) in [
            ("User:bob", "topic", "wages,bonus", "comma"),
            ("User:bob", "topic", "tax ", "space"),
            ("User:bob", "topic", "${STAGE}.pay", "variable"),
            ("User:bob", "topic", "löhne", "ASCII letters"),
            ("User:bob", "topic", "hr.*", "prefixed"),
            ("User:bob", "topic", "@subject:", "empty"),
            ("User:bob", "topic", "@subject:hr-*", "prefixed"),
            ("User:bob", "topic", "@subject::.:hr", "default context"),
            ("User:bob", "group", "", "empty"),
            ("User:bob", "user", "alice", "User:NAME"),
            ("User:User:bob", "topic", "hr", "one principal"),
            ("User:al;User:bob", "topic", "hr", "one principal"),
            ("user:bob", "topic", "hr", "User:NAME"),
            ("Group:*", "topic", "hr", "no wildcard"),
        ] {
            let found = acl_flaw(&denial(principal, kind, name)).unwrap_or_default();
            assert!(found.contains(cause), "{principal} {name}: {found}");
        }
    }

    #[test]
    fn a_denial_for_a_name_that_can_be_real_gets_only_a_warning() {
        for (principal, kind, name, cause) in [
            ("User:bob", "group", "$STAGE-pay", "variable"),
            ("User:bob", "group", "%STAGE%-pay", "variable"),
            ("User:bob", "group", "a,b", "comma"),
            ("User:bob", "group", "hr-*", "prefixed"),
            ("User:bob", "topic", "@subject:a,b", "comma"),
            ("User:bob", "topic", "@subject: a", "space"),
            ("User:bob", "transactional_id", "'pay'", "quotes"),
            ("User: bob", "topic", "hr", "space"),
            ("User:bob\u{200b}", "topic", "hr", "invisible"),
            ("User:Doe, Jane", "topic", "hr", "comma"),
            ("Group:sales;north", "topic", "hr", "semicolon"),
            ("User:user:17", "topic", "hr", "part of the name"),
            ("User:b*", "topic", "hr", "User:*"),
            ("User:CN=bob, O=shop", "topic", "hr", "subject"),
            ("User:/CN=bob", "topic", "hr", "subject"),
        ] {
            let acl = denial(principal, kind, name);
            assert_eq!(acl_flaw(&acl), None, "{principal} {name}");
            let found = acl_warning(&acl).unwrap_or_default();
            assert!(found.contains(cause), "{principal} {name}: {found}");
        }
    }

    #[test]
    fn usual_names_have_neither_a_flaw_nor_a_warning() {
        for principal in
            ["User:*", "User:CN=a b,O=Shop\\, O=1", "User:HOST$", "Group:/site ops", "User:a@b.c"]
        {
            let acl = denial(principal, "group", "my group$1");
            assert_eq!(acl_flaw(&acl).or(acl_warning(&acl)), None, "{principal}");
        }
        let subject = entity("user", "CN=a,O=b");
        assert_eq!(entity_flaw(&subject).or(entity_warning(&subject)), None);
    }

    #[test]
    fn a_quota_for_nobody_has_its_cause() {
        for (kind, name, cause) in [
            ("user", "User:bob", "without User:"),
            ("user", "*", "--default user"),
            ("client-id", "<default>", "--default client-id"),
            ("user", "Group:staff", "no quotas"),
            ("ip", "0.0.0.0", "no client"),
            ("ip", "10.0.0.*", "no wildcards"),
            ("client-id", &"c".repeat(300), "256 bytes"),
        ] {
            assert!(entity_flaw(&entity(kind, name)).unwrap_or_default().contains(cause), "{name}");
        }
    }

    #[test]
    fn a_quota_for_a_name_that_can_be_real_gets_only_a_warning() {
        for (kind, name, cause) in [
            ("client-id", "app-*", "no wildcards"),
            ("client-id", "app,ottla_az=a", "comma"),
            ("client-id", "${HOSTNAME}", "variable"),
            ("user", "alice,client-id=x", "comma"),
            ("user", "{{ .user }}", "variable"),
        ] {
            let entity = entity(kind, name);
            assert_eq!(entity_flaw(&entity), None, "{name}");
            assert!(entity_warning(&entity).unwrap_or_default().contains(cause), "{name}");
        }
    }
}
