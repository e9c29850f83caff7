//! The configs that show a broker's security. None of them has a secret or a path.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_authorizer::AuthorizerOptions;
use ottla_model::{ClientAuth, Principal, SecurityProtocol};

use super::config::{BrokerConfig, ConfigOrigin, fixed, setting};
use crate::configs::values::{BOOLEAN, LIST, LONG, PASSWORD, STRING};
use crate::options::BrokerOptions;

/// Tools recognize an authorizer with Kafka's rules by this name.
const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// The protections of a node that are not among a broker's options. The default has none.
#[derive(Clone, Copy, Default)]
pub struct NodeProtections<'a> {
    /// The options of its authorizer.
    pub authorizer: Option<&'a AuthorizerOptions>,
    /// The longest session of a client that has authenticated.
    pub session_max: Option<Duration>,
}

pub(super) const SECURITY_CONFIGS: &[BrokerConfig] = &[
    of_node(
        AuthorizerOptions::ALLOW_EVERYONE_CONFIG,
        BOOLEAN,
        "security.allow_everyone_if_no_acl_found",
        |node| node.authorizer.is_some_and(|one| one.allow_everyone_if_no_acl_found).to_string(),
        "Whether everybody may use a resource that has no ACL.",
    ),
    of_node(
        "authorizer.class.name",
        STRING,
        "security.authorization",
        |node| node.authorizer.map_or("", |_| STANDARD_AUTHORIZER).to_owned(),
        "Kafka's StandardAuthorizer when ACLs are enforced; otherwise empty.",
    ),
    of_node(
        "connections.max.reauth.ms",
        LONG,
        "security.reauthentication_interval",
        |node| node.session_max.unwrap_or_default().as_millis().to_string(),
        "The time after which a SASL session must authenticate again; 0 for no limit.",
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
    setting(
        "ssl.client.auth",
        STRING,
        "tls.client_auth",
        client_auth,
        "Whether the first SSL listener asks for a client certificate.",
    ),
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
    of_node(
        AuthorizerOptions::SUPER_USERS_CONFIG,
        STRING,
        "security.super_users",
        super_users,
        "The principals that may do everything, with semicolons between them.",
    ),
];

const fn of_node(
    name: &'static str,
    value_type: i8,
    setting: &'static str,
    value: fn(NodeProtections<'_>) -> String,
    doc: &'static str,
) -> BrokerConfig {
    BrokerConfig { name, value_type, origin: ConfigOrigin::Protection(setting, value), doc }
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

fn client_auth(options: &BrokerOptions) -> String {
    let first = options.listeners.iter().find(|one| one.protocol == SecurityProtocol::Ssl);
    first.map_or(ClientAuth::None, |one| one.client_auth).name().to_owned()
}

fn super_users(node: NodeProtections<'_>) -> String {
    let users = node.authorizer.into_iter().flat_map(|one| &one.super_users);
    users.map(Principal::as_str).collect::<Vec<_>>().join(";")
}
