//! The settings of TLS.

use std::path::PathBuf;
use std::time::Duration;

use ottla_model::ClientAuth;

use crate::define::section;

section! {
    /// The certificates of all ports, as PEM files. A node notices changed files within two seconds,
    /// and keeps its connections.
    pub struct Tls in "tls" {
        /// This node's certificate, followed by its intermediate authorities.
        certificate_file: Option<PathBuf> = "";
        /// The certificate's private key: PKCS#8, PKCS#1 or SEC1, not encrypted.
        key_file: Option<PathBuf> = "";
        /// The authorities that sign the certificates of clients and other nodes.
        ca_file: Option<PathBuf> = "";
        /// Self-signed certificates of X.509 version 1 that are authorities. That version cannot say
        /// `CA:TRUE`. Each must also be in `ca_file` or `rpc.ca_file`.
        v1_ca_file: Option<PathBuf> = "";
        /// Certificate revocation lists. A revoked certificate is refused, and its connections are
        /// closed.
        crl_file: Option<PathBuf> = "";
        /// Whether SSL listeners ask for a client certificate (`ssl.client.auth`). With `requested`, a
        /// client without one is `User:ANONYMOUS`. Without `ca_file`, none is asked for. For SASL_SSL,
        /// see `kafka.listener_client_auth`.
        client_auth: ClientAuth = "requested";
        /// Rules that map the subject of a client certificate to a user name
        /// (`ssl.principal.mapping.rules`): `RULE:^CN=([^,]*).*$/$1/L,DEFAULT`. `DEFAULT` keeps the
        /// whole subject.
        principal_mapping_rules: String = "DEFAULT";
        /// Close a connection whose client takes longer than this for the TLS handshake.
        handshake_timeout: Duration = "10s", range "100ms" to "1m";
        /// Maximum number of TLS handshakes per second from one IPv4 address or one IPv6 prefix of
        /// `kafka.ipv6_prefix_length`, after a burst of four times as many. The rest wait for up to 10 seconds. 0: no limit.
        handshakes_per_address: u32 = "250", range "0" to "1000000";
    }
}
