//! Risks that leave a node healthy: listeners that anybody can use, settings that lock somebody out, and certificates
//! that expire soon.

use std::net::SocketAddr;

use ottla_config::{Config, Role};
use ottla_env::Clock;
use ottla_model::{ClientAuth, SaslMechanism, SecurityProtocol, TimestampMs};
use ottla_monitor::health::Finding;
use ottla_rpc::NodeTlsMode;
use ottla_tls::Certificates;

use super::is_local;
use crate::feature::HttpApiKind;
use crate::limits::{CERTIFICATE_WARNING_MAX, CERTIFICATE_WARNING_SHARE};
use crate::options::NodeOptions;
use crate::time_text::utc;

/// The listeners beyond loopback that admit anybody.
pub(super) fn unsecured_listeners(options: &NodeOptions) -> Vec<Finding> {
    let (security, mut found) = (&options.security, Vec::new());
    let mut warn = |name: &str, listen: SocketAddr, risk: &str, remedy: &str| {
        if !is_local(listen) {
            let message = format!(
                "{name} listens on {listen}, beyond loopback, without security: it has no \
                 authentication, so anybody who reaches it can {risk}"
            );
            found.push(Finding::new("unsecured_listener", None, message, remedy));
        }
    };
    let is_broker = options.cluster.roles.has(Role::Broker);
    for listener in options.broker.listeners.iter().filter(|_| is_broker) {
        let risk = match security.authorizer {
            Some(_) => "act as User:ANONYMOUS",
            None => "read, write and delete topics",
        };
        let remedy = match listener.protocol {
            SecurityProtocol::Plaintext => {
                "give it the protocol SASL_SSL (kafka.security_protocol)"
            }
            SecurityProtocol::Ssl
                if listener.client_auth != ClientAuth::Required
                    && security.authorizer.is_none() =>
            {
                "set tls.client_auth to required, or turn on security.authorization"
            }
            _ => continue,
        };
        warn(&format!("the Kafka listener {}", listener.name), listener.listen, risk, remedy);
    }
    let remedy = match security.nodes.as_ref().map(|nodes| nodes.mode) {
        None => Some("set tls.certificate_file, tls.key_file and tls.ca_file; see rpc.tls"),
        Some(NodeTlsMode::Accept) => Some("set rpc.tls to connect once all nodes accept TLS"),
        Some(NodeTlsMode::Connect) => {
            Some("set rpc.tls to require once all nodes connect with TLS")
        }
        Some(NodeTlsMode::Require) => None,
    };
    if let Some(remedy) = remedy {
        warn("the RPC listener", options.cluster.listen, "control the cluster", remedy);
    }
    for http in options.operator.http.iter().filter(|_| !security.is_on) {
        let risk = match http.api {
            HttpApiKind::Registry => "register and delete schemas",
            HttpApiKind::Rest => "read, write and delete topics",
            HttpApiKind::Iceberg => "list the tables and their columns",
        };
        let remedy = "set security.bootstrap_user, tls.certificate_file and tls.key_file";
        warn(http.api.title(), http.listen, risk, remedy);
    }
    if let Some(listen) = options.operator.admin_listen.filter(|_| !security.admin.needs_credential)
    {
        let remedy = "set security.bootstrap_user (see admin.authentication), or keep it on \
                      loopback and expose admin.monitoring_listen";
        warn(
            "the admin listener",
            listen,
            "remove controllers and drain brokers, and read records in the console",
            remedy,
        );
    }
    found
}

/// The settings that lock other nodes or the operator out. They are warnings, because another node or a stored user
/// can make up for them.
pub(crate) fn lockouts(options: &NodeOptions, config: &Config) -> Vec<String> {
    let (security, listeners) = (&config.security, &options.broker.listeners);
    let nodes = options.security.nodes.as_ref();
    let nodes = nodes.and_then(|nodes| nodes.load(None, &Clock::system()).ok());
    let is_distrusted = nodes.is_some_and(|nodes| nodes.certificates().distrusts_own());
    let mut mechanisms = listeners.iter().flat_map(|one| &one.mechanisms);
    let has_password = mechanisms.clone().any(|one| *one != SaslMechanism::OauthBearer);
    let has_operator = !options.cluster.roles.has(Role::Broker)
        || options.security.super_users.len() > usize::from(security.bootstrap_user.is_some())
        || (security.bootstrap_user.is_some() && has_password);
    let needs_user = listeners.iter().all(|one| one.protocol.has_sasl())
        && !mechanisms.any(|one| *one == SaslMechanism::OauthBearer);
    let is_closed = security.authorization && !security.allow_everyone_if_no_acl_found;
    let warnings = [
        (
            is_distrusted,
            "nodes and commands will refuse this node's certificate, because its CA file does not \
             trust it; add its authority to tls.ca_file, or set rpc.ca_file; an authority of X.509 \
             version 1 must also be in tls.v1_ca_file",
        ),
        (
            !has_operator && is_closed,
            "security.authorization is on, but no super user can reach a Kafka listener to create \
             ACLs; set security.bootstrap_user with a SASL listener, or security.super_users",
        ),
        (
            !has_operator && !is_closed && needs_user,
            "every Kafka listener needs a password, so nobody can create the first user of a new \
             cluster; set security.bootstrap_user",
        ),
    ];
    warnings.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect()
}

/// The warnings about a node's own chain and its authorities.
pub(super) fn expiring_in(files: &Certificates, now: TimestampMs) -> Vec<Finding> {
    let warning = |(setting, not_after): (String, TimestampMs)| {
        // Only a node's own certificate is short-lived.
        let own = files.own().filter(|own| own.not_after() == not_after);
        expiring(&setting, (own.map_or(TimestampMs(0), |own| own.not_before()), not_after), now)
    };
    files.expiries().into_iter().filter_map(warning).collect()
}

/// The warning about a certificate in a file whose renewal is overdue.
pub(super) fn expiring(
    setting: &str,
    (not_before, not_after): (TimestampMs, TimestampMs),
    now: TimestampMs,
) -> Option<Finding> {
    let share = not_after.0.saturating_sub(not_before.0) / CERTIFICATE_WARNING_SHARE;
    let ahead = share.min(CERTIFICATE_WARNING_MAX.as_millis() as i64);
    (not_after.0.saturating_sub(now.0) <= ahead).then(|| {
        let verb = if not_after < now { "expired" } else { "expires" };
        let message = format!("a certificate in {setting} {verb} at {}", utc(not_after));
        let remedy = "replace the file; the node reads it without a restart";
        Finding::new("certificate_expires", None, message, remedy)
    })
}
