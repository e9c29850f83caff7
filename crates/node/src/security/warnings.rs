//! Risks that leave a node healthy: listeners that anybody can use, and certificates that expire soon.

use std::net::SocketAddr;

use ottla_config::Role;
use ottla_http::health::Finding;
use ottla_model::{ClientAuth, SecurityProtocol, TimestampMs};
use ottla_rpc::NodeTlsMode;
use ottla_tls::Certificates;

use super::is_local;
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
    if let Some(listen) = options.admin_listen.filter(|_| !security.admin.needs_credential) {
        let remedy = "set security.bootstrap_user (see admin.authentication), or keep it on \
                      loopback and expose admin.monitoring_listen";
        warn("the admin listener", listen, "remove controllers and drain brokers", remedy);
    }
    found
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
