//! The protections that follow from settings.

use std::sync::Arc;
use std::time::Duration;

use ottla_config::{Config, Sources};
use ottla_env::{Clock, delay};
use ottla_model::TimestampMs;
use ottla_rpc::NodeTlsMode;
use ottla_telemetry::Metrics;
use ottla_tls::testing::TestAuthority;
use tokio::time::timeout;

use super::NodeSecurity;
use super::warnings::{expiring, lockouts, unsecured_listeners};
use crate::options::NodeOptions;

const TLS: &str = "TLS__CERTIFICATE_FILE=@.crt TLS__KEY_FILE=@.key TLS__CA_FILE=@-ca.crt";
const USER: &str = "SECURITY__BOOTSTRAP_USER=root SECURITY__BOOTSTRAP_PASSWORD=long-enough";

/// The options of these settings, each `SECTION__KEY=value`. `@` is the stem of a node's files.
fn options(settings: &str) -> Result<NodeOptions, String> {
    with_config(settings, |config| NodeOptions::new(config, &[]).map_err(|error| error.to_string()))
}

/// Uses these settings while their files exist. `@-other.crt` is another authority.
fn with_config<T>(settings: &str, with: impl FnOnce(&Config) -> T) -> T {
    let (directory, authority) = (tempfile::tempdir().unwrap(), TestAuthority::new("test"));
    authority.write(&authority.server(&["n1.example"]), directory.path(), "node").unwrap();
    let stem = directory.path().join("node").display().to_string();
    std::fs::write(format!("{stem}-other.crt"), TestAuthority::new("other").pem()).unwrap();
    let variable = |setting: &str| {
        let (name, value) = setting.split_once('=').unwrap();
        (format!("OTTLA__{name}").into(), value.replace('@', &stem).into())
    };
    let environment = settings.split_whitespace().map(variable).collect();
    with(&Sources { environment, ..Sources::default() }.load().unwrap().config)
}

#[test]
fn any_security_closes_the_admin_port_and_three_files_close_the_rpc_port() {
    for (settings, needs_credential, mode) in [
        ("", false, None),
        (USER, true, None),
        ("ADMIN__AUTHENTICATION=true", true, None),
        ("TLS__CERTIFICATE_FILE=@.crt TLS__KEY_FILE=@.key", true, None),
        (TLS, true, Some(NodeTlsMode::Require)),
        (&TLS.replace("TLS", "RPC"), true, Some(NodeTlsMode::Require)),
        (&format!("{TLS} RPC__TLS=off"), true, None),
        (
            &format!("{TLS} RPC__TLS=accept ADMIN__AUTHENTICATION=false"),
            false,
            Some(NodeTlsMode::Accept),
        ),
    ] {
        let security = options(settings).unwrap().security;
        assert_eq!(security.admin.needs_credential, needs_credential, "{settings}");
        assert_eq!(security.nodes.map(|nodes| nodes.mode), mode, "{settings}");
    }
}

#[test]
fn settings_that_would_protect_nothing_or_lock_the_node_out_are_refused() {
    for (settings, cause) in [
        ("RPC__TLS=require", "needs a certificate and its authority"),
        ("RPC__ALLOWED_NAMES=a.example", "needs a certificate and its authority"),
        (&format!("{TLS} RPC__KEY_FILE=@.key"), "must be set together"),
        (&format!("{TLS} RPC__CA_FILE=@.gone"), "rpc.ca_file"),
        (&format!("{TLS} RPC__ALLOWED_NAMES=n2.example"), "has none of its names"),
        (&format!("{TLS} RPC__ALLOWED_NAMES=n{{id}}.example NODE__ID=2"), "the node id 2"),
        ("ADMIN__ALLOWED_HOSTS=a.example:9094", "without a scheme or a port"),
    ] {
        let error = options(settings).unwrap_err();
        assert!(error.contains(cause), "{settings}: {error}");
    }
}

#[test]
fn only_listeners_beyond_loopback_that_admit_anybody_get_a_warning() {
    let open = "KAFKA__LISTEN=10.0.0.1:9092 RPC__LISTEN=10.0.0.1:9093 ADMIN__LISTEN=0.0.0.0:9094";
    let sasl = format!("{open} {USER} KAFKA__SECURITY_PROTOCOL=SASL_SSL {TLS}");
    for (settings, expected) in [
        ("ADMIN__MONITORING_LISTEN=0.0.0.0:9095", ""),
        (open, "Kafka RPC admin"),
        (&format!("{open} NODE__ROLES=controller"), "RPC admin"),
        (&format!("{open} {USER} KAFKA__SECURITY_PROTOCOL=SASL_PLAINTEXT"), "RPC"),
        (&format!("{open} {TLS} KAFKA__SECURITY_PROTOCOL=SSL"), "Kafka"),
        (&format!("{open} {TLS} KAFKA__SECURITY_PROTOCOL=SSL TLS__CLIENT_AUTH=required"), ""),
        (&format!("{sasl} RPC__TLS=connect ADMIN__AUTHENTICATION=false"), "RPC admin"),
        (&sasl, ""),
    ] {
        let found = unsecured_listeners(&options(settings).unwrap());
        let kinds: Vec<_> = found.iter().filter_map(|one| one.message.split(' ').nth(1)).collect();
        assert_eq!(kinds.join(" "), expected, "{settings}");
    }
}

#[test]
fn a_certificate_gets_a_warning_two_weeks_ahead_or_in_the_last_fifth_of_a_short_life() {
    let hours = |hours: i64| TimestampMs(hours * 3_600_000);
    let warning = |life, now| expiring("tls.ca_file", (hours(0), hours(life)), hours(now));
    assert!(warning(365 * 24, 350 * 24).is_none() && warning(365 * 24, 352 * 24).is_some());
    assert!(warning(24, 19).is_none() && warning(24, 20).is_some());
    assert!(warning(24, 25).unwrap().message.contains("tls.ca_file expired at 1970-01-02"));
}

#[test]
fn stricter_rules_of_the_rpc_port_end_the_rights_of_the_own_certificate_on_the_admin_port() {
    for stricter in [
        "",
        "RPC__ALLOWED_NAMES=n1.example",
        "RPC__CA_FILE=@-ca.crt",
        "RPC__CERTIFICATE_FILE=@.crt RPC__KEY_FILE=@.key",
    ] {
        let admin = options(&format!("{TLS} {stricter}")).unwrap().security.admin;
        assert_eq!(admin.trusts_own_certificate, stricter.is_empty(), "{stricter}");
    }
}

#[test]
fn settings_that_lock_nodes_or_the_operator_out_are_warned_of() {
    let (sasl, acls) = ("KAFKA__SECURITY_PROTOCOL=SASL_PLAINTEXT", "SECURITY__AUTHORIZATION=true");
    for (settings, expected) in [
        (String::new(), None),
        (format!("{TLS} {USER} {sasl} {acls}"), None),
        (format!("{acls} SECURITY__SUPER_USERS=User:ANONYMOUS"), None),
        (format!("{acls} SECURITY__ALLOW_EVERYONE_IF_NO_ACL_FOUND=true"), None),
        (TLS.replace("@-ca", "@-other"), Some("rpc.ca_file")),
        (acls.to_owned(), Some("no super user")),
        (format!("{TLS} {USER} {acls} KAFKA__SECURITY_PROTOCOL=SSL"), Some("no super user")),
        (sasl.to_owned(), Some("the first user")),
    ] {
        let found = with_config(&settings, |it| lockouts(&NodeOptions::new(it, &[]).unwrap(), it));
        assert_eq!(found.len(), usize::from(expected.is_some()), "{settings}: {found:?}");
        assert!(found.concat().contains(expected.unwrap_or_default()), "{settings}: {found:?}");
    }
}

#[test]
fn the_certificate_of_a_listener_is_checked_in_place_of_the_shared_one() {
    let listeners = format!(
        "{TLS} KAFKA__LISTENERS=SSL://127.0.0.1:9095 KAFKA__LISTENER_KEY_FILE=SSL:@.key \
         KAFKA__LISTENER_CERTIFICATE_FILE=SSL:"
    );
    let error = options(&format!("{listeners}@.gone")).unwrap_err();
    assert!(error.starts_with("kafka.listener_certificate_file.SSL ("), "{error}");
    options(&format!("{listeners}@.gone NODE__ROLES=controller")).unwrap();
    let warnings = with_config(&format!("{listeners}@.crt"), |config| {
        let options = NodeOptions::new(config, &[]).unwrap();
        crate::listener_security::certificate_warnings(&options.broker.listeners, config)
    });
    let [warning] = &warnings[..] else { panic!("{warnings:?}") };
    assert!(warning.starts_with("kafka.listener_certificate_file.SSL: clients will"), "{warning}");
}

#[tokio::test]
async fn a_listener_presents_its_own_certificate_and_renews_it() {
    let folder = tempfile::tempdir().unwrap();
    let public = TestAuthority::new("public");
    let issue = |host| public.write(&public.server(&[host]), folder.path(), "public").unwrap();
    issue("old.example");
    let stem = folder.path().join("public").display().to_string();
    let settings = format!(
        "{TLS} KAFKA__SECURITY_PROTOCOL=SASL_SSL KAFKA__LISTENERS=SSL://127.0.0.1:9095 \
         KAFKA__LISTENER_CERTIFICATE_FILE=SSL:{stem}.crt KAFKA__LISTENER_KEY_FILE=SSL:{stem}.key"
    );
    let metrics = Metrics::new();
    let (listeners, security) = with_config(&settings, |config| {
        let options = NodeOptions::new(config, &[]).unwrap();
        let security = NodeSecurity::start(&options, &Clock::system(), &metrics).unwrap();
        (options.broker.listeners, security)
    });
    let tls = security.broker.tls.clone().unwrap();
    let presented = |at: usize| Arc::clone(tls.acceptor_of(&listeners[at]).certificates());
    let presents = |at, host| presented(at).own().unwrap().is_valid_for(host);
    assert!(presents(0, "n1.example") && presents(1, "old.example"));
    assert!(presented(1).has_authorities());
    let watched = security.warnings.certificates.iter().flat_map(|files| files.expiries());
    let watched: Vec<String> = watched.map(|(setting, _)| setting).collect();
    assert_eq!(
        watched,
        ["tls.certificate_file", "tls.ca_file", "kafka.listener_certificate_file.SSL"]
    );
    issue("new.example");
    let renewed = async {
        while !presents(1, "new.example") {
            delay(Duration::from_millis(50)).await;
        }
    };
    timeout(Duration::from_secs(120), renewed).await.expect("the renewed certificate");
    security.stop().await;
}
