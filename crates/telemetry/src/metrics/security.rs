//! TLS, authentication, authorization and quotas.

use super::define::group;
use super::handle::{CounterVec, GaugeVec, SecondsCounter};

group! {
    /// TLS, authentication, authorization and quotas.
    pub struct SecurityMetrics {
        /// Unix time at which a certificate in use expires, by its setting. For a chain or several
        /// authorities, the earliest.
        certificate_not_after: GaugeVec<1> = "ottla_tls_certificate_not_after_timestamp_seconds", labels ["certificate"];
        /// Changes of certificate files, by outcome: ok, or failed (the previous files stay in use).
        reloads: CounterVec<1> = "ottla_tls_reloads_total", labels ["outcome"];
        /// TLS handshakes of accepted connections, by port (kafka, rpc, admin, registry, rest) and outcome.
        handshakes: CounterVec<2> = "ottla_tls_handshakes_total", labels ["port", "outcome"];
        /// Checks of a password or token, by mechanism and outcome.
        authentications: CounterVec<2> = "ottla_authentications_total", labels ["mechanism", "outcome"];
        /// Requests for the signing keys of the token issuer, by outcome: ok or failed.
        key_refreshes: CounterVec<1> = "ottla_oauth_key_refreshes_total", labels ["outcome"];
        /// Operations that the ACLs denied, by resource type.
        denials: CounterVec<1> = "ottla_authorization_denials_total", labels ["resource"];
        /// Requests and connections that a quota delayed or refused, by quota.
        throttles: CounterVec<1> = "ottla_quota_throttles_total", labels ["quota"];
        /// Time that quotas made clients pause.
        throttle_seconds: SecondsCounter = "ottla_quota_throttle_seconds_total";
    }
}
