//! The configs that show a broker's security. None of them has a secret or a path.

use std::collections::BTreeSet;

use ottla_authorizer::{Authorizer, AuthorizerOptions};
use ottla_model::Principal;

use super::config::{BrokerConfig, ConfigOrigin, fixed, setting};
use crate::configs::values::{BOOLEAN, LIST, PASSWORD, STRING};
use crate::options::BrokerOptions;

/// Tools recognize an authorizer with Kafka's rules by this name.
const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

pub(super) const SECURITY_CONFIGS: &[BrokerConfig] = &[
    of_authorizer(
        AuthorizerOptions::ALLOW_EVERYONE_CONFIG,
        BOOLEAN,
        "security.allow_everyone_if_no_acl_found",
        |found| found.is_some_and(|one| one.options().allow_everyone_if_no_acl_found).to_string(),
        "Whether everybody may use a resource that has no ACL.",
    ),
    of_authorizer(
        "authorizer.class.name",
        STRING,
        "security.authorization",
        |found| found.map_or("", |_| STANDARD_AUTHORIZER).to_owned(),
        "Kafka's StandardAuthorizer when ACLs are enforced; otherwise empty.",
    ),
    setting(
        "listener.security.protocol.map",
        STRING,
        "kafka.listener_protocols",
        protocol_map,
        "The security protocol of each listener.",
    ),
    setting(
        "sasl.enabled.mechanisms",
        LIST,
        "security.sasl_mechanisms",
        mechanisms,
        "The SASL mechanisms of all listeners together.",
    ),
    of_java("ssl.cipher.suites", LIST),
    of_java("ssl.client.auth", STRING),
    fixed("ssl.enabled.protocols", LIST, "TLSv1.2,TLSv1.3", "The versions of TLS."),
    of_java("ssl.endpoint.identification.algorithm", STRING),
    of_java("ssl.key.password", PASSWORD),
    of_java("ssl.keymanager.algorithm", STRING),
    of_java("ssl.keystore.certificate.chain", PASSWORD),
    of_java("ssl.keystore.key", PASSWORD),
    of_java("ssl.keystore.location", STRING),
    of_java("ssl.keystore.password", PASSWORD),
    fixed("ssl.keystore.type", STRING, "PEM", "The format of the certificate and its key."),
    of_java("ssl.principal.mapping.rules", STRING),
    of_java("ssl.protocol", STRING),
    of_java("ssl.provider", STRING),
    of_java("ssl.secure.random.implementation", STRING),
    of_java("ssl.trustmanager.algorithm", STRING),
    of_java("ssl.truststore.certificates", PASSWORD),
    of_java("ssl.truststore.location", STRING),
    of_java("ssl.truststore.password", PASSWORD),
    fixed("ssl.truststore.type", STRING, "PEM", "The format of the authorities' certificates."),
    of_authorizer(
        AuthorizerOptions::SUPER_USERS_CONFIG,
        STRING,
        "security.super_users",
        super_users,
        "The principals that may do everything, with semicolons between them.",
    ),
];

const fn of_authorizer(
    name: &'static str,
    value_type: i8,
    setting: &'static str,
    value: fn(Option<&Authorizer>) -> String,
    doc: &'static str,
) -> BrokerConfig {
    BrokerConfig { name, value_type, origin: ConfigOrigin::Authorization(setting, value), doc }
}

/// A config of Java's TLS, which tools expect in the list.
const fn of_java(name: &'static str, value_type: i8) -> BrokerConfig {
    fixed(name, value_type, "", "Always empty; the node settings `tls.*` configure TLS.")
}

fn protocol_map(options: &BrokerOptions) -> String {
    let pairs = options.listeners.iter().map(|one| format!("{}:{}", one.name, one.protocol));
    pairs.collect::<Vec<_>>().join(",")
}

fn mechanisms(options: &BrokerOptions) -> String {
    let with_sasl = options.listeners.iter().filter(|one| one.protocol.has_sasl());
    let all: BTreeSet<_> = with_sasl.flat_map(|one| &one.mechanisms).collect();
    all.into_iter().map(|one| one.name()).collect::<Vec<_>>().join(",")
}

fn super_users(authorizer: Option<&Authorizer>) -> String {
    let users = authorizer.into_iter().flat_map(|one| &one.options().super_users);
    users.map(Principal::as_str).collect::<Vec<_>>().join(";")
}
